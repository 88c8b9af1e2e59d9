// INFO: what the node tells operators and their tools of itself.
//
// Every shard gives its part (shard_stats(), on its own thread); their sum and what the process
// knows are written as sections in Redis 7.2's names and order, with Quorate's own fields beside
// Redis's. A field that has no meaning here has the value that says so in Redis (0, no, -1); none
// is made up. Thread: any shard's. Units: in the fields' names; as Redis's where the field is
// Redis's. Source: Redis 7.2 genRedisInfoString.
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
#include "quorate/dispatch/engine/engine_settings.h"
#include "quorate/dispatch/engine/engine_statistics.h"
#include "quorate/dispatch/engine/key_counts.h"
#include "quorate/dispatch/engine/master_link_stats.h"
#include "quorate/dispatch/engine/replication_stream_stats.h"
#include "quorate/dispatch/engine/server_control.h"
#include "quorate/dispatch/scripts/command_times.h"
#include "quorate/protocol/table/command_table.h"

namespace quorate::redis {

class ShardEngine;

// A shard's part, and the sum of all.
struct ShardStats {
  EngineStatistics engine;
  CommandLatencies latencies;
  storage::StoreStatistics store;  // of the sum: checkpoints are those that every shard completed
  storage::CompressionStatistics compression;
  coordinator::ClusterStats cluster;
  cluster::DatabaseMap map;  // of these:
  std::vector<KeyCounts> databases;
  std::vector<uint64_t> cells;  // of the tables of the databases: keys in memory, tombstones
  uint64_t dirty_bytes = 0, cold_keys = 0, table_bytes = 0;
  uint64_t siblings_seen = 0;
  uint64_t journal_bytes = 0, journal_segments = 0, journal_memory_bytes = 0, journal_syncs = 0;
  uint64_t journal_sync_lag_ms = 0;  // age of the oldest change that is not synced, at most
  uint64_t input_bytes_max = 0, output_bytes_max = 0, client_bytes = 0;  // of the clients' buffers
  uint64_t lua_bytes = 0, script_bytes = 0, library_bytes = 0;
  // Every shard knows all of them.
  uint64_t scripts = 0, evicted_scripts = 0, functions = 0, libraries = 0;
  uint64_t channels = 0, patterns = 0, shard_channels = 0;
  uint64_t blocked_clients = 0;  // that wait for an element
  uint64_t pubsub_clients = 0, watching_clients = 0;
  uint64_t watched_keys = 0;  // a key counts once for each shard whose clients watch it
  uint64_t tracking_clients = 0, tracked_keys = 0, tracked_readers = 0, tracked_prefixes = 0;
  bool checkpoint_running = false, checkpoint_failing = false;
  bool writes_refused = false;
  MasterLinkStats following;        // of one of them
  ReplicationStreamStats outgoing;  // likewise

  // Adds another shard's.
  void add(const ShardStats& other);
};

ShardStats shard_stats(ShardEngine& engine);

// When all keys were last saved to an RDB file; the start of the server counts as one.
uint64_t last_save_ms(const ServerControl& control);

// Everything a section may speak of.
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
  bool for_sentinels = false;  // the client looks for one
};

// Asks all shards, and for the counts of the cluster's keys all nodes that can be reached.
enum class KeysOf : uint8_t { node, cluster };
void gather_node_stats(ShardEngine& engine, KeysOf keys, std::function<void(NodeStats)> done);

struct LongWork {
  std::string_view name, unit;
  runtime::ProgressStats progress;
};
// That is under way.
std::vector<LongWork> long_work(const NodeStats& stats);

// Whether these names ask for the section about the databases' keys.
bool asks_for_keyspace(std::span<const std::string> names);
// The sections of these names (as INFO's arguments; none: the default ones) that exist.
std::string info_text(const NodeStats& stats, std::span<const std::string> names);
// Those of all sections.
InfoFields all_info_fields(const NodeStats& stats);

}  // namespace quorate::redis
