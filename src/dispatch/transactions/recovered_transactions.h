// RecoveredTransactions completes the transactions whose commit records a node finds on its disk.
// Only data formats from before release 0.14.0 have such records
// (docs/internals/distributed-transactions.md, "Commit records of older data").
//
// A record has all changes of its transaction, and applying a change is idempotent. A record that
// is marked as committed is completed at once. Any other one is a copy of what the transaction
// coordinator was about to commit. It is dropped if that node has no record, because other commands
// may have used the keys since. It is completed if that node has one, or does not respond in time.
//
//   body of a storage::CommitRecord = node id of the transaction coordinator, changes
//
// Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>

#include "quorate/cluster/peer_calls.h"
#include "quorate/dispatch/transactions/commit_plan.h"
#include "quorate/runtime/async.h"

namespace quorate::redis {

class DispatchEnv;

class RecoveredTransactions {
 public:
  explicit RecoveredTransactions(DispatchEnv& env) : env_(env) {}

  // Serves the requests of other nodes. REQUIRES: the ShardEnv and `calls` outlive this object.
  void serve(cluster::PeerCalls& calls);
  bool empty() const;
  // Begins to complete the transactions, unless that has begun. REQUIRES: the shard's cluster has a
  // view.
  void complete();

 private:
  runtime::Async<void> complete_one(uint64_t transaction_id);
  runtime::Async<bool> may_have_committed(object::NodeId origin, uint64_t transaction_id);
  runtime::Async<void> apply_here(TransactionChanges changes);
  void count_applied();

  DispatchEnv& env_;
  bool has_begun_ = false;
  size_t unapplied_ = 0;  // the records whose changes the keys here may still lack
};

}  // namespace quorate::redis
