#include "quorate/coordinator/locks/slot_lock_table.h"

#include <algorithm>
#include <utility>

#include "quorate/runtime/assert.h"

namespace quorate::coordinator {

void SlotLockTable::enter(uint16_t slot) {
  ++gates_[slot].in_flight;
  ++inside_;
}

void SlotLockTable::leave(uint16_t slot) {
  const auto at = gates_.find(slot);
  QUORATE_ASSERT(at != gates_.end() && at->second.in_flight > 0);
  --at->second.in_flight;
  pump(slot);
  left();
}

void SlotLockTable::wait(const object::Key& key, runtime::Task command) {
  Waiting waiting{.task = std::move(command), .slot = key.slot, .keys = {id_of(key)}};
  if (!shut_) return queue(std::move(waiting));
  arrivals_.push_back(
      {[this, waiting = std::move(waiting)]() mutable { queue(std::move(waiting)); }});
}

void SlotLockTable::queue(Waiting waiting) {
  const uint16_t slot = waiting.slot;
  gates_[slot].queue.push_back(std::move(waiting));
  pump(slot);
}

void SlotLockTable::arrive(runtime::Task admitted, Stay stay) {
  arrivals_.push_back({[this, admitted = std::move(admitted), stay]() mutable {
                         ++inside_;
                         if (stay == Stay::extended) ++long_inside_;
                         admitted();
                       },
                       false, stay});
  pump_arrivals();
}

void SlotLockTable::depart(Stay stay) {
  if (stay == Stay::extended) --long_inside_;
  left();
}

void SlotLockTable::left() {
  QUORATE_ASSERT(inside_ > 0);
  --inside_;
  if (!arrivals_.empty()) pump_arrivals();
}

void SlotLockTable::acquire(uint16_t slot, std::span<const object::Key> keys,
                            runtime::Task granted) {
  Waiting waiting{.task = std::move(granted), .exclusive = true, .slot = slot};
  for (const object::Key& key : keys) {
    if (key.slot == slot) waiting.keys.push_back(id_of(key));
  }
  queue(std::move(waiting));
}

void SlotLockTable::release(uint16_t slot) {
  const auto at = gates_.find(slot);
  QUORATE_ASSERT(at != gates_.end() && at->second.held);
  at->second.held = false;
  pump(slot);
}

void SlotLockTable::keep(const KeyIds& keys) {
  for (const uint64_t key : keys) ++kept_[key].times;
}

// Who waited for a key came before all that wait for its slot now.
void SlotLockTable::let_go(const KeyIds& keys) {
  for (const uint64_t key : keys) {
    const auto at = kept_.find(key);
    QUORATE_ASSERT(at != kept_.end());
    if (--at->second.times != 0) continue;
    std::deque<Waiting> waiting = std::move(at->second.queue);
    kept_.erase(at);
    std::vector<uint16_t> slots;
    for (; !waiting.empty(); waiting.pop_back()) {
      slots.push_back(waiting.back().slot);
      gates_[slots.back()].queue.push_front(std::move(waiting.back()));
    }
    for (const uint16_t slot : slots) pump(slot);
  }
}

void SlotLockTable::acquire_all(runtime::Task granted) {
  arrivals_.push_back({std::move(granted), true});
  pump_arrivals();
}

void SlotLockTable::release_all() {
  QUORATE_ASSERT(all_held_);
  all_held_ = false;
  pump_arrivals();
}

// Lets in whoever is next. Tasks may change the gates, so nothing is kept across a call.
void SlotLockTable::pump(uint16_t slot) {
  auto at = gates_.find(slot);
  if (at == gates_.end() || at->second.pumping) return;
  at->second.pumping = true;
  while (!at->second.held && !at->second.queue.empty()) {
    Waiting& next = at->second.queue.front();
    const auto key =
        std::ranges::find_if(next.keys, [&](uint64_t id) { return kept_.contains(id); });
    if (key != next.keys.end()) {
      kept_[*key].queue.push_back(std::move(next));
      at->second.queue.pop_front();
      continue;
    }
    if (next.exclusive && at->second.in_flight != 0) break;
    at->second.held = next.exclusive;
    runtime::Task task = std::move(next.task);
    at->second.queue.pop_front();
    task();
    at = gates_.find(slot);
  }
  at->second.pumping = false;
  const Gate& gate = at->second;
  if (!gate.held && gate.in_flight == 0 && gate.queue.empty()) gates_.erase(at);
}

void SlotLockTable::pump_arrivals() {
  shut_ = true;
  if (std::exchange(pumping_arrivals_, true)) return;
  while (!all_held_ && !arrivals_.empty()) {
    auto next = arrivals_.begin();
    if (next->exclusive && inside_ != 0) {
      if (long_inside_ == 0) break;
      next = std::ranges::find_if(
          arrivals_, [](const Waiting& of) { return !of.exclusive && of.stay == Stay::brief; });
      if (next == arrivals_.end()) break;
    }
    all_held_ = next->exclusive;
    runtime::Task task = std::move(next->task);
    arrivals_.erase(next);
    shut_ = is_shut();
    task();
  }
  pumping_arrivals_ = false;
  shut_ = is_shut();
}

}  // namespace quorate::coordinator
