#include "quorate/dispatch/transactions/change_delivery.h"

#include <algorithm>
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
  std::make_shared<ChangeDelivery>(origin, transaction_id, locks, std::move(applied))
      ->send(std::move(parcels));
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

void ChangeDelivery::send(std::vector<Parcel> parcels) {
  pending_ += parcels.size() + 1;
  for (Parcel& parcel : parcels) {
    std::string step =
        commit_step(transaction_id_, parcel.changes,
                    locks_ == Locks::release ? TransactionParticipant::kEndBranch : 0);
    StepRequest request{parcel.to, std::move(step)};
    send_step(origin_, std::move(request),
              [self = shared_from_this(), parcel = std::move(parcel)](
                  const TransactionParticipant::Response& response) mutable {
                using Outcome = TransactionParticipant::Outcome;
                if (response.outcome == Outcome::refused)
                  self->retry(std::move(parcel), response.call_failed);
                self->uncertain_ = self->uncertain_ || response.outcome == Outcome::uncertain;
                if (--self->pending_ == 0) self->report(self->uncertain_);
              });
  }
  if (--pending_ == 0) report(uncertain_);
}

// Retries after a pause, with exponential backoff. The changes are routed again, because another
// node may coordinate their slots by then. But a node that has not responded and is still reachable
// gets them again, because it may still have the keys locked.
void ChangeDelivery::retry(Parcel parcel, bool call_failed) {
  if (origin_.loop().clock().monotonic_us() > deadline_us_) report(true);
  ++pending_;
  const uint64_t pause_us =
      std::min(kDeliveryPauseUs << std::min(retries_++, 6U), kDeliveryPauseMaxUs);
  origin_.run_after(
      pause_us, [self = shared_from_this(), parcel = std::move(parcel), call_failed]() mutable {
        const bool same_node =
            call_failed && self->origin_.shard_cluster()->seems_reachable(*parcel.to.node);
        self->send(same_node ? std::vector{std::move(parcel)}
                             : route(self->origin_, std::move(parcel.changes)));
        if (--self->pending_ == 0) self->report(self->uncertain_);
      });
}

void ChangeDelivery::report(bool uncertain) {
  if (applied_) std::exchange(applied_, nullptr)(uncertain);
}

}  // namespace quorate::redis
