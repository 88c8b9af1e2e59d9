// TurnBatches collects the batches that other nodes forward to a shard in one turn (pass of the
// event loop).
//
// They go into a few shared BatchRuns, one batch per sender, and start at the end of the turn. So
// memory is allocated and the commit is awaited once per run instead of once per connection, and
// the cache misses of different connections overlap. Runs are kept small, because a batch that has
// to wait keeps the memory of its whole run. Thread: the shard's.
#pragma once

#include <memory>
#include <vector>

#include "quorate/object/dot.h"

namespace quorate::redis {

class BatchRun;
class DispatchEnv;

class TurnBatches {
 public:
  // Returns the run to which the caller adds a batch of that node.
  const std::shared_ptr<BatchRun>& open(DispatchEnv& env, const object::NodeId& peer);
  // Starts all runs, in the order in which they were opened. REQUIRES: all requests are added.
  void start();

 private:
  std::vector<std::shared_ptr<BatchRun>> runs_;
};

}  // namespace quorate::redis
