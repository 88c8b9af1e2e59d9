// ConnectionLimits says whether a connection exceeds client-output-buffer-limit or
// maxmemory-clients, and counts the connection's memory. The Connection acts on the answers.
//
// Internal clients have no limits, and the output of Redis replicas is limited by
// ConnectedReplicas. Clients with CLIENT NO-EVICT are exempt from maxmemory-clients. Thread: the
// shard's. Source: Redis 7.2 client eviction.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>

#include "quorate/engine/client_state.h"
#include "quorate/protocol/resp/reply_budget.h"

namespace quorate::redis {

class ShardEnv;

// The memory of a shard's connections. Each shard gets an equal share of maxmemory-clients.
struct ClientMemory {
  size_t bytes = 0;
  ReplyBudget::SharedBytes budgeted_bytes = std::make_shared<std::atomic<size_t>>(0);
};

class ConnectionLimits {
 public:
  enum class Limit : uint8_t { query_buffer, output_buffer, client_memory };

  ConnectionLimits(ShardEnv& env, const ClientState& client, ClientMemory& memory)
      : env_(env), client_(client), memory_(memory) {}

  // Updates enabled() from the shard's current settings.
  void update();
  // Whether a hard limit is configured, so that it must be checked after every reply.
  bool enabled() const { return enabled_; }
  // Returns the budget for replies that are built on other shards; null if there are no limits.
  std::shared_ptr<ReplyBudget> reply_budget();
  // Both return kUnlimitedBytes if the limit does not apply to this client.
  size_t output_bytes_max() const;
  size_t memory_bytes_max() const;

  std::optional<Limit> exceeded_hard_limit(size_t output_bytes) const;
  bool has_outlasted_soft_limit(size_t output_bytes);
  // Counts and logs the disconnection.
  void note_exceeded(Limit limit);
  bool exceeded() const { return exceeded_; }

  void count_memory(size_t bytes);
  size_t counted_bytes() const { return counted_bytes_; }
  // Whether the shard's connections together exceed its share of maxmemory-clients.
  bool is_shard_full() const { return memory_.bytes > shard_bytes_max(); }

 private:
  size_t shard_bytes_max() const;

  ShardEnv& env_;
  const ClientState& client_;
  ClientMemory& memory_;
  bool enabled_ = false;
  bool exceeded_ = false;
  size_t counted_bytes_ = 0;
  uint64_t over_soft_limit_since_us_ = 0;
  std::shared_ptr<ReplyBudget> budget_;
};

}  // namespace quorate::redis
