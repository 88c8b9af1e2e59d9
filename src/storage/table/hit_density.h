// HitDensity learns how likely a key is to be read, from its use count and its idle time. The
// adaptive policies evict the key with the fewest expected hits per byte and second.
//
// Keys fall into classes by count and age. Each class has two counters: its hits, and how often the
// evictor has sampled one of its keys, which is a census of the cache. Their quotient is the hit
// rate of one such key. An idle key moves on through older classes, so its value is the best
// average that it reaches on the way. Thread: the shard's. Source: Beckmann, Chen and Cidon, "LHD:
// Improving Cache Hit Rate by Maximizing Hit Density", NSDI 2018.
#pragma once

#include <array>
#include <cstdint>

#include "quorate/storage/table/eviction.h"

namespace quorate::storage {

// Whether a sampled key is counted. Only keys that were all equally likely to be sampled may be.
enum class Census : bool { no, yes };

class HitDensity {
 public:
  explicit HitDensity(uint64_t now_us);

  void note_hit(unsigned count, uint32_t idle_s) { classes_[count][age_of(idle_s)].hits += 1; }
  // Returns a key's expected hits per second, which is positive.
  double sample(unsigned count, uint32_t idle_s, Census census);
  // Updates the expectations whenever an eighth of the cache's `keys` have been evicted.
  void note_eviction(uint64_t keys, uint64_t now_us);

 private:
  static constexpr unsigned kAges = 2 * kAdaptiveTimeBits + 1;  // two for each doubling
  struct Class {
    double hits = 0, samples = 0;
    double value = 0;
  };
  using Ages = std::array<Class, kAges>;

  static unsigned age_of(uint32_t idle_s);
  static void update_values(Ages& ages, double key_seconds_per_sample);

  std::array<Ages, 1u << kUseCountBits> classes_;
  uint64_t evictions_ = 0;  // since the last update
  uint64_t updated_us_;
  double observed_s_ = 0, samples_ = 0;  // These decay with the counters of the classes.
};

}  // namespace quorate::storage
