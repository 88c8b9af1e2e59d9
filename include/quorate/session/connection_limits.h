// ConnectionLimits disconnects a session that exceeds client-query-buffer-limit,
// client-output-buffer-limit or maxmemory-clients.
//
// Internal clients have no limits, and the output of Redis replicas is limited by
// ConnectedReplicas. Ownership: a member of its Session. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>

#include "quorate/engine/client_state.h"
#include "quorate/engine/command_context.h"
#include "quorate/engine/request.h"
#include "quorate/protocol/resp/output_buffer.h"

namespace quorate::redis {

class ReplyBudget;
class Session;

class ConnectionLimits {
 public:
  enum class Limit : uint8_t { query_buffer, output_buffer, client_memory };

  ConnectionLimits(Session& session, ShardEngine& engine, ClientState& client)
      : session_(session), engine_(engine), client_(client) {}

  // Reads the engine's settings.
  void update();
  // Whether a hard limit is configured, so that enforce_hard_limits() must follow every reply.
  bool enabled() const { return enabled_; }
  // Whether the connection is being closed because it has exceeded a limit.
  bool exceeded() const { return exceeded_; }
  // Returns the budget for replies that are built on other shards; null if there are no limits.
  std::shared_ptr<ReplyBudget> reply_budget();

  // Runs the command like CommandRunner::run(), and cuts its reply short at the limits.
  void run_within_limits(const Request& request, OutputBuffer& out,
                         std::function<Finish()> deferred);
  // `unparsed_bytes` is the input that has not been run yet.
  void enforce_input_limit(size_t unparsed_bytes);
  // Enforces the hard output limit and maxmemory-clients, which may close other sessions as well.
  void enforce_hard_limits();
  // Enforces the hard limits and the soft output limit.
  void enforce_output_limit();
  void disconnect(Limit limit);

  // Reports the session's current memory to the shard's ClientMemory.
  void count_memory();
  // Returns what was last reported; 0 if the session cannot be evicted.
  size_t counted_bytes() const { return counted_bytes_; }

 private:
  // Both return kUnlimitedBytes if the limit does not apply to this client.
  size_t output_bytes_max() const;
  size_t memory_bytes_max() const;

  Session& session_;
  ShardEngine& engine_;
  ClientState& client_;
  bool enabled_ = false;
  bool exceeded_ = false;
  size_t counted_bytes_ = 0;
  uint64_t over_soft_limit_since_us_ = 0;
  std::shared_ptr<ReplyBudget> budget_;
};

}  // namespace quorate::redis
