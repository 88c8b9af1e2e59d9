#include "server/settings_of.h"

#include <algorithm>

#include "quorate/cluster/client_endpoint.h"
#include "quorate/cluster/data_format.h"
#include "quorate/cluster/peer_handshake.h"
#include "quorate/config/memory_limits.h"
#include "quorate/membership/own_record.h"
#include "quorate/runtime/connector.h"
#include "quorate/runtime/log.h"
#include "quorate/runtime/resource_limits.h"
#include "quorate/storage/store/checkpoints/disk_budget.h"
#include "quorate/storage/store/removal/cache_budget.h"

namespace quorate::server {
namespace {

// Returns a specific address from `bind`, if there is one. It prefers one that other machines can
// reach.
std::string bound_ip(const Config& config) {
  const auto is_local = [](std::string_view ip) { return ip.starts_with("127.") || ip == "::1"; };
  std::string found;
  for (std::string_view address : config.bind) {
    if (address.starts_with('-')) address.remove_prefix(1);
    if (address == "*" || address == "::*" || address == "0.0.0.0" || address == "::") return "";
    const bool better = found.empty() || (is_local(found) && !is_local(address));
    if (better && runtime::is_ip_address(std::string(address))) found = address;
  }
  return found;
}

// Nodes with and without persistence must not form one cluster, so they differ in its name.
std::string peer_cluster_name(const Config& config) {
  if (config.persistence) return config.cluster_name;
  const std::string_view suffix = " (persistence no)";
  return config.cluster_name.substr(0, cluster::kClusterNameBytesMax - suffix.size())
      .append(suffix);
}

void copy_type_settings(const Config& config, redis::EngineSettings& settings) {
  settings.search_default_dialect = config.search_default_dialect;
  settings.search_timeout_ms = config.search_timeout_ms;
  settings.search_results_max = config.search_results_max;
  settings.search_expansions_max = config.search_expansions_max;
  settings.search_prefix_min = config.search_prefix_min;
  settings.stream_node_entries_max = config.stream_node_max_entries;
  settings.stream_node_bytes_max = config.stream_node_max_bytes;
  settings.stream_idmp_duration_s = config.stream_idmp_duration_s;
  settings.stream_idmp_records_max = config.stream_idmp_maxsize;
  settings.ts_retention_ms = config.ts_retention_ms;
  settings.ts_chunk_bytes = config.ts_chunk_bytes;
  settings.ts_ignored_time_ms = config.ts_ignored_time_ms;
  settings.ts_ignored_difference = config.ts_ignored_difference;
  settings.ts_duplicate_policy = config.ts_duplicate_policy;
  settings.ts_encoding = config.ts_encoding;
  settings.ts_compaction_policy = config.ts_compaction_policy;
}

}  // namespace

redis::EngineSettings engine_settings(const Config& config) {
  const auto limit_of = [&config](ClientClass of) {
    const OutputBufferLimit& limit = config.client_output_buffer_limits[static_cast<size_t>(of)];
    return redis::OutputLimit{limit.hard_bytes, limit.soft_bytes, limit.soft_s};
  };
  redis::EngineSettings settings;
  copy_type_settings(config, settings);
  settings.password = config.requirepass;
  settings.certificate_file = config.tls.cert_file;
  settings.all_channels = config.acl_all_channels;
  settings.acl_log_max = config.acllog_max_len;
  settings.users_by_certificate = config.tls_users_by_name;
  settings.databases = config.databases;
  settings.region = config.region;
  settings.sentinel_port = config.sentinel_port;
  settings.sentinel_master = config.sentinel_master;
  settings.endpoint_type = config.cluster_preferred_endpoint_type;
  settings.availability_zone =
      config.availability_zone.empty() ? config.zone : config.availability_zone;
  settings.idle_timeout_s = config.timeout_s;
  settings.query_buffer_bytes_max = config.client_query_buffer_limit_bytes;
  settings.bulk_bytes_max = static_cast<int64_t>(config.proto_max_bulk_len_bytes);
  settings.client_memory_bytes_max =
      config.maxmemory_clients_percent == 0
          ? config.maxmemory_clients_bytes
          : config.maxmemory_bytes / 100 * config.maxmemory_clients_percent;
  settings.output = limit_of(ClientClass::normal);
  settings.subscriber_output = limit_of(ClientClass::pubsub);
  settings.replica_output = limit_of(ClientClass::replica);
  settings.replication_backlog_bytes = config.repl_backlog_bytes;
  settings.busy_reply_threshold_ms = config.busy_reply_threshold_ms;
  settings.key_event_classes = config.notify_keyspace_events;
  settings.tracked_keys_max = config.tracking_table_max_keys;
  settings.siblings_max = config.siblings_max;
  settings.slow_command_us = config.slowlog_log_slower_than_us;
  settings.slow_commands_max = config.slowlog_max_len;
  settings.logged_arguments_max = config.slowlog_entry_max_argc;
  settings.logged_argument_bytes_max = config.slowlog_entry_max_string_len;
  settings.large_request_bytes = config.commandlog_request_larger_than;
  settings.large_reply_bytes = config.commandlog_reply_larger_than;
  settings.dumps_module_keys = config.rdb_module_keys;
  settings.large_requests_max = config.commandlog_large_request_max_len;
  settings.large_replies_max = config.commandlog_large_reply_max_len;
  settings.latency_threshold_ms = config.latency_monitor_threshold_ms;
  settings.latency_tracking = config.latency_tracking;
  settings.latency_percentiles = config.latency_tracking_info_percentiles;
  settings.read_only_replica = config.replica_read_only;
  settings.serves_stale_data = config.replica_serve_stale_data;
  settings.write_replicas_min =
      config.min_replicas_max_lag_s == 0 ? 0 : config.min_replicas_to_write;
  settings.replica_lag_max_s = config.min_replicas_max_lag_s;
  settings.replica_priority = config.replica_priority;
  settings.replica_announced = config.replica_announced;
  settings.colocation_rules = config.colocation_rules;
  settings.auto_colocate = config.auto_colocate;
  settings.redirects = config.cluster_enabled == Config::ClusterMode::yes;
  settings.debug_allowed = config.enable_debug_command == DebugCommand::yes;
  settings.debug_allowed_local = config.enable_debug_command == DebugCommand::local;
  return settings;
}

redis::MasterLinkSettings master_link_settings(const Config& config) {
  return {{config.masteruser, config.masterauth},
          client_port(config),
          config.repl_timeout_s,
          config.tls_replication};
}

storage::StoreSettings store_settings(const Config& config, unsigned shards) {
  storage::StoreSettings settings;
  settings.memory_bytes_max = config.maxmemory_bytes / shards;
  settings.disk_bytes_max = config.max_disk_bytes;
  settings.derived_bytes_max = MemoryLimits::of(config).derived / shards;
  settings.eviction.policy = config.maxmemory_policy;
  settings.eviction.samples = config.maxmemory_samples;
  settings.eviction.lfu_log_factor = config.lfu_log_factor;
  settings.eviction.lfu_decay_minutes = config.lfu_decay_time_min;
  for (const DatabaseMaxmemory& limit : config.database_maxmemory) {
    if (limit.db >= config.databases) continue;  // Another member may have more databases.
    settings.database_limits.push_back({limit.db, limit.bytes, settings.eviction});
    settings.database_limits.back().eviction.policy = limit.policy;
  }
  settings.compression.on = config.value_compression != ValueCompression::no;
  settings.compression.everything = config.value_compression == ValueCompression::always;
  settings.compression.automatic = config.value_compression == ValueCompression::automatic;
  settings.compression.usable_memory_bytes = runtime::usable_memory();
  settings.compression.delay_ms = uint64_t{config.value_compression_delay_s} * 1000;
  settings.checkpoint_growth_percent = config.auto_aof_rewrite_percentage;
  settings.checkpoint_bytes_min = config.auto_aof_rewrite_min_size_bytes;
  constexpr uint64_t kScrubDelayUs = 10'000'000, kScrubPeriodUs = 86'400'000'000;
  settings.scrub_delay_us = kScrubDelayUs;
  settings.scrub_period_us = kScrubPeriodUs;
  return settings;
}

storage::StoreSettings within_limits_of_replicas(storage::StoreSettings own,
                                                 const cluster::ClusterView& view,
                                                 unsigned shards) {
  if (!view.has_one_leader() || view.alone() || !view.self_leads(0)) return own;
  const auto lower = [](uint64_t& limit, uint64_t other) {
    if (other != 0 && (limit == 0 || other < limit)) limit = other;
  };
  for (const cluster::ClusterView::Place place : view.preference_list(0)) {
    const auto replica = view.member(place).candidacy;
    if (!replica || place == view.self()) continue;
    storage::StoreSettings theirs = own;
    theirs.memory_bytes_max = replica->memory_bytes_max / shards;
    theirs.disk_bytes_max = replica->disk_bytes_max;
    // Only a cache evicts at its memory limit. Other stores move keys to disk, each on its own.
    if (storage::is_cache(theirs)) lower(own.memory_bytes_max, theirs.memory_bytes_max);
    lower(own.disk_bytes_max, theirs.disk_bytes_max);
  }
  return own;
}

cluster::Candidacy candidacy(const Config& config) {
  return cluster::Candidacy{
      config.coordinator_priority != 0 ? config.coordinator_priority : config.weight,
      config.maxmemory_bytes, config.max_disk_bytes};
}

redis::SettingsChange own_settings_change(const Config& config, const cluster::ClusterView& view,
                                          const cluster::MemberList& list,
                                          cluster::SharedTexts inherited) {
  const cluster::ClusterView::Node& known = view.member(view.self());
  const cluster::ClientEndpoint endpoint{announced_tls_port(config),
                                         config.cluster_announce_hostname};
  const cluster::Candidacy own = candidacy(config);
  const cluster::Setting format = cluster::data_format_setting(known.id, data_format(config));
  const cluster::Setting* const announced = list.setting(format.name);
  const bool has_new_format = announced != nullptr && announced->version < format.version;
  const bool is_known = cluster::ClientEndpoint{known.tls_port, known.hostname} == endpoint &&
                        (view.alone() || known.candidacy == own) && !has_new_format;
  if (is_known && inherited.empty()) return nullptr;
  return [self = known.id, endpoint, own, format, has_new_format,
          inherited = std::move(inherited)](const cluster::MemberList& members) {
    auto settings = cluster::client_endpoint_settings(members, self, endpoint);
    std::ranges::move(text_settings(members, cluster::TextKind::directive, inherited),
                      std::back_inserter(settings));
    std::ranges::move(candidacy_settings(members, self, own), std::back_inserter(settings));
    if (has_new_format) settings.push_back(format);
    return settings;
  };
}

std::vector<cluster::Setting> replicaof_settings(const Config& config,
                                                 const cluster::MemberList& members,
                                                 bool has_own_keys) {
  const std::string& wanted = config.replicaof;
  const size_t space = wanted.find(' ');
  if (space == std::string::npos) return {};
  const std::string host = wanted.substr(0, space);
  const auto port = static_cast<uint16_t>(std::stoul(wanted.substr(space + 1)));
  const auto followed = cluster::ReplicatedMaster::of(members);
  if (followed && followed->host == host && followed->port == port) return {};
  if (!has_own_keys) return {cluster::ReplicatedMaster::setting(members, host, port)};
  spdlog::warn(
      "'replicaof {}' is not followed: there may be keys that did not come from there. To have "
      "them "
      "replaced: redis-cli REPLICAOF {}",
      wanted, wanted);
  return {};
}

uint64_t data_format(const Config& config) {
  static_assert(cluster::kNewestDataFormat == storage::kJournalVersion);
  return config.hold_data_format ? cluster::kLastReleaseFormat : cluster::kNewestDataFormat;
}

std::vector<std::string> seeds_of(const cluster::MemberList& members) {
  std::vector<std::string> seeds;
  for (const auto& [id, member] : members.members()) {
    if (!member.belongs() || member.address.ip.empty()) continue;
    std::string seed = cluster::node_address_text(member.address);
    if (parse_seed(seed) && !std::ranges::contains(seeds, seed)) {
      seeds.push_back(std::move(seed));
    }
  }
  return seeds;
}

storage::Journal::Options journal_options(const Config& config, unsigned shards,
                                          const storage::RowStore& rows) {
  storage::Journal::Options options;
  options.shards = shards;
  options.policy = sync_policy(config);
  options.version = static_cast<uint32_t>(data_format(config));
  // Without persistence the only segment is a null file, which never fills up.
  constexpr uint64_t kNullSegmentBytes = uint64_t{1} << 61;
  options.segment_bytes =
      config.persistence ? config.journal_segment_size_bytes : kNullSegmentBytes;
  if (config.persistence) {
    const storage::DiskBudget budget(store_settings(config, shards), shards, rows.statistics(), 0);
    options.segment_bytes_max = budget.segment_bytes();
  }
  return options;
}

storage::SyncPolicy sync_policy(const Config& config) {
  switch (config.appendfsync) {
    case AppendFsync::always:
      return storage::SyncPolicy::always;
    case AppendFsync::no:
      return storage::SyncPolicy::no;
    case AppendFsync::everysec:
      break;
  }
  return storage::SyncPolicy::everysec;
}

uint16_t client_port(const Config& config) {
  return config.port != 0 ? config.port : config.tls_port;
}

uint16_t announced_tls_port(const Config& config) {
  return config.tls_port == 0 || config.cluster_announce_tls_port == 0
             ? config.tls_port
             : config.cluster_announce_tls_port;
}

uint16_t peer_port(const Config& config) {
  if (config.cluster_port != 0) return config.cluster_port;
  const uint16_t port = client_port(config);
  const bool fits = port != 0 && port <= kPortMax - kPeerPortOffset;
  return fits ? static_cast<uint16_t>(port + kPeerPortOffset) : 0;
}

ClusterControlSettings cluster_settings(const Config& config) {
  const auto or_else = [](uint16_t announced, uint16_t own) {
    return announced != 0 ? announced : own;
  };
  ClusterControlSettings settings;
  settings.address.ip =
      config.cluster_announce_ip.empty() ? bound_ip(config) : config.cluster_announce_ip;
  const uint16_t port = config.port != 0 ? config.port : announced_tls_port(config);
  settings.address.port = or_else(config.cluster_announce_port, port);
  settings.address.peer_port = or_else(config.cluster_announce_bus_port, peer_port(config));
  settings.databases = config.databases;
  settings.zone = config.zone;
  settings.weight = config.weight;
  settings.reduces_tokens = config.reduce_tokens;
  settings.candidacy = candidacy(config);
  settings.data_format = data_format(config);
  settings.coordinators = config.coordinators;
  settings.cluster_name = peer_cluster_name(config);
  settings.is_persistent = config.persistence;
  settings.secret = config.cluster_secret;
  if (const std::string& alternate = config.cluster_secret_alternate; !alternate.empty()) {
    settings.alternate_secret = alternate == "none" ? "" : alternate;
  }
  settings.passwords = config.user_passwords;
  settings.quorum = {config.replicas, config.copies_of(config.read_quorum),
                     config.copies_of(config.write_quorum)};
  settings.conflict_policies = cluster::ConflictPolicies(config.conflict_rules);
  for (const std::string& seed : config.cluster_seeds) {
    settings.seeds.push_back(*parse_seed(seed));
  }
  return settings;
}

cluster::PeerLinksSettings data_links_settings(const Config& config,
                                               const cluster::NodeIdentity& identity) {
  ClusterControlSettings own = cluster_settings(config);
  own.node = identity.node;
  own.epoch = identity.epoch;
  cluster::PeerLinksSettings settings;
  settings.hello = hello_of(own, own.address);
  return settings;
}

}  // namespace quorate::server
