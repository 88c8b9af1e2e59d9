#include "quorate/coordinator/locks/slot_lock.h"

#include <algorithm>
#include <cerrno>
#include <utility>

namespace quorate::coordinator {

SlotHold::SlotHold(ShardCoordinator& home, std::span<const object::Key> keys, SlotGates::Stay stay)
    : home_(home), stay_(stay) {
  visits_.resize(home.shards().size());
  for (const object::Key& key : keys) {
    Visit& visit = visits_[home.shard_of(key.slot)];
    visit.shard = home.shards()[home.shard_of(key.slot)];
    visit.keys.push_back(key);
    visit.slots.push_back(key.slot);
  }
  // Who wants all slots must wait for a long one before it has those of the first shard.
  if (stay == SlotGates::Stay::extended) visits_[0].shard = home.shards()[0];
  std::erase_if(visits_, [](const Visit& visit) { return visit.shard == nullptr; });
  for (Visit& visit : visits_) {
    std::ranges::sort(visit.slots);
    visit.slots.erase(std::unique(visit.slots.begin(), visit.slots.end()), visit.slots.end());
  }
  take_number();
}

SlotHold::SlotHold(ShardCoordinator& home) : home_(home), whole_(true) {
  for (ShardCoordinator* shard : home.shards()) visits_.emplace_back().shard = shard;
  take_number();
}

// What other nodes have already must not be undone here.
void SlotHold::take_number() {
  if (!home_.store().replicated()) number_ = home_.next_operation();
}

void SlotHold::take(bool writes, Taken taken) {
  writes_ = writes;
  taken_ = std::move(taken);
  visit_next(home_);
}

void SlotHold::visit_next(ShardCoordinator& from) {
  if (next_ == visits_.size()) {
    if (&from != &home_) {
      return home_.loop().post([self = shared_from_this()] { self->visit_next(self->home_); });
    }
    const auto failed = std::ranges::find_if(visits_, [](const Visit& of) { return !of.status; });
    return std::exchange(taken_, nullptr)(
        failed == visits_.end() ? runtime::Status() : failed->status, shared_from_this());
  }
  Visit& visit = visits_[next_++];
  if (visit.shard == &from) return arrive(visit);
  visit.shard->loop().post([self = shared_from_this(), &visit] { self->arrive(visit); });
}

void SlotHold::arrive(Visit& visit) {
  auto admitted = [self = shared_from_this(), &visit] { self->acquire_next(visit); };
  if (whole_) return visit.shard->gates().acquire_all(std::move(admitted));
  visit.shard->gates().arrive(std::move(admitted), stay_);
}

void SlotHold::acquire_next(Visit& visit) {
  if (visit.acquired == visit.slots.size()) return load_all(visit);
  const uint16_t slot = visit.slots[visit.acquired++];
  visit.shard->gates().acquire(slot, visit.keys, [self = shared_from_this(), &visit, slot] {
    visit.shard->store().pin(slot);
    self->acquire_next(visit);
  });
}

void SlotHold::load_all(Visit& visit) {
  storage::ShardStore& store = visit.shard->store();
  if (writes_ && !store.write_refusal().empty()) {
    visit.status = std::unexpected(runtime::Error{EROFS, store.write_refusal()});
  }
  if (whole_) store.begin_part(number_);
  visit.loading = 1;
  const auto one_loaded = [this, &visit] {
    if (--visit.loading == 0) visit_next(*visit.shard);
  };
  for (const object::Key& key : visit.keys) {
    if (!store.needs_load(key)) continue;
    ++visit.loading;
    store.load(key, [self = shared_from_this(), &visit, one_loaded](runtime::Status status) {
      if (!status) visit.status = std::move(status);
      one_loaded();
    });
  }
  one_loaded();
}

void SlotHold::keep_keys() {
  for (Visit& visit : visits_) {
    const auto keep = [self = shared_from_this(), &visit] {
      for (const object::Key& key : visit.keys) visit.kept.push_back(SlotGates::id_of(key));
      SlotGates& gates = visit.shard->gates();
      gates.keep(visit.kept);
      for (const uint16_t slot : visit.slots) gates.release(slot);
    };
    visit.shard == &home_ ? keep() : visit.shard->loop().post(keep);
  }
}

bool SlotHold::end(bool changed) {
  changed = changed || std::ranges::any_of(visits_, &Visit::changed);
  bool at_home = false;
  for (Visit& visit : visits_) {
    if (visit.shard == &home_) {
      at_home = true;
      release(visit, changed);
    } else {
      visit.shard->loop().post(
          [self = shared_from_this(), &visit, changed] { self->release(visit, changed); });
    }
  }
  // The answer leaves when one journal says that it is done: this one.
  if (changed && number_ != 0 && !at_home) home_.store().end_operation(number_);
  return changed;
}

void SlotHold::release(Visit& visit, bool changed) {
  ShardCoordinator& shard = *visit.shard;
  if (whole_) changed = shard.store().end_part() || changed;
  if (changed && number_ != 0) shard.store().end_operation(number_);
  if (whole_) return shard.gates().release_all();
  for (const uint16_t slot : visit.slots) {
    shard.store().unpin(slot);
    if (visit.kept.empty()) shard.gates().release(slot);
  }
  shard.gates().let_go(visit.kept);
  shard.gates().depart(stay_);
}

}  // namespace quorate::coordinator
