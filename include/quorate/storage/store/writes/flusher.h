// Flusher removes many keys at once: it runs FLUSHDB, merges the flushes of other replicas, and
// drops slots that have moved to other nodes.
//
// A flush is one change per slot and database. It removes the versions that its causal context
// covers, and SlotContexts keeps that context for versions that arrive later. The entries are
// detached from the table at once and freed over the following turns. The store owns it.
// Thread: the shard's. See docs/internals/merging.md.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "quorate/object/change.h"
#include "quorate/object/slot_set.h"
#include "quorate/runtime/error.h"
#include "quorate/storage/store/store_core.h"

namespace quorate::storage {

class ShardStore;

class Flusher {
 public:
  explicit Flusher(ShardStore& store);

  // Removes every key of the database or, if `of` is given, its keys in those slots.
  void flush(uint16_t db, const object::SlotSet* of = nullptr);
  // Forgets the keys, clock and flushes of a slot that other nodes hold, as if it had never been
  // here. This is not replicated.
  void drop_slot(uint16_t slot);
  // The number of slots that were dropped since the process started.
  uint64_t dropped_slots() const { return dropped_slots_; }
  // Whether another replica's flush needs cold keys to be loaded first, because it may not remove
  // all of them. REQUIRES: object::is_flush(change.kind).
  bool needs_keys(const object::Change& change) const;

  // ---- for the other parts of the store
  // Merges another replica's flush. It fails if needs_keys(), unless `all_loaded` says that the
  // keys which are still cold cannot be read. They are skipped then.
  runtime::Status apply(const object::Change& change, bool all_loaded);
  // These carry out a flush or a drop that already has its journal record. `issued` is the number
  // of the last dot that this node has issued in the slot.
  void clear(uint16_t db, uint16_t slot);
  void clear_all_databases(uint16_t slot, uint64_t issued);
  void end_turn() {
    if (freeing_) free_some_detached();
  }

 private:
  struct SeenByKey;

  void flush_at_once(const object::Key& place, const EntryState& state);
  void flush_each(const object::Key& place, const object::CausalContext& context, object::Hlc hlc);
  void publish(uint16_t db, uint16_t slot, const EntryState& state);
  void notify_compression(uint16_t db);
  bool covers_slot(const object::CausalContext& context, uint16_t slot, uint16_t db) const;
  std::vector<SeenByKey> contexts_of(uint16_t db, uint16_t slot);
  void keep_contexts(uint16_t db, uint16_t slot, const std::vector<SeenByKey>& contexts,
                     object::Hlc hlc);
  void free_some_detached();

  ShardStore& store_;
  StoreCore& core_;
  bool freeing_ = false;  // whether detached entries wait to be freed
  uint64_t dropped_slots_ = 0;
  std::string change_payload_;  // scratch
};

}  // namespace quorate::storage
