// Progress tracks a long-running task. It logs its state every few seconds, and provides it for
// INFO.
//
// The remaining time is extrapolated from the rate so far. Thread: the clock's; ProgressStats are
// plain values.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/runtime/clock.h"

namespace quorate::runtime {

struct ProgressStats {
  bool running = false;
  uint64_t done = 0, all = 0;  // `all` is 0 if the total is unknown
  uint64_t elapsed_ms = 0;

  // Returns nullopt if there is no estimate yet.
  std::optional<uint64_t> seconds_left() const;
  // "120 of 4096 slots, about 12 s left"
  std::string text(std::string_view unit) const;
  // "3 %, about 12 s left". REQUIRES: `all` is not 0.
  std::string percent_text() const;
  // Adds another shard's part of the same work.
  void add(const ProgressStats& other);
};

class Progress {
 public:
  // `work` and `unit` are used in log lines, and must outlive this object.
  Progress(const Clock& clock, std::string_view work, std::string_view unit)
      : clock_(clock), work_(work), unit_(unit) {}

  // Adds `more` to the total, or 0 for an unknown amount. Starts the task unless it is running.
  void expect(uint64_t more);
  // Adds to the completed amount. The task stops running when it reaches the total, but keeps its
  // counts for the sum over all shards.
  void advance(uint64_t done);
  void end() { stats_ = {}; }
  ProgressStats stats() const;

 private:
  const Clock& clock_;
  const std::string_view work_, unit_;
  ProgressStats stats_;
  uint64_t began_us_ = 0, logged_us_ = 0;
};

}  // namespace quorate::runtime
