// ResponseTimes: how long other replicas took to answer lately, and so how long a question waits
// for one of them before another one is asked as well (a hedged request).
//
// The delay is the p95 of the replica that is quickest by it, of its last kWindow answers or more:
// one that is slow at all times is not the measure, whatever its share of the questions. Until
// a replica has answered so often it is kFirstUs. Fixed size for each replica; recording allocates
// nothing but for a new one. Thread: the shard's. Units: microseconds. See
// docs/internals/cluster.md. Source: Dean and Barroso, The Tail at Scale (2013).
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>

#include "quorate/coordinator/replication/latency_histogram.h"
#include "quorate/object/dot.h"

namespace quorate::coordinator {

class ResponseTimes {
 public:
  static constexpr unsigned kWindow = 128;

  // Timers are not finer than a millisecond.
  static constexpr uint64_t kMinUs = 2'000, kFirstUs = 20'000, kMaxUs = 250'000;

  void record(const object::NodeId& replica, uint64_t us) {
    Recent& recent = replicas_[replica];
    recent.times.record(us);
    if (recent.times.total() < kWindow) return;
    recent.p95_us = recent.times.percentile_us(0.95);
    recent.times = {};
    choose();
  }
  // Replicas for which `stays(id)` is false are no measure any more.
  template <typename Stays>
  void keep(Stays&& stays) {
    std::erase_if(replicas_, [&](const auto& of) { return !stays(of.first); });
    choose();
  }

  uint64_t hedge_delay_us() const { return hedge_delay_us_; }

 private:
  struct Recent {
    LatencyHistogram times;  // since p95_us was taken
    uint64_t p95_us = UINT64_MAX;
  };

  void choose() {
    uint64_t quickest_us = UINT64_MAX;
    for (const auto& [id, recent] : replicas_) quickest_us = std::min(quickest_us, recent.p95_us);
    hedge_delay_us_ =
        quickest_us == UINT64_MAX ? kFirstUs : std::clamp(quickest_us, kMinUs, kMaxUs);
  }

  std::map<object::NodeId, Recent> replicas_;
  uint64_t hedge_delay_us_ = kFirstUs;
};

}  // namespace quorate::coordinator
