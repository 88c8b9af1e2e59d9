// ShardEngine is the context in which commands run on one shard. A command reaches everything
// beyond its own keys through it: the event loop, the settings, the view of the cluster, the other
// shards, the control thread and the shard's services (scripts, subscriptions, sessions and so on).
//
// The services are defined above this folder. The engine only lets them find each other: it does
// not own or call them. server::ShardAssembly constructs and connects them.
//
// Thread: the shard's. Other shards are reachable only through a ShardHandle.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/coordinator/locks/shard_scheduler.h"
#include "quorate/coordinator/shard_cluster.h"
#include "quorate/engine/availability.h"
#include "quorate/engine/client_state.h"
#include "quorate/engine/cluster_replies.h"
#include "quorate/engine/command_context.h"
#include "quorate/engine/connected_clients.h"
#include "quorate/engine/engine_settings.h"
#include "quorate/engine/engine_statistics.h"
#include "quorate/engine/key_placement.h"
#include "quorate/engine/replication_role.h"
#include "quorate/engine/request.h"
#include "quorate/engine/server_control.h"
#include "quorate/engine/shard_handle.h"
#include "quorate/engine/turn_conditions.h"
#include "quorate/object/context_token.h"
#include "quorate/protocol/table/command.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/runtime/assert.h"
#include "quorate/runtime/async.h"
#include "quorate/runtime/connector.h"
#include "quorate/runtime/loop.h"
#include "quorate/runtime/random.h"
#include "quorate/runtime/stream.h"

namespace quorate::runtime {
class StreamRelay;
}

namespace quorate::redis {

class AclLog;
class AclUsers;
class BatchOrder;
class ChangeFeeds;
class TransactionCoordinator;
class CommandRunner;
class CommandTimes;
class FunctionLibraries;
class KeyEvents;
class KeyMover;
class KeyWaits;
class LabelIndex;
class Outbox;
class PeerKeyWaits;
class RedirectTargets;
class RemoteKeys;
class ReplicationStream;
class RuleChanges;
class ScriptLibrary;
class Session;
class SessionTable;
class ShardRegions;
class ShardSearch;
class SnapshotParticipant;
class SpanningWrites;
class Subscriptions;
class Tracking;
class TrackingFeed;
class TransactionParticipant;
class TurnEffects;

class ShardEngine {
 public:
  // All of these must outlive the engine.
  struct Parts {
    runtime::Loop& loop;
    runtime::Random& random;
    coordinator::ShardScheduler& scheduler;
    const CommandTable& commands;
    ServerControl& control;
  };
  struct Services {
    AclUsers* users = nullptr;
    AclLog* acl_log = nullptr;
    CommandTimes* times = nullptr;
    KeyWaits* key_waits = nullptr;
    ScriptLibrary* scripts = nullptr;
    FunctionLibraries* functions = nullptr;
    Subscriptions* subscriptions = nullptr;
    Outbox* outbox = nullptr;
    TurnEffects* effects = nullptr;
    KeyEvents* key_events = nullptr;
    Tracking* tracking = nullptr;
    TrackingFeed* tracking_feed = nullptr;
    RedirectTargets* redirect_targets = nullptr;
    ChangeFeeds* change_feeds = nullptr;
    ReplicationStream* outgoing = nullptr;  // null except on shard 0
    CommandRunner* runner = nullptr;
    BatchOrder* batch_order = nullptr;
    SessionTable* sessions = nullptr;
    ConnectedClients* clients = nullptr;
    SnapshotParticipant* snapshots = nullptr;
    KeyMover* key_mover = nullptr;
    RuleChanges* rule_changes = nullptr;
    SpanningWrites* spanning_writes = nullptr;
    ShardSearch* search = nullptr;
    runtime::StreamRelay* relay = nullptr;
    runtime::Connector* connector = nullptr;  // for MIGRATE, which is refused without it
    // These three are null without a shard_cluster().
    PeerKeyWaits* peer_key_waits = nullptr;
    TransactionParticipant* participant = nullptr;
    ShardRegions* regions = nullptr;
  };

  ShardEngine(Parts parts, unsigned shard, EngineSettings settings);
  ShardEngine(const ShardEngine&) = delete;
  ShardEngine& operator=(const ShardEngine&) = delete;

  // ---- for the owner of the engine

  // The owner fills these in before the first connection.
  Services& services() { return services_; }
  // Sets all engines of the process, in the order of their shards, before the first connection.
  void connect(std::vector<ShardEngine*> engines) { engines_ = std::move(engines); }
  // REQUIRES: there is no connection yet, and `cluster` outlives the engine.
  void set_shard_cluster(coordinator::ShardCluster* cluster) { shard_cluster_ = cluster; }
  void set_settings(const EngineSettings& settings);
  // Both return the previous value. The first view is set before the first connection.
  std::shared_ptr<const ClusterReplies> exchange_cluster(
      std::shared_ptr<const ClusterReplies> cluster) {
    return std::exchange(cluster_, std::move(cluster));
  }
  cluster::DatabaseMap exchange_databases(const cluster::DatabaseMap& databases) {
    return std::exchange(databases_, databases);
  }
  // Sets the key that seals causal contexts. It is the same on all nodes of the cluster.
  void set_cluster_key(uint64_t key) { context_seal_ = object::ContextSeal(key); }
  // Writes the changes of this turn to the journal and sends them to the replicas. If the journal
  // cannot be written, another turn is scheduled in which to retry.
  void commit_turn();
  // Destroys the coroutines and the tasks of run_after(), which may refer to the services.
  void cancel_waiting_work();

  // ---- the shard and its node

  unsigned shard() const { return shard_; }
  size_t shards() const { return engines_.size(); }
  ShardHandle engine(unsigned shard) const {
    ShardEngine& target = *engines_[shard];
    return {target, target.loop_, &target == this};
  }
  ShardHandle engine_of(uint16_t slot) const { return engine(scheduler_.shard_of(slot)); }
  runtime::Loop& loop() { return loop_; }
  runtime::Random& random() { return random_; }
  coordinator::ShardScheduler& scheduler() { return scheduler_; }
  const coordinator::ShardScheduler& scheduler() const { return scheduler_; }
  storage::ShardStore& store() { return scheduler_.store(); }
  const CommandTable& commands() const { return commands_; }
  ServerControl& control() { return control_; }
  const EngineSettings& settings() const { return settings_; }
  EngineStatistics& statistics() { return statistics_; }
  // Resets the counters of the engine, the store and the key space (CONFIG RESETSTAT).
  void reset_statistics();
  ReplicationRole& role() { return role_; }
  const ReplicationRole& role() const { return role_; }
  Availability& availability() { return availability_; }
  const Availability& availability() const { return availability_; }
  // Whether the client has connected to `sentinel-port`.
  bool is_sentinel_for(const ClientState& client) const;

  // Owns the coroutines of this shard that nothing awaits.
  runtime::AsyncSet& coroutines() { return coroutines_; }
  TurnConditions& conditions() { return conditions_; }
  // Ends when replies may show all changes that this shard has made so far.
  runtime::Async<void> await_commit();
  // Calls `task` once after the delay, unless the engine is destroyed first.
  void run_after(uint64_t delay_us, runtime::Task task);
  // Calls `work` on every shard's thread, and then `done` on this one with the results in the order
  // of the shards. Another shard returns a result that shows data only when its writes may be
  // acknowledged.
  enum class Shows : uint8_t { data, statistics };
  template <class Result>
  void on_every_shard(std::function<Result(ShardEngine&)> work,
                      std::function<void(std::vector<Result>)> done, Shows shows = Shows::data);
  // The same for work that ends later. It must call the continuation on its own shard.
  template <class Result>
  using Continuation = std::move_only_function<void(Result)>;
  template <class Result>
  void on_every_shard_async(const std::function<void(ShardEngine&, Continuation<Result>)>& work,
                            std::function<void(std::vector<Result>)> done,
                            Shows shows = Shows::data);

  // ---- the cluster

  // Returns null if this node can never have peers.
  coordinator::ShardCluster* shard_cluster() { return shard_cluster_; }
  // Whether the cluster has other nodes than this one.
  bool clustered() const { return shard_cluster_ != nullptr && !shard_cluster_->alone(); }
  // Whether the node presents itself to clients as a Redis Cluster.
  bool is_cluster() const {
    const ServerInfo& server = control_.info();
    return server.cluster_enabled || (!server.hides_cluster && !cluster_->view().alone());
  }
  // Whether the store is linked to another region, or configured to be.
  bool is_region() const {
    return !settings_.region.links.empty() || cluster_->view().regions().is_linked();
  }
  const ClusterReplies& cluster() const { return *cluster_; }
  const object::ContextSeal& context_seal() const { return context_seal_; }
  // Counts the bytes of replies to other nodes that have not been sent yet. The counter is shared
  // because a BatchRun that has such replies may outlive the engine.
  const std::shared_ptr<size_t>& peer_reply_bytes() const { return peer_reply_bytes_; }

  // The number of cluster-wide flushes that this shard has begun and not finished.
  unsigned& flushes_in_flight() { return flushes_in_flight_; }

  // ---- keys

  // Maps the database numbers that clients select to those under which keys are stored (SWAPDB).
  const cluster::DatabaseMap& databases() const { return databases_; }
  uint64_t hash_seed() const { return hash_seed_; }
  KeyPlacement& placement() { return placement_; }
  const KeyPlacement& placement() const { return placement_; }
  // The index of the labels of time series. It is null until the first query creates it.
  std::shared_ptr<LabelIndex>& label_index() { return label_index_; }
  // Returns the i-th key of a command. `indexes` is the result of keys_of(), and `db` is the stored
  // number of the selected database.
  object::Key key_at(const CommandSpec& spec, Args args, const KeyIndexes& indexes, size_t i,
                     uint16_t db) const {
    return placement_.key(args[indexes[i]], database_of_key(spec, args, i, db));
  }
  uint16_t database_of_key(const CommandSpec& spec, Args args, size_t i, uint16_t db) const {
    if (i == 1 && spec.second_database != nullptr) [[unlikely]] {
      const int64_t named = spec.second_database(args, databases_.shown(db));
      if (named >= 0 && named < static_cast<int64_t>(settings_.databases)) {
        db = static_cast<uint16_t>(databases_.stored(named));
      }
    }
    return db;
  }

  // ---- services

  CommandRunner& runner() { return *services_.runner; }
  BatchOrder& batch_order() { return *services_.batch_order; }
  SessionTable& sessions() { return *services_.sessions; }
  const SessionTable& sessions() const { return *services_.sessions; }
  // The sessions again, for code in the folders below them.
  ConnectedClients& clients() { return *services_.clients; }
  KeyWaits& key_waits() const { return *services_.key_waits; }
  KeyEvents& key_events() { return *services_.key_events; }
  AclUsers& users() { return *services_.users; }
  AclLog& acl_log() { return *services_.acl_log; }  // only that of shard 0 has entries
  ScriptLibrary& scripts() { return *services_.scripts; }
  FunctionLibraries& functions() { return *services_.functions; }
  Subscriptions& subscriptions() { return *services_.subscriptions; }
  Outbox& outbox() { return *services_.outbox; }
  TurnEffects& effects() { return *services_.effects; }
  Tracking& tracking() { return *services_.tracking; }
  TrackingFeed& tracking_feed() { return *services_.tracking_feed; }
  RedirectTargets& redirect_targets() { return *services_.redirect_targets; }
  CommandTimes& times() { return *services_.times; }
  ChangeFeeds& change_feeds() { return *services_.change_feeds; }
  SnapshotParticipant& snapshots() { return *services_.snapshots; }
  KeyMover& key_mover() { return *services_.key_mover; }
  RuleChanges& rule_changes() { return *services_.rule_changes; }
  SpanningWrites& spanning_writes() { return *services_.spanning_writes; }
  ShardSearch& search() { return *services_.search; }
  runtime::StreamRelay& relay() { return *services_.relay; }
  // REQUIRES, of both: shard_cluster() is not null.
  PeerKeyWaits& peer_key_waits() { return *services_.peer_key_waits; }
  TransactionParticipant& participant() { return *services_.participant; }
  // Returns null without a shard_cluster().
  ShardRegions* regions() { return services_.regions; }
  // The stream for Redis replicas of this node. REQUIRES: this is shard 0.
  ReplicationStream& outgoing() {
    QUORATE_ASSERT(shard_ == 0);
    return *services_.outgoing;
  }

 private:
  runtime::Loop& loop_;
  runtime::Random& random_;
  coordinator::ShardScheduler& scheduler_;
  const CommandTable& commands_;
  ServerControl& control_;
  coordinator::ShardCluster* shard_cluster_ = nullptr;
  unsigned shard_;
  uint64_t hash_seed_;
  KeyPlacement placement_{hash_seed_};
  object::ContextSeal context_seal_{0};
  EngineSettings settings_;
  EngineStatistics statistics_;
  std::shared_ptr<size_t> peer_reply_bytes_ = std::make_shared<size_t>();
  std::shared_ptr<const ClusterReplies> cluster_;
  cluster::DatabaseMap databases_;
  ReplicationRole role_{*this};
  Availability availability_{*this};
  std::vector<ShardEngine*> engines_;
  Services services_;
  unsigned flushes_in_flight_ = 0;
  bool journal_failing_ = false, has_unsyncable_changes_ = false;
  std::unique_ptr<runtime::Timer> journal_retry_;
  boost::unordered_flat_map<uint64_t, std::unique_ptr<runtime::Timer>> delayed_;
  uint64_t next_delayed_ = 0;
  std::shared_ptr<LabelIndex> label_index_;
  TurnConditions conditions_{loop_};
  runtime::AsyncSet coroutines_;
};

template <class Result>
void ShardEngine::on_every_shard(std::function<Result(ShardEngine&)> work,
                                 std::function<void(std::vector<Result>)> done, Shows shows) {
  on_every_shard_async<Result>(
      [work = std::move(work)](ShardEngine& engine, Continuation<Result> finish) {
        finish(work(engine));
      },
      std::move(done), shows);
}

template <class Result>
void ShardEngine::on_every_shard_async(
    const std::function<void(ShardEngine&, Continuation<Result>)>& work,
    std::function<void(std::vector<Result>)> done, Shows shows) {
  struct Gathering {
    std::vector<Result> results;
    size_t missing;
    std::function<void(std::vector<Result>)> done;
    void arrived(size_t shard, Result result) {
      results[shard] = std::move(result);
      if (--missing == 0) done(std::move(results));
    }
  };
  auto gathering = std::make_shared<Gathering>(
      Gathering{std::vector<Result>(engines_.size()), engines_.size(), std::move(done)});
  for (size_t i = 0; i < engines_.size(); ++i) {
    ShardEngine& engine = *engines_[i];
    if (&engine == this) {
      work(engine, [gathering, i](Result result) { gathering->arrived(i, std::move(result)); });
      continue;
    }
    engine.loop_.post([this, &engine, gathering, work, i, shows] {
      work(engine, [this, &engine, gathering, i, shows](Result result) {
        runtime::Task arrive = [gathering, i, result = std::move(result)]() mutable {
          gathering->arrived(i, std::move(result));
        };
        if (shows == Shows::statistics) return loop_.post(std::move(arrive));
        engine.scheduler_.after_turn(loop_, std::move(arrive));
      });
    });
  }
}

}  // namespace quorate::redis
