#include "coordinator/election/candidate.h"

#include <algorithm>
#include <fmt/format.h>
#include <memory>
#include <set>
#include <utility>

#include "quorate/runtime/events.h"

namespace quorate::coordinator {
namespace {

using object::NodeId;
using runtime::Async;
using runtime::Status;
using Attempt = runtime::Result<ElectionPlan>;

constexpr uint64_t kVoteTimeoutUs = 5'000'000;
// The timeout of a pre-vote. It is short, because a retry may win a voter that has just refused.
constexpr uint64_t kProbeTimeoutUs = 1'000'000;
// Once a majority has voted, the others get at least this long.
constexpr uint64_t kLateVoteUs = 100'000;

// Whether a voter has installed a term above the candidate's promised ballot (the first vote's),
// and that term's leader has not voted. Its vote is worth waiting for, because only that leader has
// the recorded replies (receipts.h) of the term before its own.
bool lacks_later_leader(const std::vector<Vote>& votes) {
  return std::ranges::any_of(votes, [&votes](const Vote& vote) {
    const Ballot& term = vote.hard_state.installed;
    return term > votes.front().hard_state.promised &&
           std::ranges::count(votes, term.node, &Vote::voter) == 0;
  });
}

// Returns the replicas of the group's slots in ascending order, for a rollback to quarantine
// (storage::Rollback). Learners are included, because they too may have copied undone changes.
std::vector<NodeId> holders_of(const ElectionParts& parts) {
  std::set<NodeId> holders;
  parts.slots().for_each([&](uint16_t slot) {
    for (const auto place : parts.view().replicas(slot))
      holders.insert(parts.view().member(place).id);
  });
  return {holders.begin(), holders.end()};
}

}  // namespace

Async<Attempt> Candidate::run_election(uint64_t since_us) {
  // Hold a pre-vote first, as in Raft, because a higher ballot would depose a working leader.
  const uint64_t waited_us = parts_.shard.now_us() - since_us;
  const uint64_t timeout_us = kAllVotesTimeoutUs - std::min(waited_us, kAllVotesTimeoutUs);
  const Ballot no_ballot;
  Poll probe = co_await poll(no_ballot, timeout_us);
  if (probe.granted.size() < parts_.majority()) {
    majority_since_us_.reset();
  } else if (majority_since_us_.value_or(0) < since_us) {
    majority_since_us_ = parts_.shard.now_us();
  }
  awaits_absent_voter_ = false;
  const bool are_all_ready = probe.is_unanimous && !lacks_later_leader(probe.granted);
  if (probe.granted.empty() || (timeout_us != 0 && !are_all_ready)) {
    co_return runtime::fail("a replica is not ready for another coordinator");
  }
  std::optional<Inheritance::Predecessors> predecessors;
  if (inheritance_.is_due(probe.granted)) {
    auto found = co_await inheritance_.find();
    awaits_absent_voter_ = !found && timeout_us == 0;
    if (!found) co_return std::unexpected(found.error());
    predecessors = *std::move(found);
    inheritance_.amend(probe.granted, *predecessors);
    // The new ballot must exceed those of the groups that had these slots before, because a replica
    // rejects log entries whose ballot is below that of its last storage::Rollback.
    for (const Inheritance::Predecessor& of : *predecessors) {
      if (of.source)
        probe.highest_round = std::max(probe.highest_round, of.source->hard_state.promised.round);
    }
  }
  const auto plan = plan_election(probe.granted, electorate());
  awaits_absent_voter_ = !plan && plan.error().code == runtime::ErrorCode::awaits_absent_voter;
  if (awaits_absent_voter_) reach(runtime::Probe::absent_voter_awaited);
  if (!plan) co_return std::unexpected(plan.error());
  const Ballot ballot{probe.highest_round + 1, parts_.view().self_id()};
  co_return co_await elect(ballot, std::move(predecessors));
}

Async<Attempt> Candidate::elect(Ballot ballot,
                                std::optional<Inheritance::Predecessors> predecessors) {
  Poll votes = co_await poll(ballot, 0);
  if (votes.granted.empty()) co_return runtime::fail("this node cannot promise its own ballot");
  if (inheritance_.is_due(votes.granted)) {
    if (!predecessors) co_return runtime::fail("the voters have changed since the probe");
    const Status status = co_await inheritance_.take(*predecessors);
    if (!status) co_return std::unexpected(status.error());
    inheritance_.amend(votes.granted, *predecessors);
  }
  auto plan = plan_election(votes.granted, electorate());
  if (!plan) co_return std::unexpected(plan.error());
  if (parts_.is_current()) parts_.host().on_elected(ballot.round);
  co_return co_await adopt(ballot, *std::move(plan));
}

Electorate Candidate::electorate() const {
  const size_t voters = parts_.count_remaining(parts_.voters());
  Electorate electorate{parts_.majority(), voters, parts_.voters().size() - voters};
  electorate.may_roll_back = parts_.shard.may_discard_writes();
  electorate.has_waited =
      majority_since_us_ && parts_.shard.now_us() >= *majority_since_us_ + kRollbackDelayUs;
  return electorate;
}

Async<Candidate::Poll> Candidate::poll(Ballot ballot, uint64_t timeout_us) {
  const NodeId self = parts_.view().self_id();
  const VoteRequest request{ballot, !parts_.is_current()};
  Vote own = voter_.vote(self, request);
  if (!own.is_granted) co_return Poll();
  own.voter = self;
  const auto result = std::make_shared<Poll>();
  result->highest_round = own.hard_state.promised.round;
  result->granted.push_back(std::move(own));

  std::vector<NodeId> others = parts_.voters();
  std::erase_if(others,
                [&](const NodeId& node) { return node == self || !parts_.is_healthy(node); });
  result->is_unanimous = others.empty();
  if (others.empty()) co_return *result;
  runtime::Future<bool> has_majority(parts_.loop()), has_all(parts_.loop());
  request_votes(request, others, result, has_majority, has_all);
  runtime::Future<bool> is_synced(parts_.loop());
  if (ballot == Ballot()) {
    is_synced.setter()(true);
    has_majority.set_after(kProbeTimeoutUs, false);
  } else {
    parts_.shard.scheduler.when_synced([set = is_synced.setter()] { set(true); });
  }
  const bool has_responses = co_await has_majority;
  if (!has_responses) co_return *result;
  has_all.set_after(std::max(timeout_us, kLateVoteUs), false);
  co_await has_all;
  co_await is_synced;
  result->is_unanimous = result->granted.size() == 1 + others.size();
  co_return *result;
}

// Sends the request to the nodes, and collects the granted votes in `poll`. Sets `has_all` when all
// calls have ended, and `has_majority` then or as soon as a majority has granted its votes.
void Candidate::request_votes(const VoteRequest& request, const std::vector<NodeId>& nodes,
                              const std::shared_ptr<Poll>& poll,
                              const runtime::Future<bool>& has_majority,
                              const runtime::Future<bool>& has_all) {
  const auto open = std::make_shared<size_t>(nodes.size());
  for (const NodeId& node : nodes) {
    auto count = [this, poll, open, node, on_majority = has_majority.setter(),
                  on_all = has_all.setter()](cluster::CallResult<Vote> vote) {
      if (vote) {
        vote->voter = node;
        poll->highest_round = std::max(poll->highest_round, vote->hard_state.promised.round);
        if (vote->is_granted) poll->granted.push_back(*std::move(vote));
      }
      if (--*open == 0) on_all(true);
      if (*open == 0 || poll->granted.size() >= parts_.majority()) on_majority(true);
    };
    parts_.call(node, request, kVoteTimeoutUs, std::move(count));
  }
}

Async<Attempt> Candidate::adopt(Ballot ballot, ElectionPlan plan) {
  TailRepair::Task task{ballot, plan.adopted, plan.sources, plan.discards_from};
  // A source with damaged data refuses pulls until it gets a ShareRequest. An empty entry in
  // `task.adopted` makes TailRepair send that request to the source.
  if (plan.is_unverified) {
    for (const NodeId& source : plan.sources) task.adopted.push_back({source, {}, {}});
  }
  Status status = co_await transfer(plan, std::move(task));
  if (!status) co_return std::unexpected(status.error());
  install(ballot, plan);
  if (!parts_.view().may_discard_writes()) plan.inherited_receipts.reset();
  voter_.receipts().adopt(plan.inherited_receipts ? plan.inherited_receipts : plan.receipts);
  runtime::Future<bool> is_synced(parts_.loop());
  parts_.shard.scheduler.when_synced([set = is_synced.setter()] { set(true); });
  co_await is_synced;
  co_return plan;
}

// Fetches and discards what the plan says, so that this replica has the new term's initial state.
Async<Status> Candidate::transfer(const ElectionPlan& plan, TailRepair::Task task) {
  QUORATE_ASSERT(parts_.hard_state().promised == task.ballot && parts_.tail.is_frozen());
  if (!plan.adopted.empty()) reach(runtime::Probe::tail_adopted);
  std::optional<ReplicaRecovery::Transfer> exclusive;
  // This replica normally refuses changes from a source that may still have rolled-back writes
  // (Rollback::quarantined). While a Transfer exists, it accepts changes from exactly the sources.
  const bool has_quarantine = !parts_.history().rollback.quarantined.empty();
  if (plan.rolls_back_to || plan.compares_with || recovery_.awaits_term() || has_quarantine) {
    exclusive.emplace(recovery_, task.sources);
  }
  task.offers_own_changes = parts_.shard.may_discard_writes() && !plan.rolls_back_to &&
                            !plan.compares_with && !plan.is_unverified;
  Status status;
  if (plan.compares_with) {
    storage::Rollback all = plan.rollback;
    if (plan.rolls_back_to) all.add({task.ballot, *plan.rolls_back_to, parts_.voters()});
    status = co_await divergence_.drop(parts_.slots(), *plan.compares_with, all.end);
    if (!status) co_return status;
  }
  status = co_await repair_.run(task);
  if (!status || !plan.fetches_all) co_return status;
  status = co_await repair_.pull(parts_.slots(), task.sources);
  if (!status || !plan.rolls_back_to) co_return status;

  // A rollback returns the group to the state that the source reported in its vote. Fail unless the
  // source is still at that position, and has exactly the turns up to it (is_whole).
  storage::Position position{parts_.hard_state().installed, parts_.history().turn};
  bool is_whole = parts_.history().is_whole;
  if (!plan.sources.empty()) {
    const std::optional<Vote> vote =
        co_await ask_for_hard_state(parts_, plan.sources.front(), kVoteTimeoutUs);
    is_whole = vote && vote->history.is_whole;
    if (vote) position = vote->position();
  }
  if (is_whole && position == plan.rolls_back_to) co_return Status();
  co_return runtime::fail("the source of the rollback has changed since its vote");
}

void Candidate::install(const Ballot& ballot, ElectionPlan& plan) {
  QUORATE_ASSERT(parts_.hard_state().promised == ballot && parts_.hard_state().installed < ballot);
  // Unless the discard is final, keep the keys marked as uncommitted (tail.h). Another voter may
  // still have the discarded changes, and a rival could adopt them until a majority has this term.
  parts_.tail.resolve(ballot, plan.is_discard_final ? std::string() : parts_.tail.encoded());
  parts_.shard.store().update_intents(plan.records);
  storage::HardState hard_state = parts_.hard_state();
  hard_state.installed = hard_state.complete = ballot;
  parts_.state.save(hard_state);
  if (plan.rolls_back_to) {
    plan.rollback.add({ballot, *plan.rolls_back_to, holders_of(parts_)});
    ++rollbacks_;
    const bool has_all = plan.installers.size() + 1 == parts_.voters().size();
    reach(has_all ? runtime::Probe::rollback_of_all : runtime::Probe::rollback_without_a_voter);
    if (plan.compares_with) reach(runtime::Probe::rollback_to_another_voter);
    runtime::log_event(runtime::EventKind::damage, runtime::Severity::warning,
                       fmt::format("A majority of the group of slot {} has lost power: it goes on "
                                   "after turn {} of term {}, "
                                   "and any later writes are undone",
                                   parts_.slots().first(), plan.rolls_back_to->turn,
                                   plan.rolls_back_to->term.round));
  } else if (plan.is_unverified) {
    report_possible_loss(parts_.first_slot);
  }
  std::erase_if(plan.rollback.quarantined, [this](const NodeId& node) {
    return parts_.view().find(node) == cluster::ClusterView::kNobody;
  });
  if (parts_.memory() == storage::Memory::damaged) {
    parts_.shard.history().set_memory(parts_.slots(), storage::Memory::recovering);
  }
  recovery_.begin_leading(plan.rollback);
}

}  // namespace quorate::coordinator
