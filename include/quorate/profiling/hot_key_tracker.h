// HotKeyTracker finds the keys on which a shard spends the most time and network bytes (HOTKEYS).
//
// CommandTimes reports every command to it while it is active, and none otherwise. Thread: the
// shard's; reports are plain values.
#pragma once

#include <array>
#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/engine/request.h"
#include "quorate/object/slot_set.h"
#include "quorate/runtime/loop.h"
#include "quorate/runtime/process.h"

namespace quorate::redis {

class ShardEnv;

struct WeightedKey {
  std::string name;
  uint64_t weight = 0;

  void fields(this auto& self, auto& io) { io(self.name, self.weight); }
};

// HeavyHitters sums weights by name in bounded memory. It is the Space-Saving algorithm (Metwally
// et al., 2005), but evicts half of its counters at once. A sum is never too high, and is too low
// by at most 2 / kCounters of the total weight.
class HeavyHitters {
 public:
  static constexpr size_t kCounters = 2048;
  static constexpr size_t kNameBytesMax = 1024;  // Longer names are reported truncated.

  void add(std::string_view name, uint64_t weight);
  // Returns the heaviest keys, the heaviest first.
  std::vector<WeightedKey> top(size_t count) const;

 private:
  struct Counter {
    WeightedKey key;
    uint64_t upper_bound = 0;  // includes what the key may have had before it got this counter
  };

  void evict_lighter_half();

  boost::unordered_flat_map<uint64_t, Counter> counters_;  // by the hash of the whole name
  uint64_t evicted_bound_ = 0;                             // No key without a counter has more.
};

// The arguments of HOTKEYS START.
struct HotKeyOptions {
  // The metrics are CPU time in microseconds and network bytes, in this order.
  static constexpr size_t kMetrics = 2;
  static constexpr int64_t kCountMax = 64;

  std::array<bool, kMetrics> tracks = {};
  uint64_t count = 10;
  uint64_t duration_s = 0;  // 0 means until HOTKEYS STOP.
  uint64_t sample_ratio = 1;
  object::SlotSet slots = {};  // Empty means all.
  uint64_t started_ms = 0;     // identifies the session on all nodes; 0 if there is none
};

// The results of one or more shards.
struct HotKeyReport {
  // The reads of a key are spread over its replicas, so each reports more keys than are wanted.
  static constexpr size_t kReportedKeys = 4 * HotKeyOptions::kCountMax;

  struct Metric {
    uint64_t of_all = 0, of_selected_slots = 0, of_sampled = 0;  // sums over commands
    HeavyHitters keys = {};
  };

  HotKeyOptions options = {};
  bool active = false;
  uint64_t duration_ms = 0, user_cpu_ms = 0, system_cpu_ms = 0;
  std::array<Metric, HotKeyOptions::kMetrics> metrics = {};

  // The encoding has only the heaviest keys.
  template <class Io>
  void fields(this auto& self, Io& io) {
    io(self.options.slots, self.active, self.options.started_ms, self.options.count,
       self.options.sample_ratio, self.duration_ms, self.user_cpu_ms, self.system_cpu_ms);
    for (auto& metric : self.metrics)
      io(metric.of_all, metric.of_selected_slots, metric.of_sampled);
    for (size_t i = 0; i < HotKeyOptions::kMetrics; ++i) {
      std::vector<WeightedKey> keys = self.metrics[i].keys.top(kReportedKeys);
      io(self.options.tracks[i], keys);
      if constexpr (Io::kReads) {
        for (const WeightedKey& key : keys) self.metrics[i].keys.add(key.name, key.weight);
      }
    }
  }
  std::string encode() const;
  // Adds an encoded report. Of two sessions the later one wins. Malformed bytes are ignored.
  void merge(std::string_view encoded);
};

class HotKeyTracker {
 public:
  // `toggled` is called when the tracking starts or stops.
  HotKeyTracker(ShardEnv& env, std::function<void()> toggled)
      : env_(env), toggled_(std::move(toggled)) {}

  bool active() const { return report_.active; }
  // Discards the previous results.
  void start(const HotKeyOptions& options);
  void stop();
  // Stops, and discards the results.
  void reset();
  // Divides the cost of a command evenly among its keys. A command that a script calls uses no
  // network, and its time is already a part of the script's in the totals. REQUIRES: active().
  void record(const Request& request, uint64_t us, size_t reply_bytes, bool by_script);
  const HotKeyReport& report();

 private:
  void read_clocks();

  ShardEnv& env_;
  const std::function<void()> toggled_;
  HotKeyReport report_;
  bool selects_all_slots_ = true;
  uint64_t started_us_ = 0;
  runtime::ProcessCpu started_cpu_;
  std::unique_ptr<runtime::Timer> deadline_;
};

}  // namespace quorate::redis
