// ClockCheck is the result of comparing this node's wall clock with those of the other members
// (docs/internals/membership.md, "Clocks"). Thread: any; it is a plain value.
#pragma once

#include <cstdint>
#include <optional>

#include "quorate/runtime/clock.h"

namespace quorate::runtime {

// The wall time at which the monotonic clock was zero. It changes when the wall clock is set.
inline int64_t epoch_ms_of(const Clock& clock) {
  return static_cast<int64_t>(clock.wall_ms()) - static_cast<int64_t>(clock.monotonic_us() / 1000);
}

struct ClockCheck {
  enum class Status : uint8_t { ok, unchecked, wrong };
  // A clock is wrong if it is further than this from the median of all members' clocks.
  static constexpr int64_t kOffsetMsMax = 3000;
  // A clock that has moved by more than this since it was checked must be checked again.
  static constexpr int64_t kStepMsMax = 1500;

  Status status = Status::ok;
  int64_t offset_ms = 0;  // how far the clock is ahead of that median
  // That of the clock when it was checked. There is none if there is nothing to compare it with.
  std::optional<int64_t> epoch_ms = {};
  // How far it is behind the latest clock that a leader may have. Small lags count as 0.
  uint64_t lag_ms = 0;

  bool holds_for(const Clock& clock) const {
    if (!epoch_ms) return status == Status::ok;
    const int64_t step_ms = epoch_ms_of(clock) - *epoch_ms;
    return status == Status::ok && step_ms <= kStepMsMax && step_ms >= -kStepMsMax;
  }
};

}  // namespace quorate::runtime
