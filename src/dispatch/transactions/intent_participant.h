// IntentParticipant is a shard's side of two-phase commit
// (docs/internals/distributed-transactions.md, "Commit"). intent_commit.h sends the requests.
//
// A *branch* is this shard's state for one transaction. An *intent* is the replicated prepare
// record of one slot, and the *outcome* is the commit record, which the deciding group stores. A
// *turn* is one pass of the event loop, whose changes replicate as a unit like a Raft log entry. An
// election may discard uncommitted *strict* changes, but never *loose* ones.
//
// Invariants:
// - An intent or an outcome is written only in the term in which the branch has locked its keys.
// - The changes of the deciding group and the outcome are in one turn.
// - An intent is erased only when its changes have committed, or the transaction is aborted.
// - No verdict rests on the absence of a record before a turn has confirmed this node's term.
//
// Thread: the shard's.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "quorate/coordinator/election/terms.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/runtime/async.h"

#include "dispatch/transactions/intent_commit.h"
#include "dispatch/transactions/spill_applier.h"
#include "dispatch/transactions/transaction_branch.h"

namespace quorate::redis {

class IntentParticipant {
 public:
  // REQUIRES: the shard has a cluster, and outlives this object.
  explicit IntentParticipant(DispatchEnv& env) : env_(env), spills_(env) {}

  runtime::Async<void> serve(object::NodeId from, CommitRequest request,
                             TransactionParticipant::Done done);
  // Applies the prepared changes in the request's slots, and erases their prepare records.
  // REQUIRES: the transaction has committed, and the slots are of this shard.
  runtime::Async<CommitVerdict> apply(CommitRequest request);
  SpillApplier& spills() { return spills_; }

 private:
  using TermId = coordinator::TermId;
  using BranchRef = std::shared_ptr<TransactionBranch>;
  // How many replicas have stored the changes that commit_turns() has waited for.
  enum class Copies : uint8_t { too_few, majority, write_quorum };

  coordinator::Terms& terms() const { return env_.shard_cluster()->terms(); }
  const storage::IntentTable& intents() const;
  bool has_elections() const { return env_.shard_cluster()->view()->has_elections(); }
  bool is_valid(const CommitRequest& request) const;
  bool holds_locks(const BranchRef& branch) const;
  static bool suffices(Copies copies, const TransactionBranch& branch);
  void end_commit(const CommitRequest& request, const BranchRef& branch);

  runtime::Async<CommitVerdict> spill(CommitRequest request);
  runtime::Async<CommitVerdict> flush(CommitRequest request);
  bool prepare_flushes(const CommitRequest& request, TransactionBranch& branch,
                       const std::function<bool(uint16_t slot)>& is_selected);
  runtime::Async<CommitVerdict> sync(CommitRequest request);
  runtime::Async<Copies> commit_records(const CommitRequest& request, std::vector<TermId> of,
                                        std::vector<uint16_t> slots);
  runtime::Async<CommitVerdict> forget(CommitRequest request);
  runtime::Async<CommitVerdict> validate(CommitRequest request);
  runtime::Async<CommitVerdict> prepare(CommitRequest request);
  runtime::Async<bool> prepare_groups(CommitRequest request, BranchRef branch,
                                      std::optional<TermId> deciding);
  bool join_terms(TransactionBranch& branch);
  bool write_intents(const CommitRequest& request, TransactionBranch& branch,
                     const std::optional<TermId>& deciding);
  runtime::Async<CommitVerdict> decide(CommitRequest request);
  runtime::Status commit_decision(const CommitRequest& request, const TransactionBranch& branch);
  runtime::Async<runtime::Status> apply_orphans(CommitRequest request);
  runtime::Status apply_prepared(const CommitRequest& request, const TransactionBranch& branch);
  // Returns this node's terms as the leader of the slots, or nothing if it does not lead them all.
  // The list is empty in a cluster without elections.
  std::optional<std::vector<TermId>> terms_of(const std::vector<uint16_t>& slots) const;
  bool has_intent(uint16_t slot, const storage::CommitId& commit) const;
  runtime::Async<CommitVerdict> inquire(CommitRequest request);
  runtime::Async<Copies> commit_turns(std::vector<TermId> of);

  runtime::Async<CommitVerdict> apply_once(CommitRequest request);

  DispatchEnv& env_;
  SpillApplier spills_;
  std::set<storage::CommitId> applying_;
};

}  // namespace quorate::redis
