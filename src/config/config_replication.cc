// This file defines the directives for replication from and to Redis.
#include "config/config_types.h"

namespace quorate::server {
namespace {

runtime::Status set_replicaof(Config& config, Words words) {
  if (words.empty() || (words.size() == 1 && words[0].empty())) {
    config.replicaof.clear();
    return {};
  }
  if (words.size() != 2) return runtime::fail("wrong number of arguments");
  config.replicaof.clear();
  if (equal_nocase(words[0], "no") && equal_nocase(words[1], "one")) return {};
  if (!parse_integer(words[1], 1, 65535)) return runtime::fail("Invalid master port");
  config.replicaof = join(words, " ");
  return {};
}

Directive with_alias(std::string_view alias, Directive directive) {
  directive.alias = alias;
  return directive;
}

}  // namespace

void add_replication_directives(std::vector<Directive>& table) {
  constexpr int64_t kIntMax = std::numeric_limits<int32_t>::max();
  constexpr uint64_t kMemoryMax = std::numeric_limits<int64_t>::max();
  table.push_back({"replicaof", "slaveof", "host port", kWords, "The Redis to follow",
                   set_replicaof, [](const Config& config) { return config.replicaof; }});
  table.push_back(with_alias(
      "primaryuser", text("masteruser", &Config::masteruser, kMutable | kShared | kSensitive,
                          "User for that Redis; empty for the default one")));
  table.push_back(with_alias(
      "primaryauth", text("masterauth", &Config::masterauth, kMutable | kShared | kSensitive,
                          "Password for that Redis; empty for none")));
  table.push_back(yes_no("tls-replication", &Config::tls_replication, kMutable | kShared,
                         "Connect to that Redis over TLS"));
  table.push_back(with_alias(
      "slave-read-only", yes_no("replica-read-only", &Config::replica_read_only, kMutable | kShared,
                                "Refuse clients' writes while a Redis is followed")));
  table.push_back(
      with_alias("slave-serve-stale-data",
                 yes_no("replica-serve-stale-data", &Config::replica_serve_stale_data,
                        kMutable | kShared, "Serve data while the link to the master is down")));
  table.push_back(with_alias(
      "slave-priority", integer("replica-priority", &Config::replica_priority, 0, kIntMax,
                                kMutable | kShared, "Sentinels promote the lowest; 0 for never")));
  table.push_back(yes_no("replica-announced", &Config::replica_announced, kMutable | kShared,
                         "Let Sentinels list this replica to their clients"));
  table.push_back(memory("repl-backlog-size", &Config::repl_backlog_bytes, 1, kMemoryMax,
                         kMutable | kShared, "Bytes of changes kept for replicas that come again"));
  table.push_back(integer("repl-timeout", &Config::repl_timeout_s, 1, kIntMax, kMutable | kShared,
                          "Seconds without a word from that Redis until it is connected to anew"));
  table.push_back(with_alias(
      "min-slaves-to-write",
      integer("min-replicas-to-write", &Config::min_replicas_to_write, 0, kIntMax,
              kMutable | kShared, "Refuse writes while there are fewer replicas; 0 for never")));
  table.push_back(with_alias(
      "min-slaves-max-lag",
      integer("min-replicas-max-lag", &Config::min_replicas_max_lag_s, 0, kIntMax,
              kMutable | kShared, "Seconds for which a silent Redis replica still counts")));
}

}  // namespace quorate::server
