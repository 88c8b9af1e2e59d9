// RangeMerge: merges another replica's state of a range into a key, in place
// (docs/internals/merging.md, "Ranges"). The work is that of the range, whatever the size of the
// collection.
//
// The slot's clock does not move. So a key may show versions that neither the clock nor the key's
// own context covers, until a state of the mode `remember` ends the transfer. Recovery replays
// what was accepted of the state, whatever the saved key has seen: its rows may be newer than the
// record, and the replay of an earlier one may have overwritten an element.
//
// One object serves one merge. Thread: the shard's. Errors: passes on UnreadableSegment.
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
  // Appends the state for that record. `encoded`: the whole state, if the caller has its bytes.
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
  const object::Key& key_;
  const object::RangeState& state_;
  const From from_;
  Entry* const entry_;
  std::unique_ptr<Collection> made_;  // unless the entry's own collection is changed
  Collection* elements_;
  bool unites_;
  bool changed_ = false;
  std::vector<object::Dot> refused_;  // versions that this replica has seen and removed
  std::string scratch_;
};

}  // namespace quorate::storage
