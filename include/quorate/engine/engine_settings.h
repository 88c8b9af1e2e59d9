// EngineSettings has the directives that a ShardEngine uses. CONFIG SET sends each shard a new
// copy. Thread: a value type.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "quorate/cluster/client_endpoint.h"
#include "quorate/cluster/region_settings.h"

namespace quorate::redis {

// One class of client-output-buffer-limit.
struct OutputLimit {
  uint64_t hard_bytes = 0;  // 0: unlimited
  uint64_t soft_bytes = 0;
  uint64_t soft_s = 0;
};

struct EngineSettings {
  std::string certificate_file;  // empty unless the node uses TLS
  std::string password;          // requirepass, which ACL SETUSER overrides; empty: none
  bool all_channels = false;     // acl-pubsub-default allchannels
  uint64_t acl_log_max = 128;
  bool users_by_certificate = false;  // log clients in by their TLS certificate
  unsigned databases = 16;
  cluster::RegionSettings region;
  std::vector<std::string> colocation_rules;  // `colocate`
  bool auto_colocate = true;
  uint16_t sentinel_port = 0;  // 0: none
  std::string sentinel_master;
  cluster::EndpointType endpoint_type = cluster::EndpointType::ip;
  std::string availability_zone;  // for INFO and HELLO; empty: none
  uint64_t idle_timeout_s = 0;
  uint64_t query_buffer_bytes_max = 1ull << 30;
  int64_t bulk_bytes_max = 512ll << 20;
  uint64_t client_memory_bytes_max = 0;  // maxmemory-clients, for all shards together; 0: unlimited
  OutputLimit output, subscriber_output;
  OutputLimit replica_output;                     // for Redis replicas
  uint64_t replication_backlog_bytes = 1u << 20;  // repl-backlog-size
  uint64_t busy_reply_threshold_ms = 5000;
  uint64_t search_default_dialect = 1;
  uint64_t search_timeout_ms = 10'000;  // 0: the longest that is possible
  uint64_t search_results_max = 1'000'000, search_expansions_max = 1'000'000;
  uint64_t search_prefix_min = 1;
  std::string key_event_classes;          // notify-keyspace-events
  uint64_t tracked_keys_max = 1'000'000;  // per shard; 0: unlimited
  uint32_t siblings_max = 64;             // per key, for DYN.PUT
  // The size of a stream's nodes, as in Redis; 0 is unlimited. XADD and XTRIM with "~" remove only
  // whole nodes.
  uint64_t stream_node_entries_max = 100, stream_node_bytes_max = 4096;
  uint64_t stream_idmp_duration_s = 100, stream_idmp_records_max = 100;
  // The defaults of a new time series.
  uint64_t ts_retention_ms = 0, ts_chunk_bytes = 4096, ts_ignored_time_ms = 0;
  double ts_ignored_difference = 0;
  std::string ts_duplicate_policy = "block", ts_encoding = "compressed", ts_compaction_policy;
  int64_t slow_command_us = 10'000;  // the threshold of SLOWLOG; negative: off
  uint64_t slow_commands_max = 128;
  uint64_t logged_arguments_max = 32, logged_argument_bytes_max = 128;  // of one entry
  int64_t large_request_bytes = 1 << 20, large_reply_bytes = 1 << 20;   // likewise for COMMANDLOG
  bool dumps_module_keys = true;
  uint64_t large_requests_max = 128, large_replies_max = 128;
  uint64_t latency_threshold_ms = 0;  // the threshold of LATENCY; 0: off
  bool latency_tracking = true;
  std::vector<double> latency_percentiles{50, 99, 99.9};
  bool read_only_replica = true;     // replica-read-only
  bool serves_stale_data = true;     // replica-serve-stale-data
  uint32_t write_replicas_min = 0;   // min-replicas-to-write; 0: no minimum
  uint32_t replica_lag_max_s = 10;   // min-replicas-max-lag
  uint32_t replica_priority = 100;   // replica-priority, as configured
  bool replica_announced = true;     // replica-announced
  bool redirects = false;            // reply -MOVED (cluster-enabled yes)
  bool debug_allowed = false;        // enable-debug-command yes
  bool debug_allowed_local = false;  // `local`: only from loopback and Unix sockets
};

}  // namespace quorate::redis
