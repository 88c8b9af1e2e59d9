// Loading: what clients and INFO are told while all keys are loaded.
//
// At the start it begins before the node listens and ends when all keys are there, whatever loads
// them: recovery from the journal, then perhaps a file of Redis. Meanwhile clients are told
// LOADING. Thread: control; reach() that of the loader, facts() any.
#pragma once

#include <atomic>
#include <memory>
#include <vector>

#include "quorate/dispatch/engine/server_control.h"
#include "quorate/runtime/process.h"
#include "quorate/runtime/uv_loop.h"

#include "server/node/shard_thread.h"

namespace quorate::server {

class Loading {
 public:
  // Both outlive this. The shards come later.
  Loading(runtime::UvLoop& control, const std::vector<std::unique_ptr<ShardThread>>& shards)
      : control_(control), shards_(shards) {}

  void begin();
  void reach(uint64_t loaded_bytes, uint64_t all_bytes);
  // Recovery needs this thread and all shards: now and then it lets them serve clients, as Redis
  // does. REQUIRES: the shards' threads do not run.
  void serve_clients();
  void end();
  void loaded_from_rdb(uint64_t keys) { rdb_keys_ = keys; }
  redis::LoadingStats stats() const;

 private:
  runtime::UvLoop& control_;
  const std::vector<std::unique_ptr<ShardThread>>& shards_;
  const std::unique_ptr<runtime::Clock> clock_ = runtime::make_system_clock();
  std::atomic<uint64_t> began_ms_{0}, loaded_bytes_{0}, all_bytes_{0}, rdb_keys_{0};
  uint64_t logged_us_ = 0, served_us_ = 0;
};

}  // namespace quorate::server
