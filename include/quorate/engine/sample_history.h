// SampleHistory has the recent figures of all nodes, from which the status page draws its charts.
//
//   sample = span-s varint, time-s varint, node sized, sized(value varint …)
//
// Thread: one at a time.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

namespace quorate::redis {

// What one node has done in the `span_s` seconds before `time_s`.
struct NodeSample {
  // The first of the values are gauges, and the others are the increases of counters.
  static constexpr std::array<std::string_view, 10> kFields{
      "memory", "maxmemory", "milliseconds", "commands", "errors",
      "hits",   "misses",    "evictions",    "refills",  "refills-saved"};
  static constexpr size_t kGauges = 2;
  // Two histograms follow the fields. Bucket i counts the durations below 2^i µs that no earlier
  // one does, and the last one also all longer ones.
  static constexpr std::array<std::string_view, 2> kHistograms{"execution", "quorum"};
  static constexpr size_t kBuckets = 24;

  uint64_t span_s = 0, time_s = 0;
  std::string node = {};  // its address
  std::array<uint64_t, kFields.size() + kHistograms.size() * kBuckets> values = {};

  std::string encode() const;
};

class SampleHistory {
 public:
  struct Resolution {
    uint64_t span_s, kept_s;
  };
  static constexpr std::array<Resolution, 2> kResolutions{{{10, 3600}, {300, 86'400}}};

  // Adds encoded samples, and drops those that are too old at `now_s`. It stops at a malformed one.
  void merge(std::string_view encoded, uint64_t now_s);
  std::string encode() const;
  // Returns the samples of one resolution from that time on, oldest first.
  std::vector<NodeSample> since(uint64_t span_s, uint64_t time_s) const;

 private:
  using Place = std::tuple<uint64_t, uint64_t, std::string>;  // the span, the time and the node

  std::map<Place, std::string> samples_;  // Encoded values take a fifth of the memory.
};

}  // namespace quorate::redis
