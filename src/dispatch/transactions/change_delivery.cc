#include "quorate/dispatch/transactions/change_delivery.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/transactions/transaction_participant.h"
#include "quorate/object/codec.h"

#include "dispatch/transactions/step_requests.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kDeliveryPauseUs = 20'000, kDeliveryPauseMaxUs = 1'000'000;

}  // namespace

void ChangeDelivery::start(ShardEngine& origin, uint64_t transaction_id,
                           std::vector<Parcel> parcels, Locks locks, Applied applied) {
  origin.coroutines().start(std::make_unique<ChangeDelivery>(
      origin, transaction_id, std::move(parcels), locks, std::move(applied)));
}

std::vector<Parcel> ChangeDelivery::route(ShardEngine& origin, TransactionChanges changes) {
  std::vector<Parcel> parcels;
  for (coordinator::SlotChanges& slot_changes : changes) {
    const Destination to = coordinator_of_slot(origin, slot_changes.slot);
    auto parcel = std::ranges::find(parcels, to, &Parcel::to);
    if (parcel == parcels.end()) parcel = parcels.insert(parcels.end(), Parcel{to, {}});
    parcel->changes.push_back(std::move(slot_changes));
  }
  return parcels;
}

runtime::Async<bool> ChangeDelivery::run() {
  runtime::Async<runtime::Status> delivering = deliver_all(std::move(parcels_));
  co_await delivering;
  report(uncertain_);
  co_return true;
}

runtime::Async<runtime::Status> ChangeDelivery::deliver_all(std::vector<Parcel> parcels) {
  std::vector<runtime::Async<runtime::Status>> deliveries;
  deliveries.reserve(parcels.size());
  for (Parcel& parcel : parcels) deliveries.push_back(deliver(std::move(parcel)));
  return runtime::when_all(std::move(deliveries));
}

// Retries after a pause, with exponential backoff. The changes are routed again, because another
// node may coordinate their slots by then. But a node that has not responded and is still reachable
// gets them again, because it may still have the keys locked.
runtime::Async<runtime::Status> ChangeDelivery::deliver(Parcel parcel) {
  using Outcome = TransactionParticipant::Outcome;
  const uint8_t flags = locks_ == Locks::release ? TransactionParticipant::kEndBranch : 0;
  for (;;) {
    StepRequest step{parcel.to, commit_step(transaction_id_, parcel.changes, flags)};
    auto committing = call_step(origin_, std::move(step));
    const TransactionParticipant::Response response = co_await committing;
    if (response.outcome == Outcome::uncertain) uncertain_ = true;
    if (response.outcome != Outcome::refused) co_return runtime::Status();

    if (origin_.loop().clock().monotonic_us() > deadline_us_) report(true);
    const uint64_t pause_us =
        std::min(kDeliveryPauseUs << std::min(retries_++, 6U), kDeliveryPauseMaxUs);
    runtime::Async<bool> pause = runtime::delay(origin_.loop(), pause_us);
    co_await pause;
    if (response.call_failed && origin_.shard_cluster()->seems_reachable(*parcel.to.node)) continue;
    std::vector<Parcel> parcels = route(origin_, std::move(parcel.changes));
    if (parcels.size() != 1) {
      runtime::Async<runtime::Status> delivering = deliver_all(std::move(parcels));
      co_return co_await delivering;
    }
    parcel = std::move(parcels[0]);
  }
}

void ChangeDelivery::report(bool uncertain) {
  if (applied_) std::exchange(applied_, nullptr)(uncertain);
}

}  // namespace quorate::redis
