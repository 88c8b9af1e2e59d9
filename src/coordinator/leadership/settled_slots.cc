#include "quorate/coordinator/leadership/settled_slots.h"

#include <algorithm>
#include <utility>

namespace quorate::coordinator {
namespace {

using cluster::ClusterView;

bool same_replicas(const ClusterView& now, const ClusterView& before, uint16_t slot) {
  const auto of = now.replicas(slot), was = before.replicas(slot);
  return std::ranges::equal(of, was, [&](auto left, auto right) {
    return now.member(left).id == before.member(right).id;
  });
}

// Returns, for each member of `now`, whether it is new or its health has changed.
std::vector<bool> members_in_doubt(const ClusterView& now, const ClusterView& before) {
  std::vector<bool> doubtful(now.members().size());
  for (size_t place = 0; place < doubtful.size(); ++place) {
    const ClusterView::Node& node = now.members()[place];
    const ClusterView::Place was = before.find(node.id);
    const bool known = was != ClusterView::kNobody;
    doubtful[place] = !known || before.member(was).healthy() != node.healthy();
  }
  return doubtful;
}

}  // namespace

SettledSlots::SettledSlots(Parts parts, unsigned shard, unsigned shards)
    : parts_(std::move(parts)),
      shard_(shard),
      shards_(shards),
      generation_(object::kSlots),
      since_us_(object::kSlots) {}

void SettledSlots::set_view(std::shared_ptr<const ClusterView> view) {
  const std::shared_ptr<const ClusterView> before = std::exchange(view_, std::move(view));
  if (view_->alone()) return;
  retry_now();
  const bool same_ring = before != nullptr && before->ring_digest() == view_->ring_digest();
  const auto kept = [&](uint16_t slot) {
    return before != nullptr && !before->alone() && before->self_leads(slot) &&
           view_->self_leads(slot) && (same_ring || same_replicas(*view_, *before, slot));
  };
  std::vector<bool> doubtful(view_->members().size(), true);
  if (before != nullptr) doubtful = members_in_doubt(*view_, *before);
  object::SlotSet own = view_->self_led_slots();
  if (before != nullptr) own.add(before->self_led_slots());
  own.for_each_of_shard(shard_, shards_, [&](uint16_t slot) {
    const auto in_doubt = [&](auto place) { return doubtful[place]; };
    if (!kept(slot)) since_us_[slot] = 0;  // Restarts the time that commands may wait (kWaitUs).
    if (!kept(slot) || std::ranges::any_of(view_->replicas(slot), in_doubt)) unsettle(slot);
  });
  // Wake the commands that wait for slots which now have another leader.
  if (!waiters_.empty()) parts_.loop.post([this] { release_waiters(); });
}

void SettledSlots::doubt(const object::NodeId& node) {
  const ClusterView::Place of = view_ == nullptr ? ClusterView::kNobody : view_->find(node);
  if (of == ClusterView::kNobody) return;
  ++statistics_.doubts;
  view_->slots_of(of).for_each_of_shard(shard_, shards_, [this](uint16_t slot) { unsettle(slot); });
}

void SettledSlots::doubt_all(const object::SlotSet& slots) {
  if (view_ == nullptr || view_->alone()) return;
  ++statistics_.doubts;
  slots.for_each_of_shard(shard_, shards_, [this](uint16_t slot) {
    since_us_[slot] = 0;
    unsettle(slot);
  });
}

void SettledSlots::unsettle(uint16_t slot) {
  ++generation_[slot];
  if (settled_.contains(slot) || since_us_[slot] == 0) since_us_[slot] = now_us();
  if (settled_.contains(slot)) retry_us_ = kRetryFirstUs;
  settled_.remove(slot);
  claimed_.reset(slot);
  // A running pull of the slot no longer counts towards kPullsMax, because its source may be down
  // and would block other pulls.
  if (settling_[slot]) --settling_count_;
  settling_.reset(slot);
  if (queued_[slot] || !view_->self_leads(slot)) return;
  queued_.set(slot);
  unclaimed_.push_back(slot);
}

void SettledSlots::advance() {
  for (const uint16_t slot : std::exchange(unclaimed_, {})) claim(slot);
  for (const Waiter& waiter : waiters_) hurry(waiter.slot);
  settle_some();
  for (const SlotVersion& version : std::exchange(pulled_, {})) {
    if (is_current(version)) settled_.add(version.slot);
  }
  if (!waiters_.empty()) parts_.loop.post([this] { release_waiters(); });
}

void SettledSlots::claim(uint16_t slot) {
  const bool leads = !view_->alone() && view_->self_leads(slot);
  if (leads && !parts_.claim(slot)) {
    refused_.push_back(slot);
    return retry_later();
  }
  queued_.reset(slot);
  if (!leads) return;
  claimed_.set(slot);
  unpulled_.push_back({slot, generation_[slot]});
}

void SettledSlots::settle_some() {
  if (std::exchange(settling_some_, true)) return;
  while (!unpulled_.empty() && settling_count_ < kPullsMax) {
    const SlotVersion version = unpulled_.front();
    unpulled_.pop_front();
    if (is_current(version) && !settled_.contains(version.slot) && !settling_[version.slot])
      settle(version);
  }
  settling_some_ = false;
}

void SettledSlots::settle(SlotVersion version) {
  settling_.set(version.slot);
  ++settling_count_;
  parts_.settle(version.slot,
                [this, version](const runtime::Status& status) { on_pulled(version, status); });
}

void SettledSlots::hurry(uint16_t slot) {
  if (claimed_[slot] && !settled_.contains(slot) && !settling_[slot] && !failing_[slot])
    settle({slot, generation_[slot]});
}

void SettledSlots::on_pulled(SlotVersion version, const runtime::Status& status) {
  if (!is_current(version)) return settle_some();
  settling_.reset(version.slot);
  --settling_count_;
  if (status) {
    pulled_.push_back(version);
  } else {
    failed_.push_back(version);
    failing_.set(version.slot);
    retry_later();
  }
  settle_some();
}

// ---- retries

void SettledSlots::retry_later() {
  ++statistics_.failed;
  if (retry_ != nullptr) return;
  const uint64_t delay_us = std::exchange(retry_us_, std::min(retry_us_ * 2, kRetryUs));
  retry_ = parts_.loop.start_timer(delay_us, 0, [this] { retry(); });
}

void SettledSlots::retry_now() {
  retry_us_ = kRetryFirstUs;
  if (retry_ != nullptr) retry_ = parts_.loop.start_timer(0, 0, [this] { retry(); });
}

void SettledSlots::retry() {
  const auto timer = std::move(retry_);
  for (const uint16_t slot : std::exchange(refused_, {})) unclaimed_.push_back(slot);
  for (const SlotVersion& version : std::exchange(failed_, {})) unpulled_.push_back(version);
  failing_.reset();
  settle_some();
}

// ---- waiting commands

// Whether this node leads the slot, and its catch-up became necessary less than kWaitUs ago.
bool SettledSlots::is_fresh(uint16_t slot) const {
  return view_ != nullptr && view_->self_leads(slot) && now_us() < since_us_[slot] + kWaitUs;
}

void SettledSlots::when_claimed(uint16_t slot, runtime::Task task) {
  wait({slot, false, since_us_[slot] + kWaitUs, std::move(task)});
}

void SettledSlots::when_settled(uint16_t slot, uint64_t timeout_us, runtime::Task task) {
  wait({slot, true, now_us() + timeout_us, std::move(task)});
}

void SettledSlots::wait(Waiter waiter) {
  const uint64_t until_us = waiter.until_us;
  waiters_.push_back(std::move(waiter));
  if (wait_timer_ != nullptr && wait_timer_due_us_ <= until_us) return;
  wait_timer_due_us_ = until_us;
  wait_timer_ = parts_.loop.start_timer(until_us - std::min(until_us, now_us()), 0, [this] {
    const auto timer = std::move(wait_timer_);
    release_waiters();
  });
}

void SettledSlots::release_waiters() {
  for (Waiter& waiter : std::exchange(waiters_, {})) {
    const bool is_ready = waiter.needs_settled ? settled(waiter.slot) : claimed(waiter.slot);
    if (is_ready || now_us() >= waiter.until_us || !is_fresh(waiter.slot)) {
      waiter.task();
    } else {
      wait(std::move(waiter));
    }
  }
}

}  // namespace quorate::coordinator
