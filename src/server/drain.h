// Drain ends the client connections of a node that stops. First the clients that understand the
// MOVING maintenance notification are sent to other nodes (SessionTable::send_clients_away()) and
// get time to leave. Then the remaining clients get their last replies.
//
// Thread: the control thread, except for connection_closed().
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "quorate/runtime/loop.h"

#include "server/shard_thread.h"

namespace quorate::server {

class Drain {
 public:
  // `connected` is the node's counter of client connections.
  Drain(runtime::Loop& loop, const std::atomic<uint64_t>& connected)
      : loop_(loop), connected_(connected) {}

  // Sends MOVING. Calls `ended` once, when those clients have left or their time is up, unless
  // end() is called first.
  void start(const ShardThreads& shards, std::function<void()> ended);
  void end();
  // Makes all shards reply to the requests that they have received and accept no more. Connections
  // that are still open after one second are closed.
  void finish(const ShardThreads& shards, std::function<void()> ended);
  // May be called from any thread.
  void connection_closed() {
    if (static_cast<int64_t>(connected_.load()) > staying_.load()) [[likely]]
      return;
    loop_.post([this] { all_gone(); });
  }

 private:
  void on_notified(size_t clients);
  void all_gone();

  runtime::Loop& loop_;
  const std::atomic<uint64_t>& connected_;
  std::atomic<int64_t> staying_{-1};  // the clients without MOVING; -1 if none are awaited
  std::function<void()> ended_;
  std::unique_ptr<runtime::Timer> timer_;
};

}  // namespace quorate::server
