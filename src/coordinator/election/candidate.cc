#include "coordinator/election/candidate.h"

#include <algorithm>
#include <fmt/format.h>
#include <memory>
#include <utility>

#include "quorate/runtime/events.h"

#include "coordinator/election/group_table.h"

namespace quorate::coordinator {
namespace {

using object::NodeId;
using runtime::Async;
using runtime::Status;
using Attempt = runtime::Result<ElectionPlan>;

constexpr uint64_t kVoteTimeoutUs = 5'000'000;
// A replica that has refused may agree by now, so a silent one is not awaited for long.
constexpr uint64_t kProbeTimeoutUs = 1'000'000;
// Once a majority has voted, the others get at least this long.
constexpr uint64_t kLateVoteUs = 100'000;
// A drain that takes longer may need a voter that has retired.
constexpr uint64_t kDrainWithoutVoterUs = 5'000'000;

// Whether the candidate has missed a term whose winner has not voted. A candidate that was cut off
// may suspect that node wrongly, and only that node has the receipts of the term before.
bool lacks_later_winner(const std::vector<Vote>& votes) {
  return std::ranges::any_of(votes, [&votes](const Vote& vote) {
    const Ballot& term = vote.standing.installed.ballot;
    return term > votes.front().standing.promised &&
           std::ranges::count(votes, term.node, &Vote::voter) == 0;
  });
}

bool have_tails_a_common_slot(const std::vector<Vote>& votes, const storage::StoreShape& shape) {
  if (std::ranges::count_if(votes, &Vote::has_tail) < 2) return false;
  object::SlotSet slots;
  for (const Vote& vote : votes) {
    TailKeys keys;
    if (!keys.add(vote.tail, shape) || slots.overlaps(keys.slots)) return true;
    slots.add(keys.slots);
  }
  return false;
}

}  // namespace

Async<Attempt> Candidate::stand(uint64_t since_us) {
  // A ballot deposes the coordinator, so none is taken before the election is likely to succeed.
  const uint64_t waited_us = parts_.shard.now_us() - since_us;
  const uint64_t timeout_us = kAllVotesTimeoutUs - std::min(waited_us, kAllVotesTimeoutUs);
  const Ballot no_ballot;
  Async<Poll> probing = poll(no_ballot, timeout_us);
  const Poll probe = co_await probing;
  // Retiring leaves this replica's tail undecided, so the group is drained as long as it can be.
  const bool can_be_drained =
      parts_.count_remaining(parts_.voters()) >= parts_.majority() + probe.retired &&
      waited_us < kDrainWithoutVoterUs;
  if (probe.retired != 0 && !can_be_drained) parts_.shard.groups.retire_later(parts_.id());
  if (probe.granted.size() < parts_.majority()) {
    majority_since_us_.reset();
  } else if (majority_since_us_.value_or(0) < since_us) {
    majority_since_us_ = parts_.shard.now_us();
  }
  awaits_absent_voter_ = false;
  const bool are_all_ready = probe.is_unanimous && !lacks_later_winner(probe.granted);
  if (probe.granted.empty() || (timeout_us != 0 && !are_all_ready)) {
    co_return runtime::fail("a replica is not ready for another coordinator");
  }
  auto plan = plan_election(probe.granted, electorate(probe));
  awaits_absent_voter_ = !plan && plan.error().code == runtime::ErrorCode::awaits_absent_voter;
  if (awaits_absent_voter_) reach(runtime::Probe::absent_voter_awaited);
  if (!plan) co_return std::unexpected(plan.error());

  const Ballot ballot{probe.highest_round + 1, parts_.view().self_id()};
  Async<Poll> voting = poll(ballot, 0);
  Poll votes = co_await voting;
  if (votes.granted.empty()) co_return runtime::fail("this node cannot promise its own ballot");
  plan = plan_election(votes.granted, electorate(votes));
  if (!plan) co_return std::unexpected(plan.error());
  if (parts_.is_current) parts_.host().on_elected(ballot.round);

  Async<Attempt> adopting = adopt(ballot, *std::move(plan), std::move(votes.released));
  co_return co_await adopting;
}

std::set<Candidate::Nodes> Candidate::previous_replicas() const {
  const cluster::ClusterView& view = parts_.view();
  std::set<Nodes> lists;
  if (!parts_.is_current || !view.handing_over()) return lists;
  Nodes list;
  parts_.slots().for_each([&](uint16_t slot) {
    list.clear();
    for (const auto place : view.other_list(slot)) list.push_back(view.member(place).id);
    std::ranges::sort(list);
    lists.insert(list);
  });
  return lists;
}

Electorate Candidate::electorate(const Poll& poll) const {
  using enum Electorate::Predecessors;
  const size_t voters = parts_.count_remaining(parts_.voters());
  Electorate electorate{parts_.majority(), voters, parts_.voters().size() - voters};
  if (!previous_replicas_.empty()) electorate.predecessors = decided;
  electorate.may_roll_back =
      parts_.shard.may_discard_writes() && parts_.is_current && previous_replicas_.empty();
  electorate.has_waited =
      majority_since_us_ && parts_.shard.now_us() >= *majority_since_us_ + kRollbackDelayUs;
  electorate.is_handing_over = parts_.view().handing_over();
  electorate.have_tails_a_common_slot = have_tails_a_common_slot(poll.granted, parts_.shape());
  for (const Nodes& list : previous_replicas_) {
    size_t responded = 0, without_tail = 0, forgetful = 0;
    for (const std::vector<Vote>* const votes : {&poll.granted, &poll.released}) {
      for (const Vote& vote : *votes) {
        if (!std::ranges::binary_search(list, vote.voter)) continue;
        ++responded;
        if (vote.has_tail) continue;
        ++without_tail;
        if (vote.memory != storage::Memory::intact) ++forgetful;
      }
    }
    const size_t remaining = parts_.count_remaining(list), majority = list.size() / 2 + 1;
    if (responded < remaining) without_tail -= forgetful;
    if (without_tail >= std::min(majority, remaining)) continue;
    // Half of them overlap with every majority. The slots of removed replicas were copied before
    // the handover.
    const size_t removed = list.size() - remaining;
    if (responded >= remaining && without_tail != 0 && 2 * (without_tail + removed) >= list.size())
      continue;
    electorate.predecessors =
        std::min(electorate.predecessors, responded < remaining ? missing : undecided);
  }
  return electorate;
}

Async<Candidate::Poll> Candidate::poll(Ballot ballot, uint64_t timeout_us) {
  const NodeId self = parts_.view().self_id();
  const VoteRequest request{ballot, !parts_.is_current};
  Vote own = voter_.vote(self, request);
  if (!own.is_granted) co_return Poll();
  own.voter = self;
  const auto result = std::make_shared<Poll>();
  result->highest_round = own.standing.promised.round;
  result->granted.push_back(std::move(own));

  previous_replicas_ = previous_replicas();
  std::set<NodeId> others(parts_.voters().begin(), parts_.voters().end());
  for (const Nodes& list : previous_replicas_) others.insert(list.begin(), list.end());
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
    parts_.shard.coordinator.when_synced([set = is_synced.setter()] { set(true); });
  }
  const bool has_responses = co_await has_majority;
  if (!has_responses) co_return *result;
  has_all.set_after(std::max(timeout_us, kLateVoteUs), false);
  co_await has_all;
  co_await is_synced;
  result->is_unanimous = result->granted.size() + result->released.size() == 1 + others.size();
  co_return *result;
}

// `has_majority` is also set if all responses have come without one.
void Candidate::request_votes(const VoteRequest& request, const std::set<NodeId>& nodes,
                              const std::shared_ptr<Poll>& poll,
                              const runtime::Future<bool>& has_majority,
                              const runtime::Future<bool>& has_all) {
  const auto open = std::make_shared<size_t>(nodes.size());
  for (const NodeId& node : nodes) {
    auto count = [this, poll, open, node, on_majority = has_majority.setter(),
                  on_all = has_all.setter()](cluster::PeerCalls::Response response) {
      if (auto vote = response ? decode_vote(node, *response) : std::nullopt) {
        poll->highest_round = std::max(poll->highest_round, vote->standing.promised.round);
        if (vote->is_retired) ++poll->retired;
        const bool is_voter = std::ranges::binary_search(parts_.voters(), node);
        if (vote->is_granted)
          (is_voter ? poll->granted : poll->released).push_back(*std::move(vote));
      }
      if (--*open == 0) on_all(true);
      const Electorate so_far = electorate(*poll);
      const bool is_enough = poll->granted.size() >= so_far.majority &&
                             so_far.predecessors != Electorate::Predecessors::missing;
      if (*open == 0 || is_enough) on_majority(true);
    };
    parts_.call(node, request, kVoteTimeoutUs, std::move(count));
  }
}

Async<Attempt> Candidate::adopt(Ballot ballot, ElectionPlan plan, std::vector<Vote> released) {
  TailRepair::Task task{ballot, plan.adopted, plan.sources, plan.discards_from};
  // A damaged source shares nothing before it is asked for its tail.
  if (plan.is_unverified) {
    for (const NodeId& source : plan.sources) task.adopted.push_back({source, {}, {}});
  }
  // During a handover, the previous replicas may have changes that all voters lack.
  for (const Vote& vote : released) {
    plan.records += vote.records;
    const bool may_have_diverged = vote.memory == storage::Memory::damaged ||
                                   (plan.rollback.quarantines(vote.voter) &&
                                    vote.history.rollback.ballot < plan.rollback.ballot);
    if (!vote.has_tail && !may_have_diverged) task.sources.push_back(vote.voter);
  }
  std::ranges::sort(task.sources);
  Async<Status> transferring = transfer(plan, std::move(task));
  Status status = co_await transferring;
  if (!status) co_return std::unexpected(status.error());
  install(ballot, plan);
  if (!parts_.view().may_discard_writes()) plan.inherited_receipts.reset();
  voter_.receipts().adopt(plan.inherited_receipts ? plan.inherited_receipts : plan.receipts);
  runtime::Future<bool> is_synced(parts_.loop());
  parts_.shard.coordinator.when_synced([set = is_synced.setter()] { set(true); });
  co_await is_synced;
  co_return plan;
}

// Makes this replica's state the one that the term begins with.
Async<Status> Candidate::transfer(const ElectionPlan& plan, TailRepair::Task task) {
  QUORATE_ASSERT(parts_.standing().promised == task.ballot && parts_.tail.is_frozen());
  if (!plan.adopted.empty()) reach(runtime::Probe::tail_adopted);
  std::optional<ReplicaRecovery::Transfer> exclusive;
  // Its vote may show that a source has left a quarantine which this replica still keeps.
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
    Async<Status> dropping = divergence_.drop(*plan.compares_with, all.end);
    status = co_await dropping;
    if (!status) co_return status;
  }
  for (const PartialSource& source : plan.partial_sources) {
    Async<Status> collecting = repair_.collect(task, source);
    status = co_await collecting;
    if (!status) co_return status;
  }
  Async<Status> repairing = repair_.run(task);
  status = co_await repairing;
  if (!status || !plan.fetches_all) co_return status;
  Async<Status> fetching = repair_.pull(parts_.slots(), task.sources);
  status = co_await fetching;
  if (!status || !plan.rolls_back_to) co_return status;

  // The source may have merged a repair or an old turn since its vote, and sent a part of it.
  storage::Position position{parts_.standing().installed.ballot, parts_.history().turn};
  bool is_whole = parts_.history().is_whole;
  if (!plan.sources.empty()) {
    Async<std::optional<Vote>> asking =
        ask_for_standing(parts_, plan.sources.front(), kVoteTimeoutUs);
    const std::optional<Vote> vote = co_await asking;
    is_whole = vote && vote->history.is_whole;
    if (vote) position = vote->position();
  }
  if (is_whole && position == plan.rolls_back_to) co_return Status();
  co_return runtime::fail("the source of the rollback has changed since its vote");
}

void Candidate::install(const Ballot& ballot, ElectionPlan& plan) {
  QUORATE_ASSERT(parts_.standing().promised == ballot &&
                 parts_.standing().installed.ballot < ballot);
  // Another election may still adopt what this one has discarded, so those keys stay in the tail.
  parts_.tail.resolve(ballot, plan.is_discard_final ? std::string() : parts_.tail.encoded());
  parts_.shard.store().update_intents(plan.records);
  storage::Standing standing = parts_.standing();
  standing.installed = {ballot, plan.base.value_or(ballot)};
  if (plan.is_complete) standing.complete = ballot;
  parts_.state.save(standing);
  if (plan.rolls_back_to) {
    plan.rollback.add({ballot, *plan.rolls_back_to, parts_.voters()});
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
    runtime::log_event(runtime::EventKind::damage, runtime::Severity::warning,
                       fmt::format("The group of slot {} goes on with what its remaining replicas "
                                   "have, which may lack its "
                                   "last writes",
                                   parts_.slots().first()));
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
