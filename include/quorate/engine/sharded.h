// Sharded<Service> addresses the instances of one service on all shards of the node. A task that is
// sent through it gets the instance of the target shard, and nothing else of that shard.
//
// ShardEngine::sharded() makes one. Thread: that of the shard that made it, except for of().
#pragma once

#include <utility>

#include "quorate/engine/shard_env.h"

namespace quorate::redis {

template <class Service>
class Sharded {
 public:
  Sharded(ShardEnv& env, Service& (*find)(ShardEnv&)) : env_(env), find_(find) {}

  // Returns the instance of the calling thread's shard, which is `env`.
  Service& of(ShardEnv& env) const { return find_(env); }
  Service& local() const { return find_(env_); }
  // Calls `work` with the shard's instance, in a later task.
  template <class Work>
  void post(unsigned shard, Work work) const {
    env_.handle(shard).post(
        [find = find_, work = std::move(work)](ShardEnv& there) mutable { work(find(there)); });
  }
  // Like post(), but calls `work` at once on the caller's own shard.
  template <class Work>
  void run_or_post(unsigned shard, Work work) const {
    if (shard == env_.shard()) return work(local());
    post(shard, std::move(work));
  }
  // Calls run_or_post() for every shard.
  void run_on_all(const auto& work) const {
    for (unsigned shard = 0; shard < env_.shards(); ++shard) run_or_post(shard, work);
  }

 private:
  ShardEnv& env_;
  Service& (*const find_)(ShardEnv&);
};

}  // namespace quorate::redis
