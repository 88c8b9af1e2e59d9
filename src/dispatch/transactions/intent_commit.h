// These functions commit a distributed transaction with intents
// (docs/internals/distributed-transactions.md, "Commit"). intent_participant.h is the other side.
//
//   request  = kind u8, transaction fixed64, round, deciding slot, locks u8, effects, slot …
//   effects  = nothing, or sized if `locks` has the flag 128
//   response = 0 u8, verdict u8
//
// Thread: the shard of the sender.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/dispatch/transactions/commit_plan.h"
#include "quorate/dispatch/transactions/transaction_participant.h"
#include "quorate/runtime/async.h"

namespace quorate::redis {

// The deciding participant keeps an outcome at least this long, unless the transaction coordinator
// has it erased. So that node trusts the verdict `aborted` only for a part of this time.
inline constexpr uint64_t kOutcomeKeptUs = 30'000'000;

struct CommitRequest {
  enum class Kind : uint8_t {
    validate,  // The transaction has only read. Confirm that the branch's locks are valid.
    prepare,   // Replicate the locks and the changes of the branch as intents.
    decide,    // Prepare the other groups, and commit the deciding one: the commit point.
    apply,     // The transaction has committed, so apply the intents of the slots.
    inquire,   // Report the outcome. A transaction that has not committed is aborted.
    forget,    // All intents are applied, so erase the outcome.
  };
  Kind kind = Kind::prepare;
  storage::CommitId commit;
  uint16_t deciding_slot = 0;
  Locks locks = Locks::release;
  // With `decide` these are all slots with changes, and with `apply` those of the receiver.
  std::vector<uint16_t> slots = {};
  std::string effects = {};  // DecisionEffects, with `decide`

  std::string encode() const;
  static std::optional<CommitRequest> decode(std::string_view bytes);
};

enum class CommitVerdict : uint8_t {
  done,       // The receiver's part of the request is complete.
  committed,  // The transaction has committed, but its intents may not be applied yet.
  aborted,    // It has not committed, and never will.
  unknown,
};

// Unless the outcome is `done`, branches may be left for the caller to end.
runtime::Async<TransactionParticipant::Outcome> commit_with_intents(ShardEngine& origin,
                                                                    CommitPlan plan);
// Asks the present coordinator of the deciding slot once.
runtime::Async<CommitVerdict> inquire_outcome(ShardEngine& origin, storage::CommitId commit,
                                              uint16_t deciding_slot);
// Has the present coordinators of the request's slots apply their intents. Returns the slots for
// which that has not succeeded.
runtime::Async<std::vector<uint16_t>> apply_intents(ShardEngine& origin, CommitRequest request);

}  // namespace quorate::redis
