// StreamFlush waits until this node's replication stream has every change that any node has
// acknowledged. A replica that reaches the stream's offset afterwards has all those changes.
//
// It passes the barrier of a restore point (restore_points.h), which succeeds quickly while clients
// are paused. Thread: that of shard 0.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "quorate/runtime/error.h"
#include "quorate/snapshot/snapshot_barrier.h"

namespace quorate::redis {

class SnapshotParticipant;

class StreamFlush {
 public:
  static constexpr uint64_t kTimeoutUs = 5'000'000;

  struct Stream {
    std::function<bool()> has_replicas;
    std::function<bool()> has_pending_flushdb;
  };
  using Done = std::move_only_function<void(runtime::Status)>;

  StreamFlush(ShardEnv& env, SnapshotParticipant& snapshots, Stream stream)
      : env_(env), snapshots_(snapshots), stream_(std::move(stream)) {}

  // Calls `done` in a later task. After kTimeoutUs it fails with the reason.
  void start(Done done);

 private:
  runtime::Async<void> run();

  ShardEnv& env_;
  SnapshotParticipant& snapshots_;
  const Stream stream_;
  std::vector<Done> waiters_;
  std::unique_ptr<SnapshotBarrier> barrier_;  // null between attempts
  runtime::Async<void> running_;
};

}  // namespace quorate::redis
