// LinkSlots tracks for each slot whether another region has this shard's changes.
//
//   any state           ──> paused      a change cannot be sent, or a batch or an audit fails
//   in_sync, auditing   ──> unverified  either side may have changed without the other's knowledge
//   paused, unverified  ──> auditing    the slot's clock is sent
//   auditing            ──> in_sync     the other region covers that clock
//
// Invariant: in a slot that is in_sync, each change that this region has made is committed in the
// other region or is in the LinkOutbox. The other slots of this leader are *behind*.
// Thread: the shard's.
#pragma once

#include <array>
#include <cstdint>

#include "quorate/object/slot_set.h"
#include "quorate/runtime/assert.h"
#include "quorate/runtime/clock.h"

namespace quorate::redis {

class LinkSlots {
 public:
  enum class State : uint8_t {
    elsewhere,  // Another shard or node leads the slot.
    paused,     // New changes are not sent, because they would overtake lost ones.
    unverified,
    auditing,
    in_sync,
  };

  explicit LinkSlots(const runtime::Clock& clock) : clock_(clock) {}

  State state(uint16_t slot) const { return states_[slot]; }
  bool sends_changes(uint16_t slot) const { return sending_.contains(slot); }
  void set(uint16_t slot, State state) {
    const bool was_behind = behind_.contains(slot);
    states_[slot] = state;
    if (state > State::paused) {
      sending_.add(slot);
    } else {
      sending_.remove(slot);
    }
    if (was_behind == (state != State::elsewhere && state != State::in_sync)) return;
    if (behind_count_ == 0) behind_since_us_ = clock_.monotonic_us();
    if (was_behind) {
      behind_.remove(slot);
      --behind_count_;
    } else {
      behind_.add(slot);
      ++behind_count_;
    }
  }
  // Both void the slot's running audit.
  void pause(uint16_t slot) {
    if (sends_changes(slot)) set(slot, State::paused);
  }
  void doubt(uint16_t slot) {
    if (sends_changes(slot)) set(slot, State::unverified);
  }

  const object::SlotSet& behind() const { return behind_; }
  size_t behind_count() const { return behind_count_; }
  // When no slot was behind for the last time. REQUIRES: one is now.
  uint64_t behind_since_us() const {
    QUORATE_ASSERT(behind_count_ != 0);
    return behind_since_us_;
  }
  bool any_behind(const object::SlotSet& slots) const {
    if (behind_count_ == 0) return false;
    object::SlotSet both = slots;
    both.keep(behind_);
    return !both.empty();
  }

 private:
  const runtime::Clock& clock_;
  std::array<State, object::kSlots> states_{};
  // Every write reads this set, which is small enough to stay in the CPU cache.
  object::SlotSet sending_;
  object::SlotSet behind_;
  size_t behind_count_ = 0;
  uint64_t behind_since_us_ = 0;
};

}  // namespace quorate::redis
