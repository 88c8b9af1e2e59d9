#include "quorate/coordinator/leadership/coordinator_lease_holder.h"

#include <algorithm>
#include <utility>

#include "quorate/runtime/assert.h"

namespace quorate::coordinator {

using cluster::ClusterView;
using object::SlotSet;

void CoordinatorLeaseHolder::set_view(std::shared_ptr<const ClusterView> view) {
  view_ = std::move(view);
  rounds_ = {};  // the new view may need grants from other replicas, or from more
  slots_of_.assign(view_->members().size(), {});
  for (unsigned slot = shard_; slot < object::kSlots; slot += shards_) {
    const auto number = static_cast<uint16_t>(slot);
    for (const ClusterView::Place place : view_->preference_list(number)) {
      slots_of_[place].add(number);
    }
  }
  if (view_->alone()) release_waiters(loop_.clock().latest_us());
}

bool CoordinatorLeaseHolder::holds(uint16_t slot, uint64_t now_us) const {
  if (given_up_) return false;
  return std::ranges::any_of(rounds_, [&](const Round& round) {
    return round.held.contains(slot) && is_valid(round, now_us);
  });
}

SlotSet CoordinatorLeaseHolder::held(uint64_t now_us) const {
  SlotSet slots;
  for (const Round& round : rounds_) {
    if (!given_up_ && is_valid(round, now_us)) slots.add(round.held);
  }
  return slots;
}

void CoordinatorLeaseHolder::when_leased(uint16_t slot, Held done) {
  waiters_.push_back({slot, loop_.clock().monotonic_us(), false, std::move(done)});
}

void CoordinatorLeaseHolder::end_turn() {
  const uint64_t now = loop_.clock().latest_us();
  if (is_due(now)) renew(now);
  if (!waiters_.empty()) release_waiters(now);
}

bool CoordinatorLeaseHolder::is_due(uint64_t now_us) const {
  const Round& last = rounds_[last_ % rounds_.size()];
  if (last.number == 0 || now_us >= last.requested_us + kRenewUs) return true;
  const SettledSlots::Statistics& now = settled_.statistics();
  const bool fewer = now.unsettled != last.unsettled;
  const bool urgent =
      fewer || std::ranges::any_of(waiters_, [&](const Waiter& waiter) {
        return settled_.settled(waiter.slot) && !last.requested.contains(waiter.slot);
      });
  if (urgent && last.open == 0) return true;
  return (fewer || now.settled != last.settled) && now_us >= last.requested_us + kNextUs;
}

// This uses the configured N, because a node that has just joined may not be known here yet.
unsigned CoordinatorLeaseHolder::needed() const {
  const unsigned others = view_->quorum().replicas - 1;
  return std::min(view_->configured().replicas - view_->quorum().write, others);
}

void CoordinatorLeaseHolder::renew(uint64_t now_us) {
  Round& round = rounds_[++last_ % rounds_.size()];
  round.number = last_;
  round.requested_us = now_us;
  round.settled = settled_.statistics().settled;
  round.unsettled = settled_.statistics().unsettled;
  round.requested = given_up_ ? SlotSet() : settled_.all();
  const unsigned needed = this->needed();
  round.held = needed == 0 ? round.requested : SlotSet();
  round.granted.assign(needed, {});
  round.open = 0;
  const auto members = view_->members();
  for (size_t place = 0; place < members.size(); ++place) {
    if (place == view_->self() || !members[place].healthy()) continue;
    SlotSet slots = slots_of_[place];
    slots.keep(round.requested);
    request_from(round, static_cast<ClusterView::Place>(place), slots);
  }
}

void CoordinatorLeaseHolder::request_from(Round& round, ClusterView::Place replica,
                                          const SlotSet& slots) {
  const object::NodeId& id = view_->member(replica).id;
  CoordinatorLeaseRequest request{settled_.number_of(id), slots,
                                  std::exchange(last_requested_[id], slots)};
  request.released.remove(slots);
  if (request.kept.empty() && request.released.empty()) return;
  ++round.open;
  send_request_(id, request, [this, number = round.number, slots](const auto& refused) {
    on_response(number, slots, refused);
  });
}

void CoordinatorLeaseHolder::on_response(uint64_t number, const SlotSet& slots,
                                         const std::optional<SlotSet>& refused) {
  Round& round = rounds_[number % rounds_.size()];
  if (round.number != number) return;
  QUORATE_ASSERT(round.open > 0);
  --round.open;
  if (!refused) return;
  SlotSet granted = slots;
  granted.remove(*refused);
  for (SlotSet& by_more : round.granted) {
    SlotSet again = by_more;
    again.keep(granted);
    by_more.add(granted);
    granted = again;
  }
  if (!round.granted.empty()) round.held = round.granted.back();
}

// A waiter waits up to kRenewUs for the slot to be settled, and then as long again for the grants.
bool CoordinatorLeaseHolder::waits(Waiter& waiter, uint64_t now_us) const {
  if (given_up_ || view_->alone() || holds(waiter.slot, now_us)) return false;
  const bool settled = settled_.settled(waiter.slot);
  if (settled != std::exchange(waiter.settled, settled)) waiter.since_us = now_us;
  return settled_.may_settle(waiter.slot) && now_us < waiter.since_us + kRenewUs;
}

void CoordinatorLeaseHolder::release_waiters(uint64_t now_us) {
  for (Waiter& waiter : std::exchange(waiters_, {})) {
    if (waits(waiter, now_us)) {
      waiters_.push_back(std::move(waiter));
      continue;
    }
    loop_.post([done = std::move(waiter.done), held = holds(waiter.slot, now_us)]() mutable {
      done(held);
    });
  }
}

}  // namespace quorate::coordinator
