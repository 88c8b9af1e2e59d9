// EngineSettings: what CONFIG may change of a running ShardEngine. Thread: values, no shared state.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace quorate::redis {

// What a client may leave unread.
struct OutputLimit {
  uint64_t hard_bytes = 0;  // 0: unlimited
  uint64_t soft_bytes = 0;
  uint64_t soft_s = 0;
};

struct EngineSettings {
  std::string password;  // of the default user, unless ACL SETUSER has changed that; empty: none
  bool all_channels = false;  // what a new user may listen to (acl-pubsub-default)
  uint64_t acl_log_max = 128;
  bool users_by_certificate = false;  // a client is the user that its certificate names
  unsigned databases = 16;
  uint16_t sentinel_port = 0;  // 0: none
  std::string sentinel_master;
  std::string availability_zone;  // for INFO and HELLO; empty: none
  uint64_t idle_timeout_s = 0;
  uint64_t query_buffer_bytes_max = 1ull << 30;
  int64_t bulk_bytes_max = 512ll << 20;
  uint64_t client_memory_bytes_max = 0;  // maxmemory-clients, for all shards together; 0: unlimited
  OutputLimit output, subscriber_output;
  OutputLimit reader_output;                      // of servers that replicate this one
  uint64_t replication_backlog_bytes = 1u << 20;  // of the stream, for those that come again
  uint64_t busy_reply_threshold_ms = 5000;
  std::string key_event_classes;          // notify-keyspace-events
  uint64_t tracked_keys_max = 1'000'000;  // by clients of a shard; 0: unlimited
  uint32_t siblings_max = 64;             // of a key, by DYN.PUT
  // Of a node of a stream, as Redis has them: XADD and XTRIM with "~" remove whole ones. 0: any.
  uint64_t stream_node_entries_max = 100, stream_node_bytes_max = 4096;
  int64_t slow_command_us = 10'000;  // from which SLOWLOG has it; negative: never
  uint64_t slow_commands_max = 128;
  int64_t large_request_bytes = 1 << 20, large_reply_bytes = 1 << 20;  // for COMMANDLOG, likewise
  uint64_t large_requests_max = 128, large_replies_max = 128;
  uint64_t latency_threshold_ms = 0;  // from which LATENCY notes; 0: never
  bool latency_tracking = true;
  std::vector<double> latency_percentiles{50, 99, 99.9};
  bool read_only_replica = true;     // replica-read-only
  uint32_t replica_priority = 100;   // replica-priority, as configured
  bool replica_announced = true;     // replica-announced
  bool redirects = false;            // as a node of Redis Cluster (cluster-enabled yes)
  bool debug_allowed = false;        // enable-debug-command yes
  bool debug_allowed_local = false;  // … local: from loopback and Unix sockets
};

}  // namespace quorate::redis
