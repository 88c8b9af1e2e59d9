#include "coordinator/election/candidate.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "quorate/runtime/log.h"

namespace quorate::coordinator {
namespace {

using object::NodeId;
using runtime::Async;
using runtime::Status;
using Attempt = runtime::Result<Candidate::Victory>;

constexpr uint64_t kVoteTimeoutUs = 5'000'000;
// Once a majority has voted, the others get at least this long.
constexpr uint64_t kLateVoteUs = 100'000;

}  // namespace

Async<Attempt> Candidate::stand(uint64_t since_us) {
  // A ballot deposes the coordinator, so none is taken before the election is likely to succeed.
  const uint64_t waited_us = parts_.loop().clock().monotonic_us() - since_us;
  const uint64_t patience_us = kPatienceUs - std::min(waited_us, kPatienceUs);
  const Ballot no_ballot;
  Async<Poll> probing = poll(no_ballot, patience_us);
  const Poll probe = co_await probing;
  if (probe.granted.empty() || (patience_us != 0 && !probe.is_unanimous)) {
    co_return runtime::fail("a replica is not ready for another coordinator");
  }
  auto plan = plan_election(probe.granted, parts_.voters);
  if (!plan) co_return std::unexpected(plan.error());

  const Ballot ballot{probe.highest_round + 1, parts_.view->self_id()};
  Async<Poll> voting = poll(ballot, 0);
  const Poll votes = co_await voting;
  if (votes.granted.empty()) co_return runtime::fail("this node cannot promise its own ballot");
  plan = plan_election(votes.granted, parts_.voters);
  if (!plan) co_return std::unexpected(plan.error());
  parts_.host.on_elected(ballot.round);

  Async<Attempt> adopting = adopt(ballot, *std::move(plan));
  co_return co_await adopting;
}

Async<Candidate::Poll> Candidate::poll(Ballot ballot, uint64_t patience_us) {
  const NodeId self = parts_.view->self_id();
  const VoteRequest request{ballot, parts_.view->ring_digest()};
  Vote own = voter_.vote(self, request);
  if (!own.is_granted) co_return Poll();
  own.voter = self;
  const auto result = std::make_shared<Poll>();
  result->highest_round = own.standing.promised.round;
  result->granted.push_back(std::move(own));

  std::vector<NodeId> others = parts_.voters;
  std::erase_if(others,
                [&](const NodeId& node) { return node == self || !parts_.is_healthy(node); });
  if (others.empty()) co_return *result;
  runtime::Future<bool> has_majority(parts_.loop()), has_all(parts_.loop());
  request_votes(request, others, result, has_majority, has_all);
  runtime::Future<bool> is_synced(parts_.loop());
  if (ballot == Ballot()) {
    is_synced.setter()(true);
  } else {
    parts_.coordinator.when_synced([set = is_synced.setter()] { set(true); });
  }
  co_await has_majority;
  has_all.set_after(std::max(patience_us, kLateVoteUs), false);
  co_await has_all;
  co_await is_synced;
  result->is_unanimous = result->granted.size() == 1 + others.size();
  co_return *result;
}

// `has_majority` is also set if all responses have come without one.
void Candidate::request_votes(const VoteRequest& request, const std::vector<NodeId>& voters,
                              const std::shared_ptr<Poll>& poll,
                              const runtime::Future<bool>& has_majority,
                              const runtime::Future<bool>& has_all) {
  const auto open = std::make_shared<size_t>(voters.size());
  for (const NodeId& node : voters) {
    auto count = [poll, open, node, majority = parts_.voters.size() / 2 + 1,
                  on_majority = has_majority.setter(),
                  on_all = has_all.setter()](cluster::PeerCalls::Response response) {
      auto vote = response ? decode_vote(node, *response) : std::nullopt;
      if (vote) poll->highest_round = std::max(poll->highest_round, vote->standing.promised.round);
      if (vote && vote->is_granted) poll->granted.push_back(*std::move(vote));
      if (--*open == 0) on_all(true);
      if (*open == 0 || poll->granted.size() >= majority) on_majority(true);
    };
    parts_.repair.calls.call(node, cluster::PeerService::election, encode_election_request(request),
                             cluster::CallTimeout::while_healthy(kVoteTimeoutUs), std::move(count));
  }
}

Async<Attempt> Candidate::adopt(Ballot ballot, ElectionPlan plan) {
  TailKeys urgent;
  if (!urgent.add(plan.urgent, parts_.shape())) co_return runtime::fail("invalid keys of a tail");
  if (plan.is_forced) {
    spdlog::warn("No replica can replace the uncommitted changes of shard {}, so they are merged",
                 parts_.shape().shard);
  }
  const bool keeps_own_tail_only = !plan.copies_tail && !plan.discards_from;
  TailRepair::Task task{ballot,
                        keeps_own_tail_only ? std::string() : plan.adopted,
                        plan.sources,
                        plan.discards_from,
                        plan.source_is_complete,
                        urgent.slots};
  Async<Status> repairing = repair_.run(std::move(task));
  Status status = co_await repairing;
  if (status && plan.pulls_all_from) {
    std::vector<NodeId> source{*plan.pulls_all_from};
    Async<Status> pulling = repair_.pull(parts_.slots, std::move(source));
    status = co_await pulling;
  }
  if (!status) co_return std::unexpected(status.error());

  // Loose changes may have arrived meanwhile, and their keys must stay protected.
  std::string tail = plan.discards_from ? std::move(plan.adopted) : parts_.tail.encoded();
  parts_.tail.resolve(ballot, std::move(tail));
  storage::Standing standing = parts_.state.standing();
  standing.installed = {ballot, plan.base.value_or(ballot), parts_.voters};
  if (plan.is_complete) standing.complete = ballot;
  parts_.state.save(standing);
  Victory victory{plan.is_complete ? parts_.slots : urgent.slots, std::move(plan.receipts)};
  co_return victory;
}

}  // namespace quorate::coordinator
