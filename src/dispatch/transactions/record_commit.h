// commit_with_record() commits a distributed transaction while there are no elections
// (docs/internals/distributed-transactions.md, "Without elections"). It writes a commit record
// (transaction_records.h), and then has the changes applied (change_delivery.h). If only one
// participant has changes, it commits in one phase, without a record.
//
// Thread: the shard of the transaction coordinator.
#pragma once

#include "quorate/dispatch/transactions/commit_plan.h"
#include "quorate/dispatch/transactions/transaction_participant.h"
#include "quorate/runtime/async.h"

namespace quorate::redis {

struct RecordCommitOptions {
  // After an effect that cannot be undone, the rest is committed even if slots have moved.
  bool may_abort = true;
  bool requires_record = false;  // TransactionCoordinator::require_record()
};

// If the commit is refused, the caller ends the branches. If it is uncertain, it may still go on.
runtime::Async<TransactionParticipant::Outcome> commit_with_record(ShardEngine& origin,
                                                                   CommitPlan plan,
                                                                   RecordCommitOptions options);

}  // namespace quorate::redis
