// ClientMemory enforces maxmemory-clients for the connections of one shard.
//
// Each shard gets an equal share of the limit. Sessions report their memory; above the share the
// largest are disconnected. Internal clients, replicas and clients with CLIENT NO-EVICT neither
// count nor are evicted. Thread: the shard's. Source: Redis 7.2 client eviction.
#pragma once

#include <atomic>
#include <cstddef>
#include <memory>

#include "quorate/protocol/resp/reply_budget.h"

namespace quorate::redis {

class ShardEngine;

class ClientMemory {
 public:
  // Returns this shard's share of the limit, or kUnlimitedBytes.
  static size_t bytes_max(const ShardEngine& engine);
  // A session that was counted with `before` bytes now uses `after`.
  void replace(size_t before, size_t after) { bytes_ += after - before; }
  // May disconnect any session of the shard, including the caller.
  void evict_if_needed(const ShardEngine& engine);
  std::shared_ptr<ReplyBudget> make_budget() const {
    return std::make_shared<ReplyBudget>(budgeted_bytes_);
  }

 private:
  size_t bytes_ = 0;
  const ReplyBudget::SharedBytes budgeted_bytes_ = std::make_shared<std::atomic<size_t>>(0);
};

}  // namespace quorate::redis
