#include "quorate/coordinator/locks/slot_lock_table.h"

#include <algorithm>
#include <utility>

#include "quorate/runtime/assert.h"

namespace quorate::coordinator {

void SlotLockTable::enter(uint16_t slot) {
  ++slots_[slot].in_flight;
  ++inside_;
}

void SlotLockTable::leave(uint16_t slot) {
  const auto at = slots_.find(slot);
  QUORATE_ASSERT(at != slots_.end() && at->second.in_flight > 0);
  --at->second.in_flight;
  grant_waiters(slot);
  on_departure();
}

void SlotLockTable::wait(const object::Key& key, runtime::Task command) {
  Waiting waiting{.task = std::move(command), .slot = key.slot, .keys = {key.id()}};
  if (!blocks_all_) return queue(std::move(waiting));
  arrivals_.push_back(
      {[this, waiting = std::move(waiting)]() mutable { queue(std::move(waiting)); }});
}

void SlotLockTable::queue(Waiting waiting) {
  const uint16_t slot = waiting.slot;
  slots_[slot].queue.push_back(std::move(waiting));
  grant_waiters(slot);
}

void SlotLockTable::arrive(runtime::Task admitted, Stay stay) {
  arrivals_.push_back({[this, admitted = std::move(admitted), stay]() mutable {
                         ++inside_;
                         ++transactions_;
                         if (stay == Stay::extended) ++long_inside_;
                         admitted();
                       },
                       false, stay});
  grant_arrivals();
}

void SlotLockTable::depart(Stay stay) {
  --transactions_;
  if (stay == Stay::extended) --long_inside_;
  on_departure();
}

void SlotLockTable::on_departure() {
  QUORATE_ASSERT(inside_ > 0);
  --inside_;
  if (!arrivals_.empty()) grant_arrivals();
}

void SlotLockTable::acquire(uint16_t slot, std::span<const object::Key> keys,
                            runtime::Task granted) {
  Waiting waiting{.task = std::move(granted), .exclusive = true, .slot = slot};
  for (const object::Key& key : keys) {
    if (key.slot == slot) waiting.keys.push_back(key.id());
  }
  queue(std::move(waiting));
}

void SlotLockTable::release(uint16_t slot) {
  const auto at = slots_.find(slot);
  QUORATE_ASSERT(at != slots_.end() && at->second.held);
  at->second.held = false;
  grant_waiters(slot);
}

void SlotLockTable::keep(const KeyIds& keys) {
  for (const uint64_t key : keys) ++key_locks_[key].times;
}

// Releases the key locks. Their waiters go to the front of their slot's queue, because they arrived
// before those that are in it.
void SlotLockTable::unlock(const KeyIds& keys) {
  for (const uint64_t key : keys) {
    const auto at = key_locks_.find(key);
    QUORATE_ASSERT(at != key_locks_.end());
    if (--at->second.times != 0) continue;
    std::vector<Waiting> waiting = std::move(at->second.queue);
    key_locks_.erase(at);
    std::vector<uint16_t> slots;
    for (; !waiting.empty(); waiting.pop_back()) {
      slots.push_back(waiting.back().slot);
      slots_[slots.back()].queue.push_front(std::move(waiting.back()));
    }
    for (const uint16_t slot : slots) grant_waiters(slot);
  }
}

void SlotLockTable::acquire_all(runtime::Task granted) {
  arrivals_.push_back({std::move(granted), true});
  grant_arrivals();
}

void SlotLockTable::release_all() {
  QUORATE_ASSERT(all_locked_);
  all_locked_ = false;
  grant_arrivals();
}

// Runs the waiters of the slot in order. A task may change the table, so no iterator is kept across
// a call.
void SlotLockTable::grant_waiters(uint16_t slot) {
  auto at = slots_.find(slot);
  if (at == slots_.end() || at->second.granting) return;
  at->second.granting = true;
  while (!at->second.held && !at->second.queue.empty()) {
    Waiting& next = at->second.queue.front();
    const auto key =
        std::ranges::find_if(next.keys, [&](uint64_t id) { return key_locks_.contains(id); });
    if (key != next.keys.end()) {
      key_locks_[*key].queue.push_back(std::move(next));
      at->second.queue.pop_front();
      continue;
    }
    if (next.exclusive && at->second.in_flight != 0) break;
    at->second.held = next.exclusive;
    runtime::Task task = std::move(next.task);
    at->second.queue.pop_front();
    task();
    at = slots_.find(slot);
  }
  at->second.granting = false;
  const SlotState& state = at->second;
  if (!state.held && state.in_flight == 0 && state.queue.empty()) slots_.erase(at);
}

void SlotLockTable::grant_arrivals() {
  blocks_all_ = true;
  if (std::exchange(granting_arrivals_, true)) return;
  while (!all_locked_ && !arrivals_.empty()) {
    auto next = arrivals_.begin();
    if (next->exclusive && inside_ != 0) {
      if (long_inside_ == 0) break;
      next = std::ranges::find_if(
          arrivals_, [](const Waiting& of) { return !of.exclusive && of.stay == Stay::brief; });
      if (next == arrivals_.end()) break;
    }
    all_locked_ = next->exclusive;
    runtime::Task task = std::move(next->task);
    arrivals_.erase(next);
    blocks_all_ = should_block_all();
    task();
  }
  granting_arrivals_ = false;
  blocks_all_ = should_block_all();
}

}  // namespace quorate::coordinator
