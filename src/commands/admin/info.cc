#include "quorate/commands/admin/info.h"

#include <algorithm>
#include <iterator>
#include <memory>
#include <set>
#include <string_view>
#include <utility>

#include "quorate/commands/admin/readiness.h"
#include "quorate/coordinator/shard_cluster.h"
#include "quorate/dispatch/listeners/key_waits.h"
#include "quorate/dispatch/listeners/subscriptions.h"
#include "quorate/dispatch/listeners/tracking.h"
#include "quorate/dispatch/routing/gathered_request.h"
#include "quorate/engine/ask_shards.h"
#include "quorate/engine/cluster_mode.h"
#include "quorate/engine/container_rule.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/engine/spec_forms.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/psync/master/replication_stream.h"
#include "quorate/psync/master/stream_requests.h"
#include "quorate/regions/shard_regions.h"
#include "quorate/runtime/stream_relay.h"
#include "quorate/scripts/function_libraries.h"
#include "quorate/scripts/script_library.h"
#include "quorate/session/session_table.h"
#include "quorate/storage/store/removal/key_pools.h"

namespace quorate::redis {
namespace {

void add_counters(std::vector<uint64_t>& to, const std::vector<uint64_t>& from) {
  to.resize(std::max(to.size(), from.size()));
  for (size_t i = 0; i < from.size(); ++i) to[i] += from[i];
}

void add_statistics(EngineStatistics& to, const EngineStatistics& from) {
  to.commands += from.commands;
  to.forwarded_commands += from.forwarded_commands;
  to.spanning_writes += from.spanning_writes;
  to.relocated_keys += from.relocated_keys;
  to.peer_commands += from.peer_commands;
  to.lookups.add(from.lookups);
  to.input_bytes += from.input_bytes;
  to.output_bytes += from.output_bytes;
  to.reads += from.reads;
  to.writes += from.writes;
  to.error_replies += from.error_replies;
  to.evicted_clients += from.evicted_clients;
  to.query_buffer_disconnections += from.query_buffer_disconnections;
  to.output_buffer_disconnections += from.output_buffer_disconnections;
  to.slow_commands += from.slow_commands;
  to.slow_commands_us += from.slow_commands_us;
  to.slowest_command_us = std::max(to.slowest_command_us, from.slowest_command_us);
  to.siblings_made += from.siblings_made;
  to.siblings_refused += from.siblings_refused;
  to.commands_per_s += from.commands_per_s;
  to.input_bytes_per_s += from.input_bytes_per_s;
  to.output_bytes_per_s += from.output_bytes_per_s;
  add_counters(to.calls, from.calls);
  add_counters(to.rejected, from.rejected);
  add_counters(to.failed, from.failed);
  add_counters(to.took_us, from.took_us);
  for (const auto& [code, count] : from.errors) to.errors[code] += count;
  for (const auto& [reason, count] : from.acl_denials) to.acl_denials[reason] += count;
}

void add_statistics(storage::StoreStatistics& to, const storage::StoreStatistics& from) {
  to.expired_keys += from.expired_keys;
  to.expired_keys_active += from.expired_keys_active;
  to.expired_fields += from.expired_fields;
  to.expired_fields_active += from.expired_fields_active;
  to.evicted_keys += from.evicted_keys;
  add_counters(to.evicted_by_database, from.evicted_by_database);
  to.eviction_requests += from.eviction_requests;
  to.eviction_requests_vetoed += from.eviction_requests_vetoed;
  to.refilled_keys += from.refilled_keys;
  to.refilled_ghosts += from.refilled_ghosts;
  to.demoted_keys += from.demoted_keys;
  to.segments_released += from.segments_released;
  to.segments_loaded += from.segments_loaded;
  to.segments_waited_for += from.segments_waited_for;
  to.loaded_keys += from.loaded_keys;
  to.damaged_rows += from.damaged_rows;
  to.checkpoint_failures += from.checkpoint_failures;
  to.checkpoint_rows_last += from.checkpoint_rows_last;
  to.checkpoints_completed = std::min(to.checkpoints_completed, from.checkpoints_completed);
  to.checkpoint_us_last = std::max(to.checkpoint_us_last, from.checkpoint_us_last);
}

void add_statistics(storage::CompressionStatistics& to,
                    const storage::CompressionStatistics& from) {
  to.values += from.values;
  to.saved_bytes += from.saved_bytes;
  to.waiting_values += from.waiting_values;
  to.dictionaries = from.dictionaries;
  to.dictionary_bytes = from.dictionary_bytes;
}

uint64_t sync_lag_ms(const storage::Journal& journal, uint64_t now_us) {
  if (journal.synced_position() >= journal.written_position()) return 0;
  const uint64_t since_us = journal.statistics().unsynced_since_monotonic_us;
  return now_us > since_us ? (now_us - since_us) / 1000 : 0;
}

void count_threads(runtime::RelayStats relay, ShardStats& stats) {
  stats.shard_threads = {relay.shard};
  stats.io_threads = std::move(relay.workers);
  stats.relayed_reads = relay.reads;
  stats.relayed_writes = relay.writes;
  stats.connection_moves = relay.moves;
}

// All shards share the I/O threads, but each knows only its own connections there.
void add_threads(ShardStats& to, const ShardStats& from) {
  std::ranges::copy(from.shard_threads, std::back_inserter(to.shard_threads));
  for (size_t i = 0; i < std::min(to.io_threads.size(), from.io_threads.size()); ++i) {
    to.io_threads[i].streams += from.io_threads[i].streams;
  }
  to.relayed_reads += from.relayed_reads;
  to.relayed_writes += from.relayed_writes;
  to.connection_moves += from.connection_moves;
}

void count_all_keys(const storage::ShardStore& store, ShardStats& stats) {
  const storage::Table& table = store.table();
  const storage::ShardStore::Shape& shape = store.shape();
  const auto databases = static_cast<uint16_t>(shape.databases);
  for (uint16_t db = 0; db < databases; ++db) {
    stats.databases.push_back(count_and_sample(store, db, nullptr));
    stats.cells.push_back(table.size(db));
    const storage::KeyPool& pool = store.pools().of(db);
    stats.database_memory.push_back(
        {store.pools().database_bytes(db), pool.is_common() ? 0 : pool.node_bytes_max(),
         pool.eviction().policy, !pool.is_common() && pool.has_reached_limit()});
  }
}

void count_client_buffers(ShardEngine& engine, ShardStats& stats) {
  std::set<std::pair<uint16_t, std::string_view>> watched;
  const uint64_t now_ms = engine.store().now_ms();
  for (const auto& [id, session] : engine.sessions()) {
    stats.input_bytes_max = std::max<uint64_t>(stats.input_bytes_max, session->input_bytes());
    stats.output_bytes_max = std::max<uint64_t>(stats.output_bytes_max, session->output_bytes());
    stats.client_bytes += session->memory_bytes();
    stats.blocked_clients += session->is_reported_blocked() ? 1 : 0;
    const ClientState& client = session->client();
    stats.busy_clients += client.last_active_ms + ContainerRule::kBusyMs > now_ms ? 1 : 0;
    stats.pubsub_clients += client.topics != nullptr ? 1 : 0;
    stats.watching_clients += client.watched.empty() ? 0 : 1;
    for (const WatchedKey& key : client.watched) watched.emplace(key.db, key.name);
  }
  stats.watched_keys = watched.size();
  stats.blocked_clients += engine.sessions().pause().waiting_sessions();
  stats.blocking_keys = engine.key_waits().keys();
}

void describe_colocation(ShardEngine& engine, ShardStats& stats) {
  stats.colocation_remedy = engine.spanning_writes().remedy();
  stats.colocation_rules = engine.placement().state().rules.all().size();
  stats.is_colocating = engine.placement().is_changing();
  const storage::ShardStore& store = engine.store();
  if (stats.colocation_rules == 0 || !store.table().has_database(0)) return;
  for (const uint16_t slot : object::slots_of_shard(store.shape().shard, store.shape().shards)) {
    stats.largest_slot_keys =
        std::max<uint64_t>(stats.largest_slot_keys, store.table().counts(0, slot).live);
  }
}

}  // namespace

uint64_t last_save_ms(const ServerControl& control) {
  const uint64_t saved_ms = control.dump().saved_ms;
  return saved_ms != 0 ? saved_ms : control.info().started_ms;
}

ShardStats shard_stats(ShardEngine& engine) {
  storage::ShardStore& store = engine.store();
  const storage::Journal& journal = store.journal();
  const storage::Journal::Statistics written = journal.statistics();
  ShardStats stats;
  stats.engine = engine.statistics();
  stats.latencies = engine.times().latencies();
  stats.store = store.statistics();
  stats.compression = store.compression_statistics();
  stats.map = engine.databases();
  count_all_keys(store, stats);
  describe_colocation(engine, stats);
  count_client_buffers(engine, stats);
  count_threads(engine.relay().stats(), stats);
  if (engine.clustered()) stats.cluster = engine.shard_cluster()->stats();
  if (engine.regions() != nullptr) stats.regions = engine.regions()->stats();
  stats.siblings_seen = engine.scheduler().keys().siblings_seen();
  stats.dirty_bytes = store.core().counters().dirty_bytes();
  stats.cold_keys = store.cold_rows();
  stats.table_bytes = store.table().memory_bytes();
  stats.journal_bytes = journal.file_bytes();
  stats.journal_segments = written.segments;
  stats.journal_memory_bytes = written.memory_bytes;
  stats.journal_syncs = written.syncs;
  stats.journal_sync_lag_ms = sync_lag_ms(journal, engine.loop().clock().monotonic_us());
  stats.checkpoint_running = store.checkpoint_state().is_running;
  stats.checkpoint_failing = store.checkpoint_state().is_failing;
  stats.lua_bytes = engine.scripts().memory_bytes();
  stats.script_bytes = engine.scripts().text_bytes();
  stats.scripts = engine.scripts().size();
  stats.evicted_scripts = engine.scripts().evicted();
  for (const auto& [name, library] : engine.functions().all()) {
    stats.library_bytes += library->code.size();
  }
  stats.functions = engine.functions().functions();
  stats.libraries = engine.functions().all().size();
  stats.channels = engine.subscriptions().names(Topic::channel);
  stats.patterns = engine.subscriptions().names(Topic::pattern);
  stats.shard_channels = engine.subscriptions().names(Topic::shard_channel);
  stats.tracking_clients = engine.tracking().clients();
  stats.tracked_keys = engine.tracking().keys();
  stats.tracked_readers = engine.tracking().readers();
  stats.tracked_prefixes = engine.tracking().prefixes();
  stats.writes_refused = !store.write_refusal().empty();
  stats.has_reached_disk_limit = store.pools().reached_limit() == storage::ReachedLimit::disk;
  stats.has_reached_memory_limit = store.pools().reached_limit() == storage::ReachedLimit::memory;
  const ClientPause& pause = engine.sessions().pause();
  stats.paused_ms = pause.is_by_command() ? pause.remaining_ms() : 0;
  stats.following = engine.role().master_link();
  if (engine.shard() == 0) stats.outgoing = engine.outgoing().stats();
  return stats;
}

void ShardStats::add(const ShardStats& other) {
  add_statistics(engine, other.engine);
  if (other.colocation_remedy.writes > colocation_remedy.writes)
    colocation_remedy = other.colocation_remedy;
  colocation_rules = other.colocation_rules;
  largest_slot_keys = std::max(largest_slot_keys, other.largest_slot_keys);
  is_colocating = is_colocating || other.is_colocating;
  for (const auto& [id, latency] : other.latencies) latencies[id].add(latency);
  add_statistics(store, other.store);
  databases.resize(std::max(databases.size(), other.databases.size()));
  for (size_t db = 0; db < other.databases.size(); ++db) {
    databases[db].add(other.databases[db]);
    database_memory[db].bytes += other.database_memory[db].bytes;
    database_memory[db].has_reached_limit |= other.database_memory[db].has_reached_limit;
  }
  add_counters(cells, other.cells);
  add_statistics(compression, other.compression);
  add_threads(*this, other);
  cluster.add(other.cluster);
  regions.add(other.regions);
  siblings_seen += other.siblings_seen;
  dirty_bytes += other.dirty_bytes;
  cold_keys += other.cold_keys;
  table_bytes += other.table_bytes;
  journal_bytes += other.journal_bytes;
  journal_segments += other.journal_segments;
  journal_memory_bytes += other.journal_memory_bytes;
  journal_syncs += other.journal_syncs;
  journal_sync_lag_ms = std::max(journal_sync_lag_ms, other.journal_sync_lag_ms);
  input_bytes_max = std::max(input_bytes_max, other.input_bytes_max);
  output_bytes_max = std::max(output_bytes_max, other.output_bytes_max);
  client_bytes += other.client_bytes;
  busy_clients += other.busy_clients;
  blocked_clients += other.blocked_clients;
  blocking_keys += other.blocking_keys;
  pubsub_clients += other.pubsub_clients;
  watching_clients += other.watching_clients;
  watched_keys += other.watched_keys;
  tracking_clients += other.tracking_clients;
  tracked_keys += other.tracked_keys;
  tracked_readers += other.tracked_readers;
  tracked_prefixes += other.tracked_prefixes;
  lua_bytes += other.lua_bytes;
  script_bytes += other.script_bytes;
  library_bytes += other.library_bytes;
  checkpoint_running = checkpoint_running || other.checkpoint_running;
  checkpoint_failing = checkpoint_failing || other.checkpoint_failing;
  writes_refused = writes_refused || other.writes_refused;
  has_reached_memory_limit = has_reached_memory_limit || other.has_reached_memory_limit;
  has_reached_disk_limit = has_reached_disk_limit || other.has_reached_disk_limit;
  paused_ms = std::max(paused_ms, other.paused_ms);
  if (other.following.link != MasterLinkStats::Link::none) following = other.following;
  if (!other.outgoing.replication_id.empty()) outgoing = other.outgoing;
}

namespace {

using Counts = std::vector<KeyCounts>;  // indexed by database

// A node's response (Gather::sums) has this many integers for each database.
constexpr size_t kCountsMembers = 4;
void reply_key_counts(CommandContext& context) {
  reply_from_shards<Counts>(
      context,
      [slots = context.slots](ShardEnv& env) {
        Counts counts;
        const auto databases = static_cast<uint16_t>(env.store().shape().databases);
        for (uint16_t db = 0; db < databases; ++db) {
          counts.push_back(count_and_sample(env.store(), db, slots));
        }
        return counts;
      },
      [](ReplyWriter& reply, std::vector<Counts>& shards) {
        Counts& all = shards[0];
        for (size_t i = 1; i < shards.size(); ++i) {
          for (size_t db = 0; db < all.size(); ++db) all[db].add(shards[i][db]);
        }
        reply.array(all.size() * kCountsMembers);
        for (const KeyCounts& of : all) {
          for (const uint64_t count :
               {of.keys, of.volatile_keys, of.sampled_ttls, of.sampled_ttl_ms}) {
            reply.integer(static_cast<int64_t>(count));
          }
        }
      });
}

// Replaces this node's key counts by those of the cluster, leaving out unreachable nodes.
void with_keys_of_cluster(DispatchEnv& env, ShardStats shards,
                          std::move_only_function<void(ShardStats)> done) {
  Request request;  // Its only argument has static storage.
  request.spec = env.commands().find("info");
  request.args = {&request.spec->name, 1};
  GatheredRequest::start(
      env, request, GatheredRequest::Missing::leave_out,
      [shards = std::move(shards), done = std::move(done)](const runtime::Status&,
                                                           const GatheredReply& reply) mutable {
        const std::vector<uint64_t>& sums = reply.sums();
        shards.databases.clear();
        for (size_t i = 0; i + kCountsMembers <= sums.size(); i += kCountsMembers) {
          shards.databases.push_back({sums[i], sums[i + 1], sums[i + 2], sums[i + 3]});
        }
        done(std::move(shards));
      });
}

void info_command(CommandContext& context) {
  if (context.slots != nullptr) return reply_key_counts(context);
  const Args args = context.args.subspan(1);
  const bool is_sentinel =
      context.client != nullptr && context.env.is_sentinel_for(*context.client);
  std::vector<std::string> names(args.begin(), args.end());
  const KeysOf keys = asks_for_section(names, "Keyspace") ? KeysOf::cluster : KeysOf::node;
  // A script may be unable to wait for other nodes.
  const bool with_other_streams = asks_for_section(names, "Replication") &&
                                  context.client != nullptr && context.client->id != 0;
  auto gather = [&engine = engine_of(context), keys, is_sentinel, names = std::move(names),
                 finish = std::make_shared<Finish>(context.defer())](const OtherStreams& others) {
    gather_node_stats(engine, keys, [is_sentinel, names, others, finish](NodeStats stats) {
      stats.for_sentinels = is_sentinel;
      stats.other_streams = others;
      (*finish)([&](ReplyWriter& to) { to.verbatim("txt", info_text(stats, names)); });
    });
  };
  if (with_other_streams) {
    fetch_other_streams(engine_of(context), std::move(gather));
  } else {
    gather({});
  }
}

// ---- the table's entries

constexpr HistoryEntry kInfoHistory[] = {
    {"7.0.0", "Several sections can be named."},
};

constexpr CommandSpec kInfoCommands[] = {
    CommandSpec("info", -1, kLoading | kStale | command_flag::kConstantTime, {}, &info_command,
                "section?*", "1.0.0", "O(1)",
                "Reports the server's state and counters, section by section.",
                {.categories = acl_category::kDangerous,
                 .tips = kInfoTips,
                 .history = kInfoHistory,
                 .gather = Gather::sums}),
};

}  // namespace

void gather_node_stats(ShardEngine& engine, KeysOf keys, std::function<void(NodeStats)> done) {
  auto finish = [&engine, done = std::move(done)](ShardStats all) {
    const ServerControl& control = engine.control();
    done({control.info(), control.memory(), control.cpu(), control.connections(), control.loading(),
          control.dump(), std::move(all), engine.commands(), engine.settings(),
          engine.cluster().view(), readiness_of(engine), engine.loop().clock().wall_ms(),
          is_in_cluster_mode(engine), engine.availability().loading(), control.credentials()});
  };
  engine.on_every_shard<ShardStats>(
      shard_stats,
      [&engine, keys, finish = std::move(finish)](std::vector<ShardStats> shards) {
        for (size_t i = 1; i < shards.size(); ++i) shards[0].add(shards[i]);
        if (!engine.clustered() || keys == KeysOf::node) return finish(std::move(shards[0]));
        with_keys_of_cluster(engine, std::move(shards[0]), finish);
      },
      ShardEnv::Shows::statistics);
}

std::vector<LongWork> long_work(const NodeStats& stats) {
  const LoadingStats& loading = stats.keys_loading;
  const coordinator::ClusterStats& cluster = stats.shards.cluster;
  std::vector<LongWork> all{
      {"loading",
       "bytes",
       {loading.began_ms != 0, loading.loaded_bytes, loading.all_bytes,
        stats.now_ms - std::min(stats.now_ms, loading.began_ms)}},
      {"following", "bytes", stats.shards.following.receiving},
      {"moving", "slots", cluster.moving},
      {"catching_up", "slots", cluster.catching_up},
      {"repair", "slots", cluster.repair},
  };
  std::erase_if(all, [](const LongWork& work) { return !work.progress.running; });
  return all;
}

void register_info_commands(CommandTable& table) {
  table.add(command_group::kServer, 0, kInfoCommands);
}

}  // namespace quorate::redis
