// StreamBarrier finds a *consistent cut* of the replication stream: a position at which a replica
// has exactly the keys that the cluster had at one instant (docs/internals/snapshots.md, "Restore
// points").
//
// It passes the barrier of a snapshot, in which every shard also confirms that the stream has all
// its changes. Thread: that of shard 0.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "quorate/snapshot/snapshot_barrier.h"

namespace quorate::redis {

class SnapshotParticipant;

class StreamBarrier {
 public:
  struct StreamState {
    uint64_t offset = 0;
    bool writing_rdb = false;
    bool flush_pending = false;  // A FLUSHDB has yet to be appended.

    friend bool operator==(const StreamState&, const StreamState&) = default;
  };
  struct Outcome {
    std::optional<uint64_t> time_ms = {};  // the instant, if the end of the stream is a cut
    std::string refusal = {};
    uint64_t delay_ms = 0;  // before the next attempt
  };

  StreamBarrier(ShardEnv& env, SnapshotParticipant& snapshots, std::function<StreamState()> state)
      : env_(env), snapshots_(snapshots), state_(std::move(state)) {}

  // Makes one attempt. After a success the caller resumes before the stream can grow.
  runtime::Async<Outcome> pass();
  bool is_passing() const { return barrier_ != nullptr; }
  // REQUIRES: the coroutine of pass() has ended or is destroyed.
  void reset();

 private:
  bool is_stream_unchanged();

  ShardEnv& env_;
  SnapshotParticipant& snapshots_;
  const std::function<StreamState()> state_;
  std::unique_ptr<SnapshotBarrier> barrier_;  // null between attempts
  std::optional<StreamState> observed_;       // after the barrier's previous round
  uint64_t observed_ms_ = 0;                  // when the stream was first seen in that state
  unsigned failed_pauses_ = 0;
};

}  // namespace quorate::redis
