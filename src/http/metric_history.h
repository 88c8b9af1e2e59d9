// MetricHistory keeps the last hour's samples of a few metrics, so that the status page can draw
// its charts as soon as it is opened.
//
// The samples are in memory only. Times are Unix milliseconds. It is not thread-safe.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <string>
#include <string_view>

#include "quorate/commands/admin/info_section.h"

namespace quorate::redis {

class MetricHistory {
 public:
  static constexpr uint64_t kIntervalUs = 10'000'000;

  void add(uint64_t now_ms, const InfoFields& fields);
  // Returns an array of samples, oldest first. Each is an object with "time" and the metrics.
  std::string json() const;

 private:
  static constexpr size_t kSamplesMax = 360;
  static constexpr std::array<std::string_view, 9> kKept{
      "redis_commands_processed_total",
      "redis_commands_duration_seconds_total",
      "redis_memory_used_bytes",
      "redis_memory_used_rss_bytes",
      "quorate_forwarded_commands_total",
      "quorate_quorum_read_waits_total",
      "quorate_quorum_read_wait_seconds_total",
      "quorate_quorum_write_waits_total",
      "quorate_quorum_write_wait_seconds_total",
  };
  struct Sample {
    uint64_t time_ms = 0;
    std::array<double, kKept.size()> values{};
  };

  std::deque<Sample> samples_;
};

}  // namespace quorate::redis
