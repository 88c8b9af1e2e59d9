#include "commands/admin/info_stats.h"

#include <algorithm>
#include <fmt/format.h>
#include <string_view>

namespace quorate::redis {
namespace {

// A client refills a key after a miss. So the share of refilled keys that a larger cache would
// still have had is the share of the misses that it would have saved.
void write_hit_rate_estimate(const NodeStats& stats, InfoSection& out) {
  const KeyLookups::Counts lookups = stats.shards.engine.lookups.all();
  const storage::StoreStatistics& store = stats.shards.store;
  out.field("refilled_keys", store.refilled_keys);
  out.field("refilled_keys_saved_at_double_size", store.refilled_ghosts);
  const uint64_t reads = lookups.hits + lookups.misses;
  if (store.refilled_keys == 0 || reads == 0) return;
  const double saved = std::min(quotient(store.refilled_ghosts, store.refilled_keys), 1.0);
  const double missed = quotient(lookups.misses, reads);
  out.ratio("hit_rate_perc", 100 * (1 - missed));
  out.ratio("hit_rate_at_double_size_perc", 100 * (1 - missed * (1 - saved)));
}

void write_colocation(InfoSection& out, const ShardStats& shards) {
  out.field("spanning_writes", shards.engine.spanning_writes);
  out.field("colocation_rules", shards.colocation_rules);
  out.field("colocation_in_progress", shards.is_colocating ? 1 : 0);
  out.field("colocation_moved_keys", shards.engine.relocated_keys);
  out.field("colocation_largest_slot_keys", shards.largest_slot_keys);
  if (shards.colocation_remedy.writes != 0)
    out.field("colocation_suggested_rule", shards.colocation_remedy.rule);
}

void write_residency(InfoSection& out, const storage::StoreStatistics& store) {
  out.field("demoted_keys", store.demoted_keys);
  out.field("demoted_segments", store.segments_released);
  out.field("loaded_segments", store.segments_loaded);
  out.field("blocking_segment_reads", store.segments_waited_for);
  out.field("loaded_keys", store.loaded_keys);
}

void write_log_counts(InfoSection& out, const EngineStatistics& engine) {
  out.field("slowlog_commands_count", engine.slow_commands);
  out.ratio("slowlog_commands_time_ms_max", quotient(engine.slowest_command_us, 1000));
  out.ratio("slowlog_commands_time_ms_sum", quotient(engine.slow_commands_us, 1000));
  const auto denials = [&engine](std::string_view reason) -> uint64_t {
    const auto at = engine.acl_denials.find(reason);
    return at == engine.acl_denials.end() ? 0 : at->second;
  };
  out.field("acl_access_denied_auth", denials("auth"));
  out.field("acl_access_denied_cmd", denials("command"));
  out.field("acl_access_denied_key", denials("key"));
  out.field("acl_access_denied_channel", denials("channel"));
  out.field("acl_access_denied_tls_cert", denials("tls-cert"));
  out.field("acl_access_denied_db", denials("database"));
}

}  // namespace

void write_stats(const NodeStats& stats, InfoSection& out) {
  const EngineStatistics& engine = stats.shards.engine;
  const storage::StoreStatistics& store = stats.shards.store;
  out.field("total_connections_received", stats.connections.received);
  out.field("total_commands_processed", engine.commands);
  out.field("instantaneous_ops_per_sec", engine.commands_per_s);
  out.field("total_net_input_bytes", engine.input_bytes);
  out.field("total_net_output_bytes", engine.output_bytes);
  out.field("total_net_repl_input_bytes", 0);
  out.field("total_net_repl_output_bytes", 0);
  out.ratio("instantaneous_input_kbps", quotient(engine.input_bytes_per_s, 1024));
  out.ratio("instantaneous_output_kbps", quotient(engine.output_bytes_per_s, 1024));
  out.ratio("instantaneous_input_repl_kbps", 0);
  out.ratio("instantaneous_output_repl_kbps", 0);
  out.field("rejected_connections", stats.connections.rejected);
  out.field("sync_full", stats.shards.outgoing.copies);
  out.field("sync_partial_ok", stats.shards.outgoing.partial_syncs);
  out.field("sync_partial_err", stats.shards.outgoing.refused_partial_syncs);
  out.field("expired_subkeys", store.expired_fields);
  out.field("expired_subkeys_active", store.expired_fields_active);
  out.field("expired_keys", store.expired_keys);
  out.field("expired_keys_active", store.expired_keys_active);
  out.ratio("expired_stale_perc", 0);
  out.field("expired_time_cap_reached_count", 0);
  out.field("evicted_keys", store.evicted_keys);
  out.field("evicted_scripts", stats.shards.evicted_scripts);
  out.field("evicted_clients", engine.evicted_clients);
  out.field("keyspace_hits", engine.lookups.all().hits);
  out.field("keyspace_misses", engine.lookups.all().misses);
  out.field("pubsub_channels", stats.shards.channels);
  out.field("pubsub_patterns", stats.shards.patterns);
  out.field("pubsubshard_channels", stats.shards.shard_channels);
  out.none(
      {"latest_fork_usec", "total_forks", "migrate_cached_sockets", "slave_expires_tracked_keys"});
  out.field("tracking_total_keys", stats.shards.tracked_keys);
  out.field("tracking_total_items", stats.shards.tracked_readers);
  out.field("tracking_total_prefixes", stats.shards.tracked_prefixes);
  out.field("unexpected_error_replies", 0);
  out.field("total_error_replies", engine.error_replies);
  out.field("total_reads_processed", engine.reads);
  out.field("total_writes_processed", engine.writes);
  out.field("client_query_buffer_limit_disconnections", engine.query_buffer_disconnections);
  out.field("client_output_buffer_limit_disconnections", engine.output_buffer_disconnections);
  out.none({"active_defrag_hits", "active_defrag_misses", "active_defrag_key_hits",
            "active_defrag_key_misses", "total_active_defrag_time", "current_active_defrag_time",
            "total_eviction_exceeded_time", "current_eviction_exceeded_time",
            "expire_cycle_cpu_milliseconds", "dump_payload_sanitizations", "reply_buffer_shrinks",
            "reply_buffer_expands"});
  out.field("io_threaded_reads_processed", stats.shards.relayed_reads);
  out.field("io_threaded_writes_processed", stats.shards.relayed_writes);
  write_log_counts(out, engine);
  out.field("forwarded_commands", engine.forwarded_commands);
  out.field("peer_commands", engine.peer_commands);
  write_colocation(out, stats.shards);
  out.field("eviction_requests", store.eviction_requests);
  out.field("eviction_requests_vetoed", store.eviction_requests_vetoed);
  write_residency(out, store);
  write_hit_rate_estimate(stats, out);
}

// A database is listed once it has a limit, or any of its figures is not 0.
void write_databases(const NodeStats& stats, InfoSection& out) {
  const ShardStats& shards = stats.shards;
  for (size_t shown = 0; shown < shards.database_memory.size(); ++shown) {
    const auto db = static_cast<uint16_t>(shards.map.stored(shown));
    const DatabaseMemory& memory = shards.database_memory[db];
    const KeyLookups::Counts lookups = shards.engine.lookups.of(db);
    const uint64_t evicted = shards.store.evicted_by_database[db];
    if (memory.bytes + memory.bytes_max + lookups.hits + lookups.misses + evicted == 0) continue;
    out.field(fmt::format("database_{}", shown),
              fmt::format("used_memory={},maxmemory={},maxmemory_policy={},maxmemory_reached={:d},"
                          "keyspace_hits={},keyspace_misses={},evicted_keys={}",
                          memory.bytes, memory.bytes_max, storage::name_of(memory.policy),
                          memory.has_reached_limit, lookups.hits, lookups.misses, evicted));
  }
}

}  // namespace quorate::redis
