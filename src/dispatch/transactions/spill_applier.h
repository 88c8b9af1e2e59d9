// SpillApplier moves a large value from its hidden *spill key* (value_spill.h) to the target key
// once its transaction has committed. It also removes the spill keys of transactions that have not.
//
// It removes the target's old value, and then adds and commits one piece at a time. The spill key
// is removed atomically with the last piece. So a new leader that finds the spill key starts again
// from the first piece, and one that does not knows that the value is whole. Meanwhile the
// transaction's intent (prepare record) locks the target at every replica.
//
// Thread: the shard's.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "quorate/coordinator/election/terms.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/runtime/async.h"
#include "quorate/storage/store/consensus/intent_kinds.h"

#include "dispatch/transactions/intent_commit.h"

namespace quorate::redis {

class SpillApplier {
 public:
  // REQUIRES: the shard has a cluster, and outlives this object.
  explicit SpillApplier(DispatchEnv& env) : env_(env) {}

  // Returns the ids of the commit's prepare records for large values in these slots.
  std::vector<storage::RecordId> intents_of(const storage::CommitId& commit,
                                            const std::vector<uint16_t>& slots) const;
  // Copies pieces of a large value from its hidden key to its real key, for about a second. The
  // verdict is `advancing` if pieces remain, and `done` if the value is whole and its records are
  // erased. REQUIRES: the transaction has committed, and no other call for it is running.
  runtime::Async<CommitVerdict> apply(storage::RecordId intent);
  // Cleans up after an aborted transaction: `owner` is the record that says which hidden key the
  // transaction created. Removes that key and any partly restored key (partial_value.h), and then
  // erases `owner`. REQUIRES: the transaction no longer runs on this shard, and has no prepare
  // record for the value.
  runtime::Async<void> abandon(storage::RecordId owner);

 private:
  // The keys that a record names.
  struct Names {
    uint16_t db = 0;
    std::string spill, target;
  };
  // How many pieces were applied. The count is valid only in its term, because an election may
  // discard applied pieces.
  struct Progress {
    std::optional<coordinator::TermId> term;
    uint64_t pieces = 0;
  };

  coordinator::Terms& terms() const { return env_.shard_cluster()->terms(); }
  std::optional<Names> names_in(const storage::RecordId& id) const;
  object::Key key_of(uint16_t slot, uint16_t db, std::string_view name) const;
  bool may_change(uint16_t slot) const;
  runtime::Async<bool> load(object::Key key);
  runtime::Async<CommitVerdict> add_pieces(storage::RecordId intent, object::Key spill,
                                           object::Key target);
  // Removes `key` if `marker` exists, which shows that `key` was only partly restored. Returns
  // false if the caller must try again later.
  bool remove_partial_value(const object::Key& marker, const object::Key& key);
  // Copies piece `number` from `spill` to `target`, and returns whether pieces remain.
  bool add_piece(uint64_t number, const object::Key& spill, const object::Key& target);
  runtime::Async<bool> commit_turn(uint16_t slot);

  DispatchEnv& env_;
  std::map<storage::RecordId, Progress> progress_;
};

}  // namespace quorate::redis
