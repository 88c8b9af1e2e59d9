// Candidate wins an election for this node, up to the point at which it has installed the new term
// itself (docs/internals/elections.md, "An election"). Thread: the shard's.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "quorate/runtime/async.h"

#include "coordinator/election/election_messages.h"
#include "coordinator/election/election_parts.h"
#include "coordinator/election/election_plan.h"
#include "coordinator/election/inheritance.h"
#include "coordinator/election/tail_repair.h"
#include "coordinator/election/voter.h"

namespace quorate::coordinator {

class Candidate {
 public:
  // For this long a candidate waits for all healthy replicas, so that a coordinator which hands
  // over can finish its writes. After that a majority is enough.
  static constexpr uint64_t kAllVotesTimeoutUs = 1'000'000;

  // For this long after a majority has become ready to vote, a rollback waits for the other voters.
  static constexpr uint64_t kRollbackDelayUs = 10'000'000;

  // REQUIRES: all arguments outlive it.
  Candidate(const ElectionParts& parts, Voter& voter, TailRepair& repair, ReplicaRecovery& recovery,
            Divergence& divergence)
      : parts_(parts),
        voter_(voter),
        repair_(repair),
        recovery_(recovery),
        divergence_(divergence),
        inheritance_(parts, repair, recovery, divergence) {}

  // Makes one attempt, and returns the plan that it has carried out. The first began at `since_us`.
  runtime::Async<runtime::Result<ElectionPlan>> stand(uint64_t since_us);
  // Whether the last attempt has failed because only an absent voter may have some changes.
  bool awaits_absent_voter() const { return awaits_absent_voter_; }
  uint64_t rollbacks() const { return rollbacks_; }

 private:
  struct Poll {
    std::vector<Vote> granted;  // The first is this node's own.
    uint64_t highest_round = 0;
    bool is_unanimous = false;  // All healthy replicas have granted their votes.
  };

  Electorate electorate() const;
  runtime::Async<runtime::Result<ElectionPlan>> elect(
      Ballot ballot, std::optional<Inheritance::Predecessors> predecessors);
  runtime::Async<Poll> poll(Ballot ballot, uint64_t timeout_us);
  void request_votes(const VoteRequest& request, const std::vector<object::NodeId>& nodes,
                     const std::shared_ptr<Poll>& poll, const runtime::Future<bool>& has_majority,
                     const runtime::Future<bool>& has_all);
  runtime::Async<runtime::Result<ElectionPlan>> adopt(Ballot ballot, ElectionPlan plan);
  runtime::Async<runtime::Status> transfer(const ElectionPlan& plan, TailRepair::Task task);
  void install(const Ballot& ballot, ElectionPlan& plan);

  std::optional<uint64_t> majority_since_us_;  // Each poll since then has had a majority.
  bool awaits_absent_voter_ = false;
  uint64_t rollbacks_ = 0;
  const ElectionParts& parts_;
  Voter& voter_;
  TailRepair& repair_;
  ReplicaRecovery& recovery_;
  Divergence& divergence_;
  Inheritance inheritance_;
};

}  // namespace quorate::coordinator
