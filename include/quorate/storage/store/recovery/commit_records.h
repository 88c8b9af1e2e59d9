// CommitRecords: the durable records of the distributed transactions that a shard has yet to see
// completed (docs/internals/distributed-transactions.md, "Two-phase commit").
//
// A record is journaled when it is put and when it is erased. Each checkpoint also saves the
// records that are open when it begins, so that the journal segments before it can be removed.
// While the journal accepts no writes, only the next checkpoint makes a change durable.
//
//   journal record (RecordType::commit) = transaction fixed64, state u8, body
//   row store, "commit/<shard>"         = (journal record, sized) …
//
// Recovery gives every open record to every shard, because a transaction may change slots of any of
// them and the number of shards may have changed. The body is opaque here.
//
// A lone node commits with a `done` marker in the journal of any shard instead (ChangeLog).
// A checkpoint saves the markers that another shard's journal has not synced yet. They have the
// state `done`, and their body is the journal's generation (fixed64). Two more states, from data
// format 13 on, are only in journals and have no transaction: `dependencies` is described in
// journal_dependencies.h, and `swap` has the database map that a SWAPDB is about to replace. That
// map holds again unless a `done` marker follows in the same journal.
//
// Thread: the shard's.
#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/runtime/error.h"
#include "quorate/storage/journal/journal.h"
#include "quorate/storage/lmdb/row_store.h"
#include "quorate/storage/store/recovery/journal_dependencies.h"
#include "quorate/storage/store/store_settings.h"

namespace quorate::storage {

enum class CommitState : uint8_t { erased, proposed, committed, done, dependencies, swap };

// Returns the body of a record with this state, and otherwise nothing.
std::string_view body_of(std::string_view record, CommitState state);

struct CommitRecord {
  // Whether this node may have begun to apply the changes. Otherwise the record is only a copy of
  // what the transaction coordinator was about to commit.
  bool committed = false;
  std::string body;
};
using CommitRecordMap = std::map<uint64_t, CommitRecord>;  // by transaction

// Collects the records that earlier runs of the process left open. Thread: that of recovery.
class CommitRecordRecovery {
 public:
  // Reads what checkpoints have saved. REQUIRES: called before replay().
  runtime::Status read_saved(RowStore::ReadTransaction& rows);
  // Applies a record of that shard's journal. Returns false if it is malformed.
  [[nodiscard]] bool replay(unsigned shard, std::string_view record);
  // Whether a checkpoint has saved the transaction's `done` marker. If so, the checkpoints of this
  // run save it too, because a later recovery may read the same journal.
  bool use_saved_marker(uint64_t generation, uint64_t transaction);
  // These two follow the journals, for the swaps.
  void note_done(unsigned shard);
  void end_generation() { has_recent_swaps_ = false; }
  // Returns the database map from before the SWAPDB of a transaction that was not done.
  std::optional<std::string> undone_swap() const;

 private:
  friend class CommitRecords;

  using Markers = std::set<std::pair<uint64_t, uint64_t>>;  // generation and transaction

  Markers saved_markers_, used_markers_;
  std::map<unsigned, CommitRecordMap> open_;    // by the shard that kept them
  std::set<unsigned> saved_by_;                 // shards with records in the row store
  std::map<unsigned, std::string> open_swaps_;  // by shard, of the last generation that has any
  bool has_recent_swaps_ = false;               // They are of the present generation.
};

class CommitRecords {
 public:
  // REQUIRES: the store has its journal and its shape.
  explicit CommitRecords(ShardStore& store);

  // Replaces an earlier record of the transaction.
  void put(uint64_t transaction, CommitRecord record);
  // Does nothing if there is no such record.
  void erase(uint64_t transaction);
  const CommitRecordMap& all() const { return open_; }

  // Journals a record without a transaction.
  void append(CommitState state, std::string_view body);
  JournalDependencies& dependencies() { return dependencies_; }

  // The number of shards that have yet to sync the `done` marker of a transaction.
  using Unsynced = std::shared_ptr<std::atomic<size_t>>;
  // Has checkpoints save the marker that this shard has journaled, until `shards` is 0.
  void keep_marker(uint64_t transaction, Unsynced shards);
  // Decrements `shards` once this shard's journal is synced up to its current end.
  void count_when_synced(Unsynced shards);
  void on_synced();

  // `generation` is that of this run's journals. REQUIRES: called before the first turn.
  void restore(const CommitRecordRecovery& recovered, uint64_t generation);
  // Whether the keys of this shard may still lack changes of restored records. Such a shard must
  // not take part in electing a leader.
  bool recovering() const { return recovering_; }
  void end_recovery() { recovering_ = false; }

  // The names and values that a checkpoint which begins now must write to the row store.
  std::vector<std::pair<std::string, std::string>> take_for_checkpoint();

 private:
  void log(uint64_t transaction, const CommitRecord* record);
  void write(std::string_view bytes);

  Journal& journal_;
  const StoreShape shape_;
  JournalDependencies dependencies_;
  CommitRecordMap open_;
  uint64_t generation_ = 0;
  // The transactions of this process whose `done` marker another shard may not have synced yet.
  std::deque<std::pair<uint64_t, Unsynced>> markers_;
  std::deque<std::pair<uint64_t, Unsynced>> syncing_;  // with the journal positions that they await
  // The saved markers of earlier generations that recovery has used.
  CommitRecordRecovery::Markers recovered_markers_;
  std::set<unsigned> saved_as_;  // shard numbers under which the row store has our records
  bool recovering_ = false;
};

}  // namespace quorate::storage
