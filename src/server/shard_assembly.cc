#include "quorate/server/shard_assembly.h"

#include <cstdint>
#include <utility>

#include "quorate/acl/access_control.h"
#include "quorate/acl/acl_key_patterns.h"
#include "quorate/acl/acl_users.h"
#include "quorate/cluster/data_format.h"
#include "quorate/commands/admin/sentinel.h"
#include "quorate/dispatch/colocation/key_mover.h"
#include "quorate/dispatch/colocation/rule_changes.h"
#include "quorate/dispatch/colocation/spanning_writes.h"
#include "quorate/dispatch/listeners/key_waits.h"
#include "quorate/dispatch/listeners/peer_key_waits.h"
#include "quorate/dispatch/listeners/redirect_targets.h"
#include "quorate/dispatch/listeners/subscriptions.h"
#include "quorate/dispatch/listeners/tracking.h"
#include "quorate/dispatch/listeners/tracking_feed.h"
#include "quorate/dispatch/messages/outbox.h"
#include "quorate/dispatch/messages/turn_effects.h"
#include "quorate/dispatch/notifications/key_events.h"
#include "quorate/dispatch/routing/batch_order.h"
#include "quorate/dispatch/routing/node_requests.h"
#include "quorate/dispatch/routing/shared_definitions.h"
#include "quorate/dispatch/routing/slot_requests.h"
#include "quorate/dispatch/transactions/transaction_participant.h"
#include "quorate/engine/database_move.h"
#include "quorate/profiling/command_times.h"
#include "quorate/psync/master/change_feeds.h"
#include "quorate/psync/master/change_sources.h"
#include "quorate/psync/master/replication_stream.h"
#include "quorate/psync/master/stream_requests.h"
#include "quorate/regions/shard_regions.h"
#include "quorate/runtime/log.h"
#include "quorate/runtime/stream_relay.h"
#include "quorate/scripts/function_libraries.h"
#include "quorate/scripts/script_library.h"
#include "quorate/search/shard_search.h"
#include "quorate/session/request_drain.h"
#include "quorate/session/session_table.h"
#include "quorate/snapshot/snapshot_participant.h"
#include "quorate/storage/store/memory/store_compression.h"

#include "server/tombstone_backpressure.h"

namespace quorate::server {
namespace {

using redis::ShardEngine;

// Constructs a service and registers it with the engine.
template <class Service, class... Arguments>
void make_service(std::unique_ptr<Service>& owner, Service*& entry, Arguments&&... arguments) {
  owner = std::make_unique<Service>(std::forward<Arguments>(arguments)...);
  entry = owner.get();
}

redis::ShardRegions& regions_of(ShardEngine& engine) { return *engine.regions(); }

}  // namespace

ShardAssembly::ShardAssembly(redis::ShardEngine::Parts parts, unsigned shard,
                             redis::EngineSettings settings)
    : engine_(parts, shard, std::move(settings)) {
  make_listeners();
  make_runner();
  make_sessions();
  tombstones_ = std::make_unique<TombstoneBackpressure>(parts.loop, engine_.store());

  apply_key_event_classes();
  times_->apply(engine_.settings());
  apply_users(nullptr, false);
  parts.loop.set_turn_end([this] { end_turn(); });
  constexpr uint64_t kSecondUs = 1'000'000;
  second_timer_ = parts.loop.start_timer(kSecondUs, kSecondUs, [this] { every_second(); });
  engine_.store().syncs().on_synced([this] { engine_.scheduler().release_waiters(); });
}

void ShardAssembly::make_listeners() {
  ShardEngine::DispatchServices& dispatch = engine_.dispatch_services();
  const auto tracking = engine_.sharded<&ShardEngine::tracking>();
  make_service(key_waits_, dispatch.key_waits, engine_.commands().types(),
               engine_.scheduler().keys(), engine_.loop());
  make_service(subscriptions_, dispatch.subscriptions, engine_,
               engine_.sharded<&ShardEngine::subscriptions>());
  make_service(outbox_, dispatch.outbox, engine_, engine_.sharded<&ShardEngine::outbox>());
  const auto to_regions = [this](const redis::PubsubMessage& message) {
    const bool is_shard_channel = message.topic() == redis::Topic::shard_channel;
    if (regions_ != nullptr) regions_->publish(is_shard_channel, message.channel, message.text);
  };
  make_service(effects_, dispatch.effects, engine_, *subscriptions_, *outbox_, to_regions);
  key_events_ = std::make_unique<redis::KeyEvents>(engine_, *subscriptions_, *effects_);
  make_service(tracking_feed_, dispatch.tracking_feed, engine_, tracking);
  make_service(redirect_targets_, engine_.services().redirect_targets, engine_, tracking);
  make_service(tracking_, dispatch.tracking, engine_,
               engine_.sharded<&ShardEngine::tracking_feed>(), *redirect_targets_);
}

void ShardAssembly::make_runner() {
  ShardEngine::Services& services = engine_.services();
  ShardEngine::DispatchServices& dispatch = engine_.dispatch_services();
  make_service(users_, services.users, engine_.commands());
  make_service(access_, services.access, engine_, *users_, engine_.sharded<&ShardEngine::access>());
  make_service(scripts_, services.scripts, engine_.control().info().redis_version,
               engine_.random());
  make_service(times_, services.times, engine_, scripts_->client());
  make_service(functions_, services.functions, *scripts_, *times_);
  make_service(runner_, dispatch.runner, engine_, *times_, *key_events_,
               static_cast<Notifier&>(*this));
  make_service(batch_order_, dispatch.batch_order);
  make_service(spanning_writes_, services.spanning_writes, engine_.statistics());
  make_service(key_mover_, services.key_mover, engine_,
               [this] { return rule_changes_->sync_members(); });
  make_service(rule_changes_, services.rule_changes, engine_, *key_mover_,
               engine_.sharded<&ShardEngine::rule_changes>(),
               [this] { return redis::drain_for_new_rules(engine_, *sessions_); });
  automatic_rules_ =
      std::make_unique<redis::AutomaticRules>(engine_, *spanning_writes_, *rule_changes_);
}

void ShardAssembly::make_sessions() {
  ShardEngine::Services& services = engine_.services();
  make_service(change_feeds_, services.change_feeds, engine_);
  make_service(
      snapshots_, services.snapshots, engine_, engine_.sharded<&ShardEngine::snapshots>(),
      [this](bool paused) { sessions_->pause().set_by_snapshot(paused); },
      [this](const object::Key& key) { change_feeds_->note_details(key); },
      [this](const auto& node) { return change_feeds_->flush(node); });
  if (engine_.shard() == 0) {
    make_service(outgoing_, services.outgoing, engine_,
                 engine_.sharded<&ShardEngine::change_feeds>(), *functions_, *snapshots_,
                 engine_.sharded<&ShardEngine::sessions>());
  }
  make_service(relay_, services.relay, engine_.loop(), sizeof(redis::Session));
  make_service(sessions_, services.sessions, engine_, [this](uint64_t client_id) {
    engine_.handle(0).post([client_id](ShardEngine& first) { first.outgoing().left(client_id); });
  });
  engine_.set_clients(*sessions_);
  make_service(search_, services.search,
               redis::ShardSearch::Parts{engine_, *users_, *sessions_,
                                         engine_.sharded<&ShardEngine::search>()});
}

ShardAssembly::~ShardAssembly() { engine_.cancel_waiting_work(); }

void ShardAssembly::serve_peers(coordinator::ShardCluster& cluster,
                                redis::LinkConnector connector) {
  engine_.set_shard_cluster(&cluster);
  cluster::PeerCalls& calls = cluster.calls();
  cluster.terms().set_observer(*effects_);
  outbox_->serve_peers(*subscriptions_, engine_.sharded<&ShardEngine::tracking>());
  sessions_->serve_peers(calls);
  redis::serve_slot_requests(engine_, calls);
  redis::serve_node_requests(engine_, calls);
  redis::serve_shared_definitions(engine_, calls);
  redis::serve_stream_requests(engine_, engine_.sharded<&ShardEngine::outgoing>(), calls);
  tracking_feed_->serve(calls);
  redirect_targets_->serve(calls);
  change_feeds_->serve(calls);
  snapshots_->serve(calls);
  rule_changes_->serve(calls);
  make_service(peer_key_waits_, engine_.dispatch_services().peer_key_waits, engine_, *key_waits_,
               calls);
  make_service(participant_, engine_.dispatch_services().participant, engine_);
  participant_->serve(calls);
  cluster.before_handover([this] { return participant_->before_handover(); });
  make_service(regions_, engine_.services().regions, engine_,
               redis::ShardRegions::Parts{*key_events_, *sessions_, engine_.sharded<&regions_of>()},
               std::move(connector));
  merged_samples_ = std::make_unique<redis::MergedSamples>(engine_, *sessions_);
}

// ---- views and settings

void ShardAssembly::set_cluster(std::shared_ptr<const redis::ClusterReplies> cluster) {
  const auto before = engine_.exchange_cluster(std::move(cluster));
  has_view_ = true;
  const cluster::ClusterView& view = engine_.cluster().view();
  if (before != nullptr) redis::publish_master_switch(engine_, *subscriptions_, before->view());
  const bool was_alone = before == nullptr || before->view().alone();
  // The waiting requests of a node that was removed would run on what is left of its keys.
  if (!was_alone && view.alone() && view.yet_to_join()) sessions_->close_all();
  engine_.availability().read_view();
  tombstones_->follow(view);
  storage::StoreCompression(engine_.store())
      .set_saves_dictionary_keys(view.data_format() >= cluster::kSharedCacheFormat);
  apply_databases(view.databases());
  sessions_->follow_rules(cluster::Colocation::of(view.definitions()),
                          before != nullptr && !before->view().yet_to_join());
  // On a replica only the master may remove elements.
  if (engine_.role().apply_view()) engine_.loop().post([this] { sessions_->fail_blocking_pops(); });
  engine_.availability().update();
  functions_->take(view.function_libraries());
  sessions_->pause().follow(view);
  search_->take(view.search_indexes());
  apply_users(&view, was_alone && !view.alone());
  // This node may gain slots, and tombstones are kept from now on until it has them.
  if (before != nullptr && (was_alone || (!before->view().is_moving() &&
                                          before->view().ring_digest() != view.ring_digest()))) {
    engine_.store().core().absent_keys().note_unknown_removals(engine_.store().now_ms());
  }
  if (outgoing_ != nullptr) outgoing_->cluster_changed();
  // This is posted because the ShardCluster gets the view only after this call.
  if (engine_.shard_cluster() != nullptr) engine_.loop().post([this] { follow_view(); });
}

void ShardAssembly::apply(const redis::EngineSettings& settings) {
  engine_.set_settings(settings);
  apply_key_event_classes();
  tracking_->forget_surplus();
  times_->apply(settings);
  apply_users(has_view_ ? &engine_.cluster().view() : nullptr, false);
  for (const auto& [id, session] : *sessions_) session->update_limits();
  if (regions_ != nullptr) regions_->settings_changed();
}

void ShardAssembly::apply_key_event_classes() {
  key_events_->apply(engine_.settings().key_event_classes);
  runner_->set_observed(key_events_->observes_commands());
}

void ShardAssembly::apply_users(const cluster::ClusterView* view, bool reauthenticate) {
  const auto texts = view == nullptr ? nullptr : view->users();
  if (!users_->take(texts, engine_.settings().password)) return;
  storage::StoreCompression(engine_.store())
      .set_key_patterns(redis::key_patterns_of(users_->all()));
  sessions_->refresh_users(reauthenticate);
}

void ShardAssembly::apply_databases(const cluster::DatabaseMap& databases) {
  if (databases == engine_.databases()) return;
  if (databases.size() > engine_.settings().databases) {
    spdlog::critical(
        "SWAPDB has swapped more databases than there are: no client is served before "
        "a start with 'databases' at least {}",
        databases.size());
    return engine_.availability().refuse_data();
  }
  sessions_->run_parsed_requests();  // Their keys were computed with the old map.
  const redis::DatabaseMove move(engine_.exchange_databases(databases), databases,
                                 engine_.placement());
  for (const auto& [id, session] : *sessions_) session->swap_databases(move);
}

// Moves every wait for a key to the node that leads the key under the new view, and updates the
// other services that depend on the shard's cluster.
void ShardAssembly::follow_view() {
  outbox_->follow_view();  // Clients can subscribe while the node loads.
  const auto& view = engine_.shard_cluster()->view();
  if (view == nullptr) return;  // The node is still starting.
  participant_->check_branches();
  effects_->report_progress(redis::TurnEffects::Report::all);
  tracking_feed_->follow_view(*view);
  peer_key_waits_->follow(*view);
  sessions_->reroute_blocking_pops();
  if (change_feeds_->sources != nullptr) change_feeds_->sources->cluster_changed();
  check_colocation();
}

void ShardAssembly::check_colocation() {
  coordinator::ShardCluster* const cluster = engine_.shard_cluster();
  if (!has_view_ || (cluster != nullptr && cluster->view() == nullptr)) return;
  rule_changes_->check();
  automatic_rules_->check();
}

// ---- turns

uint64_t ShardAssembly::waiting_tombstone_bytes() const { return tombstones_->waiting_bytes(); }

// The replies are sent last, because they acknowledge what the journal has received.
void ShardAssembly::end_turn() {
  sessions_->run_turn();
  tracking_feed_->end_turn();
  const bool recovered = !engine_.availability().recovering();
  if (recovered) {
    if (search_->has_work()) search_->run_slice();
    if (auto* const cluster = engine_.shard_cluster())
      cluster->set_builds_indexes(search_->is_building());
    effects_->release();
    outbox_->flush();
    engine_.commit_turn();
    effects_->end_turn();
    sessions_->pause().check_backlog(tombstones_->pauses_writers());
    if (regions_ != nullptr) regions_->end_turn();
  }
  if (outbox_->flush()) engine_.shard_cluster()->calls().flush();
  sessions_->flush();
  engine_.conditions().end_turn();
  if (recovered && search_->has_work()) engine_.loop().post([] {});  // continues in another turn
  relay_->end_turn();
}

void ShardAssembly::every_second() {
  sessions_->check_timeouts();
  effects_->report_progress(redis::TurnEffects::Report::changes);
  batch_order_->forget_idle();
  engine_.statistics().sample_rates();
  spanning_writes_->each_second();
  refusals_.each_second(engine_);
  check_colocation();
  if (merged_samples_ != nullptr) merged_samples_->recompute();
  // A key that other nodes filled while this one was down arrives by anti-entropy, which wakes no
  // blocked client. So all of them retry from time to time.
  constexpr unsigned kWakeEveryS = 5;
  if (++seconds_ % kWakeEveryS != 0 || !engine_.clustered() || key_waits_->waiters() == 0) return;
  key_waits_->wake_all();
  key_waits_->serve();
}

void ShardAssembly::run_observed(redis::CommandContext& context) { key_events_->run(context); }

void ShardAssembly::publish_events(const redis::Request& request) {
  if (key_events_->pending()) key_events_->notify(*request.spec, request.args);
}

void ShardAssembly::discard_events() { key_events_->discard(); }

}  // namespace quorate::server
