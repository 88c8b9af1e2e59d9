#include "quorate/config/config_directives.h"

#include <algorithm>
#include <array>
#include <iterator>
#include <limits>
#include <unordered_map>

#include "quorate/acl/acl_text.h"
#include "quorate/config/access.h"
#include "quorate/rdb/rdb_value.h"
#include "quorate/runtime/words.h"

#include "config/config_types.h"

namespace quorate::server {

const std::vector<Directive>& directives() {
  static const std::vector<Directive> table = [] {
    std::vector<Directive> all;
    add_typed_directives(all);
    add_series_directives(all);
    add_tls_directives(all);
    add_replication_directives(all);
    add_cluster_directives(all);
    add_region_directives(all);
    add_ignored_directives(all);
    return all;
  }();
  return table;
}

const Directive* find_directive(std::string_view name) {
  static const auto index = [] {
    std::unordered_map<std::string_view, const Directive*> by_name;
    for (const Directive& directive : directives()) {
      by_name.emplace(directive.name, &directive);
      if (!directive.alias.empty()) by_name.emplace(directive.alias, &directive);
    }
    return by_name;
  }();
  const auto found = index.find(runtime::lower_case(name));
  return found == index.end() ? nullptr : found->second;
}

namespace {

std::vector<std::string_view> split_at_spaces(Words values) {
  std::vector<std::string_view> words;
  for (std::string_view value : values) {
    while (!value.empty()) {
      const std::string_view word = runtime::next_word(value);
      if (!word.empty()) words.push_back(word);
    }
  }
  return words;
}

}  // namespace

runtime::Status apply_directive(const Directive& directive, Config& config, Words words) {
  std::vector<std::string_view> parts;
  if (directive.has(kWords)) {
    // A line of a file is already split into words, and a quoted word may contain spaces.
    const bool apart = directive.has(kFileOnly) && words.size() > 1;
    if (!apart) {
      parts = split_at_spaces(words);
      words = parts;
    }
  } else if (words.size() != 1) {
    return runtime::fail("wrong number of arguments");
  }
  const auto has_nul = [](std::string_view word) { return word.find('\0') != word.npos; };
  if (std::any_of(words.begin(), words.end(), has_nul)) {
    return runtime::fail("argument must not contain a NUL byte");
  }
  return directive.set(config, words);
}

namespace {

constexpr int64_t kIntMax = std::numeric_limits<int32_t>::max();
constexpr int64_t kLongMax = std::numeric_limits<int64_t>::max();
constexpr uint64_t kMemoryMax = kLongMax;
constexpr uint64_t kMiB = uint64_t{1} << 20;
constexpr size_t kBindAddressesMax = 16;

using Table = std::vector<Directive>;

// --- values with their own syntax ---

runtime::Status set_bind(Config& config, Words words) {
  if (words.size() > kBindAddressesMax) return runtime::fail("Too many bind addresses specified.");
  config.bind.assign(words.begin(), words.end());
  return {};
}

std::string get_bind(const Config& config) { return join(config.bind, " "); }

// Like Redis, this accepts any non-negative number and clamps it to the supported range.
runtime::Result<int64_t> parse_hz(std::string_view word) {
  return parse_integer(word, 0, kIntMax).transform([](int64_t hz) {
    return std::clamp<int64_t>(hz, 1, 500);
  });
}

runtime::Status set_max_clients(Config& config, Words words) {
  const auto value = parse_integer(words[0], 1, std::numeric_limits<uint32_t>::max());
  if (!value) return std::unexpected(value.error());
  const uint64_t possible = clients_possible(config.open_files_max);
  if (static_cast<uint64_t>(*value) > possible) {
    return runtime::fail(
        "The operating system is not able to handle the specified number of clients, try with " +
        std::to_string(possible));
  }
  config.maxclients = static_cast<uint32_t>(*value);
  return {};
}

// Normalizes the classes as Redis does: A stands for all of them except kOthers. Unlike in Redis,
// the classes n, o and c are listed beside A, so that CONFIG REWRITE keeps them.
runtime::Result<std::string> parse_event_classes(std::string_view given) {
  constexpr std::string_view kInA = "g$lshzxetda", kOthers = "nocKEmSTIV";
  if (given.find_first_not_of("Ag$lshzxeKEtmdnocaSTIV") != std::string_view::npos) {
    return runtime::fail("Invalid event class character. Use 'Ag$lshzxeKEtmdnocaSTIV'.");
  }
  const auto has = [&](char letter) { return given.find(letter) != std::string_view::npos; };
  const bool all = has('A') || std::ranges::all_of(kInA, has);
  std::string classes(all ? "A" : "");
  if (!all) std::ranges::copy_if(kInA, std::back_inserter(classes), has);
  std::ranges::copy_if(kOthers, std::back_inserter(classes), has);
  return classes;
}

runtime::Status set_save(Config& config, Words words) {
  if (words.empty()) config.save.clear();
  if (words.size() % 2 != 0) return runtime::fail("Invalid save parameters");
  for (size_t i = 0; i < words.size(); i += 2) {
    const auto after_s = parse_integer(words[i], 1, kIntMax);
    const auto changes = parse_integer(words[i + 1], 0, kIntMax);
    if (!after_s || !changes) return runtime::fail("Invalid save parameters");
    config.save.push_back({static_cast<uint32_t>(*after_s), static_cast<uint32_t>(*changes)});
  }
  return {};
}

std::string get_save(const Config& config) {
  std::string result;
  for (const SavePoint& point : config.save) {
    if (!result.empty()) result += ' ';
    result += std::to_string(point.after_s) + ' ' + std::to_string(point.changes);
  }
  return result;
}

runtime::Status set_output_limits(Config& config, Words words) {
  static constexpr std::array<std::string_view, 4> kClasses{"normal", "slave", "pubsub", "replica"};
  if (words.size() % 4 != 0) {
    return runtime::fail("Wrong number of arguments in buffer limit configuration.");
  }
  for (size_t i = 0; i < words.size(); i += 4) {
    const auto name = parse_choice(words[i], kClasses);
    if (!name) {
      return runtime::fail("Invalid client class specified in buffer limit configuration.");
    }
    const auto hard = parse_memory(words[i + 1], 0, kMemoryMax);
    const auto soft = parse_memory(words[i + 2], 0, kMemoryMax);
    const auto soft_s = parse_integer(words[i + 3], 0, kIntMax);
    if (!hard || !soft || !soft_s) {
      return runtime::fail(
          "Error in hard, soft or soft_seconds setting in buffer limit configuration.");
    }
    const size_t index = *name == 3 ? static_cast<size_t>(ClientClass::replica) : *name;
    config.client_output_buffer_limits[index] = {*hard, *soft, static_cast<uint32_t>(*soft_s)};
  }
  return {};
}

// Redis 7.2 still calls replicas "slave" here, and clients parse it.
std::string get_output_limits(const Config& config) {
  static constexpr std::array<std::string_view, 3> kClasses{"normal", "slave", "pubsub"};
  std::string result;
  for (size_t i = 0; i < kClasses.size(); ++i) {
    const OutputBufferLimit& limit = config.client_output_buffer_limits[i];
    if (i > 0) result += ' ';
    result += std::string(kClasses[i]) + ' ' + std::to_string(limit.hard_bytes) + ' ' +
              std::to_string(limit.soft_bytes) + ' ' + std::to_string(limit.soft_s);
  }
  return result;
}

runtime::Status set_client_memory(Config& config, Words words) {
  std::string_view word = words[0];
  const bool is_percent = word.ends_with('%');
  if (is_percent) word.remove_suffix(1);
  const auto value = parse_memory(word, 0, kMemoryMax);
  if (!value || (is_percent && !parse_integer(word, 0, kLongMax))) {
    return runtime::fail("argument must be a memory or percent value");
  }
  if (is_percent && *value > 100) {
    return runtime::fail("percentage argument must be less or equal to 100");
  }
  config.maxmemory_clients_bytes = is_percent ? 0 : *value;
  config.maxmemory_clients_percent = is_percent ? static_cast<uint32_t>(*value) : 0;
  return {};
}

std::string get_client_memory(const Config& config) {
  if (config.maxmemory_clients_percent == 0) return std::to_string(config.maxmemory_clients_bytes);
  return std::to_string(config.maxmemory_clients_percent) + '%';
}

runtime::Status set_percentiles(Config& config, Words words) {
  std::vector<double> values;
  for (const std::string_view word : words) {
    const auto value = parse_decimal(word);
    if (!value) return runtime::fail("Invalid latency-tracking-info-percentiles parameters");
    if (*value < 0 || *value > 100) {
      return runtime::fail(
          "latency-tracking-info-percentiles parameters should sit between [0.0,100.0]");
    }
    values.push_back(*value);
  }
  config.latency_tracking_info_percentiles = std::move(values);
  return {};
}

std::string get_percentiles(const Config& config) {
  return join(config.latency_tracking_info_percentiles, " ");
}

runtime::Status add_rename(Config& config, Words words) {
  if (words.empty()) {
    config.renamed_commands.clear();
    return {};
  }
  if (words.size() != 2) return runtime::fail("wrong number of arguments");
  config.renamed_commands.emplace_back(words[0], words[1]);
  return {};
}

// The rules are validated later, once the command table exists.
runtime::Status add_user(Config& config, Words words) {
  if (words.empty()) {
    config.users.clear();
    config.user_passwords.clear();
    return {};
  }
  const std::string name = "user " + std::string(words[0]) + " ";
  if (config.users.starts_with(name) || config.users.contains("\n" + name)) {
    return runtime::fail(
        "Error in user declaration '" + std::string(words[0]) +
        "': Duplicate user found. A user can only be defined once in config files");
  }
  config.users += name;
  // Passwords are stored as digests, because they may contain spaces.
  for (const std::string_view rule : words.subspan(1)) {
    const bool password = rule.starts_with('>');
    config.users += password ? "#" + redis::password_digest(rule.substr(1)) : std::string(rule);
    config.users += ' ';
    if (password) config.user_passwords.emplace_back(rule.substr(1));
  }
  config.users.back() = '\n';
  return {};
}

// --- the table: one function per section of conf/quorate.conf ---

void add_network(Table& table) {
  using C = Config;
  table.push_back({"bind", "", "addresses", kWords, "Addresses to listen on", set_bind, get_bind});
  table.push_back(integer("port", &C::port, 0, 65535, 0, "TCP port; 0 for none"));
  table.push_back(yes_no("protected-mode", &C::protected_mode, kMutable | kLocal,
                         "Without a password, serve only clients of this machine"));
  table.push_back(integer("tcp-backlog", &C::tcp_backlog, 0, kIntMax, 0,
                          "Connections that may wait to be accepted"));
  table.push_back(text("unixsocket", &C::unixsocket, 0, "Path of a Unix socket; empty for none"));
  table.push_back(one_word("unixsocketperm", &C::unixsocketperm, "octal 0..777", 0,
                           "Permissions of the Unix socket", std::bind_back(parse_octal, 0777U),
                           [](uint32_t mode) { return fmt::format("{:o}", mode); }));
  table.push_back(text("unixsocketgroup", &C::unixsocketgroup, 0,
                       "Group of the Unix socket; empty for that of the process"));
  table.push_back(text(
      "bind-source-addr", [](auto& config) -> auto& { return config.sockets.source_address; },
      kMutable | kLocal, "IP address from which outgoing connections come; empty for any"));
  table.push_back(integer(
      "socket-mark-id", [](auto& config) -> auto& { return config.sockets.listener_mark; }, 0,
      std::numeric_limits<uint32_t>::max(), 0, "SO_MARK of the listening sockets; 0 for none"));
  table.push_back(integer("timeout", &C::timeout_s, 0, kIntMax, kMutable,
                          "Seconds until an idle client is disconnected; 0 for never"));
  table.push_back(integer("tcp-keepalive", &C::tcp_keepalive_s, 0, kIntMax, kMutable,
                          "Seconds between TCP keep-alive probes; 0 for none"));
  table.push_back({"maxclients", "", "1..4294967295", kMutable,
                   "Maximum number of connected clients", set_max_clients,
                   [](const Config& config) { return std::to_string(config.maxclients); }});
}

void add_process(Table& table) {
  using C = Config;
  table.push_back(text("requirepass", &C::requirepass, kMutable | kInUsers | kSensitive,
                       "Password of the default user; empty for none"));
  table.push_back({"user", "", "name rule …", kWords | kAccumulates | kFileOnly | kSensitive,
                   "An ACL user", add_user, [](const Config& config) { return config.users; }});
  table.push_back({"rename-command", "", "name other", kWords | kAccumulates | kFileOnly,
                   "A new name for a command; \"\" for none", add_rename,
                   [](const Config&) { return std::string(); }});
  table.push_back(text("aclfile", &C::aclfile, 0, "File with ACL users; empty for none"));
  table.push_back(choice("acl-pubsub-default", &C::acl_all_channels,
                         {"resetchannels", "allchannels"}, kMutable | kShared,
                         "The channels of a new user: none or all"));
  table.push_back(
      integer("acllog-max-len", &C::acllog_max_len, 0, kLongMax, kMutable, "Entries of ACL LOG"));
  table.push_back(choice("enable-debug-command", &C::enable_debug_command, {"no", "yes", "local"},
                         0, "Who may use DEBUG"));
  table.push_back(integer("threads", &C::threads, 0, 256, 0,
                          "Shard threads; 0 for half of the usable cores, at least 1"));
  table.push_back(integer("io-threads", &C::io_threads, 0, 128, kMutable | kLocal,
                          "Threads for sockets and TLS, plus one; 0 to follow the usable cores"));
  table.push_back(yes_no("io-threads-always-active", &C::io_threads_always_active,
                         kMutable | kLocal,
                         "Use the I/O threads also when the shards are not busy"));
  table.push_back(integer("usable-cores", &C::usable_cores, 0, 4096, 0,
                          "Cores for the automatic numbers of threads; 0 to detect them"));
  table.push_back(integer("databases", &C::databases, 1, 65536, 0, "Databases for SELECT"));
  table.push_back(
      one_word("hz", &C::hz, "1..500", kMutable, "Background task runs per second", parse_hz));
  table.push_back(yes_no("daemonize", &C::daemonize, 0, "Run as a daemon"));
  table.push_back(text("pidfile", &C::pidfile, 0, "File for the process id; empty for none"));
  table.push_back(choice("loglevel", &C::loglevel,
                         {"debug", "verbose", "notice", "warning", "nothing"}, kMutable,
                         "The least important messages to log"));
  table.push_back(text("logfile", &C::logfile, 0, "Log file; empty for standard output"));
  table.push_back(yes_no("hide-user-data-from-log", &C::hide_user_data_from_log, kMutable | kShared,
                         "Keep keys, arguments and the names of clients out of the log"));
}

void add_durability(Table& table) {
  using C = Config;
  table.push_back(yes_no("persistence", &C::persistence, 0,
                         "Whether the node keeps its data on disk; no for a cache in memory"));
  table.push_back(text("dir", &C::dir, 0, "The directory that holds the data"));
  table.push_back(one_word("dbfilename", &C::dbfilename, "file name", 0,
                           "The RDB file that an empty node loads and BGSAVE writes",
                           std::bind_back(parse_file_name, "dbfilename")));
  table.push_back(yes_no("rdb-module-keys", &C::rdb_module_keys, kMutable,
                         "Whether dumps include JSON documents, filters and sketches"));
  table.push_back(choice("appendfsync", &C::appendfsync, {"everysec", "always", "no"}, kMutable,
                         "When the journal is synced to disk"));
  table.push_back({"save", "", "seconds changes …", kMutable | kLocal | kWords | kAccumulates,
                   "Write dbfilename after so many seconds with so many changes", set_save,
                   get_save});
  table.push_back(
      integer("auto-aof-rewrite-percentage", &C::auto_aof_rewrite_percentage, 0, kIntMax, kMutable,
              "Checkpoint when the journal reaches this part of the data; 0 for never"));
  table.push_back(memory("auto-aof-rewrite-min-size", &C::auto_aof_rewrite_min_size_bytes, 0,
                         kMemoryMax, kMutable, "Minimum journal size for a checkpoint"));
  table.push_back(memory("journal-segment-size", &C::journal_segment_size_bytes, kMiB, 4096 * kMiB,
                         0, "Size of a journal file"));
  table.push_back(yes_no("repair-journal", &C::repair_journal, 0,
                         "Start although synced journal records are damaged"));
  table.push_back(yes_no("hold-data-format", &C::hold_data_format, kMutable | kLocal,
                         "Keep the last release's format, so that an upgrade can be taken back"));
  table.push_back(integer("cold-read-threads", &C::cold_read_threads, 1, 64, 0,
                          "Threads that read values which are not in memory"));
}

void add_memory(Table& table) {
  using C = Config;
  table.push_back(memory("maxmemory", &C::maxmemory_bytes, 0, kMemoryMax, kMutable,
                         "Memory limit; 0 for none"));
  add_eviction_directives(table);
  table.push_back(integer("maxmemory-samples", &C::maxmemory_samples, 1, kIntMax,
                          kMutable | kShared, "Keys sampled for one eviction"));
  table.push_back(memory("max-disk", &C::max_disk_bytes, 0, kMemoryMax, kMutable | kLocal,
                         "Disk space for the data; 0 for no limit"));
  table.push_back(choice("value-compression", &C::value_compression,
                         {"no", "yes", "always", "auto"}, kMutable,
                         "Compress values that are not in use; auto: when memory is short"));
  table.push_back(integer("value-compression-delay", &C::value_compression_delay_s, 0, kIntMax,
                          kMutable, "Seconds without use before a value is compressed"));
  table.push_back(integer("lfu-log-factor", &C::lfu_log_factor, 0, kIntMax, kMutable | kShared,
                          "How slowly the LFU counter grows"));
  table.push_back(integer("lfu-decay-time", &C::lfu_decay_time_min, 0, kIntMax, kMutable | kShared,
                          "Minutes until the LFU counter decays; 0 for at every scan"));
  table.push_back(integer("active-expire-effort", &C::active_expire_effort, 1, 10, kMutable,
                          "Effort to find expired keys"));
  table.push_back(yes_no("lazyfree-lazy-eviction", &C::lazyfree_lazy_eviction, kMutable,
                         "Free evicted values in slices"));
  table.push_back(yes_no("lazyfree-lazy-expire", &C::lazyfree_lazy_expire, kMutable,
                         "Free expired values in slices"));
  table.push_back(yes_no("lazyfree-lazy-server-del", &C::lazyfree_lazy_server_del, kMutable,
                         "Free overwritten values in slices"));
  table.push_back(yes_no("lazyfree-lazy-user-del", &C::lazyfree_lazy_user_del, kMutable,
                         "DEL frees values as UNLINK does"));
  table.push_back(yes_no("lazyfree-lazy-user-flush", &C::lazyfree_lazy_user_flush, kMutable,
                         "FLUSHALL and FLUSHDB are ASYNC unless they say SYNC"));
}

void add_clients(Table& table) {
  using C = Config;
  table.push_back(memory("proto-max-bulk-len", &C::proto_max_bulk_len_bytes, kMiB, kMemoryMax,
                         kMutable | kShared, "Longest argument of a command"));
  table.push_back(memory("client-query-buffer-limit", &C::client_query_buffer_limit_bytes, kMiB,
                         kMemoryMax, kMutable, "Limit of a client's query buffer"));
  table.push_back({"client-output-buffer-limit", "", "class hard soft seconds …", kMutable | kWords,
                   "Limits of a client's output buffer, by class", set_output_limits,
                   get_output_limits});
  table.push_back({"maxmemory-clients", "", "bytes or percent", kMutable,
                   "Memory limit for all clients together; 0 for none", set_client_memory,
                   get_client_memory});
  table.push_back(integer("busy-reply-threshold", &C::busy_reply_threshold_ms, 0, kLongMax,
                          kMutable | kShared, "Milliseconds from which a script is busy"));
  table.back().alias = "lua-time-limit";
  table.push_back(integer("search-default-dialect", &C::search_default_dialect, 1, 4,
                          kMutable | kShared, "The dialect of searches that name none"));
  table.push_back(integer("search-timeout", &C::search_timeout_ms, 0, kLongMax, kMutable | kShared,
                          "Milliseconds for a search without TIMEOUT; 0 for the maximum"));
  table.push_back(integer("search-max-search-results", &C::search_results_max, 0, kLongMax,
                          kMutable | kShared, "Limit of the offset plus the count of FT.SEARCH"));
  table.push_back(integer("search-max-prefix-expansions", &C::search_expansions_max, 1, kLongMax,
                          kMutable | kShared, "Terms of a field that one pattern may match"));
  table.push_back(integer("search-min-prefix", &C::search_prefix_min, 1, kLongMax,
                          kMutable | kShared, "Bytes that a prefix in a query must have"));
  table.push_back(one_word("notify-keyspace-events", &C::notify_keyspace_events, "event classes",
                           kMutable | kShared, "The classes of keyspace events to publish",
                           parse_event_classes));
  table.push_back(integer("tracking-table-max-keys", &C::tracking_table_max_keys, 0, kLongMax,
                          kMutable, "Keys tracked for client-side caching, per thread"));
  table.push_back(integer("stream-idmp-duration", &C::stream_idmp_duration_s, 1,
                          redis::StreamIdempotency::kDurationMaxS, kMutable | kShared,
                          "Seconds for which XADD remembers an idempotent ID"));
  table.push_back(integer("stream-idmp-maxsize", &C::stream_idmp_maxsize, 1,
                          redis::StreamIdempotency::kRecordsMax, kMutable | kShared,
                          "Idempotent IDs that XADD remembers per producer"));
  table.push_back(integer("stream-node-max-entries", &C::stream_node_max_entries, 0, kLongMax,
                          kMutable | kShared,
                          "Entries of a stream that MAXLEN ~ removes together"));
  table.push_back(memory("stream-node-max-bytes", &C::stream_node_max_bytes, 0, kMemoryMax,
                         kMutable | kShared, "Maximum bytes that MAXLEN ~ removes together"));
}

void add_observation(Table& table) {
  using C = Config;
  table.push_back(integer("slowlog-log-slower-than", &C::slowlog_log_slower_than_us, -1, kLongMax,
                          kMutable, "Microseconds from which a command is slow; -1 for never"));
  table.back().alias = "commandlog-execution-slower-than";
  table.push_back(integer("slowlog-max-len", &C::slowlog_max_len, 0, kLongMax, kMutable,
                          "Entries in the slow log"));
  table.back().alias = "commandlog-slow-execution-max-len";
  table.push_back(integer("slowlog-entry-max-argc", &C::slowlog_entry_max_argc, 2, 2147483647,
                          kMutable, "Arguments that an entry of the slow log keeps"));
  table.push_back(integer("slowlog-entry-max-string-len", &C::slowlog_entry_max_string_len, 1,
                          kLongMax, kMutable, "Bytes of an argument that the slow log keeps"));
  table.push_back(integer("commandlog-request-larger-than", &C::commandlog_request_larger_than, -1,
                          kLongMax, kMutable, "Bytes from which a request is large; -1 for never"));
  table.push_back(integer("commandlog-large-request-max-len", &C::commandlog_large_request_max_len,
                          0, kLongMax, kMutable, "Entries in the log of large requests"));
  table.push_back(integer("commandlog-reply-larger-than", &C::commandlog_reply_larger_than, -1,
                          kLongMax, kMutable, "Bytes from which a reply is large; -1 for never"));
  table.push_back(integer("commandlog-large-reply-max-len", &C::commandlog_large_reply_max_len, 0,
                          kLongMax, kMutable, "Entries in the log of large replies"));
  table.push_back(integer("latency-monitor-threshold", &C::latency_monitor_threshold_ms, 0,
                          kLongMax, kMutable,
                          "Milliseconds from which LATENCY records an event; 0 for off"));
  table.push_back(yes_no("latency-tracking", &C::latency_tracking, kMutable,
                         "Keep latency percentiles of every command"));
  table.push_back({"latency-tracking-info-percentiles", "", "0..100 …", kMutable | kWords,
                   "Percentiles that INFO latencystats shows", set_percentiles, get_percentiles});
}

}  // namespace

void add_typed_directives(std::vector<Directive>& table) {
  add_network(table);
  add_process(table);
  add_durability(table);
  add_memory(table);
  add_clients(table);
  add_observation(table);
}

}  // namespace quorate::server
