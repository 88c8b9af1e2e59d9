// IoThreads owns the threads that do the socket I/O of busy shards (runtime/stream_relay.h).
//
// A thread that is no longer wanted sleeps until it is wanted again, because a stalled connection
// may stay on it for any time. Thread: the control thread. REQUIRES: stop() is called before a
// shard that uses the workers is destroyed.
#pragma once

#include <memory>
#include <thread>
#include <vector>

#include "quorate/runtime/relay_worker.h"
#include "quorate/runtime/uv_loop.h"

namespace quorate::server {

class IoThreads {
 public:
  IoThreads() = default;
  ~IoThreads() { stop(); }
  IoThreads(const IoThreads&) = delete;
  IoThreads& operator=(const IoThreads&) = delete;

  // Returns the first `count` workers, and starts those that are missing. If the system refuses
  // that, it logs a warning and returns fewer.
  std::vector<runtime::RelayWorker*> workers(unsigned count);
  // Lets the threads send what the shards have left them, and joins them.
  void stop();

 private:
  struct IoThread {
    std::unique_ptr<runtime::UvLoop> loop = runtime::UvLoop::make();
    runtime::RelayWorker worker{*loop};
    std::thread thread;
  };

  runtime::Status start_thread();

  std::vector<std::unique_ptr<IoThread>> threads_;
};

}  // namespace quorate::server
