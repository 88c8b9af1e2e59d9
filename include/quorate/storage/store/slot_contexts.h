// SlotContexts tracks the causal contexts that a shard knows beyond its slot clocks: those of
// flushes, and those of keys that have seen changes which have not arrived here yet.
//
// A flush's context can be ahead of the slot clock. A version that it covers may still arrive, and
// must not become visible then. So every key of the slot and database counts as having seen that
// context. A store with replicas keeps it even after the clock covers it, because a replica that
// missed the flush still has the keys, and their absence here would tell it nothing.
//
// A key is "ahead" if its own context has dots that the slot clock lacks. Versions that it has
// superseded may still arrive, so its context survives every flush, and it stays in memory until
// the clock covers it. Thread: the shard's. See docs/internals/merging.md.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "quorate/object/causal_context.h"
#include "quorate/object/change.h"
#include "quorate/storage/store/store_core.h"

namespace quorate::storage {

class ContextPruner;

class SlotContexts {
 public:
  explicit SlotContexts(StoreCore& core) : core_(core) {}
  // The pruner is told of each key that has a context. REQUIRES: called before a key is stored.
  void attach(ContextPruner& pruner) { pruner_ = &pruner; }

  // The slot clock as the keys of that database know it, joined with the contexts of flushes.
  object::SlotClock clock_for(uint16_t slot, uint16_t db) const;
  // All that the key has seen, including clock_for(). REQUIRES: the key is not cold.
  object::CausalContext seen_by(const object::Key& key) const;
  // Whether the key, and thus each of its `elements`, has seen the dot. `elements` may be null.
  bool has_seen(const object::Key& key, const Collection* elements, object::Dot dot) const;

  // ---- keys that are ahead
  // Whether a key with this state is ahead.
  bool is_ahead(uint16_t slot, const EntryState& state) const;
  // The same for a key in memory; it is faster when no key of the slot is ahead.
  bool is_resident_ahead(uint16_t slot, uint16_t db, const EntryState& state);
  // Whether any key of the slot, or of one database in it, is ahead.
  bool keys_see_ahead(uint16_t slot);
  bool keys_see_ahead(uint16_t slot, uint16_t db);
  // Whether that was so at the last check.
  bool keys_saw_ahead(uint16_t slot, uint16_t db) const { return seen_ahead_.contains({slot, db}); }
  // Must be called for each state that comes into memory and may have a context.
  void note_context(const object::Key& key, const EntryState& state);
  // Notes dots that the key has seen and the slot clock lacks.
  void note_seen(const object::Key& key, const object::CausalContext::Run& run);
  void forget_keys(uint16_t slot, uint16_t db) { seen_ahead_.erase({slot, db}); }

  // ---- flushes, both local and merged ones
  void note_flushed(uint16_t db, uint16_t slot, const object::CausalContext& context);
  void forget_flushes(uint16_t slot, uint16_t db) { flushed_.erase({slot, db}); }
  // Whether the flushes covered more than the slot clock at the last check.
  bool flushed_ahead(uint16_t slot, uint16_t db) const;
  bool flushes_cover(uint16_t slot, uint16_t db, object::Dot dot) const;
  // Whether there was a flush, and the flushes cover all of `context`.
  bool flushes_cover_all(uint16_t slot, uint16_t db, const object::CausalContext& context) const;
  // Describes all flushes for a replica that missed them, as a change of kind `flushes` that views
  // `scratch`. Returns nothing if there was no flush.
  std::optional<object::Change> flushes_of(uint16_t slot, uint16_t db, std::string& scratch) const;
  // Whether a checkpoint has a context of flushes to write or to discard.
  bool has_flushes_to_save(uint16_t slot, uint16_t db) const;
  // Returns the context that a checkpoint must save. A lone node discards it instead, once the slot
  // clock covers it.
  object::CausalContext take_flushes_to_save(uint16_t slot, uint16_t db);

 private:
  using SlotAndDb = std::pair<uint16_t, uint16_t>;
  struct Flushes {
    object::CausalContext context;
    bool ahead = false;  // see flushed_ahead()
    bool saved = false;  // whether a checkpoint has copied the context into a batch
  };

  StoreCore& core_;
  ContextPruner* pruner_ = nullptr;
  boost::unordered_flat_map<SlotAndDb, Flushes> flushed_;
  boost::unordered_flat_map<SlotAndDb, ScatteredDots> seen_ahead_;  // as of the last check
};

}  // namespace quorate::storage
