// StreamTransaction wraps the replication stream between two consistent cuts in MULTI and EXEC. A
// Redis replica then shows, and can be promoted with, only states that the cluster has had
// (docs/internals/replication.md, "The order of writes").
//
// While a transaction is open, it looks for the next cut with a StreamBarrier. The owner may know
// of a cut earlier. Thread: that of shard 0.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string_view>
#include <utility>

#include "quorate/psync/master/replication_backlog.h"
#include "quorate/psync/master/stream_barrier.h"

namespace quorate::redis {

class StreamTransaction {
 public:
  static constexpr std::string_view kMulti = "*1\r\n$5\r\nMULTI\r\n";

  struct Stream {
    std::function<StreamBarrier::StreamState()> state;
    std::function<bool()> wants_cut;  // Clients are paused only while this is true.
    std::function<void()> on_cut;
  };

  StreamTransaction(ShardEnv& env, SnapshotParticipant& snapshots, ReplicationBacklog& backlog,
                    Stream stream)
      : env_(env),
        backlog_(backlog),
        stream_(std::move(stream)),
        barrier_(env, snapshots, stream_.state) {}

  // open() does nothing before this, because tools need no transactions.
  void enable() { is_enabled_ = true; }
  // Forgets the transaction and disables further ones, because the stream has ended.
  void clear();

  bool is_open() const { return begin_.has_value(); }
  uint64_t bytes() const { return backlog_.end() - begin_.value_or(backlog_.end()); }
  // Both do nothing if the transaction is in that state already.
  void open();
  void close();
  // Appends KeyCommands::newer, so that a replica which refuses one of them still runs the others.
  // REQUIRES: is_open().
  void append_optional(std::string_view commands);
  // Call it when Stream::wants_cut has become true.
  void seek_cut();

 private:
  runtime::Async<void> seek_while_wanted();

  ShardEnv& env_;
  ReplicationBacklog& backlog_;
  const Stream stream_;
  StreamBarrier barrier_;
  bool is_enabled_ = false, is_seeking_ = false;
  std::optional<uint64_t> begin_;  // the offset of the open transaction
  uint64_t next_attempt_us_ = 0;
  runtime::Async<void> seeking_;
};

}  // namespace quorate::redis
