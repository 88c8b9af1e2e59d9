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

// By place in `now`: whether the member is new, or its health is not what it was.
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
  if (view_->alone()) return;  // nobody to ask; whoever comes changes the ring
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
    if (!kept(slot)) since_us_[slot] = 0;  // others learn of the new ring from now on
    if (!kept(slot) || std::ranges::any_of(view_->replicas(slot), in_doubt)) unsettle(slot);
  }
  for (size_t place = 0; before != nullptr && place < doubtful.size(); ++place) {
    if (doubtful[place] && place != view_->self()) parts_.tell(view_->members()[place].id);
  }
  start();
  // For slots that another node coordinates now nobody waits here.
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

void SettledSlots::doubt_all() {
  if (view_ == nullptr || view_->alone()) return;
  ++statistics_.doubts;
  for (unsigned number = shard_; number < object::kSlots; number += shards_) {
    const auto slot = static_cast<uint16_t>(number);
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
  // Who is asked may be gone, and nobody waits for it.
  if (settling_[slot]) --settling_count_;
  settling_.reset(slot);
  if (queued_[slot] || !view_->self_coordinates(slot)) return;
  queued_.set(slot);
  queue_.push_back(slot);
}

void SettledSlots::start() {
  // Many at a time: each batch is a message to every replica.
  if (starting_ || under_way_ > kAtATimeMax / 2) return;
  starting_ = true;
  while (!queue_.empty() && under_way_ < kAtATimeMax) {
    auto batch = std::make_shared<Batch>();
    for (; !queue_.empty() && under_way_ < kAtATimeMax; queue_.pop_front()) {
      const uint16_t slot = queue_.front();
      if (!queued_[slot]) continue;  // it was asked for ahead of its turn
      queued_.reset(slot);
      if (!view_->self_coordinates(slot)) continue;
      if (!parts_.claim(slot)) {
        try_later(slot);
        continue;
      }
      ++under_way_;
      batch->slots.push_back({slot, generation_[slot]});
    }
    ask(batch);
  }
  starting_ = false;
}

void SettledSlots::ask(const std::shared_ptr<Batch>& batch) {
  batch->refused.assign(batch->slots.size(), false);
  batch->missing = 1;
  const auto members = view_->members();
  for (size_t place = 0; place < members.size(); ++place) {
    const bool other = place != view_->self();
    if (other && members[place].healthy()) ask(batch, static_cast<ClusterView::Place>(place));
  }
  if (--batch->missing == 0) asked(*batch);
}

void SettledSlots::ask(const std::shared_ptr<Batch>& batch, ClusterView::Place replica) {
  std::vector<uint16_t> slots;
  std::vector<size_t> places;  // in the batch
  for (size_t i = 0; i < batch->slots.size(); ++i) {
    if (!view_->holds(batch->slots[i].slot, replica)) continue;
    slots.push_back(batch->slots[i].slot);
    places.push_back(i);
  }
  if (slots.empty()) return;
  ++batch->missing;
  const object::NodeId id = view_->member(replica).id;
  parts_.ask(id, batch->what, slots, [this, batch, id, places = std::move(places)](auto answer) {
    for (size_t i = 0; i < places.size(); ++i) {
      if (!answer || !answer->promised[i]) batch->refused[places[i]] = true;
    }
    const bool promises = batch->what == SlotPromises::Ask::promise;
    if (answer && promises) next_numbers_[id] = answer->number;
    if (--batch->missing == 0) asked(*batch);
  });
}

void SettledSlots::asked(const Batch& batch) {
  auto agreed = std::make_shared<Batch>();
  for (size_t i = 0; i < batch.slots.size(); ++i) {
    const Moment moment = batch.slots[i];
    if (!is_current(moment)) continue;
    if (!batch.refused[i]) {
      agreed->slots.push_back(moment);
      continue;
    }
    try_later(moment.slot);
  }
  const bool promises = batch.what == SlotPromises::Ask::promise;
  QUORATE_ASSERT(under_way_ >= batch.slots.size());
  under_way_ -= batch.slots.size() - (promises ? 0 : agreed->slots.size());
  if (promises) {
    fresh_.insert(fresh_.end(), agreed->slots.begin(), agreed->slots.end());
    promised_queue_.insert(promised_queue_.end(), agreed->slots.begin(), agreed->slots.end());
    settle_some();
  } else if (!agreed->slots.empty()) {
    agreed->what = SlotPromises::Ask::promise;
    ask(agreed);
  }
  start();
}

// To bring slots up takes long if much has been missed; meanwhile the others are promised.
void SettledSlots::settle_some() {
  if (std::exchange(settling_some_, true)) return;
  while (!promised_queue_.empty() && settling_count_ < kAtATimeMax) {
    const Moment moment = promised_queue_.front();
    promised_queue_.pop_front();
    if (is_current(moment) && !settled_.contains(moment.slot) && !settling_[moment.slot])
      settle(moment);
  }
  settling_some_ = false;
}

void SettledSlots::settle(Moment moment) {
  settling_.set(moment.slot);
  ++settling_count_;
  parts_.settle(moment.slot,
                [this, moment](const runtime::Status& status) { ended(moment, status); });
}

void SettledSlots::hurry(uint16_t slot) {
  if (promised_[slot] && !settled_.contains(slot) && !settling_[slot] && !failing_[slot])
    settle({slot, generation_[slot]});
}

void SettledSlots::ended(Moment moment, const runtime::Status& status) {
  if (!is_current(moment)) return settle_some();
  settling_.reset(moment.slot);
  --settling_count_;
  if (status) {
    moment.settled = true;
    fresh_.push_back(moment);
  } else {
    unsettled_.push_back(moment);  // and still promised
    failing_.set(moment.slot);
    retry_later();
  }
  settle_some();
}

void SettledSlots::take_effect() {
  numbers_ = next_numbers_;
  for (const Moment& moment : fresh_) {
    if (moment.generation != generation_[moment.slot]) continue;
    promised_.set(moment.slot);
    if (!moment.settled) continue;
    settled_.add(moment.slot);
    ++statistics_.settled;
  }
  fresh_.clear();
  if (!waiters_.empty()) parts_.loop.post([this] { release_waiters(); });
}

// ---- who waits

// Whether it was unsettled a moment ago.
bool SettledSlots::is_fresh(uint16_t slot) const {
  return view_ != nullptr && view_->self_coordinates(slot) &&
         parts_.loop.clock().monotonic_us() < since_us_[slot] + kPatienceUs;
}

void SettledSlots::when_promised(uint16_t slot, runtime::Task task) {
  const uint64_t until_us = since_us_[slot] + kPatienceUs;
  waiters_.push_back({slot, std::move(task)});
  // To ask for all slots takes a while, so those that commands wait for go first.
  if (queued_[slot] && !preferred_[slot]) {
    preferred_.set(slot);
    queue_.push_front(slot);
  }
  if (patience_ != nullptr && patience_until_us_ <= until_us) return;
  patience_until_us_ = until_us;
  const uint64_t now = parts_.loop.clock().monotonic_us();
  patience_ = parts_.loop.start_timer(until_us - std::min(until_us, now), 0, [this] {
    const auto timer = std::move(patience_);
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
  retry_ = parts_.loop.start_timer(delay_us, 0, [this] {
    const auto timer = std::move(retry_);
    for (const uint16_t failed : std::exchange(failed_, {})) queue_.push_back(failed);
    for (const Moment& moment : std::exchange(unsettled_, {})) promised_queue_.push_back(moment);
    failing_.reset();
    start();
    settle_some();
  });
}

}  // namespace quorate::coordinator
