// ShardEnv is the environment of all code that runs on a shard: its event loop, its store, the
// settings, the view of the cluster, and the way to the other shards and the control thread.
//
// It has none of the shard's services, such as subscriptions or sessions. A class gets those that
// it uses as arguments of its constructor.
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
#include <type_traits>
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

namespace quorate::redis {

template <class Result>
using Continuation = std::move_only_function<void(Result)>;

class ShardEnv {
 public:
  // All of these must outlive this object.
  struct Parts {
    runtime::Loop& loop;
    runtime::Random& random;
    coordinator::ShardScheduler& scheduler;
    const CommandTable& commands;
    ServerControl& control;
  };

  ShardEnv(const ShardEnv&) = delete;
  ShardEnv& operator=(const ShardEnv&) = delete;

  // ---- for the owner

  // Sets all shards of the process, in their order, before the first connection.
  void connect(std::vector<ShardEnv*> shards) { shards_ = std::move(shards); }
  void set_clients(ConnectedClients& clients) { clients_ = &clients; }
  // REQUIRES: there is no connection yet, and `cluster` outlives this object.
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
  size_t shards() const { return shards_.size(); }
  // A task gets the same view of the other shard as its sender has of this one.
  template <class Env>
  ShardHandle<Env> handle(this const Env& self, unsigned shard) {
    const ShardEnv& own = self;
    ShardEnv& target = *own.shards_[shard];
    return {static_cast<Env&>(target), target.loop_, &target == &own};
  }
  auto handle_of(this const auto& self, uint16_t slot) {
    return self.handle(self.scheduler().shard_of(slot));
  }
  runtime::Loop& loop() { return loop_; }
  runtime::Random& random() { return random_; }
  coordinator::ShardScheduler& scheduler() { return scheduler_; }
  const coordinator::ShardScheduler& scheduler() const { return scheduler_; }
  storage::ShardStore& store() { return scheduler_.store(); }
  const CommandTable& commands() const { return commands_; }
  ServerControl& control() { return control_; }
  ConnectedClients& clients() { return *clients_; }
  const EngineSettings& settings() const { return settings_; }
  EngineStatistics& statistics() { return statistics_; }
  // Resets the counters of the shard, the store and the key space (CONFIG RESETSTAT).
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
  // Calls `task` once after the delay, unless this object is destroyed first.
  void run_after(uint64_t delay_us, runtime::Task task);
  // Calls `work` on every shard's thread, and then `done` on this one with the results in the order
  // of the shards. Another shard returns a result that shows data only when its writes may be
  // acknowledged.
  enum class Shows : uint8_t { data, statistics };
  template <class Env, class Result>
  using AsyncWork = std::type_identity_t<std::function<void(Env&, Continuation<Result>)>>;
  template <class Result, class Env>
  void on_every_shard(this Env& self, std::type_identity_t<std::function<Result(Env&)>> work,
                      std::function<void(std::vector<Result>)> done, Shows shows = Shows::data);
  // The same for work that ends later. It must call the continuation on its own shard.
  template <class Result, class Env>
  void on_every_shard_async(this Env& self, const AsyncWork<Env, Result>& work,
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
  // because a BatchRun that has such replies may outlive this object.
  const std::shared_ptr<size_t>& peer_reply_bytes() const { return peer_reply_bytes_; }

  // The number of cluster-wide flushes that this shard has begun and not finished.
  unsigned& flushes_in_flight() { return flushes_in_flight_; }

  // ---- keys

  // Maps the database numbers that clients select to those under which keys are stored (SWAPDB).
  const cluster::DatabaseMap& databases() const { return databases_; }
  uint64_t hash_seed() const { return hash_seed_; }
  KeyPlacement& placement() { return placement_; }
  const KeyPlacement& placement() const { return placement_; }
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

 protected:
  ShardEnv(Parts parts, unsigned shard, EngineSettings settings);
  ~ShardEnv() = default;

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
  std::vector<ShardEnv*> shards_;
  ConnectedClients* clients_ = nullptr;
  unsigned flushes_in_flight_ = 0;
  bool journal_failing_ = false, has_unsyncable_changes_ = false;
  std::unique_ptr<runtime::Timer> journal_retry_;
  boost::unordered_flat_map<uint64_t, std::unique_ptr<runtime::Timer>> delayed_;
  uint64_t next_delayed_ = 0;
  TurnConditions conditions_{loop_};
  runtime::AsyncSet coroutines_;
};

template <class Result, class Env>
void ShardEnv::on_every_shard(this Env& self,
                              std::type_identity_t<std::function<Result(Env&)>> work,
                              std::function<void(std::vector<Result>)> done, Shows shows) {
  self.template on_every_shard_async<Result>(
      [work = std::move(work)](Env& env, Continuation<Result> finish) { finish(work(env)); },
      std::move(done), shows);
}

template <class Result, class Env>
void ShardEnv::on_every_shard_async(this Env& self, const AsyncWork<Env, Result>& work,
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
      Gathering{std::vector<Result>(self.shards()), self.shards(), std::move(done)});
  for (unsigned i = 0; i < self.shards(); ++i) {
    if (i == self.shard()) {
      work(self, [gathering, i](Result result) { gathering->arrived(i, std::move(result)); });
      continue;
    }
    self.handle(i).post([&origin = self.loop(), gathering, work, i, shows](Env& env) {
      work(env, [&origin, &env, gathering, i, shows](Result result) {
        runtime::Task arrive = [gathering, i, result = std::move(result)]() mutable {
          gathering->arrived(i, std::move(result));
        };
        if (shows == Shows::statistics) return origin.post(std::move(arrive));
        env.scheduler().after_turn(origin, std::move(arrive));
      });
    });
  }
}

}  // namespace quorate::redis
