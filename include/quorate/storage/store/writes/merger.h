// Merger merges the changes and states of other replicas into a shard's store, and exports the
// state of a key for them. Keys are CRDTs with dotted version vectors (object.h), so changes may
// arrive in any order and more than once.
//
// A simple entry takes a fast path that builds no object::Object. The journal record has the key's
// whole new state and the new dots, so recovery replays it once and in order, as on a lone node.
// The exception is a state without a new dot, because no clock says whether the row has it. Its
// object is journaled (RecordType::joined) and merged again, which is harmless.
//
// The store owns it. Thread: the shard's. See docs/internals/merging.md.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/object/change.h"
#include "quorate/object/range_state.h"
#include "quorate/runtime/error.h"
#include "quorate/storage/store/store_core.h"

namespace quorate::storage {

class ShardStore;

class Merger {
 public:
  explicit Merger(ShardStore& store);

  // Merges another replica's change; a duplicate changes nothing. The result is that of
  // object::apply(), unless one of the replicas has lost data (object::unite). It fails, and
  // changes nothing, if a delta or state is malformed, or an expiry lacks its base. Flushes go to
  // Flusher::apply(), which explains `all_loaded`. REQUIRES: the key is not cold; its name is
  // shorter than Entry::kKeyBytesMax; all actors are in the actor table.
  runtime::Status apply(const object::Change& change, bool all_loaded = false);
  // Whether apply() can merge a change of the kind `expiry` now, because its base is here or the
  // change is superseded. REQUIRES: the key is not cold.
  bool can_apply_expiry(const object::Key& key, const object::Change& change) const;
  // Returns the value of such a change's base, if that is here. REQUIRES: the same.
  std::optional<object::BlobRef> base_of(const object::Key& key,
                                         const object::Change& change) const;
  // Adds the dots to the slot clock. It fails if they include dots of this process that it has not
  // issued. REQUIRES: all effects of their changes are here (docs/internals/cluster.md says when
  // that is known).
  runtime::Status adopt_clock(uint16_t slot, const object::CausalContext& dots);

  // Exports all that a replica needs in order to have the key as it is here, whatever it missed.
  // The result is a change of kind `state` or `whole` that views `scratch`, or nothing for an
  // absent key. REQUIRES: the key is not cold.
  //
  // The state's context is all that the key has seen, including the slot clock. Its dots, which the
  // receiver adds to its slot clock, are only those of the visible versions and of the entry,
  // because a clock may cover a dot only when all effects of that change are present. That holds
  // for these dots: the change added a version, which is in the state, and removed the versions
  // that it superseded, which the context covers. Other dots of the context may belong to other
  // keys, whose changes the receiver still needs. A dot of this key that the receiver lacks will
  // arrive again, and then change nothing.
  //
  // The receiver must merge a state even if its clock covers the dots, because it may still show a
  // superseded version: it has a:1, a:3 replaced a:2, and a:2 was lost. If the key is absent there
  // although the clock covers the dots, it was flushed or reaped and does not come back. The
  // exception is a receiver that knows exactly the same changes, which must have lost the key.
  //
  // With Ranges::yes, a key that needs_ranges() is only announced (object::RangeState). With
  // Ranges::no, the state leaves out versions that came from an unfinished transfer.
  enum class Ranges : uint8_t { no, yes };
  std::optional<object::Change> state_of(const object::Key& key, std::string& scratch,
                                         Ranges ranges = Ranges::no) const;
  // Whether the entry is a large collection, or has versions that the slot clock does not cover.
  bool needs_ranges(uint16_t slot, const Entry& entry) const;

  // ---- for the other parts of the store
  // Merges an object that brings no new dot into the key, and journals it if the key changes.
  void join(const object::Key& key, Entry* before, const object::Object& full, object::Dot dot,
            object::Hlc hlc);
  // The same without a journal record. Returns whether the key has changed.
  bool store_joined(const object::Key& key, Entry* entry, const object::Object& full,
                    object::Dot dot, object::Hlc hlc);
  // A change of an element has superseded these dots. Those that the slot clock lacks are kept in
  // the key's context, because their changes may still arrive. Returns the key's entry.
  Entry* remember_superseded(const WriteTarget& at, Entry* entry,
                             const object::CausalContext& dots);
  // Converts the object into the state that the target will hold, which may view `scratch`.
  EntryState state_for(const WriteTarget& at, const object::Object& object, object::Dot dot,
                       object::Hlc hlc, std::string& scratch);
  // Journals the state that the target gets through changes with these dots.
  void log_state(const WriteTarget& at, const EntryState& state, const object::CausalContext& dots);

 private:
  bool replaces(const object::Change& change, const WriteTarget& at) const;
  runtime::Status apply_to_key(const object::Change& change);
  bool has_seen(const object::Key& key, const Entry* entry, object::Dot dot) const;
  runtime::Status apply_expiry(const object::Key& key, const object::Change& change);
  runtime::Status apply_trim(const object::Key& key, const object::Change& change);
  object::Object with_change(const WriteTarget& at, const object::Delta& delta) const;
  object::Object with_state(const object::Key& key, object::Object record,
                            const object::Delta& full) const;
  EntryState merged_state(const WriteTarget& at, const object::Object& object,
                          const object::Change& change);
  runtime::Status apply_merging(WriteTarget at, const object::Change& change);
  void apply_to_element(WriteTarget& at, const object::Delta& delta, const object::Change& change);
  bool merges_in_place(const Entry* entry) const;
  void merge_range(const object::Key& key, const object::RangeState& state, object::Dot dot,
                   object::Hlc hlc, std::string_view encoded = {});
  bool has_lost_data(const object::Key& key, const Entry* entry, const object::Object& whole) const;
  runtime::Status unite(WriteTarget& at, const object::Delta& whole, const object::Change& change);

  ShardStore& store_;
  StoreCore& core_;
  std::string scratch_;
};

}  // namespace quorate::storage
