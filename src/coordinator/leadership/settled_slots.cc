#include "quorate/coordinator/leadership/settled_slots.h"

#include <algorithm>
#include <utility>

#include "quorate/runtime/assert.h"

namespace quorate::coordinator {
namespace {

using cluster::ClusterView;

// Whether the same members hold copies of the slot.
bool same_replicas(const ClusterView& now, const ClusterView& before, uint16_t slot) {
  const auto of = now.replicas(slot), was = before.replicas(slot);
  return std::ranges::equal(of, was, [&](auto left, auto right) {
    return now.member(left).id == before.member(right).id;
  });
}

// Returns, for each place in `now`, whether the member is new or its health has changed.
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
  if (view_->alone()) return;  // a node that joins later changes the ring
  retry_us_ = kRetryFirstUs;
  const bool same_ring = before != nullptr && before->ring_digest() == view_->ring_digest();
  const auto kept = [&](uint16_t slot) {
    return before != nullptr && !before->alone() && before->self_coordinates(slot) &&
           view_->self_coordinates(slot) && (same_ring || same_replicas(*view_, *before, slot));
  };
  std::vector<bool> doubtful(view_->members().size(), true);
  if (before != nullptr) doubtful = members_in_doubt(*view_, *before);
  for (unsigned number = shard_; number < object::kSlots; number += shards_) {
    const auto slot = static_cast<uint16_t>(number);
    const auto in_doubt = [&](auto place) { return doubtful[place]; };
    if (!kept(slot)) since_us_[slot] = 0;  // restart the wait: others are just learning the ring
    if (!kept(slot) || std::ranges::any_of(view_->replicas(slot), in_doubt)) unsettle(slot);
  }
  for (size_t place = 0; before != nullptr && place < doubtful.size(); ++place) {
    if (doubtful[place] && place != view_->self()) parts_.notify(view_->members()[place].id);
  }
  start();
  // Wake the commands that wait for slots which another node coordinates now.
  if (!waiters_.empty()) parts_.loop.post([this] { release_waiters(); });
}

void SettledSlots::doubt(const object::NodeId& node) {
  const ClusterView::Place of = view_ == nullptr ? ClusterView::kNobody : view_->find(node);
  if (of == ClusterView::kNobody) return;
  ++statistics_.doubts;
  for (unsigned number = shard_; number < object::kSlots; number += shards_) {
    const auto slot = static_cast<uint16_t>(number);
    if (view_->holds(slot, of)) unsettle(slot);
  }
  start();
}

void SettledSlots::doubt_all(const object::SlotSet& slots) {
  if (view_ == nullptr || view_->alone()) return;
  ++statistics_.doubts;
  for (unsigned number = shard_; number < object::kSlots; number += shards_) {
    const auto slot = static_cast<uint16_t>(number);
    if (!slots.contains(slot)) continue;
    since_us_[slot] = 0;
    unsettle(slot);
  }
  start();
}

void SettledSlots::broken(const object::NodeId& replica, uint64_t number) {
  const auto is_it = [&](const auto& of) { return of.first == replica && of.second == number; };
  if (std::erase_if(numbers_, is_it) == 0) return;
  std::erase_if(next_numbers_, is_it);
  doubt(replica);
}

void SettledSlots::unsettle(uint16_t slot) {
  ++generation_[slot];
  statistics_.unsettled += settled_.contains(slot) ? 1 : 0;
  if (settled_.contains(slot) || since_us_[slot] == 0) {
    since_us_[slot] = parts_.loop.clock().monotonic_us();
  }
  if (settled_.contains(slot)) retry_us_ = kRetryFirstUs;
  settled_.remove(slot);
  promised_.reset(slot);
  preferred_.reset(slot);
  // A running pull stops counting towards the limit, because its source may be down.
  if (settling_[slot]) --settling_count_;
  settling_.reset(slot);
  if (queued_[slot] || !view_->self_coordinates(slot)) return;
  queued_.set(slot);
  queue_.push_back(slot);
}

void SettledSlots::start() {
  // Wait until a large batch is possible, because each batch is a message to every replica.
  if (starting_ || slots_in_flight_ > kAtATimeMax / 2) return;
  starting_ = true;
  while (!queue_.empty() && slots_in_flight_ < kAtATimeMax) {
    auto batch = std::make_shared<Batch>();
    for (; !queue_.empty() && slots_in_flight_ < kAtATimeMax; queue_.pop_front()) {
      const uint16_t slot = queue_.front();
      if (!queued_[slot]) continue;  // it was moved to the front and requested already
      queued_.reset(slot);
      if (!view_->self_coordinates(slot)) continue;
      if (!parts_.claim(slot)) {
        try_later(slot);
        continue;
      }
      ++slots_in_flight_;
      batch->slots.push_back({slot, generation_[slot]});
    }
    request_promises(batch);
  }
  starting_ = false;
}

void SettledSlots::request_promises(const std::shared_ptr<Batch>& batch) {
  batch->refused.assign(batch->slots.size(), false);
  batch->missing = 1;
  const auto members = view_->members();
  for (size_t place = 0; place < members.size(); ++place) {
    const bool other = place != view_->self();
    if (other && members[place].healthy())
      request_promises(batch, static_cast<ClusterView::Place>(place));
  }
  if (--batch->missing == 0) on_batch_complete(*batch);
}

void SettledSlots::request_promises(const std::shared_ptr<Batch>& batch,
                                    ClusterView::Place replica) {
  std::vector<uint16_t> slots;
  std::vector<size_t> places;  // the index of each slot in the batch
  for (size_t i = 0; i < batch->slots.size(); ++i) {
    if (!view_->holds(batch->slots[i].slot, replica)) continue;
    slots.push_back(batch->slots[i].slot);
    places.push_back(i);
  }
  if (slots.empty()) return;
  ++batch->missing;
  const object::NodeId id = view_->member(replica).id;
  parts_.send_request(id, batch->what, slots,
                      [this, batch, id, places = std::move(places)](auto response) {
                        for (size_t i = 0; i < places.size(); ++i) {
                          if (!response || !response->promised[i]) batch->refused[places[i]] = true;
                        }
                        const bool promises = batch->what == SlotPromises::RequestKind::promise;
                        if (response && promises) next_numbers_[id] = response->number;
                        if (--batch->missing == 0) on_batch_complete(*batch);
                      });
}

void SettledSlots::on_batch_complete(const Batch& batch) {
  auto agreed = std::make_shared<Batch>();
  for (size_t i = 0; i < batch.slots.size(); ++i) {
    const SlotVersion version = batch.slots[i];
    if (!is_current(version)) continue;
    if (!batch.refused[i]) {
      agreed->slots.push_back(version);
      continue;
    }
    try_later(version.slot);
  }
  const bool promises = batch.what == SlotPromises::RequestKind::promise;
  QUORATE_ASSERT(slots_in_flight_ >= batch.slots.size());
  slots_in_flight_ -= batch.slots.size() - (promises ? 0 : agreed->slots.size());
  if (promises) {
    fresh_.insert(fresh_.end(), agreed->slots.begin(), agreed->slots.end());
    promised_queue_.insert(promised_queue_.end(), agreed->slots.begin(), agreed->slots.end());
    settle_some();
  } else if (!agreed->slots.empty()) {
    agreed->what = SlotPromises::RequestKind::promise;
    request_promises(agreed);
  }
  start();
}

// Pulls take long if much was missed, so they have their own limit, and do not delay the promises
// of other slots.
void SettledSlots::settle_some() {
  if (std::exchange(settling_some_, true)) return;
  while (!promised_queue_.empty() && settling_count_ < kAtATimeMax) {
    const SlotVersion version = promised_queue_.front();
    promised_queue_.pop_front();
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
  if (promised_[slot] && !settled_.contains(slot) && !settling_[slot] && !failing_[slot])
    settle({slot, generation_[slot]});
}

void SettledSlots::on_pulled(SlotVersion version, const runtime::Status& status) {
  if (!is_current(version)) return settle_some();
  settling_.reset(version.slot);
  --settling_count_;
  if (status) {
    version.settled = true;
    fresh_.push_back(version);
  } else {
    unsettled_.push_back(version);  // and still promised
    failing_.set(version.slot);
    retry_later();
  }
  settle_some();
}

void SettledSlots::take_effect() {
  numbers_ = next_numbers_;
  for (const SlotVersion& version : fresh_) {
    if (version.generation != generation_[version.slot]) continue;
    promised_.set(version.slot);
    if (!version.settled) continue;
    settled_.add(version.slot);
    ++statistics_.settled;
  }
  fresh_.clear();
  if (!waiters_.empty()) parts_.loop.post([this] { release_waiters(); });
}

// ---- waiting commands

// Whether this node coordinates the slot, and it was unsettled less than kWaitUs ago.
bool SettledSlots::is_fresh(uint16_t slot) const {
  return view_ != nullptr && view_->self_coordinates(slot) &&
         parts_.loop.clock().monotonic_us() < since_us_[slot] + kWaitUs;
}

void SettledSlots::when_promised(uint16_t slot, runtime::Task task) {
  const uint64_t until_us = since_us_[slot] + kWaitUs;
  waiters_.push_back({slot, std::move(task)});
  // Requesting promises for all slots takes a while, so those that commands wait for go first.
  if (queued_[slot] && !preferred_[slot]) {
    preferred_.set(slot);
    queue_.push_front(slot);
  }
  if (wait_timer_ != nullptr && wait_timer_due_us_ <= until_us) return;
  wait_timer_due_us_ = until_us;
  const uint64_t now = parts_.loop.clock().monotonic_us();
  wait_timer_ = parts_.loop.start_timer(until_us - std::min(until_us, now), 0, [this] {
    const auto timer = std::move(wait_timer_);
    release_waiters();
  });
}

void SettledSlots::release_waiters() {
  for (Waiter& waiter : std::exchange(waiters_, {})) {
    if (worth_waiting(waiter.slot)) {
      when_promised(waiter.slot, std::move(waiter.task));
    } else {
      waiter.task();
    }
  }
}

uint64_t SettledSlots::number_of(const object::NodeId& replica) const {
  const auto at = numbers_.find(replica);
  return at == numbers_.end() ? 0 : at->second;
}

void SettledSlots::try_later(uint16_t slot) {
  queued_.set(slot);
  failed_.push_back(slot);
  retry_later();
}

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
  // The slots that commands wait for go first.
  for (const Waiter& waiter : waiters_) {
    if (queued_[waiter.slot]) queue_.push_front(waiter.slot);
  }
  for (const uint16_t failed : std::exchange(failed_, {})) queue_.push_back(failed);
  for (const SlotVersion& version : std::exchange(unsettled_, {}))
    promised_queue_.push_back(version);
  failing_.reset();
  start();
  settle_some();
}

}  // namespace quorate::coordinator
