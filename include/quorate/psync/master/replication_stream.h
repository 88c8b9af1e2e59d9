// ReplicationStream: what a Redis, a Valkey or a tool gets that replicates this node: a copy of all
// keys, then a stream of commands that repeats every change.
//
//   a reader asks     every shard notes changes from now on (shard_changes.h)
//   copy              a client of this node writes all keys into an RDB file (dump_client.h)
//   stream            from where the copy began; it makes up for what has changed meanwhile
//
// The stream goes on while nobody reads it, so that a reader whose connection breaks can go on,
// too. After a restart of the node, or when slots that it does not hold are coordinated by
// another one, the stream is a new one, and readers get all keys anew. One of several databases is
// known there by the number that clients know.
//
// Thread: that of shard 0. The engine outlives it. Source: Redis 7.2 replication.c.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "quorate/cluster/database_map.h"
#include "quorate/dispatch/engine/replication_stream_stats.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/psync/master/change_sources.h"
#include "quorate/psync/master/connected_replicas.h"
#include "quorate/psync/master/replication_backlog.h"

namespace quorate::redis {

class ReplicationStream {
 public:
  explicit ReplicationStream(ShardEngine& engine);

  void join(NewReader reader);
  void left(uint64_t client) { readers_.left(client); }
  void acknowledged(uint64_t client, uint64_t offset) { readers_.acknowledged(client, offset); }
  // The engine has another view of the cluster.
  void cluster_changed();
  ReplicationStreamStats stats() const;

 private:
  // Where the slots are that this node does not hold. Nothing: some cannot be reached.
  std::optional<std::vector<RemoteSlots>> elsewhere() const;
  void start();
  void end();
  void on_shard(ShardEngine& there, const std::function<void()>& work);
  void begin_copy();
  void copy_begun();
  void copy_made(runtime::Result<std::shared_ptr<runtime::File>> copy);

  void take(unsigned shard, size_t source, const ShardChanges::Batch& batch);
  void append(const ShardChanges::Batch& batch);
  void append(std::initializer_list<std::string_view> command);
  void select(uint16_t db);
  void append_swaps();
  void append_functions();
  void flush(uint16_t db);
  void flush_quiet();
  void news();
  void pace_pieces();
  void each_second();

  ShardEngine& engine_;
  ReplicationBacklog log_;
  ConnectedReplicas readers_;
  std::string id_;       // of the stream
  uint64_t number_ = 0;  // of streams so far: what comes from the shards for an earlier one is old
  bool running_ = false;
  std::vector<RemoteSlots> elsewhere_;  // that the shards ask other nodes for
  std::optional<uint16_t> selected_;    // in the stream, as it is shown
  cluster::DatabaseMap databases_;      // as readers know them
  const void* libraries_ = nullptr;     // that they were told of
  std::vector<NewReader> waiting_;      // for the next copy
  std::vector<uint64_t> copying_;       // that get the one that is being made
  bool making_copy_ = false;
  bool pieces_paused_ = false;
  std::map<uint16_t, uint64_t> flushed_;  // databases, and when the last of their slots was
  std::unique_ptr<runtime::Timer> flush_timer_, second_;
  uint64_t seconds_ = 0, read_last_s_ = 0;
  uint64_t copies_ = 0, resumptions_ = 0, refused_resumptions_ = 0;
};

}  // namespace quorate::redis
