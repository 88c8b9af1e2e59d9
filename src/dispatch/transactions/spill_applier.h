// SpillApplier gives keys the large values that committed transactions have left in spill keys
// (value_spill.h), and removes the spill keys of transactions that have not committed.
//
// It removes the key, and adds one piece in each turn. The turn of the last piece also removes the
// spill key. So a successor that finds the spill key starts again from the first piece, and one
// that does not knows that the value is whole. The intent locks the key at every replica meanwhile.
//
// Thread: the shard's.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "quorate/coordinator/election/terms.h"
#include "quorate/runtime/async.h"
#include "quorate/storage/store/consensus/intent_kinds.h"

#include "dispatch/transactions/intent_commit.h"

namespace quorate::redis {

class SpillApplier {
 public:
  // REQUIRES: the engine has a cluster, and outlives this object.
  explicit SpillApplier(ShardEngine& engine) : engine_(engine) {}

  // Returns the ids of the commit's spill intents in these slots.
  std::vector<storage::RecordId> intents_of(const storage::CommitId& commit,
                                            const std::vector<uint16_t>& slots) const;
  // Works for about a second. The verdict is `advancing` if pieces remain, and `done` if the value
  // is whole and its records are erased. REQUIRES: the transaction has committed, and no other call
  // for it is running.
  runtime::Async<CommitVerdict> apply(storage::RecordId intent);
  // Removes the spill key, and erases the record once this replica has that removal. The same goes
  // for a marker key and its partial value (partial_value.h).
  // REQUIRES: the transaction has neither a branch here nor an intent for the value.
  runtime::Async<void> abandon(storage::RecordId owner);

 private:
  // The keys that a record names.
  struct Names {
    uint16_t db = 0;
    std::string spill, target;
  };
  // An election may discard applied pieces, so their number holds only within its term.
  struct Progress {
    std::optional<coordinator::TermId> term;
    uint64_t pieces = 0;
  };

  coordinator::Terms& terms() const { return engine_.shard_cluster()->terms(); }
  std::optional<Names> names_in(const storage::RecordId& id) const;
  object::Key key_of(uint16_t slot, uint16_t db, std::string_view name) const;
  bool may_change(uint16_t slot) const;
  runtime::Async<bool> load(object::Key key);
  runtime::Async<CommitVerdict> add_pieces(storage::RecordId intent, object::Key spill,
                                           object::Key target);
  // Returns false if that must be tried again later.
  bool remove_partial_value(const object::Key& marker, const object::Key& key);
  // Returns whether pieces remain.
  bool add_piece(uint64_t number, const object::Key& spill, const object::Key& target);
  runtime::Async<bool> commit_turn(uint16_t slot);

  ShardEngine& engine_;
  std::map<storage::RecordId, Progress> progress_;
};

}  // namespace quorate::redis
