// on_each_shard() lets the control thread run something on all shards and await the results.
#pragma once

#include <memory>
#include <vector>

#include "quorate/runtime/join.h"
#include "quorate/runtime/loop.h"

#include "server/shard_thread.h"

namespace quorate::server {

// Calls work(shard, done) on the thread of each shard. `done` is called like a callback of the
// Join, but from any thread. REQUIRES: the shards' threads run.
template <class Result = std::monostate>
runtime::Join<Result> on_each_shard(runtime::Loop& control, const ShardThreads& shards, auto work) {
  runtime::Join<Result> results;
  for (const auto& shard : shards) {
    const auto done = [&control, add = results.expect()](auto... result) {
      control.post([add, result...] { add(result...); });
    };
    shard->loop().post([work, done, &shard = *shard] { work(shard, done); });
  }
  return results;
}

}  // namespace quorate::server
