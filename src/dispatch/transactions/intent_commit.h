// These functions are the transaction coordinator's side of two-phase commit
// (docs/internals/distributed-transactions.md, "Commit"). intent_participant.h is the other side.
//
// A *branch* is a participant's state for one transaction. An *intent* is the replicated prepare
// record of one slot. One participant *decides*: it commits its changes together with the
// *outcome*, which is the commit record and is stored in the deciding slot.
//
// Thread: the shard of the sender.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/transactions/commit_plan.h"
#include "quorate/dispatch/transactions/transaction_participant.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/runtime/async.h"

#include "dispatch/transactions/step_requests.h"

namespace quorate::redis {

// The deciding participant keeps an outcome at least this long, unless the transaction coordinator
// has it erased. An erased outcome reads as `aborted`, so the transaction coordinator trusts that
// verdict only for the first half of this time.
inline constexpr uint64_t kOutcomeKeptUs = 30'000'000;

struct CommitRequest {
  enum class Kind : uint8_t {
    validate,  // The transaction has only read. Confirm that the branch's locks are valid.
    prepare,   // Replicate the locks and the changes of the branch as intents.
    decide,    // Prepare the other groups, and commit the deciding one: the commit point.
    apply,     // The transaction has committed, so apply the intents of the slots.
    inquire,   // Report the outcome. A transaction that has not committed is aborted.
    forget,    // All intents are applied, so erase the outcome.
    // The following kinds need cluster::kTransactionFormat. `spill` and `flush` precede `prepare`.
    spill,  // Write some more pieces of the branch's large values to their spill keys.
    flush,  // Add a flush of the databases in the slots to the branch.
    sync,   // This goes to every replica of the deciding slot (replica_sync.h).
  };
  Kind kind = Kind::prepare;
  storage::CommitId commit;
  uint16_t deciding_slot = 0;
  Locks locks = Locks::release;
  // The receiver's slots to act on. With Kind::decide, all slots that the transaction changes.
  std::vector<uint16_t> slots = {};
  std::string effects = {};  // DecisionEffects, with `decide`
  std::vector<uint16_t> databases = {};
  bool syncs = false;  // Several groups have changes, so each phase must be durable.

  void fields(this auto& self, auto& io) {
    bool has_effects = !self.effects.empty();
    io(wire::up_to(self.kind, Kind::sync), self.commit, wire::slot(self.deciding_slot),
       wire::with_flags(self.locks, wire::Flag{has_effects, 128}, wire::Flag{self.syncs, 64}));
    if (has_effects) io(self.effects);
    if (self.kind == Kind::flush) io(self.databases);
    io(wire::rest(self.slots));
    io.require(self.locks <= Locks::keep && std::ranges::all_of(self.slots, [](uint16_t slot) {
                 return slot < object::kSlots;
               }));
    io.require(self.commit.round <= UINT32_MAX);  // See storage/store/consensus/intent_kinds.h.
  }
};

enum class CommitVerdict : uint8_t {
  done,       // The receiver's part of the request is complete.
  committed,  // The transaction has committed, but its intents may not be applied yet.
  aborted,    // It has not committed, and never will.
  unknown,
  advancing,  // Pieces of a large value remain, so the request must be repeated.
};

StepRequest request_to(const Destination& to, const CommitRequest& request);
CommitVerdict verdict_in(const StepResponse& response);

// Runs all phases of two-phase commit. Unless the result is `done`, the caller must tell the
// participants to release their locks.
runtime::Async<TransactionParticipant::Outcome> commit_with_intents(DispatchEnv& origin,
                                                                    CommitPlan plan);
// Sends the participants their requests in parallel, repeats each while its verdict is `advancing`,
// and returns whether all verdicts are `done`.
using CommitRequests = std::vector<std::pair<Destination, CommitRequest>>;
runtime::Async<bool> call_participants(DispatchEnv& origin, CommitRequests requests);
// Asks the present leader of `deciding_slot`, which stores the commit record, whether the
// transaction has committed. If it has not, the question aborts it. There are no retries.
runtime::Async<CommitVerdict> inquire_outcome(DispatchEnv& origin, storage::CommitId commit,
                                              uint16_t deciding_slot);
// Makes the present leaders of the request's slots apply the prepared changes of a committed
// transaction. Returns the slots for which this has failed.
runtime::Async<std::vector<uint16_t>> apply_intents(DispatchEnv& origin, CommitRequest request);

}  // namespace quorate::redis
