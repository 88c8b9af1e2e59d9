// ReplicationStream is the master side of Redis replication. It serves SYNC and PSYNC to a Redis, a
// Valkey or a tool that replicates this node, and produces the stream of commands for them.
//
// A full resynchronisation has three steps:
//   1. Every shard starts to record its changes (shard_changes.h).
//   2. An internal client writes all keys to an RDB file (dump_client.h), which the replica gets.
//   3. The replica gets the stream from the offset of step 1. The file is a snapshot of a later
//      instant, so the stream may repeat changes that the file already has.
//
// The stream of a server is a series of transactions (stream_transaction.h). One of them spans all
// three steps. If it has begun earlier, the new replica gets a MULTI of its own, in the place of
// the bytes before its offset.
//
// The stream continues for an hour without replicas, so that a replica whose connection broke can
// resume with a partial resynchronisation. A new stream, with a new replication ID, begins when the
// node restarts or when slots that it does not store get another leader. All replicas then need a
// full resynchronisation. The stream numbers databases as clients see them after SWAPDB.
//
// Tools that replicate the node have two more requests, which get no reply:
//
//   REPLCONF RESEND <db> <key>       The stream sends the key's whole value, or its removal.
//   REPLCONF RESTORE-POINT <number>  The stream gets PING <number>, and then a restore point.
//
// Thread: that of shard 0. The ShardEnv outlives this object. Source: Redis 7.2 replication.c.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "quorate/cluster/database_map.h"
#include "quorate/engine/replication_stream_stats.h"
#include "quorate/engine/shard_env.h"
#include "quorate/engine/shard_handle.h"
#include "quorate/engine/sharded.h"
#include "quorate/psync/master/backup_marks.h"
#include "quorate/psync/master/change_sources.h"
#include "quorate/psync/master/connected_replicas.h"
#include "quorate/psync/master/last_restore_point.h"
#include "quorate/psync/master/replication_backlog.h"
#include "quorate/psync/master/restore_points.h"
#include "quorate/psync/master/stream_flush.h"
#include "quorate/psync/master/stream_transaction.h"

namespace quorate::redis {

class ChangeFeeds;
class FunctionLibraries;

class ReplicationStream {
 public:
  ReplicationStream(ShardEnv& env, Sharded<ChangeFeeds> feeds, const FunctionLibraries& functions,
                    SnapshotParticipant& snapshots, Sharded<SessionTable> sessions);

  // Serves SYNC or PSYNC with a partial resynchronisation if possible, or else with a full one.
  void join(NewReplica replica);
  void left(uint64_t client);
  void acknowledged(uint64_t client, uint64_t offset) { replicas_.acknowledged(client, offset); }
  // See restore_points.h.
  void backup_confirmed(uint64_t client, uint64_t offset, uint64_t time_ms);
  void backup_base_failed(uint64_t client);
  void set_backup_source(BackupSource source);
  LastRestorePoint& last_restore_point() { return last_restore_point_; }
  void reset_statistics() {
    last_restore_point_.forget();
    base_failed_us_.reset();
  }
  // See stream_flush.h.
  void flush(StreamFlush::Done done) { flush_.start(std::move(done)); }
  void request_restore_point(uint64_t client, int64_t number);
  void resend(uint64_t client, uint16_t shown_db, std::string name);
  // Called when the shard has a new view of the cluster.
  void cluster_changed();
  ReplicationStreamStats stats() const;

 private:
  // Returns the slots that this node does not store, by leader. Returns nothing if one of them has
  // no leader.
  std::optional<std::vector<RemoteSlots>> remote_slots() const;
  void start();
  void end();
  void begin_full_sync();
  void write_rdb();
  void on_rdb_written(runtime::Result<std::shared_ptr<runtime::File>> rdb);

  void send_whole(uint16_t db, std::string name);
  void on_batch(unsigned shard, size_t source, const ShardChanges::Batch& batch);
  void append(const ShardChanges::Batch& batch);
  void append(std::initializer_list<std::string_view> command);
  bool append(const RestorePointMark& mark);
  bool is_consistent_cut(const ShardChanges::Batch& batch);
  void end_transaction();
  StreamBarrier::StreamState state() const;
  void select(uint16_t db);
  void append_swaps();
  void append_backup_source();
  void append_definitions();
  void append_functions();
  void append_indexes(const cluster::SharedTexts& known);
  void note_flush(uint16_t db);
  void append_flushes();
  void send_and_trim();
  void pace_pieces();
  void each_second();

  ShardEnv& env_;
  const Sharded<ChangeFeeds> feeds_;
  const FunctionLibraries& functions_;
  ReplicationBacklog backlog_;
  ConnectedReplicas replicas_;
  StreamTransaction transaction_;
  RestorePoints restore_points_;
  LastRestorePoint last_restore_point_;
  StreamFlush flush_;
  std::string id_;       // the replication ID
  uint64_t number_ = 0;  // Counts the streams, so that batches of an earlier one are ignored.
  bool running_ = false;
  std::vector<RemoteSlots> remote_slots_;  // The slots whose changes come from other nodes.
  std::optional<uint16_t> selected_;       // The shown number of the last SELECT in the stream.
  cluster::DatabaseMap databases_;         // The database map as the replicas know it.
  const void* libraries_ = nullptr;        // Identifies the function libraries that were last sent.
  std::shared_ptr<const cluster::SharedTexts> indexes_;  // The search indexes that were last sent.
  std::shared_ptr<const cluster::SharedTexts> users_;    // as of the last kUsersChangedMark
  BackupSource backup_source_;
  bool has_had_backup_ = false;  // The stream then carries the changes of backup_source_.
  std::optional<uint64_t> base_failed_us_;
  std::vector<NewReplica> waiting_;  // The replicas that wait for the next RDB file.
  std::vector<uint64_t> syncing_;    // The clients that get the RDB file that is being written.
  bool writing_rdb_ = false;
  bool is_server_syncing_ = false;    // The stream has no cut for it until that file is complete.
  std::set<uint64_t> own_multis_;     // The offsets at which such servers have got their MULTI.
  bool resends_definitions_ = false;  // A new replica has yet to get the functions and indexes.
  bool is_batch_outdated_ = false;    // The batch in flight may lack keys that must be sent again.
  bool pieces_paused_ = false;
  // The databases that await a FLUSHDB in the stream, each with the time of its latest slot flush.
  std::map<uint16_t, uint64_t> flushed_;
  std::unique_ptr<runtime::Timer> flush_timer_, second_;
  uint64_t seconds_ = 0, last_replica_s_ = 0;
  uint64_t full_syncs_ = 0, partial_syncs_ = 0, refused_partial_syncs_ = 0;
};

}  // namespace quorate::redis
