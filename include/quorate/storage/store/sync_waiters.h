// SyncWaiters calls back those who wait for a position of the journal to be synced to disk.
//
// It also handles a failed sync: it releases all waiters, takes a checkpoint in place of the lost
// records, and then restarts the journal. The store owns it. Thread: the shard's.
#pragma once

#include <cstdint>
#include <functional>
#include <utility>
#include <vector>

#include "quorate/storage/journal/journal.h"

namespace quorate::storage {

class ShardStore;

class SyncWaiters {
 public:
  explicit SyncWaiters(ShardStore& store);

  // Calls `done` once the journal is synced up to `position`, and requests a sync if necessary.
  void when_synced(uint64_t position, std::function<void()> done);
  // Sets the callback that runs each time the journal's synced position has advanced.
  void on_synced(std::function<void()> callback) { on_synced_ = std::move(callback); }
  // A waiter that came in this turn may wait for the batch that has only now been written.
  void end_turn() {
    if (!waiters_.empty()) journal_.request_sync();
  }

 private:
  void notify();
  void handle_failed_sync();

  ShardStore& store_;
  Journal& journal_;
  bool sync_failed_ = false;  // until a checkpoint has made the unsynced changes durable
  std::function<void()> on_synced_;
  std::vector<std::pair<uint64_t, std::function<void()>>> waiters_;  // with their positions
};

}  // namespace quorate::storage
