#include "dispatch/transactions/intent_commit.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "quorate/dispatch/messages/outbox.h"
#include "quorate/engine/dispatch_env.h"

#include "dispatch/transactions/replica_sync.h"
#include "dispatch/transactions/step_requests.h"

namespace quorate::redis {
namespace {

using runtime::Async;
using CommitKind = CommitRequest::Kind;
using StepOutcome = TransactionParticipant::Outcome;

// After this long the client gets -UNCERTAIN, and the participants complete the transaction.
constexpr uint64_t kCommitTimeoutUs = 5'000'000;
constexpr uint64_t kCommitRetryUs = 20'000;

uint64_t commit_clock_us(ShardEnv& origin) { return origin.loop().clock().latest_us(); }

std::vector<uint16_t> changed_slots(const CommitPlan& plan, const Parcel* except) {
  std::vector<uint16_t> slots;
  for (const Parcel& branch : plan.branches) {
    if (&branch == except) continue;
    std::ranges::transform(branch.changes, std::back_inserter(slots),
                           &coordinator::SlotChanges::slot);
  }
  std::ranges::sort(slots);
  slots.erase(std::unique(slots.begin(), slots.end()), slots.end());
  return slots;
}

// Chooses the participant that writes the commit record. With a `receipt_slot` it is `shard` of
// this node. Otherwise it is a participant with changes, preferably on this node, which saves a
// round trip. Returns null if there is no such participant.
const Parcel* choose_decider(const CommitPlan& plan, unsigned shard) {
  const Parcel* decider = nullptr;
  for (const Parcel& branch : plan.branches) {
    if (plan.receipt_slot && branch.to == Destination{{}, shard}) return &branch;
    if (!branch.changes.empty() && (decider == nullptr || !branch.to.node)) decider = &branch;
  }
  return decider;
}

Async<bool> call_branches(DispatchEnv& origin, const CommitPlan& plan, const Parcel* except,
                          const CommitRequest& request) {
  CommitRequests requests;
  for (const Parcel& branch : plan.branches) {
    if (&branch != except) requests.emplace_back(branch.to, request);
  }
  return call_participants(origin, std::move(requests));
}

// Sends the requests in parallel, and repeats each while its verdict is `advancing`. A participant
// responds every second while it writes a large value, so the usual timeout suffices.
Async<std::vector<CommitVerdict>> verdicts_of(DispatchEnv& origin, const CommitRequests& requests) {
  std::vector<CommitVerdict> verdicts(requests.size(), CommitVerdict::advancing);
  while (std::ranges::contains(verdicts, CommitVerdict::advancing)) {
    std::vector<StepRequest> steps;
    for (size_t i = 0; i < requests.size(); ++i) {
      if (verdicts[i] == CommitVerdict::advancing)
        steps.push_back(request_to(requests[i].first, requests[i].second));
    }
    const std::vector<StepResponse> responses = co_await send_steps(origin, std::move(steps));
    auto response = responses.begin();
    for (CommitVerdict& verdict : verdicts) {
      if (verdict == CommitVerdict::advancing) verdict = verdict_in(*response++);
    }
  }
  co_return verdicts;
}

// Sends the `decide` request. If its result is unknown, this asks the present leader of the
// deciding slot until the timeout. After a failover, that node knows whether the decision has
// survived.
Async<CommitVerdict> decide(DispatchEnv& origin, Destination decider, CommitRequest request) {
  if (!request.effects.empty() && origin.outbox().is_behind(decider.node)) {
    co_return CommitVerdict::aborted;
  }
  const uint64_t began_us = commit_clock_us(origin);
  const StepResponse response = co_await call_step(origin, request_to(decider, request));
  if (response.call_failed && !response.lost) co_return CommitVerdict::aborted;
  CommitVerdict verdict = verdict_in(response);
  const uint64_t deadline_us = commit_clock_us(origin) + kCommitTimeoutUs;
  while (verdict == CommitVerdict::unknown && commit_clock_us(origin) < deadline_us) {
    co_await runtime::delay(origin.loop(), kCommitRetryUs);
    verdict = co_await inquire_outcome(origin, request.commit, request.deciding_slot);
    const bool may_be_erased = commit_clock_us(origin) > began_us + kOutcomeKeptUs / 2;
    if (verdict == CommitVerdict::aborted && may_be_erased) co_return CommitVerdict::unknown;
  }
  co_return verdict;
}

// Tells the participants that have only read to release their locks, and does not wait for them. A
// participant that misses the request asks for the outcome itself.
void release_readers(DispatchEnv& origin, const CommitPlan& plan, CommitRequest request) {
  request.slots.clear();
  for (const Parcel& branch : plan.branches) {
    if (branch.changes.empty()) send_step(origin, request_to(branch.to, request));
  }
}

Async<bool> apply_until_timeout(DispatchEnv& origin, CommitRequest request) {
  for (uint64_t deadline_us = 0;;) {
    request.slots = co_await apply_intents(origin, request);
    if (request.slots.empty()) co_return true;
    if (deadline_us == 0) deadline_us = commit_clock_us(origin) + kCommitTimeoutUs;
    if (commit_clock_us(origin) > deadline_us) co_return false;
    co_await runtime::delay(origin.loop(), kCommitRetryUs);
  }
}

void forget_outcome(DispatchEnv& origin, const CommitRequest& request) {
  send_step(origin, request_to(leader_of_slot(origin, request.deciding_slot), request));
}

// Erases the commit record once all groups have the applied changes on disk. Until then a power cut
// can bring back a group's prepare records, and their recovery needs the commit record.
Async<void> forget_when_synced(DispatchEnv& origin, CommitRequest request,
                               std::vector<uint16_t> groups) {
  co_await sync_replicas(origin, request.commit, std::move(groups), SyncedBy::all_replicas);
  forget_outcome(origin, request);
}

}  // namespace

StepRequest request_to(const Destination& to, const CommitRequest& request) {
  return {to, wire::encode(request), cluster::PeerService::transaction_commit};
}

CommitVerdict verdict_in(const StepResponse& response) {
  if (response.outcome != StepOutcome::done || response.body.size() != 1) {
    return CommitVerdict::unknown;
  }
  return std::min(static_cast<CommitVerdict>(response.body[0]), CommitVerdict::advancing);
}

Async<bool> call_participants(DispatchEnv& origin, CommitRequests requests) {
  const std::vector<CommitVerdict> verdicts = co_await verdicts_of(origin, requests);
  co_return std::ranges::count(verdicts, CommitVerdict::done) == std::ssize(verdicts);
}

Async<StepOutcome> commit_with_intents(DispatchEnv& origin, CommitPlan plan) {
  if (plan.has_large_values) {
    const bool has_spilled =
        co_await call_branches(origin, plan, nullptr, {CommitKind::spill, plan.commit});
    if (!has_spilled) co_return StepOutcome::refused;
  }
  const Parcel* const decider = choose_decider(plan, origin.shard());
  uint16_t deciding_slot = plan.receipt_slot.value_or(0);
  if (decider != nullptr && !plan.receipt_slot) deciding_slot = decider->changes.front().slot;
  const CommitKind first = decider == nullptr ? CommitKind::validate : CommitKind::prepare;
  CommitRequest request{first, plan.commit, deciding_slot, plan.locks};
  std::vector<uint16_t> changed = changed_slots(plan, nullptr), groups;
  if (changed.size() > 1 && !plan.may_skip_syncs && may_need_syncs(origin))
    groups = one_slot_per_group(origin, changed);
  request.syncs = groups.size() > 1;
  const bool is_prepared = co_await call_branches(origin, plan, decider, request);
  if (!is_prepared) co_return StepOutcome::refused;
  if (decider == nullptr) co_return StepOutcome::done;

  request.kind = CommitKind::decide;
  request.slots = std::move(changed);
  request.effects = std::move(plan.effects);
  Async<CommitVerdict> deciding = decide(origin, decider->to, request);
  request.effects.clear();
  const CommitVerdict verdict = co_await deciding;
  if (verdict == CommitVerdict::aborted) co_return StepOutcome::refused;
  if (verdict == CommitVerdict::unknown) co_return StepOutcome::uncertain;

  request.kind = CommitKind::apply;
  release_readers(origin, plan, request);
  if (verdict == CommitVerdict::done) request.slots = changed_slots(plan, decider);
  const bool is_applied = co_await apply_until_timeout(origin, request);
  if (!is_applied) co_return StepOutcome::uncertain;

  request.kind = CommitKind::forget;
  request.slots.clear();
  if (request.syncs) {
    origin.coroutines().start(forget_when_synced(origin, std::move(request), std::move(groups)));
  } else {
    forget_outcome(origin, request);
  }
  co_return StepOutcome::done;
}

Async<CommitVerdict> inquire_outcome(DispatchEnv& origin, storage::CommitId commit,
                                     uint16_t deciding_slot) {
  const CommitRequest request{CommitKind::inquire, commit, deciding_slot};
  const StepResponse response =
      co_await call_step(origin, request_to(leader_of_slot(origin, deciding_slot), request));
  co_return verdict_in(response);
}

Async<std::vector<uint16_t>> apply_intents(DispatchEnv& origin, CommitRequest request) {
  CommitRequests parts;
  for (const uint16_t slot : std::exchange(request.slots, {})) {
    const Destination to = leader_of_slot(origin, slot);
    auto part = std::ranges::find(parts, to, &CommitRequests::value_type::first);
    if (part == parts.end()) part = parts.emplace(part, to, request);
    part->second.slots.push_back(slot);
  }
  const std::vector<CommitVerdict> verdicts = co_await verdicts_of(origin, parts);
  std::vector<uint16_t> failed;
  for (size_t i = 0; i < verdicts.size(); ++i) {
    if (verdicts[i] != CommitVerdict::done) failed.append_range(parts[i].second.slots);
  }
  co_return failed;
}

}  // namespace quorate::redis
