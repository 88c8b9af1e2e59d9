// Clock is the source of time for all modules above runtime. They never read the system clock
// directly, so the simulator can control time.
//
// wall_ms is Unix time and may jump in either direction. monotonic_us only moves forward, also in a
// suspend, and has no epoch. A loop's clock is read once per turn, so everything in a turn happens
// at the same instant. Thread: that of the clock's loop.
#pragma once

#include <cstdint>

namespace quorate::runtime {

class Clock {
 public:
  virtual ~Clock() = default;
  virtual uint64_t wall_ms() const = 0;
  virtual uint64_t monotonic_us() const = 0;
  // The monotonic time, read now instead of cached. Use it when the result must be later than the
  // arrival of input in this turn.
  virtual uint64_t latest_us() const { return monotonic_us(); }
  // The Unix time, read now instead of cached.
  virtual uint64_t latest_wall_us() const { return wall_ms() * 1000; }
};

}  // namespace quorate::runtime
