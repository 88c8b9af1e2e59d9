// SlotQueues runs tasks with their slot locked and their keys in memory. The tasks of one slot run
// in the order in which they were added, even if they use different keys. Thread: the shard's.
#pragma once

#include <cstdint>
#include <list>
#include <unordered_map>
#include <vector>

#include "quorate/coordinator/locks/shard_scheduler.h"

namespace quorate::coordinator {

class SlotQueues {
 public:
  explicit SlotQueues(ShardScheduler& scheduler) : scheduler_(scheduler) {}

  bool empty() const { return queues_.empty(); }
  bool has_tasks(uint16_t slot) const { return queues_.contains(slot); }
  // Calls `run`, possibly at once; its argument is an error if a key could not be loaded. REQUIRES:
  // there is a key, all keys are in one slot of this shard, and their names stay valid until then.
  void add(std::vector<object::Key> keys, ShardScheduler::Run run);

 private:
  struct Task {
    std::vector<object::Key> keys;
    ShardScheduler::Run run;
  };

  void run_queued(uint16_t slot);

  ShardScheduler& scheduler_;
  std::unordered_map<uint16_t, std::list<Task>> queues_;  // No queue is empty.
};

}  // namespace quorate::coordinator
