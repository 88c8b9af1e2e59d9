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
// state `done`, and their body is the journal's generation (fixed64).
//
// Thread: the shard's.
#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/runtime/error.h"
#include "quorate/storage/journal/journal.h"
#include "quorate/storage/lmdb/row_store.h"
#include "quorate/storage/store/store_settings.h"

namespace quorate::storage {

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

 private:
  friend class CommitRecords;

  using Markers = std::set<std::pair<uint64_t, uint64_t>>;  // generation and transaction

  Markers saved_markers_, used_markers_;
  std::map<unsigned, CommitRecordMap> open_;  // by the shard that kept them
  std::set<unsigned> saved_by_;               // shards with records in the row store
};

class CommitRecords {
 public:
  // REQUIRES: the journal outlives this.
  CommitRecords(Journal& journal, const StoreShape& shape) : journal_(journal), shape_(shape) {}

  // Replaces an earlier record of the transaction.
  void put(uint64_t transaction, CommitRecord record);
  // Does nothing if there is no such record.
  void erase(uint64_t transaction);
  const CommitRecordMap& all() const { return open_; }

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
  // not take part in electing a coordinator.
  bool recovering() const { return recovering_; }
  void end_recovery() { recovering_ = false; }

  // The names and values that a checkpoint which begins now must write to the row store.
  std::vector<std::pair<std::string, std::string>> take_for_checkpoint();

 private:
  void log(uint64_t transaction, const CommitRecord* record);

  Journal& journal_;
  const StoreShape shape_;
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
