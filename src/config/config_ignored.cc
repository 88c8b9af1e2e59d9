// This file lists the directives of Redis 7.0 and 7.2 that have no effect in Quorate. They concern
// RDB and AOF files, master-replica replication, encodings, and processes that do not exist here.
// Their values are validated as in Redis, so that typos are still caught, and are kept for CONFIG
// GET. Those with kForRedisFiles decide which files of a Redis an empty node loads (redis_files.h).
// A directive that protects something in Redis also needs a row in config_unprotected.cc.
#include <algorithm>
#include <array>
#include <limits>

#include "quorate/config/config_directives.h"

#include "config/config_types.h"

namespace quorate::server {
namespace {

constexpr int64_t kInt = std::numeric_limits<int32_t>::max();
constexpr int64_t kLong = std::numeric_limits<int64_t>::max();
constexpr uint16_t kFixed = 0;  // not mutable, as in Redis
constexpr uint16_t kOfMachine = kMutable | kLocal;

struct TextRow {
  std::string_view name, alias, default_value;
  uint16_t flags = kMutable;
};

constexpr TextRow kYesNo[] = {
    {"always-show-logo", "", "no", kFixed},
    {"set-proc-title", "", "yes", kFixed},
    {"syslog-enabled", "", "no", kFixed},
    {"crash-log-enabled", "", "yes"},
    {"crash-memcheck-enabled", "", "yes"},
    {"use-exit-on-panic", "", "no", kMutable | kHidden},
    {"stop-writes-on-bgsave-error", "", "yes"},
    {"rdbcompression", "", "yes"},
    {"rdbchecksum", "", "yes", kFixed},
    {"rdb-del-sync-files", "", "no"},
    {"rdb-save-incremental-fsync", "", "yes"},
    {"replica-lazy-flush", "slave-lazy-flush", "no"},
    {"replica-ignore-maxmemory", "slave-ignore-maxmemory", "yes"},
    {"replica-ignore-disk-write-errors", "", "no"},
    {"repl-diskless-sync", "", "yes"},
    {"repl-disable-tcp-nodelay", "", "no"},
    {"disable-thp", "", "yes", kFixed},
    {"no-appendfsync-on-rewrite", "", "no"},
    {"aof-load-truncated", "", "yes", kOfMachine | kForRedisFiles},
    {"aof-use-rdb-preamble", "", "yes"},
    {"aof-timestamp-enabled", "", "no"},
    {"aof-rewrite-incremental-fsync", "", "yes"},
    {"aof-disable-auto-gc", "", "no"},
    {"activerehashing", "", "yes"},
    {"activedefrag", "", "no"},
    {"dynamic-hz", "", "yes"},
    {"jemalloc-bg-thread", "", "yes"},
    {"io-threads-do-reads", "", "no", kFixed},
    {"lua-enable-deprecated-api", "", "no", kFixed | kHidden},
    {"cluster-require-full-coverage", "", "yes"},
    {"cluster-replica-no-failover", "cluster-slave-no-failover", "no"},
    {"cluster-allow-reads-when-down", "", "no"},
    {"cluster-allow-pubsubshard-when-down", "", "yes"},
    {"cluster-allow-replica-migration", "", "yes"},
    {"dual-channel-replication-enabled", "", "no"},
    {"extended-redis-compatibility", "", "no"},
    {"import-mode", "", "no"},
    {"key-memory-histograms", "", "no"},
    {"mptcp", "", "no"},
    {"repl-mptcp", "", "no"},
    {"vset-force-single-threaded-execution", "", "no"},
};

struct IntegerRow {
  std::string_view name, alias, default_value;
  int64_t min, max;
  uint16_t flags = kMutable;
};

constexpr IntegerRow kIntegers[] = {
    {"shutdown-timeout", "", "10", 0, kInt},
    {"max-new-connections-per-cycle", "", "10", 1, 1000},
    {"max-new-tls-connections-per-cycle", "", "1", 1, 1000},
    {"repl-diskless-sync-delay", "", "5", 0, kInt},
    {"repl-diskless-sync-max-replicas", "", "0", 0, kInt},
    {"repl-ping-replica-period", "repl-ping-slave-period", "10", 1, kInt},
    {"repl-backlog-ttl", "", "3600", 0, kLong},
    {"replica-announce-port", "slave-announce-port", "0", 0, 65535, kOfMachine},
    {"maxmemory-eviction-tenacity", "", "10", 0, 100},
    {"hash-max-listpack-entries", "hash-max-ziplist-entries", "512", 0, kLong},
    {"list-max-listpack-size", "list-max-ziplist-size", "-2", -kInt - 1, kInt},
    {"list-compress-depth", "", "0", 0, kInt},
    {"set-max-intset-entries", "", "512", 0, kLong},
    {"set-max-listpack-entries", "", "128", 0, kLong},
    {"zset-max-listpack-entries", "zset-max-ziplist-entries", "128", 0, kLong},
    {"active-defrag-threshold-lower", "", "10", 0, 1000},
    {"active-defrag-threshold-upper", "", "100", 0, 1000},
    {"active-defrag-cycle-min", "", "1", 1, 99},
    {"active-defrag-cycle-max", "", "25", 1, 99},
    {"active-defrag-max-scan-fields", "", "1000", 1, kLong},
    {"cluster-node-timeout", "", "15000", 0, kLong},
    {"cluster-replica-validity-factor", "cluster-slave-validity-factor", "10", 0, kInt},
    {"cluster-migration-barrier", "", "1", 0, kInt},
    {"rdb-key-save-delay", "", "0", -kInt - 1, kInt, kMutable | kHidden},
    {"key-load-delay", "", "0", -kInt - 1, kInt, kMutable | kHidden},
    {"watchdog-period", "", "0", 0, kInt, kMutable | kHidden},
    {"active-defrag-cycle-us", "", "500", 0, kLong},
    {"array-slice-size", "", "4096", 0, kLong},
    {"array-sparse-kmax", "", "10", 0, kLong},
    {"array-sparse-kmin", "", "5", 0, kLong},
    {"cf-bucket-size", "", "2", 1, 255},
    {"cf-expansion-factor", "", "1", 0, 32768},
    {"cf-initial-size", "", "1024", 2, 1 << 30},
    {"cf-max-expansions", "", "32", 1, 65536},
    {"cf-max-iterations", "", "20", 1, 65535},
    {"cluster-announce-client-port", "", "0", 0, kLong, kOfMachine},
    {"cluster-announce-client-tls-port", "", "0", 0, kLong, kOfMachine},
    {"cluster-blacklist-ttl", "", "60", 0, kLong},
    {"cluster-compatibility-sample-ratio", "", "0", 0, kLong},
    {"cluster-databases", "", "1", 0, kLong},
    {"cluster-manual-failover-timeout", "", "5000", 0, kLong},
    {"cluster-slot-migration-log-max-len", "", "1000", 0, kLong},
    {"cluster-slot-migration-write-pause-timeout", "", "10000", 0, kLong},
    {"lookahead", "", "16", 0, kLong},
    {"prefetch-batch-max-size", "", "16", 0, kLong},
    {"tls-auto-reload-interval", "", "0", 0, kLong},
};

struct MemoryRow {
  std::string_view name, alias, default_value;
  uint64_t min = 0;
};

constexpr MemoryRow kMemory[] = {
    {"hash-max-listpack-value", "hash-max-ziplist-value", "64"},
    {"set-max-listpack-value", "", "64"},
    {"zset-max-listpack-value", "zset-max-ziplist-value", "64"},
    {"hll-sparse-max-bytes", "", "3000"},
    {"active-defrag-ignore-bytes", "", "104857600", 1},
    {"cluster-link-sendbuf-limit", "", "0"},
    {"aof-load-corrupt-tail-max-size", "", "0"},
    {"cluster-slot-migration-handoff-max-lag-bytes", "", "1048576"},
    {"replica-full-sync-buffer-limit", "", "0"},
};

struct ChoiceRow {
  std::string_view name, default_value;
  std::array<std::string_view, 9> choices;  // unused ones are empty
  uint16_t flags = kMutable;
};

constexpr ChoiceRow kChoices[] = {
    {"supervised", "no", {"upstart", "systemd", "auto", "no"}, kFixed},
    {"syslog-facility",
     "local0",
     {"user", "local0", "local1", "local2", "local3", "local4", "local5", "local6", "local7"},
     kFixed},
    {"repl-diskless-load", "disabled", {"disabled", "on-empty-db", "swapdb"}},
    {"oom-score-adj", "no", {"no", "yes", "relative", "absolute"}},
    {"sanitize-dump-payload", "no", {"no", "yes", "clients"}},
    {"propagation-error-behavior", "ignore", {"ignore", "panic", "panic-on-replicas"}},
    {"enable-protected-configs", "no", {"no", "yes", "local"}, kFixed},
    {"enable-module-command", "no", {"no", "yes", "local"}, kFixed},
    {"shutdown-on-sigint",
     "default",
     {"default", "save", "nosave", "now", "force"},
     kMutable | kWords},
    {"shutdown-on-sigterm",
     "default",
     {"default", "save", "nosave", "now", "force"},
     kMutable | kWords},
};

constexpr TextRow kTexts[] = {
    {"proc-title-template", "", "{title} {listen-addr} {server-mode}"},
    {"locale-collate", "", ""},
    {"syslog-ident", "", "redis", kFixed},
    {"ignore-warnings", "", ""},
    {"server-cpulist", "server_cpulist", "", kFixed},
    {"bio-cpulist", "bio_cpulist", "", kFixed},
    {"aof-rewrite-cpulist", "aof_rewrite_cpulist", "", kFixed},
    {"bgsave-cpulist", "bgsave_cpulist", "", kFixed},
    {"replica-announce-ip", "slave-announce-ip", "", kOfMachine},
    {"cluster-config-file", "", "nodes.conf", kFixed},
    {"cluster-announce-human-nodename", "", "", kOfMachine},
    {"cluster-announce-client-ipv4", "", "", kOfMachine},
    {"cluster-announce-client-ipv6", "", "", kOfMachine},
    {"cluster-config-save-behavior", "", "sync"},
    {"cluster-slot-stats-enabled", "", "no"},
    {"hash-seed", "", ""},
    {"log-format", "", "legacy"},
    {"log-timestamp-format", "", "legacy"},
    {"rdb-version-check", "", "strict"},
    {"slot-migration-max-failover-repl-bytes", "", "0"},
};

// Validates a value, and returns it in the form that CONFIG GET shows.
using Check = std::function<runtime::Result<std::string>(Words)>;

void add(std::vector<Directive>& table, std::string_view name, std::string_view alias,
         std::string_view default_value, uint16_t flags, std::string type, Check check) {
  const auto set = [name, check = std::move(check)](Config& config,
                                                    Words words) -> runtime::Status {
    auto value = check(words);
    if (!value) return std::unexpected(value.error());
    if (auto given = check_protection(name, words); !given) return given;
    config.ignored.insert_or_assign(std::string(name), std::move(*value));
    return {};
  };
  const auto get = [name, default_value](const Config& config) {
    const auto found = config.ignored.find(name);
    return found == config.ignored.end() ? std::string(default_value) : found->second;
  };
  table.push_back(
      {name, alias, std::move(type), static_cast<uint16_t>(flags | kIgnored), "", set, get});
}

runtime::Result<std::string> check_choices(Words words, Words choices) {
  std::vector<std::string_view> accepted;
  for (const std::string_view word : words) {
    const auto index = parse_choice(word, choices);
    if (!index) return std::unexpected(index.error());
    accepted.push_back(choices[*index]);
  }
  if (accepted.empty()) return runtime::fail("wrong number of arguments");
  return join(accepted, " ");
}

runtime::Result<std::string> check_oom_scores(Words words) {
  if (words.size() != 3) return runtime::fail("wrong number of arguments");
  for (const std::string_view word : words) {
    if (!parse_integer(word, -2000, 2000)) {
      return runtime::fail(
          "Invalid oom-score-adj-values, elements must be between -2000 and 2000.");
    }
  }
  return join(words, " ");
}

// Returns the check for a file-only directive that takes at least `count` words.
Check at_least(size_t count) {
  return [count](Words words) -> runtime::Result<std::string> {
    if (words.size() < count) {
      return runtime::fail("Bad directive or wrong number of arguments");
    }
    return join(words, " ");
  };
}

runtime::Result<std::string> check_yes_no(Words words) {
  const auto value = parse_yes_no(words[0]);
  if (!value) return std::unexpected(value.error());
  return *value ? "yes" : "no";
}

// Unless it is given, `appendonly` reports whether the node has a journal.
void add_append_only(std::vector<Directive>& table) {
  add(table, "appendonly", "", "", kOfMachine | kForRedisFiles, "yes or no", check_yes_no);
  table.back().get = [](const Config& config) -> std::string {
    const auto given = config.ignored.find("appendonly");
    if (given != config.ignored.end()) return given->second;
    return config.persistence ? "yes" : "no";
  };
}

void add_special(std::vector<Directive>& table) {
  add_append_only(table);
  constexpr uint16_t kLine = kWords | kFileOnly;
  for (const std::string_view name : {"appendfilename", "appenddirname"}) {
    const std::string_view default_value =
        name == "appendfilename" ? "appendonly.aof" : "appendonlydir";
    add(table, name, "", default_value, kFixed | kForRedisFiles, "file name",
        [name](Words words) { return parse_file_name(words[0], name); });
  }
  add(table, "oom-score-adj-values", "", "0 200 800", kMutable | kWords, "three integers",
      check_oom_scores);
  add(table, "loadmodule", "", "", kLine | kSensitive, "path …", at_least(1));
  add(table, "list-max-ziplist-entries", "", "", kLine, "integer", at_least(1));
  add(table, "list-max-ziplist-value", "", "", kLine, "integer", at_least(1));
}

}  // namespace

void add_ignored_directives(std::vector<Directive>& table) {
  for (const TextRow& row : kYesNo) {
    add(table, row.name, row.alias, row.default_value, row.flags, "yes or no", check_yes_no);
  }
  for (const IntegerRow& row : kIntegers) {
    add(table, row.name, row.alias, row.default_value, row.flags, "integer", [&row](Words words) {
      return parse_integer(words[0], row.min, row.max).transform(PlainValue());
    });
  }
  for (const MemoryRow& row : kMemory) {
    add(table, row.name, row.alias, row.default_value, kMutable, "bytes", [&row](Words words) {
      return parse_memory(words[0], row.min, kLong).transform(PlainValue());
    });
  }
  for (const ChoiceRow& row : kChoices) {
    const Words choices(row.choices.begin(), std::ranges::find(row.choices, std::string_view()));
    add(table, row.name, "", row.default_value, row.flags, join(choices, ", "),
        [choices](Words words) { return check_choices(words, choices); });
  }
  for (const TextRow& row : kTexts) {
    add(table, row.name, row.alias, row.default_value, row.flags, "text",
        [](Words words) -> runtime::Result<std::string> { return std::string(words[0]); });
  }
  add_special(table);
}

}  // namespace quorate::server
