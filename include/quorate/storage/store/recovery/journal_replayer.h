// JournalReplayer rebuilds one shard's store after a start. It restores what checkpoints saved of
// each slot, and then replays the records of the journal (the write-ahead log) on top of that.
//
// recover() in recovery.h reads the files and rows, and calls the methods in the order below.
// Malformed input is returned as an error. REQUIRES: the store outlives this and has not had its
// first turn. Thread: that of recovery.
#pragma once

#include <functional>
#include <optional>
#include <set>
#include <vector>

#include "quorate/runtime/error.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::storage {

class JournalReplayer {
 public:
  explicit JournalReplayer(ShardStore& store) : store_(store), core_(store.core()) {}

  ShardStore& store() const { return store_; }

  // Restores the clock and counts of a slot; its keys stay cold. It fails if the slot has keys in a
  // database beyond the configured number.
  runtime::Status restore_slot(const SavedSlot& saved);
  // Whether the slot clock covers the record's change.
  bool has(const Record& record) const;
  // The row that must be loaded before the record is replayed. There is none if the record itself
  // says enough about the key's earlier state.
  std::optional<RowKey> row_to_replay(const Record& record) const;
  runtime::Status load_to_replay(const ColdResult& row);
  // Applies the record, unless the store has() it and it is not late. REQUIRES: the result of
  // reading row_to_replay() has been passed to load_to_replay().
  runtime::Status replay(const Record& record);
  // Loads the keys whose context is ahead of their slot clock. They must be
  // in memory, so that a flush can preserve their contexts (slot_contexts.h).
  runtime::Status load_contexts(RowStore& rows);
  // Whether the keys that were replayed exceed the shard's memory limit.
  bool exceeds_memory() const;
  // Saves the keys with a checkpoint, and demotes them. It calls `run_loops` until the checkpoint
  // has ended or failed. REQUIRES: load_contexts() was called, the journal is durable, and no
  // record that was read is held back.
  void move_keys_to_disk(const std::function<void()>& run_loops);

 private:
  object::Key key_of(const Record& record) const;
  bool needs_damaged_row(const Record& record) const;
  Entry* insert_placeholder(const object::Key& key, const Record& record);
  runtime::Status replay_elements(const Record& record);
  runtime::Status replay_merged(const Record& record);
  void store_replayed(const object::Key& key, Entry* before, const Record& record);

  ShardStore& store_;
  StoreCore& core_;
  std::vector<RowKey> contexts_on_disk_;  // the start of each slot and database with such keys
  std::set<RowKey> damaged_rows_;
};

}  // namespace quorate::storage
