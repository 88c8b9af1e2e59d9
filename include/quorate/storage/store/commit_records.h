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
// them and the number of shards may have changed. The body is opaque here. Thread: the shard's.
#pragma once

#include <cstdint>
#include <map>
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

 private:
  friend class CommitRecords;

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

  // REQUIRES: called before the first turn.
  void restore(const CommitRecordRecovery& recovered);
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
  std::set<unsigned> saved_as_;  // shard numbers under which the row store has our records
  bool recovering_ = false;
};

}  // namespace quorate::storage
