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

void ChangeDelivery::start(ShardEngine& home, uint64_t operation, std::vector<Load> loads,
                           Then then, Made made) {
  std::make_shared<ChangeDelivery>(home, operation, then, std::move(made))->send(std::move(loads));
}

std::vector<ChangeDelivery::Load> ChangeDelivery::loads_of(ShardEngine& home,
                                                           TransactionChanges changes) {
  std::vector<Load> loads;
  for (coordinator::SlotChanges& of : changes) {
    const Destination to{home.shard_cluster()->route(of.slot, coordinator::Access::change),
                         home.coordinator().shard_of(of.slot)};
    auto load = std::ranges::find(loads, to, &Load::to);
    if (load == loads.end()) load = loads.insert(loads.end(), Load{to, {}});
    load->changes.push_back(std::move(of));
  }
  return loads;
}

void ChangeDelivery::send(std::vector<Load> loads) {
  missing_ += loads.size() + 1;
  for (Load& load : loads) {
    std::string step = commit_step(operation_, load.changes,
                                   then_ == Then::ends ? TransactionParticipant::kEnds : 0);
    const Destination to = load.to;
    send_step(home_, to, std::move(step),
              [self = shared_from_this(),
               load = std::move(load)](const TransactionParticipant::Response& answer) mutable {
                using Outcome = TransactionParticipant::Outcome;
                if (answer.outcome == Outcome::refused)
                  self->refused(std::move(load), answer.unanswered);
                self->uncertain_ = self->uncertain_ || answer.outcome == Outcome::uncertain;
                if (--self->missing_ == 0) self->tell(self->uncertain_);
              });
  }
  if (--missing_ == 0) tell(uncertain_);
}

// Another node may coordinate the slots soon. But one that has not answered may still hold the
// keys.
void ChangeDelivery::refused(Load load, bool unanswered) {
  if (home_.loop().clock().monotonic_us() > deadline_us_) tell(true);
  ++missing_;
  const uint64_t pause_us =
      std::min(kDeliveryPauseUs << std::min(tries_++, 6U), kDeliveryPauseMaxUs);
  home_.run_after(
      pause_us, [self = shared_from_this(), load = std::move(load), unanswered]() mutable {
        const bool again = unanswered && self->home_.shard_cluster()->seems_there(*load.to.node);
        self->send(again ? std::vector{std::move(load)}
                         : loads_of(self->home_, std::move(load.changes)));
        if (--self->missing_ == 0) self->tell(self->uncertain_);
      });
}

void ChangeDelivery::tell(bool uncertain) {
  if (made_) std::exchange(made_, nullptr)(uncertain);
}

}  // namespace quorate::redis
