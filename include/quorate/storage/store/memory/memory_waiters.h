// MemoryWaiters lets the changes of other nodes wait while dirty keys take half of a shard's memory
// limit, so that the running checkpoint can make them clean (backpressure). Clients already wait at
// a third, so a replica that keeps up with its leader does not get this far. The changes also wait
// whenever the compressor of a full cache makes clients wait.
//
// A wait lasts at most a second, because the checkpoint may itself be waiting for a transaction
// that needs those changes. Thread: the shard's.
#pragma once

#include <cstdint>
#include <vector>

#include "quorate/runtime/loop.h"

namespace quorate::storage {

class ShardStore;

// Whether dirty keys take more than that fraction of the memory limit, and cannot be evicted
// instead.
bool has_more_dirty_than(const ShardStore& store, uint64_t limit_divisor);

class MemoryWaiters {
 public:
  // REQUIRES: the store outlives it.
  explicit MemoryWaiters(ShardStore& store) : store_(store) {}

  bool is_memory_short() const;
  bool is_compressor_behind() const;
  bool empty() const { return tasks_.empty(); }
  // Runs the task in a later turn, when the wait has ended. The tasks run in order.
  void add(runtime::Task task);
  void end_turn();

 private:
  ShardStore& store_;
  std::vector<runtime::Task> tasks_;
  uint64_t wait_ends_us_ = 0;
};

}  // namespace quorate::storage
