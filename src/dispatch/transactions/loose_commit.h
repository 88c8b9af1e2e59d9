// commit_loosely() applies the changes of a distributed transaction group by group, without terms
// (docs/internals/distributed-transactions.md, "Loose transactions"). It is for a cluster whose
// writes are loose, while one of the groups has no majority. If only one participant has changes,
// it applies all of them or none.
//
// Thread: the shard of the transaction coordinator.
#pragma once

#include "quorate/dispatch/transactions/commit_plan.h"
#include "quorate/dispatch/transactions/transaction_participant.h"
#include "quorate/runtime/async.h"

namespace quorate::redis {

// `may_abort` is false after an effect that cannot be undone. The rest then commits in any case.
// If the commit is refused, the caller ends the branches. If it is uncertain, it may still go on.
runtime::Async<TransactionParticipant::Outcome> commit_loosely(ShardEngine& origin, CommitPlan plan,
                                                               bool may_abort);

// This is called once: when all changes are applied, or when a step is refused after five seconds,
// in which case the delivery continues. `uncertain` means that they may not be on enough nodes yet.
using ChangesApplied = std::move_only_function<void(bool uncertain)>;
// Has the present leaders of the slots apply the changes of a committed transaction.
void deliver_changes(ShardEngine& origin, uint64_t transaction_id, TransactionChanges changes,
                     ChangesApplied applied);

}  // namespace quorate::redis
