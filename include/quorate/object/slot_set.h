// A SlotSet is a subset of the 16384 slots, stored as a bitmap of 2 KiB.
//
// Requests between nodes use it to name slots, for example those that a node leads. It is
// run-length encoded, because a node's slots are mostly adjacent: the number of runs, then for each
// run the gap before it and its length, all as varints. The encoding is canonical. Thread: a value.
#pragma once

#include <bitset>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <ranges>
#include <string>

#include "quorate/object/codec.h"
#include "quorate/object/key.h"

namespace quorate::object {

// Returns a range of the slots of shard number `shard` of `shards`, in ascending order.
inline auto slots_of_shard(unsigned shard, unsigned shards) {
  const unsigned count = (kSlots - shard + shards - 1) / shards;
  const auto slot_at = [=](unsigned i) { return static_cast<uint16_t>(shard + i * shards); };
  return std::views::iota(0U, count) | std::views::transform(slot_at);
}

class SlotSet {
 public:
  static SlotSet all() {
    SlotSet every;
    every.slots_.set();
    return every;
  }

  void add(uint16_t slot) { slots_.set(slot); }
  void remove(uint16_t slot) { slots_.reset(slot); }
  void add(const SlotSet& other) { slots_ |= other.slots_; }
  void remove(const SlotSet& other) { slots_ &= ~other.slots_; }
  void keep(const SlotSet& other) { slots_ &= other.slots_; }
  bool contains(uint16_t slot) const { return slots_[slot]; }
  bool overlaps(const SlotSet& other) const { return (slots_ & other.slots_).any(); }
  // REQUIRES: !empty().
  uint16_t first() const { return static_cast<uint16_t>(slots_._Find_first()); }
  bool empty() const { return slots_.none(); }
  size_t size() const { return slots_.count(); }
  // Calls visit(uint16_t) for each, ascending. visit() must not change the set.
  template <class Visit>
  void for_each(Visit&& visit) const {
    for (size_t slot = slots_._Find_first(); slot < kSlots; slot = slots_._Find_next(slot)) {
      visit(static_cast<uint16_t>(slot));
    }
  }
  // The same for the slots of shard number `shard` of `shards`.
  template <class Visit>
  void for_each_of_shard(unsigned shard, unsigned shards, Visit&& visit) const {
    for_each([&](uint16_t slot) {
      if (slot % shards == shard) visit(slot);
    });
  }

  void encode(std::string& out) const;
  // Reads what encode() wrote; rejects what it would not have written.
  static std::optional<SlotSet> decode(ByteReader& in);

  friend bool operator==(const SlotSet&, const SlotSet&) = default;

 private:
  std::bitset<kSlots> slots_;
};

}  // namespace quorate::object
