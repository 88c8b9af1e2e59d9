// Progress: how far long work is, for the log every few seconds and for INFO.
//
// The time that is left follows from the pace so far. Thread: that of the clock; facts are values.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/runtime/clock.h"

namespace quorate::runtime {

struct ProgressStats {
  bool running = false;
  uint64_t done = 0, all = 0;  // all is 0 if it is not known
  uint64_t elapsed_ms = 0;

  // Nothing if that cannot be told yet.
  std::optional<uint64_t> seconds_left() const;
  // "120 of 4096 slots, about 12 s left"
  std::string text(std::string_view unit) const;
  // Adds another shard's part of the same work.
  void add(const ProgressStats& other);
};

class Progress {
 public:
  // Both texts are for the log, and stay.
  Progress(const Clock& clock, std::string_view work, std::string_view unit)
      : clock_(clock), work_(work), unit_(unit) {}

  // There is so much more to do; 0: an unknown amount. Begins the work unless it is running.
  void expect(uint64_t more);
  // If that was all the work stops running. Its counts stay, for the sum of all shards.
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
