// commit_loosely() commits a distributed transaction without replicated prepare records
// (docs/internals/distributed-transactions.md, "Loose transactions"). The transaction coordinator
// holds the changes, and delivers them to each leader in parallel. If it fails meanwhile, a part of
// the transaction stays. It is used whenever the cluster has no elections, and also if W is no
// majority and one of the groups has lost its majority.
//
// If only one participant has changes and `may_abort` is true, it applies all of them or none.
//
// Thread: the shard of the transaction coordinator.
#pragma once

#include "quorate/dispatch/transactions/commit_plan.h"
#include "quorate/dispatch/transactions/transaction_participant.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/runtime/async.h"

namespace quorate::redis {

// Commits by sending each leader its changes, without prepare records. Pass `may_abort` = false
// after an effect that cannot be undone: the changes are then delivered even if their slots have
// new leaders. After `refused` the caller must release the participants' locks. After `uncertain`
// the delivery may still be going on.
runtime::Async<TransactionParticipant::Outcome> commit_loosely(DispatchEnv& origin, CommitPlan plan,
                                                               bool may_abort);

// This is called once: when all changes are applied, or when a participant still refuses them after
// five seconds, in which case the delivery continues. `uncertain` means that the changes are
// possibly not on enough nodes yet.
using ChangesApplied = std::move_only_function<void(bool uncertain)>;
// Makes the present leaders of the slots apply the changes of a committed transaction.
void deliver_changes(DispatchEnv& origin, uint64_t transaction_id, TransactionChanges changes,
                     ChangesApplied applied);

}  // namespace quorate::redis
