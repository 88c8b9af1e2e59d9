// This header defines the configuration of a node: its values (Config), how they are read at
// startup (read_command_line), and how they change at runtime (ConfigStore).
//
// Config has a typed field for every directive that affects Quorate. Redis directives that have no
// effect here are validated and kept as text in `ignored`, so that a stock redis.conf works and
// CONFIG GET returns what client libraries expect. An unknown directive is an error.
//
// Syntax, names, units, limits and error texts are those of redis.conf and redis-server 7.2. A
// Config is a value: published snapshots are immutable and may be read by any thread. Errors carry
// the whole text to print. See ARCHITECTURE.md, docs/internals/storage.md and
// docs/internals/cluster.md.
//
// Source: Redis 7.0 and 7.2 (redis.conf, CONFIG SET).
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/client_endpoint.h"
#include "quorate/cluster/conflict_policies.h"
#include "quorate/cluster/coordinator_choice.h"
#include "quorate/cluster/data_format.h"
#include "quorate/cluster/database_map.h"
#include "quorate/cluster/region_settings.h"
#include "quorate/cluster/shared_texts.h"
#include "quorate/config/tool_arguments.h"
#include "quorate/engine/settings.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/files.h"
#include "quorate/runtime/socket_options.h"
#include "quorate/runtime/tls.h"
#include "quorate/storage/table/eviction.h"

namespace quorate::server {

// The values of each enumeration must be in the same order as the choices of its directive.
enum class LogLevel : uint8_t { debug, verbose, notice, warning, nothing };
enum class ValueCompression : uint8_t { no, yes, always, automatic };
enum class AppendFsync : uint8_t { everysec, always, no };
enum class DebugCommand : uint8_t { no, yes, local };
enum class TlsCluster : uint8_t { no, yes, prefer };  // prefer: TLS if both sides support it

// One triple of `database-maxmemory`. The limit belongs to the keys, so `db` is the stored number
// (cluster/database_map.h).
struct DatabaseMaxmemory {
  uint16_t db = 0;
  uint64_t bytes = 0;
  storage::EvictionPolicy policy = storage::EvictionPolicy::noeviction;

  bool operator==(const DatabaseMaxmemory&) const = default;
};

// A client is disconnected as soon as its output buffer exceeds `hard_bytes`, or when the buffer
// stays above `soft_bytes` for `soft_s` seconds. 0 means no limit.
struct OutputBufferLimit {
  uint64_t hard_bytes = 0;
  uint64_t soft_bytes = 0;
  uint32_t soft_s = 0;

  bool operator==(const OutputBufferLimit&) const = default;
};

struct SavePoint {
  uint32_t after_s = 0;
  uint32_t changes = 0;

  bool operator==(const SavePoint&) const = default;
};

// The classes of client-output-buffer-limit, as indexes into Config::client_output_buffer_limits.
enum class ClientClass : uint8_t { normal, replica, pubsub };

struct Config {
  // Network
  // With a leading '-', it is no error if the address is unavailable.
  std::vector<std::string> bind{"*", "-::*"};
  uint16_t port = 6379;         // 0: no TCP
  std::string unixsocket;       // a path; empty: none
  uint32_t unixsocketperm = 0;  // mode bits; 0: use the umask
  std::string unixsocketgroup;  // empty: the group of the process
  runtime::SocketOptions sockets;
  uint32_t tcp_backlog = 511;
  uint32_t timeout_s = 0;          // for idle clients; 0: never
  uint32_t tcp_keepalive_s = 300;  // 0: off
  uint32_t maxclients = 10000;
  // This is not a directive, but the process's limit on open files.
  uint64_t open_files_max = UINT64_MAX;
  bool protected_mode = QUORATE_PROTECTED_MODE;
  uint16_t tls_port = 0;  // 0: none
  runtime::TlsSettings tls;
  TlsCluster tls_cluster = TlsCluster::no;
  bool tls_users_by_name = false;  // tls-auth-clients-user CN

  // Replication
  std::string replicaof;  // "host port"; empty: none
  std::string masteruser, masterauth;
  bool tls_replication = false;
  bool replica_read_only = true;
  bool replica_serve_stale_data = true;
  uint32_t min_replicas_to_write = 0, min_replicas_max_lag_s = 10;  // either 0: no minimum
  uint32_t replica_priority = 100;
  bool replica_announced = true;
  uint64_t repl_backlog_bytes = 1u << 20;
  uint64_t repl_timeout_s = 60;

  // Access
  // The password of the default user, unless `users` defines that user. Empty means no password.
  std::string requirepass;
  std::string aclfile;  // empty: none
  std::string users;    // in the format of an aclfile (acl/acl_text.h)
  // The passwords that the directives `user` have in plain text. `users` has only their digests.
  std::vector<std::string> user_passwords;
  // Pairs of a command and its new name. An empty new name disables the command.
  std::vector<std::pair<std::string, std::string>> renamed_commands;
  bool acl_all_channels = false;
  uint64_t acllog_max_len = 128;
  DebugCommand enable_debug_command = DebugCommand::no;

  // Process
  bool daemonize = false;
  std::string pidfile;
  std::string logfile;  // empty: standard output
  LogLevel loglevel = LogLevel::notice;
  bool hide_user_data_from_log = false;
  uint32_t databases = 16;
  uint32_t threads = 1;     // 0: see shard_threads()
  uint32_t io_threads = 0;  // as in Redis, one more than there are I/O threads; 0: see io_threads()
  bool io_threads_always_active = false;
  uint32_t usable_cores = 0;  // 0: as many as the system allows
  uint32_t hz = 10;           // 1..500

  // Memory
  uint64_t maxmemory_bytes = 0;  // 0: no limit
  storage::EvictionPolicy maxmemory_policy = storage::EvictionPolicy::noeviction;
  std::vector<DatabaseMaxmemory> database_maxmemory;  // Each database occurs at most once.
  uint32_t maxmemory_samples = 5;
  uint64_t max_disk_bytes = 0;  // 0: no limit
  ValueCompression value_compression = ValueCompression::automatic;
  uint32_t value_compression_delay_s = 10;
  uint32_t lfu_log_factor = 10;
  uint32_t lfu_decay_time_min = 1;
  uint32_t active_expire_effort = 1;  // 1..10
  bool lazyfree_lazy_eviction = false;
  bool lazyfree_lazy_expire = false;
  bool lazyfree_lazy_server_del = false;
  bool lazyfree_lazy_user_del = false;
  bool lazyfree_lazy_user_flush = false;

  // Durability
  bool persistence = true;
  // This is not a directive: `save ""` and `appendonly no` have turned `persistence` off.
  bool is_persistence_implied = false;
  std::string dir = "./";
  std::string dbfilename = "dump.rdb";
  bool rdb_module_keys = true;
  AppendFsync appendfsync = AppendFsync::everysec;
  uint32_t auto_aof_rewrite_percentage = 100;  // 0: only SAVE and BGSAVE write a checkpoint
  uint64_t auto_aof_rewrite_min_size_bytes = uint64_t{64} << 20;
  std::vector<SavePoint> save;
  uint64_t journal_segment_size_bytes = uint64_t{64} << 20;
  bool repair_journal = false;
  bool hold_data_format = false;
  uint32_t cold_read_threads = 2;

  // Limits of a client
  uint64_t proto_max_bulk_len_bytes = uint64_t{512} << 20;
  uint64_t client_query_buffer_limit_bytes = uint64_t{1} << 30;
  // At most one of these two is non-zero. The percentage refers to maxmemory.
  uint64_t maxmemory_clients_bytes = 0;
  uint32_t maxmemory_clients_percent = 0;
  uint64_t busy_reply_threshold_ms = 5000;
  uint64_t search_default_dialect = 1;
  uint64_t search_timeout_ms = 10'000;  // 0: the longest that is possible
  uint64_t search_results_max = 1'000'000, search_expansions_max = 1'000'000;
  uint64_t search_prefix_min = 1;
  std::string notify_keyspace_events;            // event classes, as in Redis; empty: none
  uint64_t tracking_table_max_keys = 1'000'000;  // 0: unlimited
  uint64_t stream_node_max_entries = 100, stream_node_max_bytes = 4096;
  uint64_t stream_idmp_duration_s = 100, stream_idmp_maxsize = 100;
  uint64_t ts_retention_ms = 0, ts_chunk_bytes = 4096, ts_ignored_time_ms = 0;
  double ts_ignored_difference = 0;
  std::string ts_duplicate_policy = "block", ts_encoding = "compressed", ts_compaction_policy;
  std::array<OutputBufferLimit, 3> client_output_buffer_limits{{
      // indexed by ClientClass
      {},
      {uint64_t{256} << 20, uint64_t{64} << 20, 60},
      {uint64_t{32} << 20, uint64_t{8} << 20, 60},
  }};

  // Monitoring
  int64_t slowlog_log_slower_than_us = 10000;  // negative: off; 0: every command
  uint64_t slowlog_max_len = 128;
  uint64_t slowlog_entry_max_argc = 32, slowlog_entry_max_string_len = 128;
  int64_t commandlog_request_larger_than = 1 << 20, commandlog_reply_larger_than = 1 << 20;
  uint64_t commandlog_large_request_max_len = 128, commandlog_large_reply_max_len = 128;
  uint64_t latency_monitor_threshold_ms = 0;  // 0: off
  bool latency_tracking = true;
  std::vector<double> latency_tracking_info_percentiles{50, 99, 99.9};

  // Cluster
  // Enables redirections, and makes INFO report cluster mode on a lone node, too.
  enum class ClusterMode : uint8_t { no, yes, never };
  ClusterMode cluster_enabled = ClusterMode::no;
  uint16_t cluster_port = 0;   // 0: port + 10000
  uint16_t http_port = 0;      // 0: none
  uint16_t sentinel_port = 0;  // 0: none
  std::string sentinel_master = "mymaster";
  std::string cluster_announce_ip;  // numeric; empty: learned from peer connections
  // 0 announces the port that the node listens on.
  uint16_t cluster_announce_port = 0, cluster_announce_tls_port = 0, cluster_announce_bus_port = 0;
  std::vector<std::string> cluster_seeds;  // "host:port" or "host:port@bus-port"
  std::string cluster_announce_hostname;
  cluster::EndpointType cluster_preferred_endpoint_type = cluster::EndpointType::ip;
  std::string cluster_name, cluster_secret;
  std::string cluster_secret_alternate;  // "none" stands for having no secret
  std::string zone;
  std::string availability_zone;  // empty: the same as `zone`
  uint32_t weight = 1;
  bool reduce_tokens = false;
  uint32_t replicas = 3;
  uint32_t read_quorum = 0, write_quorum = 0;  // 0: a majority of the replicas
  uint32_t copies_of(uint32_t quorum) const { return quorum == 0 ? replicas / 2 + 1 : quorum; }
  cluster::Coordinators coordinators = cluster::kDefaultCoordinators;
  uint32_t coordinator_priority = 0;  // 0: the same as `weight`
  bool read_leases = true;
  uint32_t siblings_max = 64;
  std::vector<cluster::ConflictRule> conflict_rules;
  std::vector<std::string> colocation_rules;
  bool auto_colocate = true;
  cluster::RegionSettings region;

  // The values of known directives that have no effect here, by name. An absent one has Redis's
  // default.
  std::map<std::string, std::string, std::less<>> ignored;

  bool operator==(const Config&) const = default;
};

// Returns the number of shard threads: `threads`, or if that is 0, half of the cores but at least
// 1.
[[nodiscard]] uint32_t shard_threads(const Config& config, uint32_t cores);
// Returns the number of I/O threads. If `io-threads` is 0, they get the cores that the shards and
// the background threads leave, up to eight, provided that each shard gets two of them.
[[nodiscard]] uint32_t io_threads(const Config& config, uint32_t shards, uint32_t cores);

// The I/O that reading a configuration needs. Tests and the fuzzer supply their own.
struct ConfigFiles {
  std::function<runtime::Result<std::string>(const std::string& path)> read;
  // Returns the sorted paths that match a glob pattern (*, ? or [). Having no match is not an
  // error.
  std::function<std::vector<std::string>(const std::string& pattern)> expand;
  std::function<runtime::Result<std::string>()> read_stdin;
};

// Returns the real file system and standard input. Relative paths start at the working directory,
// as in Redis.
[[nodiscard]] ConfigFiles process_config_files();

struct CommandLine : ToolArguments {
  Config config;
  std::string config_file;            // as given; empty: none
  std::vector<std::string> warnings;  // to be logged once at startup
};

// Parses arguments in the form of redis-server's, without the program name:
//   [file] [--name value … | '--name value …'] … [-]     "-": also standard input
//   -v, --version, -h, --help                            only as the first argument
//   a tool such as --import, with its operands and options (tool_arguments.h)
// Later sources win: defaults, file, standard input, options. The first argument after a --name is
// its value even if it begins with dashes. An error's message is ready to print, for example:
//   *** FATAL CONFIG FILE ERROR (Quorate 0.1.0) ***
//   Reading the configuration file '/etc/quorate.conf', at line 12
//   >>> 'foo bar'
//   Bad directive or wrong number of arguments
[[nodiscard]] runtime::Result<CommandLine> read_command_line(
    std::span<const std::string_view> arguments, const ConfigFiles& files,
    std::string_view version);

// Overwrites the passwords in the arguments of the process, which `ps` shows to every user.
void hide_passwords(std::span<char*> arguments);

// The text of --help.
[[nodiscard]] std::string command_line_help();

// Implements CONFIG REWRITE: returns the file's `text`, updated to match `config`. Comments and
// lines that are still correct stay unchanged. Missing directives are appended.
[[nodiscard]] std::string rewritten(std::string_view text, const Config& config);

// ConfigStore owns the configuration of a running node and implements CONFIG GET and CONFIG SET.
// Every successful set() publishes a new snapshot through `on_change` before it returns.
//
// The last change that set() gets may have the name NODES. The value LOCAL refuses the directives
// that all nodes must share. The value OTHER says that another node has run the command, and has
// committed its cluster-wide directives. Those are then only checked: set() fails if this node
// cannot apply the cluster's value.
//
// Thread: the control thread only.
class ConfigStore final : public redis::Settings {
 public:
  using Snapshot = std::shared_ptr<const Config>;

  // `path` is that of the configuration file, or empty if there is none.
  ConfigStore(Config config, runtime::FileSystem& files, std::string path,
              std::function<void(const Snapshot&)> on_change);

  // A Check can veto a configuration before set() publishes it. The client receives its error.
  using Check = std::function<runtime::Status(const Config& next, std::span<const Change> changes)>;
  // The checks run in the order in which they were added. They cannot veto the cluster's value
  // of a directive with kShared: a node that kept `tls-replication no` would connect in plain text.
  void add_check(Check check) { checks_.push_back(std::move(check)); }
  // `callback` gets the lines of the users whenever a command has read or written the file that has
  // them.
  void on_users_file(std::function<void(const std::string&)> callback) {
    on_users_file_ = std::move(callback);
  }
  // `callback` is called when CONFIG REWRITE has written the current configuration.
  void on_rewrite(std::function<void()> callback) { on_rewrite_ = std::move(callback); }

  [[nodiscard]] const Snapshot& current() const { return current_; }

  void get(std::span<const std::string_view> patterns, const Sink& sink) const override;
  [[nodiscard]] runtime::Status set(std::span<const Change> changes) override;
  cluster::SharedTexts shared_texts(std::span<const std::string> names) const override;
  [[nodiscard]] runtime::Status rewrite() override;
  [[nodiscard]] runtime::Result<std::string> read_users() const override;
  [[nodiscard]] runtime::Status write_users(const std::string& lines) override;
  // Updates Config::users from the cluster settings, without calling `on_change`.
  void update_users(const cluster::SharedTexts& users);
  // Applies the directives that have changed in the cluster settings since the last call.
  void adopt_shared(const cluster::MemberList& members);
  // Makes adopt_shared() skip the cluster's present values of the directives in `texts`, until
  // end_postponing() is called.
  void postpone(const cluster::MemberList& members, const cluster::SharedTexts& texts);
  void end_postponing();
  // Whether a CONFIG SET has named the directive since the start.
  bool was_set(const std::string& name) const { return set_names_.contains(name); }
  // Returns the current configuration with the configured values in place of the cluster's.
  Config without_cluster_values() const;
  // Returns the shared texts that this node must change, once after its start, so that other
  // members inherit the directives of its region.
  cluster::SharedTexts inheritable_changes(const cluster::MemberList& members,
                                           const object::NodeId& self) const;

 private:
  using Records = std::map<std::string, cluster::Setting>;

  void inherit(const Records& before);
  void adopt_quorum(const cluster::MemberList& members);
  void adopt(const std::string& name, std::string_view text, bool is_first);
  std::vector<Change> unapplied(std::span<const Change> changes) const;
  enum class Origin : uint8_t { client, cluster };
  runtime::Status change(std::span<const Change> changes, Origin origin);
  runtime::Status check_change(const Config& next, std::span<const Change> changes) const;

  Snapshot current_;
  const Snapshot configured_ = current_;  // as at the start
  runtime::FileSystem& files_;
  const std::string path_;
  std::function<void(const Snapshot&)> on_change_;
  std::vector<Check> checks_;
  std::function<void(const std::string&)> on_users_file_ = [](const std::string&) {};
  std::function<void()> on_rewrite_ = [] {};
  Records adopted_;  // by the directive's name
  std::vector<std::string> postponed_;
  std::set<std::string> set_names_;
  std::set<std::string> refused_;  // This node could not apply the cluster's values of these.
  // These are the cluster's, as of the last adopt_shared().
  cluster::DatabaseMap databases_;
  uint64_t data_format_ = cluster::kNewestDataFormat;
};

}  // namespace quorate::server
