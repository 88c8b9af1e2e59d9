// Sharded<Service> addresses the instances of one service on all shards of the node. A task that is
// sent through it gets the instance of the target shard, and nothing else of that shard.
//
// Thread: that of the engine with which it was made.
#pragma once

#include <utility>

#include "quorate/engine/shard_engine.h"

namespace quorate::redis {

template <class Service>
class Sharded {
 public:
  // Returns the instance of a shard. It is called on that shard's thread.
  using Find = Service& (*)(ShardEngine&);

  Sharded(const ShardEngine& engine, Find find) : engine_(engine), find_(find) {}

  // Calls `work` with the shard's instance, in a later task.
  template <class Work>
  void post(unsigned shard, Work work) const {
    engine_.engine(shard).post(
        [find = find_, work = std::move(work)](ShardEngine& there) mutable { work(find(there)); });
  }
  // Like post(), but calls `work` at once on the caller's own shard.
  template <class Work>
  void run_or_post(unsigned shard, Work work) const {
    engine_.engine(shard).run_or_post(
        [find = find_, work = std::move(work)](ShardEngine& there) mutable { work(find(there)); });
  }

 private:
  const ShardEngine& engine_;
  const Find find_;
};

}  // namespace quorate::redis
