// A hybrid logical clock (HLC) is wall time that never runs backwards and respects causality
// (Kulkarni et al. 2014; docs/internals/merging.md).
//
// An Hlc has 48 high bits of milliseconds since 1970 and 16 low bits of logical counter. Integer
// order is therefore time order, and a counter overflow carries into the milliseconds. Values never
// exceed kMaxHlc. An HlcClock does not read the time itself: the caller passes in the wall time,
// which may jump in either direction. Thread: each clock belongs to one shard.
#pragma once

#include <algorithm>
#include <cstdint>

namespace quorate::object {

using Hlc = uint64_t;

inline constexpr int kHlcLogicalBits = 16;
inline constexpr Hlc kMaxHlc = UINT64_MAX / 2;
inline constexpr uint64_t kMaxClockLead_ms = 500;

constexpr Hlc hlc_at(uint64_t wall_ms) { return wall_ms << kHlcLogicalBits; }
constexpr uint64_t hlc_ms(Hlc hlc) { return hlc >> kHlcLogicalBits; }
constexpr Hlc hlc_just_after(Hlc hlc) { return std::min(hlc, kMaxHlc - 1) + 1; }

class HlcClock {
 public:
  // Returns a time above all that next() has returned or observe() has adopted, and not below the
  // wall time.
  Hlc next(uint64_t wall_ms) {
    last_ = std::max(last_ + 1, hlc_at(wall_ms));
    return last_;
  }

  // Like next(), but the result is also above `covered`, the highest HLC among the versions that a
  // write supersedes. If `covered` is so far ahead that observe() would reject it, only this one
  // result exceeds it, and the clock does not advance that far.
  Hlc next_after(Hlc covered, uint64_t wall_ms) {
    const Hlc own = next(wall_ms);
    if (covered < own) return own;
    const Hlc above = hlc_just_after(covered);
    if (!too_far_ahead(above, wall_ms)) last_ = above;
    return above;
  }

  // Adopts a peer's time. Returns false and changes nothing if it is more than kMaxClockLead_ms
  // ahead of the wall time.
  [[nodiscard]] bool observe(Hlc peer, uint64_t wall_ms) {
    if (too_far_ahead(peer, wall_ms)) return false;
    last_ = std::max(last_, peer);
    return true;
  }

  [[nodiscard]] Hlc last() const { return last_; }

 private:
  static bool too_far_ahead(Hlc hlc, uint64_t wall_ms) {
    return hlc_ms(hlc) > wall_ms + kMaxClockLead_ms;
  }

  Hlc last_ = 0;
};

}  // namespace quorate::object
