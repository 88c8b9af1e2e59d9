// ResponseTimes tracks the recent response times of other replicas, and derives the delay after
// which a quorum read sends a hedged request to one more replica.
//
// The delay is the lowest p95 of any replica, each taken over at least kWindow responses. So a
// replica that is always slow does not raise it, however many requests it gets. The delay is
// kFirstUs until some replica has responded that often. Recording allocates only for a new replica.
// Thread: the shard's. Units: microseconds. See docs/internals/cluster.md. Source: Dean and
// Barroso, The Tail at Scale (2013).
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

  // The hedge delay's minimum, initial value and maximum. A lower minimum would be useless, because
  // timers have a resolution of a millisecond.
  static constexpr uint64_t kMinUs = 2'000, kFirstUs = 20'000, kMaxUs = 250'000;

  void record(const object::NodeId& replica, uint64_t us) {
    Recent& recent = replicas_[replica];
    recent.times.record(us);
    if (recent.times.total() < kWindow) return;
    recent.p95_us = recent.times.percentile_us(0.95);
    recent.times = {};
    choose();
  }
  // Forgets the replicas for which `stays(id)` is false.
  template <typename Stays>
  void keep(Stays&& stays) {
    std::erase_if(replicas_, [&](const auto& of) { return !stays(of.first); });
    choose();
  }

  uint64_t hedge_delay_us() const { return hedge_delay_us_; }

 private:
  struct Recent {
    LatencyHistogram times;  // recorded since p95_us was computed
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
