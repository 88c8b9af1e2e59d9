// Farewell: before a node stops, the clients that follow are sent to other nodes
// (SessionTable::send_clients_away), and given time to go. Then the others get their last replies.
//
// Thread: the control thread's, but for connection_closed().
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "quorate/runtime/loop.h"

#include "server/node/shard_thread.h"

namespace quorate::server {

class Drain {
 public:
  // `connected`: how many clients there are.
  Drain(runtime::Loop& loop, const std::atomic<uint64_t>& connected)
      : loop_(loop), connected_(connected) {}

  // Calls `ended` once, when they have gone or their time is over, unless end() comes before.
  void start(const std::vector<std::unique_ptr<ShardThread>>& shards, std::function<void()> ended);
  void end();
  // The shards answer what has come and end what is under way, and take nothing more.
  void finish(const std::vector<std::unique_ptr<ShardThread>>& shards, std::function<void()> ended);
  // From any thread.
  void connection_closed() {
    if (static_cast<int64_t>(connected_.load()) > staying_.load()) [[likely]]
      return;
    loop_.post([this] { all_gone(); });
  }

 private:
  void told(size_t clients);
  void all_gone();

  runtime::Loop& loop_;
  const std::atomic<uint64_t>& connected_;
  std::atomic<int64_t> staying_{-1};  // clients that do not follow, while others go
  size_t shards_missing_ = 0, told_ = 0;
  std::function<void()> ended_;
  std::unique_ptr<runtime::Timer> timer_;
};

}  // namespace quorate::server
