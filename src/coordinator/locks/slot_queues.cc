#include "coordinator/locks/slot_queues.h"

#include <memory>
#include <utility>

#include "quorate/coordinator/locks/slot_lock.h"
#include "quorate/runtime/assert.h"

namespace quorate::coordinator {

void SlotQueues::add(std::vector<object::Key> keys, ShardScheduler::Run run) {
  QUORATE_ASSERT(!keys.empty());
  const uint16_t slot = keys.front().slot;
  std::list<Task>& queue = queues_[slot];
  queue.push_back({std::move(keys), std::move(run)});
  if (queue.size() == 1) run_queued(slot);
}

// Runs the slot's first tasks. Several share one lock, so that their disk reads overlap.
void SlotQueues::run_queued(uint16_t slot) {
  constexpr size_t kKeysPerLock = 1024;
  std::vector<object::Key> keys;
  size_t tasks = 0;
  for (const Task& task : queues_.at(slot)) {
    if (keys.size() >= kKeysPerLock) break;
    keys.insert(keys.end(), task.keys.begin(), task.keys.end());
    ++tasks;
  }
  const auto locked = [this, slot, tasks](const runtime::Status& status, const auto& lock) {
    std::list<Task>& queue = queues_.at(slot);
    for (size_t i = 0; i < tasks; ++i) {
      queue.front().run(status);
      queue.pop_front();
    }
    if (queue.empty()) {
      queues_.erase(slot);
    } else {
      scheduler_.loop().post([this, slot] { run_queued(slot); });
    }
    lock->end();
  };
  std::make_shared<SlotLock>(scheduler_, keys)->take(false, locked);
}

}  // namespace quorate::coordinator
