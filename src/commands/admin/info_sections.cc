// The sections of INFO, in Redis's order, and their fields.
#include <algorithm>
#include <fmt/format.h>
#include <iterator>

#include "quorate/commands/admin/info.h"
#include "quorate/commands/admin/info_section.h"
#include "quorate/engine/container_rule.h"
#include "quorate/engine/shard_env.h"
#include "quorate/psync/master/stream_requests.h"
#include "quorate/runtime/certificate_expiry.h"
#include "quorate/runtime/disk_space.h"
#include "quorate/runtime/process.h"

#include "commands/admin/info_cluster.h"
#include "commands/admin/info_stats.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kSecondsPerDay = 86'400;
constexpr std::string_view kNoReplicationId = "0000000000000000000000000000000000000000";

std::string_view ok_or_err(bool ok) { return ok ? "ok" : "err"; }

constexpr int kTimerHz = 10;  // The default of Redis. No timer here runs at this rate.

void write_server(const NodeStats& stats, InfoSection& out) {
  const ServerInfo& server = stats.server;
  const uint64_t uptime_s =
      stats.now_ms > server.started_ms ? (stats.now_ms - server.started_ms) / 1000 : 0;
  out.field("redis_version", server.redis_version);
  out.field("quorate_version", server.version);
  out.field("redis_git_sha1", "00000000");
  out.field("redis_git_dirty", 0);
  out.field("redis_build_id", server.build.empty() ? "0" : server.build);
  const std::string_view mode = server.cluster_enabled ? "cluster" : "standalone";
  out.field("redis_mode", stats.for_sentinels ? "sentinel" : mode);
  out.field("os", "Linux");
  out.field("arch_bits", sizeof(void*) * 8);
  out.field("monotonic_clock", "POSIX clock_gettime");
  out.field("multiplexing_api", "epoll");
  out.field("atomicvar_api", "c11-builtin");
  out.field("gcc_version", fmt::format("{}.{}.{}", __GNUC__, __GNUC_MINOR__, __GNUC_PATCHLEVEL__));
  out.field("process_id", server.process_id);
  out.field("process_supervised", "no");
  out.field("run_id", server.run_id);
  out.field("node_id", server.node_id);
  out.field("tcp_port", server.tcp_port);
  out.field("server_time_usec", stats.now_ms * 1000);
  out.field("uptime_in_seconds", uptime_s);
  out.field("uptime_in_days", uptime_s / kSecondsPerDay);
  out.field("hz", kTimerHz);
  out.field("configured_hz", kTimerHz);
  out.field("lru_clock", stats.now_ms / 1000 & 0xffffff);
  out.field("threads", server.threads);
  out.field("executable", server.executable);
  out.field("config_file", server.config_file);
  if (const auto expiry_s = runtime::certificate_expiry_s(stats.settings.certificate_file))
    out.field("tls_certificate_expiry_time", *expiry_s);
  constexpr std::string_view kStates[] = {"in_force", "changed", "withdrawn"};
  out.field("configured_password", kStates[static_cast<size_t>(stats.credentials.password)]);
  out.field("configured_users", kStates[static_cast<size_t>(stats.credentials.users)]);
  const auto has_clients = [](const runtime::ThreadStats& thread) { return thread.streams != 0; };
  out.field("io_threads_active", std::ranges::any_of(stats.shards.io_threads, has_clients) ? 1 : 0);
  out.field("availability_zone", stats.settings.availability_zone);
}

void write_clients(const NodeStats& stats, InfoSection& out) {
  out.field("connected_clients", stats.connections.connected);
  out.field("cluster_connections", 0);
  out.field("maxclients", stats.connections.limit);
  out.field("client_recent_max_input_buffer", stats.shards.input_bytes_max);
  out.field("client_recent_max_output_buffer", stats.shards.output_bytes_max);
  out.field("blocked_clients", stats.shards.blocked_clients);
  out.field("paused_timeout_milliseconds", stats.shards.paused_ms);
  out.field("tracking_clients", stats.shards.tracking_clients);
  out.field("pubsub_clients", stats.shards.pubsub_clients);
  out.field("watching_clients", stats.shards.watching_clients);
  out.field("total_watched_keys", stats.shards.watched_keys);
  out.field("total_blocking_keys", stats.shards.blocking_keys);
  out.none({"clients_in_timeout_table", "total_blocking_keys_on_nokey"});
}

void write_memory(const NodeStats& stats, InfoSection& out) {
  const MemoryStats& memory = stats.memory;
  const uint64_t used = memory.allocated;
  const uint64_t dataset = std::min(stats.shards.table_bytes, used);
  out.size("used_memory", used);
  out.size("used_memory_rss", memory.resident);
  out.size("used_memory_peak", memory.peak);
  out.ratio("used_memory_peak_perc", percent(used, memory.peak), "%");
  out.field("used_memory_overhead", used - dataset);
  out.field("used_memory_startup", stats.server.startup_bytes);
  out.field("used_memory_dataset", dataset);
  out.ratio("used_memory_dataset_perc", percent(dataset, used), "%");
  out.field("allocator_allocated", used);
  out.field("allocator_active", memory.active);
  out.field("allocator_resident", memory.mapped);
  out.size("total_system_memory", runtime::physical_memory());
  out.size("used_memory_lua", stats.shards.lua_bytes);  // This includes functions.
  out.field("used_memory_vm_eval", stats.shards.lua_bytes);
  out.field("used_memory_vm_functions", 0);
  out.size("used_memory_vm_total", stats.shards.lua_bytes);
  out.size("used_memory_scripts", stats.shards.script_bytes);
  out.field("used_memory_scripts_eval", stats.shards.script_bytes);
  out.field("used_memory_functions", 0);
  out.field("number_of_cached_scripts", stats.shards.scripts);
  out.field("number_of_functions", stats.shards.functions);
  out.field("number_of_libraries", stats.shards.libraries);
  out.size("maxmemory", memory.limit);
  out.field("maxmemory_policy", memory.policy);
  if (memory.container_limit != 0) {
    out.field("container_memory_limit", memory.container_limit);
    const uint64_t needed = ContainerRule::limit_for(memory.limit, stats.shards.busy_clients);
    if (memory.limit != 0) out.field("container_memory_needed", needed);
    out.field("derived_memory_limit", memory.derived_limit);
  }
  out.ratio("allocator_frag_ratio", quotient(memory.active, used));
  out.field("allocator_frag_bytes", over(memory.active, used));
  out.ratio("allocator_rss_ratio", quotient(memory.mapped, memory.active));
  out.field("allocator_rss_bytes", over(memory.mapped, memory.active));
  out.ratio("rss_overhead_ratio", quotient(memory.resident, memory.mapped));
  out.field("rss_overhead_bytes", over(memory.resident, memory.mapped));
  out.ratio("mem_fragmentation_ratio", quotient(memory.resident, used));
  out.field("mem_fragmentation_bytes", over(memory.resident, used));
  out.field("mem_not_counted_for_evict", 0);
  const uint64_t sent_bytes = stats.shards.outgoing.offset - stats.shards.outgoing.first_offset;
  out.field("mem_replication_backlog", sent_bytes);
  out.field("mem_total_replication_buffers", sent_bytes);
  out.field("mem_clients_slaves", 0);
  out.field("mem_clients_normal", stats.shards.client_bytes);
  out.field("mem_cluster_links", 0);
  out.field("mem_aof_buffer", stats.shards.journal_memory_bytes);
  out.field("mem_allocator", "jemalloc");
  out.none({"active_defrag_running", "lazyfree_pending_objects", "lazyfreed_objects"});
  out.field("cold_keys", stats.shards.cold_keys);
  const storage::CompressionStatistics& compression = stats.shards.compression;
  out.field("compressed_values", compression.values);
  out.size("compression_saved_memory", compression.saved_bytes);
  out.field("compression_waiting_values", compression.waiting_values);
  out.field("compression_dictionaries", compression.dictionaries);
  out.field("mem_compression_dictionaries", compression.dictionary_bytes);
}

void write_loading(const NodeStats& stats, InfoSection& out) {
  const LoadingStats& loading = stats.keys_loading;
  const int64_t elapsed_s = over(stats.now_ms, loading.began_ms) / 1000;
  const int64_t left = over(loading.all_bytes, loading.loaded_bytes);
  out.field("loading_start_time", loading.began_ms / 1000);
  out.field("loading_total_bytes", loading.all_bytes);
  out.field("loading_rdb_used_mem", 0);
  out.field("loading_loaded_bytes", loading.loaded_bytes);
  out.ratio("loading_loaded_perc", percent(loading.loaded_bytes, loading.all_bytes));
  out.field("loading_eta_seconds",
            elapsed_s == 0 ? 1 : elapsed_s * left / static_cast<int64_t>(loading.loaded_bytes + 1));
}

// The journal is reported as Redis's AOF, and a checkpoint as an AOF rewrite.
void write_persistence(const NodeStats& stats, InfoSection& out) {
  const ShardStats& shards = stats.shards;
  const uint64_t completed = shards.store.checkpoints_completed;
  const auto seconds = [](uint64_t count, uint64_t last_ms) {
    return count == 0 ? -1 : static_cast<int64_t>(last_ms / 1000);
  };
  const DumpStats& dump = stats.dump;
  out.field("loading", stats.loading ? 1 : 0);
  out.none({"async_loading", "current_cow_peak", "current_cow_size", "current_cow_size_age",
            "current_fork_perc"});
  out.field("current_save_keys_processed", 0);
  out.field("current_save_keys_total", 0);
  out.field("rdb_changes_since_last_save", dump.changes);
  out.field("rdb_bgsave_in_progress", dump.began_ms != 0 ? 1 : 0);
  out.field("rdb_last_save_time",
            (dump.saves == 0 ? stats.server.started_ms : dump.saved_ms) / 1000);
  out.field("rdb_last_bgsave_status", ok_or_err(!dump.failed));
  out.field("rdb_last_bgsave_time_sec", seconds(dump.saves, dump.last_ms));
  out.field("rdb_current_bgsave_time_sec",
            dump.began_ms == 0 ? -1 : over(stats.now_ms, dump.began_ms) / 1000);
  out.field("rdb_saves", dump.saves);
  out.field("rdb_last_cow_size", 0);
  out.field("rdb_last_load_keys_expired", 0);
  out.field("rdb_last_load_keys_loaded", stats.keys_loading.rdb_keys);
  out.field("backup_clients", shards.outgoing.backups);
  out.field("backup_last_time", shards.outgoing.backup_time_ms / 1000);
  out.field("backup_base_status", shards.outgoing.has_base_failed ? "err" : "ok");
  out.field("aof_enabled", stats.server.is_persistent ? 1 : 0);
  out.field("aof_rewrite_in_progress", shards.checkpoint_running ? 1 : 0);
  out.field("aof_rewrite_scheduled", 0);
  out.field("aof_last_rewrite_time_sec",
            seconds(completed, shards.store.checkpoint_us_last / 1000));
  out.field("aof_current_rewrite_time_sec", -1);
  out.field("aof_last_bgrewrite_status", ok_or_err(!shards.checkpoint_failing));
  out.field("aof_rewrites", completed);
  out.field("aof_rewrites_consecutive_failures", shards.checkpoint_failing ? 1 : 0);
  out.field("aof_last_write_status", ok_or_err(!shards.writes_refused));
  out.field("aof_last_cow_size", 0);
  out.field("module_fork_in_progress", 0);
  out.field("module_fork_last_cow_size", 0);
  out.field("aof_current_size", shards.journal_bytes);
  out.none({"aof_base_size", "aof_pending_rewrite", "aof_buffer_length", "aof_pending_bio_fsync",
            "aof_delayed_fsync"});
  if (stats.loading && stats.keys_loading.began_ms != 0) write_loading(stats, out);
  out.field("journal_bytes", shards.journal_bytes);
  out.field("journal_segments", shards.journal_segments);
  out.field("journal_syncs", shards.journal_syncs);
  out.field("journal_sync_lag_ms", shards.journal_sync_lag_ms);
  out.field("checkpoints_completed", completed);
  out.field("checkpoint_failures", shards.store.checkpoint_failures);
  out.field("checkpoint_in_progress", shards.checkpoint_running ? 1 : 0);
  out.field("checkpoint_last_rows", shards.store.checkpoint_rows_last);
  out.field("checkpoint_last_us", shards.store.checkpoint_us_last);
  out.field("dirty_bytes", shards.dirty_bytes);
  out.field("damaged_rows", shards.store.damaged_rows);
  const auto disk = runtime::disk_space(stats.server.data_directory);
  if (disk && stats.server.is_persistent) {
    out.field("disk_free_bytes", disk->free);
    out.field("disk_total_bytes", disk->total);
  }
  out.field("maxmemory_reached", shards.has_reached_memory_limit ? 1 : 0);
  out.field("max_disk_reached", shards.has_reached_disk_limit ? 1 : 0);
  out.field("recovered_keys", stats.server.recovered_keys);
  out.field("recovery_ms", stats.server.recovery_ms);
}

int64_t seconds_since(const NodeStats& stats, uint64_t moment_ms) {
  return moment_ms == 0 ? -1 : over(stats.now_ms, moment_ms) / 1000;
}

// Writes the fields about the cluster's Redis master. If the node with the link was not asked or
// has not responded, the fields that only it knows are 0 or missing.
void write_master(const NodeStats& stats, const MasterLinkStats& master_link, InfoSection& out) {
  using Link = MasterLinkStats::Link;
  const bool known = master_link.link != Link::none;
  // The status is the one by which this node accepts or refuses PSYNC.
  const bool up = stats.shards.following.is_link_up(stats.view.followed()->linked);
  const bool syncs = master_link.link == Link::syncing || master_link.link == Link::loading;
  out.field("master_host", stats.view.followed()->host);
  out.field("master_port", stats.view.followed()->port);
  out.field("master_link_status", up ? "up" : "down");
  out.field("master_last_io_seconds_ago", up ? seconds_since(stats, master_link.last_io_ms) : -1);
  out.field("master_sync_in_progress", syncs ? 1 : 0);
  out.field("slave_read_repl_offset", master_link.read_offset);
  out.field("slave_repl_offset", master_link.offset);
  if (syncs) {
    const int64_t left = over(master_link.sync_bytes_all, master_link.sync_bytes);
    out.field("master_sync_total_bytes", master_link.sync_bytes_all);
    out.field("master_sync_read_bytes", master_link.sync_bytes);
    out.field("master_sync_left_bytes", left);
    out.ratio("master_sync_perc", percent(master_link.sync_bytes, master_link.sync_bytes_all));
    out.field("master_sync_last_io_seconds_ago", seconds_since(stats, master_link.last_io_ms));
  }
  if (!up && known) {
    out.field("master_link_down_since_seconds", seconds_since(stats, master_link.down_since_ms));
  }
  // A Sentinel promotes no replica of priority 0. The value in the stock redis.conf is no sign that
  // the operator wants a failover to move the clients to Quorate.
  constexpr int kStockPriority = 100;
  const auto priority = stats.settings.replica_priority;
  out.field("slave_priority", priority == kStockPriority ? 0 : priority);
  out.field("slave_read_only", stats.settings.read_only_replica ? 1 : 0);
  out.field("replica_announced", stats.settings.replica_announced ? 1 : 0);
  out.field("master_refused_commands", stats.view.left_out().total());
  out.field("master_is_cluster_shard", 0);  // All shards of a Redis Cluster are replicated.
  out.field("master_link_here", stats.shards.following.link == Link::none ? 0 : 1);
  if (!known) return;
  out.field("master_shards", master_link.masters);
  out.field("master_shards_up", master_link.masters_up);
  out.field("master_lag_bytes", master_link.lag_bytes);
}

std::string_view stage_text(ReplicationStreamStats::Reader::Stage stage) {
  using Stage = ReplicationStreamStats::Reader::Stage;
  return stage == Stage::waits ? "wait_bgsave" : stage == Stage::copies ? "send_bulk" : "online";
}

void write_replicas(const ReplicationStreamStats& outgoing, InfoSection& out) {
  out.field("connected_slaves", outgoing.readers.size());
  for (size_t i = 0; i < outgoing.readers.size(); ++i) {
    const ReplicationStreamStats::Reader& replica = outgoing.readers[i];
    out.field(fmt::format("slave{}", i),
              fmt::format("ip={},port={},state={},offset={},lag={}", replica.address, replica.port,
                          stage_text(replica.stage), static_cast<int64_t>(replica.offset),
                          replica.lag_s));
  }
}

// Returns the node's offset. Cluster clients read only from a replica whose offset is above 0.
// Health checks look for `role:master`, so the role changes only for a node that redirects its
// clients.
uint64_t write_role(const NodeStats& stats, const MasterLinkStats& master_link, InfoSection& out) {
  if (stats.view.followed()) {
    out.field("role", "slave");
    write_master(stats, master_link, out);
    return master_link.offset;
  }
  const auto* const master = stats.is_cluster ? listed_master(stats.view) : nullptr;
  const bool is_replica = master != nullptr && stats.settings.redirects;
  out.field("role", is_replica ? "slave" : "master");
  if (is_replica) {
    out.field("master_host", master->host_for(stats.settings.endpoint_type));
    out.field("master_port", master->address.port);
    out.field("master_link_status", master->healthy() ? "up" : "down");
  }
  return std::max<uint64_t>(master_link.offset, master == nullptr ? 0 : 1);
}

// A node that is both a replica and a master reports the ID and offset of the stream that it sends.
void write_replication(const NodeStats& stats, InfoSection& out) {
  const MasterLinkStats& master_link = stats.other_streams.link_or(stats.shards.following);
  const auto outgoing = joined_streams(stats.shards.outgoing, stats.other_streams.outgoing);
  const bool sends = outgoing.running;
  const std::string& id = sends ? outgoing.replication_id : master_link.replication_id;
  const uint64_t own_offset = write_role(stats, master_link, out);
  write_replicas(outgoing, out);
  out.field("master_failover_state", "no-failover");
  out.field("master_replid", id.empty() ? stats.server.run_id : id);
  out.field("master_replid2", kNoReplicationId);
  out.field("master_repl_offset", sends ? outgoing.offset : own_offset);
  out.field("second_repl_offset", -1);
  out.field("repl_backlog_active", sends ? 1 : 0);
  out.field("repl_backlog_size", stats.settings.replication_backlog_bytes);
  out.field("repl_backlog_first_byte_offset", sends ? outgoing.first_offset + 1 : 0);
  out.field("repl_backlog_histlen", outgoing.offset - outgoing.first_offset);
  out.field("left_out_commands", stats.view.left_out().commands);
  out.field("left_out_keys", stats.view.left_out().keys);
}

void write_cpu(const NodeStats& stats, InfoSection& out) {
  out.seconds("used_cpu_sys", stats.cpu.system_s);
  out.seconds("used_cpu_user", stats.cpu.user_s);
  out.seconds("used_cpu_sys_children", 0);
  out.seconds("used_cpu_user_children", 0);
  // Redis runs commands on its main thread. Here all threads run them.
  out.seconds("used_cpu_sys_main_thread", stats.cpu.system_s);
  out.seconds("used_cpu_user_main_thread", stats.cpu.user_s);
}

void write_threads(const NodeStats& stats, InfoSection& out) {
  out.field("usable_cores", stats.cpu.usable_cores);
  out.field("running_io_threads", stats.shards.io_threads.size());
  out.field("connection_moves", stats.shards.connection_moves);
  const auto write_each = [&out](std::string_view kind, size_t number, const auto& threads) {
    for (const runtime::ThreadStats& thread : threads) {
      out.field(fmt::format("thread_{}-{}", kind, number++),
                fmt::format("clients={},busy_usec={},busy_perc={:.2f}", thread.streams,
                            thread.busy_us, 100 * thread.load));
    }
  };
  write_each("shard", 0, stats.shards.shard_threads);
  write_each("io", 1, stats.shards.io_threads);
}

void write_modules(const NodeStats& stats, InfoSection& out) {
  for (const ModuleInfo* const module : stats.commands.modules()) {
    out.field("module", fmt::format("name={},ver={},api=1,filters=0,usedby=[],using=[],options=[]",
                                    module->name, module->version));
  }
}

template <class Write>
void for_each_command(const CommandTable& commands, const Write& write) {
  for (const CommandSpec& spec : commands.commands()) {
    write(spec);
    for (const CommandSpec& subcommand : spec.subcommands) write(subcommand);
  }
}

void write_command_stats(const NodeStats& stats, InfoSection& out) {
  const EngineStatistics& engine = stats.shards.engine;
  for_each_command(stats.commands, [&](const CommandSpec& spec) {
    const uint64_t calls = engine.calls[spec.id], us = engine.took_us[spec.id];
    const uint64_t rejected = engine.rejected[spec.id];
    const uint64_t failed = engine.failed[spec.id];
    if (calls == 0 && rejected == 0 && failed == 0) return;
    out.field(fmt::format("cmdstat_{}", spec.full_name),
              fmt::format("calls={},usec={},usec_per_call={:.2f},rejected_calls={},failed_calls={}",
                          calls, us, quotient(us, calls), rejected, failed));
  });
}

void write_error_stats(const NodeStats& stats, InfoSection& out) {
  for (const auto& [code, count] : stats.shards.engine.errors) {
    out.field("errorstat_" + code, fmt::format("count={}", count));
  }
}

void write_latency_stats(const NodeStats& stats, InfoSection& out) {
  for_each_command(stats.commands, [&](const CommandSpec& spec) {
    const auto latency = stats.shards.latencies.find(spec.id);
    if (latency == stats.shards.latencies.end()) return;
    std::string percentiles;
    for (const double percent : stats.settings.latency_percentiles) {
      const uint64_t us = latency->second.percentile_us(percent / 100);
      if (!percentiles.empty()) percentiles += ',';
      fmt::format_to(std::back_inserter(percentiles), "p{:g}={}.000", percent, us);
    }
    out.field(fmt::format("latency_percentiles_usec_{}", spec.full_name), percentiles);
  });
}

void write_siblings(const NodeStats& stats, InfoSection& out) {
  out.field("siblings_seen", stats.shards.siblings_seen);
  out.field("siblings_made", stats.shards.engine.siblings_made);
  out.field("siblings_refused", stats.shards.engine.siblings_refused);
}

void write_progress(const NodeStats& stats, InfoSection& out) {
  out.field("readiness", stats.readiness);
  for (const auto& [name, unit, progress] : long_work(stats)) {
    const auto left = progress.seconds_left();
    out.field(fmt::format("progress_{}", name),
              fmt::format("done={},all={},unit={},seconds_left={}", progress.done, progress.all,
                          unit, left ? static_cast<int64_t>(*left) : -1));
  }
}

void write_keyspace(const NodeStats& stats, InfoSection& out) {
  for (size_t db = 0; db < stats.shards.databases.size(); ++db) {
    const KeyCounts& database = stats.shards.databases[stats.shards.map.stored(db)];
    if (database.keys == 0) continue;
    out.field(fmt::format("db{}", db),
              fmt::format("keys={},expires={},avg_ttl={}", database.keys, database.volatile_keys,
                          database.average_ttl_ms()));
  }
}

struct SectionSpec {
  std::string_view title;
  std::string_view alias;  // An alias that INFO also accepts.
  bool by_default;
  void (*write)(const NodeStats&, InfoSection&);
};

constexpr SectionSpec kSections[] = {
    {"Server", {}, true, &write_server},
    {"Clients", {}, true, &write_clients},
    {"Memory", {}, true, &write_memory},
    {"Persistence", {}, true, &write_persistence},
    {"Stats", {}, true, &write_stats},
    {"Replication", {}, true, &write_replication},
    {"Threads", {}, true, &write_threads},
    {"CPU", {}, true, &write_cpu},
    {"Modules", "module_list", true, &write_modules},
    {"Commandstats", {}, false, &write_command_stats},
    {"Errorstats", {}, true, &write_error_stats},
    {"Latencystats", {}, false, &write_latency_stats},
    {"Cluster", {}, true, &write_cluster},
    {"Quorum", {}, true, &write_quorum},
    {"Hints", {}, true, &write_hints},
    {"Peers", {}, true, &write_peers},
    {"Regions", {}, true, &write_regions},
    {"Siblings", {}, true, &write_siblings},
    {"Progress", {}, true, &write_progress},
    {"Databases", {}, true, &write_databases},
    {"Keyspace", {}, true, &write_keyspace},
};

bool asks_for(std::span<const std::string> names, const SectionSpec& section) {
  if (names.empty()) return section.by_default;
  return std::ranges::any_of(names, [&](const std::string& name) {
    if (same_name(name, "all") || same_name(name, "everything")) return true;
    if (same_name(name, "default")) return section.by_default;
    return same_name(name, section.title) ||
           (!section.alias.empty() && same_name(name, section.alias));
  });
}

}  // namespace

bool asks_for_section(std::span<const std::string> names, std::string_view title) {
  return std::ranges::any_of(kSections, [&](const SectionSpec& section) {
    return section.title == title && asks_for(names, section);
  });
}

std::string info_text(const NodeStats& stats, std::span<const std::string> names) {
  std::string text;
  for (const SectionSpec& section : kSections) {
    if (!asks_for(names, section)) continue;
    if (!text.empty()) text += "\r\n";
    fmt::format_to(std::back_inserter(text), "# {}\r\n", section.title);
    InfoFields fields;
    InfoSection out(fields);
    section.write(stats, out);
    for (const InfoField& field : fields) {
      fmt::format_to(std::back_inserter(text), "{}:{}\r\n", field.name, field.value);
    }
  }
  return text;
}

InfoFields all_info_fields(const NodeStats& stats) {
  InfoFields fields;
  InfoSection out(fields);
  for (const SectionSpec& section : kSections) section.write(stats, out);
  return fields;
}

}  // namespace quorate::redis
