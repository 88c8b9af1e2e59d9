#include "dispatch/transactions/loose_commit.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "quorate/engine/dispatch_env.h"

#include "dispatch/transactions/step_requests.h"

namespace quorate::redis {
namespace {

using runtime::Async;
using StepOutcome = TransactionParticipant::Outcome;

constexpr uint64_t kDeliveryPauseUs = 20'000, kDeliveryPauseMaxUs = 1'000'000;
constexpr uint64_t kChangeDeliveryTimeoutUs = 5'000'000;

// Groups the changes by the shards and nodes that lead their slots now.
std::vector<Parcel> route_changes(ShardEnv& origin, TransactionChanges changes) {
  std::vector<Parcel> parcels;
  for (coordinator::SlotChanges& slot_changes : changes) {
    const Destination to = leader_of_slot(origin, slot_changes.slot);
    auto parcel = std::ranges::find(parcels, to, &Parcel::to);
    if (parcel == parcels.end()) parcel = parcels.insert(parcels.end(), Parcel{to, {}});
    parcel->changes.push_back(std::move(slot_changes));
  }
  return parcels;
}

// Releases the locks of the participants that have only read, and returns their worst outcome. A
// participant refuses if its reads may be stale.
Async<StepOutcome> end_unchanged_branches(DispatchEnv& origin, const CommitPlan& plan) {
  std::vector<StepRequest> steps;
  for (const Parcel& branch : plan.branches) {
    if (branch.changes.empty()) steps.push_back({branch.to, end_step(plan.commit.transaction)});
  }
  const std::vector<StepResponse> responses = co_await send_steps(origin, std::move(steps));
  StepOutcome worst = StepOutcome::done;
  for (const StepResponse& response : responses) worst = std::max(worst, response.outcome);
  co_return worst;
}

void end_branches(DispatchEnv& origin, const CommitPlan& plan) {
  for (const Parcel& branch : plan.branches) {
    send_step(origin, {branch.to, end_step(plan.commit.transaction)});
  }
}

// Whether a slot with prepared changes has a new leader, which may have used its keys.
bool has_slot_moved(ShardEnv& origin, const CommitPlan& plan) {
  return std::ranges::any_of(plan.branches, [&](const Parcel& branch) {
    return std::ranges::any_of(branch.changes, [&](const coordinator::SlotChanges& of) {
      return leader_of_slot(origin, of.slot) != branch.to;
    });
  });
}

}  // namespace

// ChangeDelivery runs the commit phase. It sends each parcel to its destination, and retries until
// all changes are applied. The destination is normally the participant that has prepared the
// changes and has their keys locked. If a slot gets a new leader meanwhile, its changes go to that
// node.
class ChangeDelivery {
 public:
  ChangeDelivery(DispatchEnv& origin, CommitPlan plan, ChangesApplied applied)
      : origin_(origin), plan_(std::move(plan)), applied_(std::move(applied)) {}

  Async<void> run() {
    std::ignore = co_await deliver_all(std::move(plan_.branches));  // A failure is in `uncertain_`.
    report(uncertain_);
  }

 private:
  Async<runtime::Status> deliver_all(std::vector<Parcel> parcels) {
    std::vector<Async<runtime::Status>> deliveries;
    deliveries.reserve(parcels.size());
    for (Parcel& parcel : parcels) deliveries.push_back(deliver(std::move(parcel)));
    return runtime::when_all(std::move(deliveries));
  }

  // Sends one parcel until it is accepted, with exponential backoff. Before a retry the changes are
  // routed again, because another node may lead their slots by then. But a node that has not
  // responded and is still reachable gets them again, because it may still have the keys locked.
  Async<runtime::Status> deliver(Parcel parcel) {
    const uint8_t flags = plan_.locks == Locks::release ? TransactionParticipant::kEndBranch : 0;
    for (;;) {
      StepRequest step{parcel.to, commit_step(plan_.commit.transaction, parcel.changes, flags)};
      const StepResponse response = co_await call_step(origin_, std::move(step));
      if (response.outcome == StepOutcome::uncertain) uncertain_ = true;
      if (response.outcome != StepOutcome::refused) co_return runtime::Status();

      if (origin_.loop().clock().monotonic_us() > deadline_us_) report(true);
      const uint64_t pause_us =
          std::min(kDeliveryPauseUs << std::min(retries_++, 6U), kDeliveryPauseMaxUs);
      co_await runtime::delay(origin_.loop(), pause_us);
      if (response.call_failed && origin_.shard_cluster()->seems_reachable(*parcel.to.node))
        continue;
      std::vector<Parcel> parcels = route_changes(origin_, std::move(parcel.changes));
      if (parcels.size() != 1) {
        co_return co_await deliver_all(std::move(parcels));
      }
      parcel = std::move(parcels[0]);
    }
  }

  void report(bool uncertain) {
    if (applied_) std::exchange(applied_, nullptr)(uncertain);
  }

  DispatchEnv& origin_;
  CommitPlan plan_;
  ChangesApplied applied_;  // null once it has been called
  const uint64_t deadline_us_ = origin_.loop().clock().monotonic_us() + kChangeDeliveryTimeoutUs;
  unsigned retries_ = 0;
  bool uncertain_ = false;
};

void deliver_changes(DispatchEnv& origin, uint64_t transaction_id, TransactionChanges changes,
                     ChangesApplied applied) {
  CommitPlan plan{{transaction_id, 0}, Locks::release, route_changes(origin, std::move(changes))};
  origin.coroutines().start(
      std::make_unique<ChangeDelivery>(origin, std::move(plan), std::move(applied)));
}

Async<StepOutcome> commit_loosely(DispatchEnv& origin, CommitPlan plan, bool may_abort) {
  const uint64_t transaction_id = plan.commit.transaction;
  if (plan.locks == Locks::release) {
    const StepOutcome outcome = co_await end_unchanged_branches(origin, plan);
    if (outcome == StepOutcome::uncertain) end_branches(origin, plan);
    if (outcome != StepOutcome::done) co_return outcome;
  }
  std::erase_if(plan.branches, [](const Parcel& branch) { return branch.changes.empty(); });
  if (plan.branches.empty()) co_return StepOutcome::done;
  if (may_abort && has_slot_moved(origin, plan)) co_return StepOutcome::refused;
  if (may_abort && plan.branches.size() == 1) {
    // This is a one-phase commit. The only participant with changes applies all of them atomically
    // if it still has the keys locked and leads their slots, and otherwise applies none.
    const uint8_t flags = TransactionParticipant::kEndBranch | TransactionParticipant::kOnePhase;
    const Parcel& branch = plan.branches.front();
    StepRequest step{branch.to, commit_step(transaction_id, branch.changes, flags)};
    const StepResponse response = co_await call_step(origin, std::move(step));
    if (response.lost) end_branches(origin, plan);
    co_return response.lost ? StepOutcome::uncertain : response.outcome;
  }

  runtime::Future<bool> delivery(origin.loop());
  origin.coroutines().start(
      std::make_unique<ChangeDelivery>(origin, std::move(plan), delivery.setter()));
  const bool is_uncertain = co_await delivery;
  co_return is_uncertain ? StepOutcome::uncertain : StepOutcome::done;
}

}  // namespace quorate::redis
