// Collects a node's statistics and formats them for INFO.
//
// Each shard computes its part on its own thread (shard_stats()). The sum and the statistics of the
// process are written as sections with the names and order of Redis 7.2, with Quorate's own fields
// beside those of Redis. A field that has no meaning here has Redis's neutral value (0, no, -1); no
// value is invented.
//
// Thread: any shard's. Units: as the field's name says, or as in Redis. Source: Redis 7.2
// genRedisInfoString.
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/commands/admin/info_section.h"
#include "quorate/coordinator/replication/cluster_stats.h"
#include "quorate/dispatch/colocation/spanning_writes.h"
#include "quorate/engine/engine_settings.h"
#include "quorate/engine/engine_statistics.h"
#include "quorate/engine/key_counts.h"
#include "quorate/engine/master_link_stats.h"
#include "quorate/engine/replication_stream_stats.h"
#include "quorate/engine/server_control.h"
#include "quorate/profiling/command_times.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/psync/master/stream_requests.h"
#include "quorate/regions/region_stats.h"
#include "quorate/runtime/thread_stats.h"

namespace quorate::redis {

class ShardEngine;

struct DatabaseMemory {
  uint64_t bytes = 0;
  uint64_t bytes_max = 0;  // It is 0 if the database has no limit of its own.
  storage::EvictionPolicy policy = storage::EvictionPolicy::noeviction;
  bool has_reached_limit = false;
};

// The statistics of one shard, or the sum of all shards.
struct ShardStats {
  EngineStatistics engine;
  CommandLatencies latencies;
  storage::StoreStatistics store;  // A sum counts the checkpoints that every shard completed.
  storage::CompressionStatistics compression;
  coordinator::ClusterStats cluster;
  RegionStats regions;
  cluster::DatabaseMap map;  // Maps shown numbers to the indexes of the next three.
  std::vector<KeyCounts> databases;
  std::vector<DatabaseMemory> database_memory;
  std::vector<uint64_t> cells;  // By database: the keys in memory, including tombstones.
  uint64_t dirty_bytes = 0, cold_keys = 0, table_bytes = 0;
  uint64_t siblings_seen = 0;
  SpanningWrites::Remedy colocation_remedy;
  uint64_t colocation_rules = 0, largest_slot_keys = 0;  // The latter is 0 without rules.
  bool is_colocating = false;
  std::vector<runtime::ThreadStats> shard_threads, io_threads;
  uint64_t relayed_reads = 0, relayed_writes = 0, connection_moves = 0;
  uint64_t journal_bytes = 0, journal_segments = 0, journal_memory_bytes = 0, journal_syncs = 0;
  uint64_t journal_sync_lag_ms = 0;  // The age of the oldest change that is not synced.
  uint64_t input_bytes_max = 0, output_bytes_max = 0, client_bytes = 0;  // client buffers
  uint64_t busy_clients = 0;                                             // see ContainerRule
  uint64_t lua_bytes = 0, script_bytes = 0, library_bytes = 0;
  // These are not summed, because every shard has all scripts and subscriptions.
  uint64_t scripts = 0, evicted_scripts = 0, functions = 0, libraries = 0;
  uint64_t channels = 0, patterns = 0, shard_channels = 0;
  uint64_t blocked_clients = 0;  // Clients in a blocking command or a CLIENT PAUSE.
  uint64_t blocking_keys = 0;    // Keys of this node for which clients of any node wait.
  uint64_t pubsub_clients = 0, watching_clients = 0;
  uint64_t watched_keys = 0;  // a key counts once for each shard whose clients watch it
  uint64_t tracking_clients = 0, tracked_keys = 0, tracked_readers = 0, tracked_prefixes = 0;
  bool checkpoint_running = false, checkpoint_failing = false;
  bool writes_refused = false;
  bool has_reached_memory_limit = false, has_reached_disk_limit = false;
  uint64_t paused_ms = 0;           // the rest of a CLIENT PAUSE
  MasterLinkStats following;        // Only shard 0 has a link to a master.
  ReplicationStreamStats outgoing;  // Only shard 0 has a stream for Redis replicas.

  // Adds the statistics of another shard.
  void add(const ShardStats& other);
};

ShardStats shard_stats(ShardEngine& engine);

// Returns when the last RDB file was saved or, if none was, when the server started.
uint64_t last_save_ms(const ServerControl& control);

// Everything that the sections of INFO report.
struct NodeStats {
  const ServerInfo& server;
  MemoryStats memory;
  CpuStats cpu;
  ConnectionStats connections;
  LoadingStats keys_loading;
  DumpStats dump;
  ShardStats shards;
  const CommandTable& commands;
  const EngineSettings& settings;
  const cluster::ClusterView& view;
  std::string_view readiness;
  uint64_t now_ms = 0;
  bool is_cluster = false;
  bool loading = false;
  CredentialStats credentials = {};
  bool for_sentinels = false;       // The client is connected to sentinel-port.
  OtherStreams other_streams = {};  // The section Replication includes them.
};

// Whether the key counts cover only this node, or all reachable nodes of the cluster.
enum class KeysOf : uint8_t { node, cluster };
// Collects the statistics of all shards, and calls `done` on the engine's thread.
void gather_node_stats(ShardEngine& engine, KeysOf keys, std::function<void(NodeStats)> done);

struct LongWork {
  std::string_view name, unit;
  runtime::ProgressStats progress;
};
// Returns the long-running tasks that are in progress.
std::vector<LongWork> long_work(const NodeStats& stats);

// Whether these arguments of INFO select the section with this title.
bool asks_for_section(std::span<const std::string> names, std::string_view title);

// Formats the sections that these arguments of INFO select, or the default ones if there are none.
// Unknown names are ignored.
std::string info_text(const NodeStats& stats, std::span<const std::string> names);
// Returns the fields of all sections.
InfoFields all_info_fields(const NodeStats& stats);

}  // namespace quorate::redis
