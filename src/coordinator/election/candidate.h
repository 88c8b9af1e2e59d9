// Candidate runs this node's side of an election: it holds a pre-vote, collects promises, fetches
// what it lacks, and installs the new term (docs/internals/elections.md). Thread: the shard's.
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
  // For this long a candidate waits for all healthy replicas, so that a leader which hands over can
  // finish its writes. After that a majority is enough.
  static constexpr uint64_t kAllVotesTimeoutUs = 1'000'000;

  // An election that would drop writes after a power loss first waits this long for absent voters.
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

  // Makes one attempt to win the election, and returns the plan that it has carried out. `since_us`
  // is when the first attempt began.
  runtime::Async<runtime::Result<ElectionPlan>> run_election(uint64_t since_us);
  // Whether the last attempt has failed because it needs an absent voter, which may have the only
  // copy of committed changes.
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

  std::optional<uint64_t> majority_since_us_;  // since when every pre-vote has had a majority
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
