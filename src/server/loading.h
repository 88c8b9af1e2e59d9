// Loading tracks the progress of a load for INFO and the log. Clients get -LOADING until end().
//
// At startup a load begins before the node listens. It covers the recovery from the journal and
// then perhaps the files of a Redis. DYN.LOAD begins another one.
//
// Thread: the control thread. reach() is called on the loader's thread, and stats() on any.
#pragma once

#include <atomic>
#include <memory>
#include <vector>

#include "quorate/engine/server_control.h"
#include "quorate/runtime/process.h"
#include "quorate/runtime/uv_loop.h"

#include "server/shard_thread.h"

namespace quorate::server {

class Loading {
 public:
  // Both arguments must outlive this. `shards` may be filled later.
  Loading(runtime::UvLoop& control, const ShardThreads& shards)
      : control_(control), shards_(shards) {}

  void begin();
  void reach(uint64_t loaded_bytes, uint64_t all_bytes);
  // Recovery occupies this thread and all shards. It calls this from time to time so that clients
  // get replies, as they do from Redis. REQUIRES: the shards' threads do not run.
  void serve_clients();
  // Lets the shards do their background work for a moment, and then serves clients.
  void run_shards();
  void end();
  void loaded_from_rdb(uint64_t keys) { rdb_keys_ = keys; }
  redis::LoadingStats stats() const;

 private:
  runtime::UvLoop& control_;
  const ShardThreads& shards_;
  const std::unique_ptr<runtime::Clock> clock_ = runtime::make_system_clock();
  std::atomic<uint64_t> began_ms_{0}, loaded_bytes_{0}, all_bytes_{0}, rdb_keys_{0};
  uint64_t logged_us_ = 0, served_us_ = 0;
};

}  // namespace quorate::server
