// ShardAssembly constructs, owns and connects everything that serves Redis commands on one shard:
// the ShardEngine, the sessions and the services. It gives each service the others that it uses.
//
// It is the only class that knows all of them. So it defines the order in which they end a turn and
// in which they receive new settings and views. The server, the simulator and the tests of commands
// all build their shards with it.
//
// Thread: the shard's, once its loop runs. The loop must not run after the assembly is destroyed.
#pragma once

#include <memory>

#include "quorate/dispatch/colocation/automatic_rules.h"
#include "quorate/dispatch/routing/command_runner.h"
#include "quorate/dispatch/routing/refusal_watch.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/regions/link_connector.h"
#include "quorate/types/time_series/merged_samples.h"

namespace quorate::server {

class TombstoneBackpressure;

class ShardAssembly final : private redis::CommandRunner::Notifier {
 public:
  ShardAssembly(redis::ShardEngine::Parts parts, unsigned shard, redis::EngineSettings settings);
  ~ShardAssembly() override;
  ShardAssembly(const ShardAssembly&) = delete;
  ShardAssembly& operator=(const ShardAssembly&) = delete;

  redis::ShardEngine& engine() { return engine_; }

  // Starts to serve the requests of other nodes and regions.
  // REQUIRES: there is no connection yet, and `cluster` outlives the assembly.
  void serve_peers(coordinator::ShardCluster& cluster, redis::LinkConnector connector);
  // Applies a new view of the cluster. The first view must be set before the first connection.
  void set_cluster(std::shared_ptr<const redis::ClusterReplies> cluster);
  void apply(const redis::EngineSettings& settings);
  // The size of the tombstones that wait for a failed member. Thread: any.
  uint64_t waiting_tombstone_bytes() const;

 private:
  // redis::CommandRunner::Notifier
  void run_observed(redis::CommandContext& context) override;
  void publish_events(const redis::Request& request) override;
  void discard_events() override;

  // The constructor calls these in this order.
  void make_listeners();
  void make_runner();
  void make_sessions();

  void end_turn();
  void every_second();
  void apply_key_event_classes();
  // `reauthenticate` is for the users of a cluster that the node has only just joined.
  void apply_users(const cluster::ClusterView* view, bool reauthenticate);
  void apply_databases(const cluster::DatabaseMap& databases);
  void follow_view();
  void check_colocation();

  // A member may use those before it in its destructor.
  redis::ShardEngine engine_;
  std::unique_ptr<redis::AclUsers> users_;
  std::unique_ptr<redis::AccessControl> access_;
  std::unique_ptr<redis::CommandTimes> times_;
  std::unique_ptr<redis::KeyWaits> key_waits_;
  std::unique_ptr<redis::PeerKeyWaits> peer_key_waits_;         // null before serve_peers()
  std::unique_ptr<redis::TransactionParticipant> participant_;  // null before serve_peers()
  std::unique_ptr<redis::ScriptLibrary> scripts_;
  std::unique_ptr<redis::FunctionLibraries> functions_;
  std::unique_ptr<redis::Subscriptions> subscriptions_;
  std::unique_ptr<redis::Outbox> outbox_;
  std::unique_ptr<redis::TurnEffects> effects_;
  std::unique_ptr<redis::KeyEvents> key_events_;
  std::unique_ptr<redis::Tracking> tracking_;
  std::unique_ptr<redis::TrackingFeed> tracking_feed_;
  std::unique_ptr<redis::RedirectTargets> redirect_targets_;
  std::unique_ptr<redis::ChangeFeeds> change_feeds_;
  std::unique_ptr<redis::ReplicationStream> outgoing_;  // null except on shard 0
  std::unique_ptr<redis::CommandRunner> runner_;
  std::unique_ptr<runtime::StreamRelay> relay_;
  std::unique_ptr<redis::SessionTable> sessions_;
  std::unique_ptr<redis::BatchOrder> batch_order_;
  std::unique_ptr<redis::SnapshotParticipant> snapshots_;
  std::unique_ptr<redis::ShardSearch> search_;
  std::unique_ptr<redis::ShardRegions> regions_;          // null before serve_peers()
  std::unique_ptr<redis::MergedSamples> merged_samples_;  // null before serve_peers()
  std::unique_ptr<redis::KeyMover> key_mover_;
  std::unique_ptr<redis::RuleChanges> rule_changes_;
  std::unique_ptr<redis::SpanningWrites> spanning_writes_;
  std::unique_ptr<TombstoneBackpressure> tombstones_;
  std::unique_ptr<redis::AutomaticRules> automatic_rules_;
  redis::RefusalWatch refusals_;
  bool has_view_ = false;
  unsigned seconds_ = 0;
  std::unique_ptr<runtime::Timer> second_timer_;
};

}  // namespace quorate::server
