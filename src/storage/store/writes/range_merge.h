// RangeMerge merges another replica's state of a range of elements into a key, in place
// (docs/internals/merging.md, "Ranges"). Its cost depends on the range, not on the size of the
// collection.
//
// It does not advance the slot clock. So a key may have versions that neither the clock nor its own
// context covers, until a state of the mode `remember` ends the transfer. Recovery replays the
// accepted part of the state regardless of what the saved key has seen, because its rows may be
// newer than the record, and the replay of an earlier record may have overwritten an element.
//
// One object serves one merge. Thread: the shard's. Errors: it passes on UnreadableSegment.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/object/range_state.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::storage {

// Whether the state has a version that the slot's clock does not cover. REQUIRES: a collection is
// not compressed.
bool shows_uncovered(const EntryState& state, const SlotClocks& clocks, uint16_t slot);

class RangeMerge {
 public:
  enum class From : uint8_t { replica, journal };

  // REQUIRES: the key is resident or absent.
  RangeMerge(ShardStore& store, const object::Key& key, const object::RangeState& state, From from);

  // `dot` and `hlc` are those of the key's last change at the other replica. Returns whether the
  // key has changed; the caller writes the journal record.
  bool run(object::Dot dot, object::Hlc hlc);
  // Appends the accepted part of the state, for that record. `encoded` is the encoding of the whole
  // state, if the caller has it.
  void encode_accepted(std::string_view encoded, std::string& out) const;

 private:
  bool may_be_superseded(const EntryState& element) const;
  bool covers_cold_segments(const object::CausalContext& known) const;
  bool misses_cold_segments() const;
  void keep_only_survivors();
  void merge_element(std::string_view id, const object::Element* theirs);
  void remember_context();
  void store(object::Dot dot, object::Hlc hlc);
  template <class Change>
  void change(Change&& apply);

  ShardStore& store_;
  StoreCore& core_;
  const object::Key& key_;
  const object::RangeState& state_;
  const From from_;
  Entry* const entry_;
  std::unique_ptr<Collection> made_;  // null if the entry's collection is changed in place
  Collection* elements_;
  bool unites_;
  bool changed_ = false;
  std::vector<object::Dot> refused_;  // versions that this replica has seen and removed
  std::string scratch_;
};

}  // namespace quorate::storage
