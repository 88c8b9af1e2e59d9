#include "dispatch/transactions/loose_commit.h"

#include <algorithm>
#include <iterator>
#include <utility>
#include <vector>

#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/transactions/change_delivery.h"
#include "quorate/dispatch/upgrade/transaction_records.h"

#include "dispatch/transactions/step_requests.h"

namespace quorate::redis {
namespace {

using runtime::Async;
using StepOutcome = TransactionParticipant::Outcome;

// A branch without changes is refused if its reads may be stale.
Async<StepOutcome> end_unchanged_branches(ShardEngine& origin, const CommitPlan& plan) {
  std::vector<StepRequest> steps;
  for (const Parcel& branch : plan.branches) {
    if (branch.changes.empty()) steps.push_back({branch.to, end_step(plan.commit.transaction)});
  }
  auto ending = send_steps(origin, std::move(steps));
  const std::vector<StepResponse> responses = co_await ending;
  StepOutcome worst = StepOutcome::done;
  for (const StepResponse& response : responses) worst = std::max(worst, response.outcome);
  co_return worst;
}

void end_branches(ShardEngine& origin, const CommitPlan& plan) {
  for (const Parcel& branch : plan.branches) {
    send_step(origin, {branch.to, end_step(plan.commit.transaction)});
  }
}

// Whether a slot with prepared changes has a new coordinator, which may have used its keys.
bool has_slot_moved(ShardEngine& origin, const CommitPlan& plan) {
  return std::ranges::any_of(plan.branches, [&](const Parcel& branch) {
    return std::ranges::any_of(branch.changes, [&](const coordinator::SlotChanges& of) {
      return coordinator_of_slot(origin, of.slot) != branch.to;
    });
  });
}

}  // namespace

Async<StepOutcome> commit_loosely(ShardEngine& origin, CommitPlan plan, bool may_abort) {
  if (plan.locks == Locks::release) {
    Async<StepOutcome> ending = end_unchanged_branches(origin, plan);
    const StepOutcome outcome = co_await ending;
    if (outcome == StepOutcome::uncertain) end_branches(origin, plan);
    if (outcome != StepOutcome::done) co_return outcome;
  }
  std::erase_if(plan.branches, [](const Parcel& branch) { return branch.changes.empty(); });
  if (plan.branches.empty()) co_return StepOutcome::done;
  if (may_abort && has_slot_moved(origin, plan)) co_return StepOutcome::refused;
  const bool needs_record = !origin.shard_cluster()->view()->has_elections();
  if (may_abort && plan.branches.size() == 1 && !needs_record) {
    // The only participant with changes decides the outcome. It applies all of them in one turn if
    // it still has the keys locked and coordinates their slots, and otherwise applies none.
    const uint8_t flags = TransactionParticipant::kEndBranch | TransactionParticipant::kOnePhase;
    const Parcel& branch = plan.branches.front();
    StepRequest step{branch.to, commit_step(plan.commit.transaction, branch.changes, flags)};
    Async<StepResponse> committing = call_step(origin, std::move(step));
    const StepResponse response = co_await committing;
    if (response.lost) end_branches(origin, plan);
    co_return response.lost ? StepOutcome::uncertain : response.outcome;
  }

  // Once the record exists, the changes take effect whichever node fails.
  std::vector<object::NodeId> copies;
  if (needs_record) {
    runtime::Future<std::vector<object::NodeId>> recorded(origin.loop());
    TransactionChanges all;
    for (const Parcel& branch : plan.branches)
      std::ranges::copy(branch.changes, std::back_inserter(all));
    origin.participant().records().record(plan.commit.transaction, std::move(all),
                                          recorded.setter());
    copies = co_await recorded;
  }
  runtime::Future<bool> delivery(origin.loop());
  ChangeDelivery::start(origin, plan.commit.transaction, std::move(plan.branches), plan.locks,
                        delivery.setter());
  const bool is_uncertain = co_await delivery;
  if (is_uncertain) co_return StepOutcome::uncertain;
  if (needs_record) origin.participant().records().forget(plan.commit.transaction, copies);
  co_return StepOutcome::done;
}

}  // namespace quorate::redis
