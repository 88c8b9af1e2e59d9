// This file defines the cluster directives.
#include <array>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <ranges>

#include "quorate/cluster/colocation.h"
#include "quorate/cluster/member.h"
#include "quorate/cluster/peer_handshake.h"
#include "quorate/cluster/ring.h"
#include "quorate/config/cluster_seed.h"
#include "quorate/runtime/connector.h"

#include "config/config_types.h"

namespace quorate::server {
namespace {

constexpr int64_t kSiblingsMax = 4096;
constexpr std::string_view kOwnerPolicy = "owner=";
constexpr std::array<std::string_view, 4> kConflictPolicies{"siblings", "lww", "sloppy",
                                                            "sloppy-lww"};

runtime::Result<std::string> parse_announce_ip(std::string_view word) {
  std::string ip(word);
  if (!ip.empty() && !runtime::is_ip_address(ip)) {
    return runtime::fail("argument must be an IPv4 or IPv6 address");
  }
  return ip;
}

runtime::Status set_seeds(Config& config, Words words) {
  if (words.empty()) config.cluster_seeds.clear();
  for (const std::string_view word : words) {
    for (const auto part : word | std::views::split(',')) {
      const std::string_view seed(part);
      if (seed.empty()) continue;
      if (!parse_seed(seed)) {
        return runtime::fail("argument(s) must be host:port or host:port@bus-port");
      }
      config.cluster_seeds.emplace_back(seed);
    }
  }
  return {};
}

runtime::Result<std::string_view> parse_announce_hostname(std::string_view word) {
  if (!cluster::is_host_name(word)) {
    return runtime::fail(
        fmt::format("argument must be a host name of at most {} letters, digits, "
                    "hyphens, underscores and dots",
                    cluster::Member::kNameBytesMax));
  }
  return word;
}

Directive quorum(std::string_view name, uint32_t Config::* field, std::string_view summary) {
  static constexpr std::string_view kMajority = "majority";
  Directive directive = integer(name, field, 1, cluster::Ring::kReplicasMax, 0, summary);
  directive.type += " or majority";
  directive.set = [field, set = directive.set](Config& config, Words words) -> runtime::Status {
    if (!parse_choice(words[0], {&kMajority, 1})) return set(config, words);
    config.*field = 0;
    return {};
  };
  directive.get = [field](const Config& config) {
    return config.*field == 0 ? std::string(kMajority) : std::to_string(config.*field);
  };
  return directive;
}

std::string get_seeds(const Config& config) { return join(config.cluster_seeds, " "); }

runtime::Status add_conflict_rule(Config& config, std::string_view prefix, std::string_view word) {
  if (word.starts_with(kOwnerPolicy)) {
    word.remove_prefix(kOwnerPolicy.size());
    config.region.owners[std::string(prefix)] = word;
    return check_region_name(word);
  }
  const auto policy = parse_choice(word, kConflictPolicies);
  if (!policy) {
    return runtime::fail(
        "argument(s) must be one of the following: siblings, lww, sloppy, sloppy-lww, "
        "owner=REGION");
  }
  config.conflict_rules.push_back(
      {std::string(prefix), static_cast<cluster::ConflictPolicy>(*policy)});
  return {};
}

// A trailing * in a prefix is optional and is removed. So * alone matches all keys.
runtime::Status set_conflict_rules(Config& config, Words words) {
  using cluster::ConflictRule;
  if (words.empty()) {
    config.conflict_rules.clear();
    config.region.owners.clear();
  }
  if (words.size() % 2 != 0) return runtime::fail("arguments must be pairs of prefix and policy");
  for (size_t i = 0; i < words.size(); i += 2) {
    std::string_view prefix = words[i];
    if (prefix.ends_with('*')) prefix.remove_suffix(1);
    if (prefix.size() > ConflictRule::kPrefixBytesMax) {
      return runtime::fail(
          fmt::format("a prefix must be at most {} bytes long", ConflictRule::kPrefixBytesMax));
    }
    if (auto added = add_conflict_rule(config, prefix, words[i + 1]); !added) return added;
  }
  if (config.conflict_rules.size() + config.region.owners.size() <= ConflictRule::kRulesMax)
    return {};
  return runtime::fail(fmt::format("there may be at most {} of them", ConflictRule::kRulesMax));
}

std::string get_conflict_rules(const Config& config) {
  std::string result;
  const auto append = [&result](std::string_view prefix, std::string_view policy) {
    result += fmt::format("{}{}{} {}", result.empty() ? "" : " ", prefix,
                          prefix.empty() || prefix.ends_with('*') ? "*" : "", policy);
  };
  for (const cluster::ConflictRule& rule : config.conflict_rules) {
    append(rule.prefix, kConflictPolicies[static_cast<size_t>(rule.policy)]);
  }
  for (const auto& [prefix, region] : config.region.owners) {
    append(prefix, std::string(kOwnerPolicy) + region);
  }
  return result;
}

runtime::Status set_colocation_rules(Config& config, Words words) {
  if (words.empty()) config.colocation_rules.clear();
  config.colocation_rules.insert(config.colocation_rules.end(), words.begin(), words.end());
  const auto rules = cluster::ColocationRules().with(config.colocation_rules);
  if (!rules) return std::unexpected(rules.error());
  return {};
}

std::string get_colocation_rules(const Config& config) {
  return join(config.colocation_rules, " ");
}

void add_colocation_directives(std::vector<Directive>& table) {
  table.push_back({"colocate", "", "rule …", kWords | kAccumulates,
                   "Rules that keep related keys in one slot", set_colocation_rules,
                   get_colocation_rules});
  table.push_back(yes_no(cluster::kAutoColocateDirective, &Config::auto_colocate,
                         kMutable | kShared | kAlwaysShared,
                         "The cluster adds colocation rules for job queues by itself"));
}

// Returns a text directive with a length limit, for values that are sent to other nodes.
Directive name(std::string_view of, std::string Config::* field, size_t bytes_max,
               std::string_view summary) {
  const auto parse = [bytes_max](std::string_view word) -> runtime::Result<std::string_view> {
    if (word.size() > bytes_max) {
      return runtime::fail(fmt::format("argument must be at most {} bytes long", bytes_max));
    }
    return word;
  };
  return one_word(of, field, "text", 0, summary, parse);
}

// The value must be a single line, because INFO prints it.
runtime::Result<std::string_view> parse_availability_zone(std::string_view word) {
  constexpr size_t kBytesMax = cluster::Member::kNameBytesMax;
  if (word.size() > kBytesMax || word.find_first_of("\r\n") != std::string_view::npos) {
    return runtime::fail(fmt::format("argument must be one line of at most {} bytes", kBytesMax));
  }
  return word;
}

}  // namespace

void add_cluster_directives(std::vector<Directive>& table) {
  using C = Config;
  constexpr int64_t kReplicasMax = cluster::Ring::kReplicasMax;
  table.push_back(choice("cluster-enabled", &C::cluster_enabled, {"no", "yes", "never"}, 0,
                         "yes redirects clients with MOVED; never hides the cluster from them"));
  table.push_back(integer("cluster-port", &C::cluster_port, 0, kPortMax, 0,
                          "TCP port for other nodes; 0 for port + 10000"));
  table.push_back(integer("http-port", &C::http_port, 0, kPortMax, 0,
                          "TCP port for metrics, health checks and a page; 0 for none"));
  table.push_back(integer("sentinel-port", &C::sentinel_port, 0, kPortMax, 0,
                          "TCP port for clients that look for Sentinels; 0 for none"));
  table.push_back(text("sentinel-master", &C::sentinel_master, 0,
                       "The master name that sentinel-port reports"));
  table.push_back(one_word("cluster-announce-ip", &C::cluster_announce_ip, "IP address", 0,
                           "The address that this node announces; empty to detect it",
                           parse_announce_ip));
  table.push_back(integer("cluster-announce-port", &C::cluster_announce_port, 0, kPortMax, 0,
                          "The announced client port; 0 for port"));
  table.push_back(integer("cluster-announce-tls-port", &C::cluster_announce_tls_port, 0, kPortMax,
                          0, "The announced TLS port; 0 for tls-port"));
  table.push_back(integer("cluster-announce-bus-port", &C::cluster_announce_bus_port, 0, kPortMax,
                          0, "The announced cluster port; 0 for cluster-port"));
  table.push_back(one_word(
      "cluster-announce-hostname", &C::cluster_announce_hostname, "host name", kMutable | kLocal,
      "The name that clients are given for this node; empty for none", parse_announce_hostname));
  table.push_back(choice("cluster-preferred-endpoint-type", &C::cluster_preferred_endpoint_type,
                         {"ip", "hostname", "unknown-endpoint"}, kMutable,
                         "Whether clients are sent to addresses or to host names"));
  table.push_back({"cluster-seeds", "", "host:port …", kWords | kAccumulates,
                   "Seed nodes to contact at startup", set_seeds, get_seeds});
  table.push_back(name("cluster-name", &C::cluster_name, cluster::kClusterNameBytesMax,
                       "Only nodes with the same name join"));
  table.push_back(text("cluster-secret", &C::cluster_secret, kSensitive | kHidden,
                       "The shared secret that nodes need to join"));
  table.push_back(text("cluster-secret-alternate", &C::cluster_secret_alternate,
                       kSensitive | kHidden, "A second secret that is accepted during a rotation"));
  table.push_back(name("zone", &C::zone, cluster::Member::kNameBytesMax,
                       "The failure domain; replicas are placed in different zones"));
  table.push_back(one_word("availability-zone", &C::availability_zone, "text", kMutable | kLocal,
                           "The zone that INFO and HELLO report; empty for that of zone",
                           parse_availability_zone));
  table.push_back(integer("weight", &C::weight, 1, cluster::Member::kWeightMax, 0,
                          "The node's share of the data, relative to the others'"));
  table.push_back(yes_no("reduce-tokens", &C::reduce_tokens, 0,
                         "An upgraded node takes as few positions on the ring as a new one"));
  table.push_back(integer("replicas", &C::replicas, 1, kReplicasMax, 0, "Replicas of each key: N"));
  table.push_back(quorum("read-quorum", &C::read_quorum, "Replicas that a read needs: R"));
  table.push_back(quorum("write-quorum", &C::write_quorum, "Replicas that a write needs: W"));
  table.push_back(choice(cluster::kCoordinatorsDirective, &C::coordinators,
                         {cluster::kCoordinatorsNames.begin(), cluster::kCoordinatorsNames.end()},
                         kMutable | kShared | kAlwaysShared,
                         "Whether one node of a small cluster coordinates all keys"));
  table.push_back(integer("coordinator-priority", &C::coordinator_priority, 0,
                          cluster::Member::kWeightMax, kMutable | kLocal,
                          "The node with the highest is the single coordinator; 0 for weight"));
  table.push_back(yes_no("read-leases", &C::read_leases, kMutable,
                         "Replicas serve reads from their own memory, and writes wait for them"));
  table.push_back(integer("siblings-max", &C::siblings_max, 1, kSiblingsMax, kMutable | kShared,
                          "Siblings of a key beyond which DYN.PUT is refused"));
  table.push_back({"conflict-policy", "", "prefix siblings|lww|sloppy|sloppy-lww|owner=REGION …",
                   kWords | kAccumulates | kMutable | kShared,
                   "Whether keys keep siblings, or the last write wins", set_conflict_rules,
                   get_conflict_rules});
  add_colocation_directives(table);
}

std::optional<Contradiction> contradiction_in(const Config& config) {
  const auto beyond = [&](std::string_view quorum, uint32_t value) {
    return Contradiction{{quorum, "replicas"},
                         fmt::format("{} {} is more than there are copies: replicas {}", quorum,
                                     value, config.replicas)};
  };
  if (!config.aclfile.empty() && !config.users.empty()) {
    return Contradiction{{"aclfile", "user"},
                         "users are either in the aclfile or in the configuration, not in both"};
  }
  if (config.read_quorum > config.replicas) return beyond("read-quorum", config.read_quorum);
  if (config.write_quorum > config.replicas) return beyond("write-quorum", config.write_quorum);
  if (!config.replicaof.empty() && !config.region.links.empty()) {
    return Contradiction{{"replicaof", "region-link"}, "a linked region cannot be a replica"};
  }
  if (!config.colocation_rules.empty() && config.cluster_enabled == Config::ClusterMode::yes) {
    return Contradiction{{"colocate", "cluster-enabled"},
                         "the clients of a Redis Cluster know no colocation rules: use hash tags"};
  }
  return mutable_contradiction_in(config);
}

std::optional<Contradiction> mutable_contradiction_in(const Config& config) {
  const std::pair<std::string_view, bool> needs_disk[] = {
      {"max-disk", config.max_disk_bytes != 0},
      {"appendfsync", config.appendfsync == AppendFsync::always},
      {"hold-data-format", config.hold_data_format},
      {"region-link", !config.region.links.empty()},
      {"region", !config.region.name.empty()},
  };
  for (const auto& [directive, is_set] : needs_disk) {
    if (config.persistence || !is_set) continue;
    return Contradiction{{directive, "persistence"},
                         fmt::format("this value of '{}' needs a disk, and the node has "
                                     "'persistence no'",
                                     directive)};
  }
  if (auto wrong = eviction_contradiction_in(config)) return wrong;
  return region_contradiction_in(config);
}

}  // namespace quorate::server
