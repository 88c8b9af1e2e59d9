// ShardEngine: runs commands on one shard, for its own connections and for those of other shards.
//
// It joins the command table, the shard's coordinator and the connections of one loop, and ends
// each turn: journal first, then what other shards wait for, then the replies. Everything a command
// may ask beyond its keys (all shards, the control thread, statistics) is reached through it.
// Thread: the shard's; on_every_shard() and settings arrive through the loop. See ARCHITECTURE.md.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/coordinator/locks/shard_coordinator.h"
#include "quorate/coordinator/shard_cluster.h"
#include "quorate/dispatch/engine/client_state.h"
#include "quorate/dispatch/engine/cluster_replies.h"
#include "quorate/dispatch/engine/command_context.h"
#include "quorate/dispatch/engine/engine_settings.h"
#include "quorate/dispatch/engine/engine_statistics.h"
#include "quorate/dispatch/engine/master_link_stats.h"
#include "quorate/dispatch/engine/request.h"
#include "quorate/dispatch/engine/server_control.h"
#include "quorate/object/context_token.h"
#include "quorate/protocol/table/command.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/runtime/loop.h"
#include "quorate/runtime/random.h"
#include "quorate/runtime/stream.h"

namespace quorate::redis {

class AclLog;
class AclUsers;
class ChangeFeeds;
class ClusterLock;
class CommandTimes;
class FunctionLibraries;
class RemoteKeys;
class TransactionParticipant;
class KeyEvents;
class KeyWaits;
class ReplicationStream;
class PeerKeyWaits;
class ScriptLibrary;
class Session;
class Subscriptions;
class Tracking;
class TrackingFeed;
class TurnInput;

class ShardEngine {
 public:
  struct Parts {
    runtime::Loop& loop;
    runtime::Random& random;
    coordinator::ShardCoordinator& coordinator;
    const CommandTable& commands;
    ServerControl& control;
  };

  ShardEngine(Parts parts, unsigned shard, EngineSettings settings);
  ~ShardEngine();
  ShardEngine(const ShardEngine&) = delete;
  ShardEngine& operator=(const ShardEngine&) = delete;

  // All engines of the process, in order of their shards. Before the first connection.
  void connect(std::vector<ShardEngine*> engines) { engines_ = std::move(engines); }

  // Before the first connection; outlives this.
  void set_shard_cluster(coordinator::ShardCluster* cluster);
  coordinator::ShardCluster* shard_cluster() { return shard_cluster_; }
  // Whether other nodes have a say in what happens here.
  bool clustered() const { return shard_cluster_ != nullptr && !shard_cluster_->alone(); }

  void open_session(std::unique_ptr<runtime::Stream> stream, uint64_t client_id,
                    InternalClient internal_client = InternalClient::no);
  // All but one that waits for the end of the process.
  void close_sessions();
  // Takes no more requests. `done` follows when all that came are answered and no operation of
  // another node holds anything here, or after a second.
  void finish(runtime::Task done);
  void end_if_finished();
  // The node will stop in so many seconds. Tells the clients that follow which other nodes to go
  // to; returns how many they are.
  size_t send_clients_away(uint64_t seconds);
  void apply(const EngineSettings& settings);

  // The cluster as it is from now on. Comes for the first time before the first connection.
  void set_cluster(std::shared_ptr<const ClusterReplies> cluster);
  // Whether the client has come to where it looks for a Sentinel.
  bool is_sentinel_for(const ClientState& client) const;
  const ClusterReplies& cluster() const { return *cluster_; }
  // Where databases are stored that clients select.
  const cluster::DatabaseMap& databases() const { return databases_; }
  // While a client loads the data of another server others are told so; 0: none does.
  void set_loader(uint64_t client_id) {
    loader_ = client_id;
    note_refusal();
    keep_keys();
  }
  // Whether the cluster replicates a Redis, and takes no writes of clients.
  bool follows() const { return follows_; }
  bool is_read_only() const { return follows_ && settings_.read_only_replica; }
  // Of the node that follows it, on shard 0; they outlive this.
  void set_following(const MasterLinkStats* stats) { following_ = stats; }
  MasterLinkStats following() const {
    return following_ == nullptr ? MasterLinkStats() : *following_;
  }
  // Recovery changes the store between turns, which leave it alone. Then there is no loader until
  // one is set.
  void begin_recovery() {
    recovering_ = true;
    set_loader(UINT64_MAX);
  }
  void end_recovery() { recovering_ = false; }
  bool loading() const { return yet_to_join_ || fenced_ || loader_ != 0; }
  // Whether the client is told so instead. A node that has yet to join answers what needs no data.
  // So does every node during a load, except to the internal client that follows a master.
  bool refuses_as_loading(const CommandSpec& spec, uint64_t client_id, bool follower) const {
    if (!loading() || loader_ == client_id) return false;
    const bool no_data = yet_to_join_ || recovering_ || (fenced_ && !follower);
    return (loader_ != 0 && !spec.has(command_flag::kLoading)) || (no_data && spec.uses_data());
  }
  // A script runs for long: few commands are served. `killer`: the one that ends it; empty: none
  // does any more.
  void set_busy(std::string_view killer) {
    killer_ = killer;
    note_refusal();
  }
  std::string_view killer() const { return killer_; }
  // Whether some commands are refused that others than their clients could have run.
  bool refuses_some() const { return refuses_some_; }
  // Whether clients shall take this for a cluster.
  bool is_cluster() const { return control_.info().cluster_enabled || !cluster_->view().alone(); }

  // Runs the command at once. REQUIRES: a keyless command, or coordinator().ready(request.keys).
  void run(const Request& request, OutputBuffer& out, ClientState* client,
           std::function<Finish()> make_deferred);
  // Around what calls run() several times: blocked clients and others hear of it all at the end.
  void begin_running() { ++running_; }
  void end_running(const Request& request);

  // Calls `work` on every shard's thread and `done` here with the results in order of the shards,
  // after what each has written may be answered for.
  template <class Result>
  void on_every_shard(std::function<Result(ShardEngine&)> work,
                      std::function<void(std::vector<Result>)> done);
  // The same for work that ends later: it calls the continuation it is given, on its own shard.
  template <class Result>
  using Continuation = std::move_only_function<void(Result)>;
  template <class Result>
  void on_every_shard_async(const std::function<void(ShardEngine&, Continuation<Result>)>& work,
                            std::function<void(std::vector<Result>)> done);

  // CLIENT PAUSE, on this shard. While one lasts another can make it longer and stricter only.
  void pause_clients(uint64_t until_ms, bool only_writes);
  void unpause_clients();
  // Whether it waits for that, or for disks, to go on.
  bool is_held(const Session& session) const;
  size_t held_clients() const { return held_sessions_.size(); }
  // By CLIENT PAUSE, which may last long.
  bool is_paused(const Session& session) const {
    return paused_ != Held::nothing && is_held(session);
  }

  // Calls `task` once, unless the engine ends before.
  void run_after(uint64_t delay_us, runtime::Task task);
  // What CONFIG RESETSTAT resets, here.
  void reset_statistics();

  unsigned shard() const { return shard_; }
  size_t shards() const { return engines_.size(); }
  ShardEngine& engine(unsigned shard) { return *engines_[shard]; }
  ShardEngine& engine_of(uint16_t slot) { return *engines_[coordinator_.shard_of(slot)]; }
  runtime::Loop& loop() { return loop_; }
  runtime::Random& random() { return random_; }
  coordinator::ShardCoordinator& coordinator() { return coordinator_; }
  const coordinator::ShardCoordinator& coordinator() const { return coordinator_; }
  KeyWaits& key_waits() { return *key_waits_; }
  KeyEvents& key_events() { return *key_events_; }
  AclUsers& users() { return *users_; }
  AclLog& acl_log() { return *acl_log_; }  // of the process: shard 0's
  ScriptLibrary& scripts() { return *scripts_; }
  FunctionLibraries& functions() { return *functions_; }
  Subscriptions& subscriptions() { return *subscriptions_; }
  Tracking& tracking() { return *tracking_; }
  TrackingFeed& tracking_feed() { return *tracking_feed_; }
  // REQUIRES: shard_cluster() is not null.
  PeerKeyWaits& peer_key_waits() { return *peer_key_waits_; }
  TransactionParticipant& participant() { return *participant_; }
  ChangeFeeds& change_feeds() { return *change_feeds_; }
  // What servers get that replicate this node. REQUIRES: this is shard 0's.
  ReplicationStream& outgoing() { return *outgoing_; }
  const ReplicationStream& outgoing() const { return *outgoing_; }
  storage::ShardStore& store() { return coordinator_.store(); }
  const CommandTable& commands() const { return commands_; }
  ServerControl& control() { return control_; }
  const EngineSettings& settings() const { return settings_; }
  EngineStatistics& statistics() { return statistics_; }
  CommandTimes& times() { return *times_; }
  // Bytes of replies to requests of other nodes that are not on their way yet; a BatchRun with some
  // may outlive the engine.
  const std::shared_ptr<size_t>& peer_reply_bytes() const { return peer_reply_bytes_; }
  // Null if the client has left, or is another shard's.
  const ClientState* client(uint64_t id) const;
  // A message that no request asked for. REQUIRES: client(id).
  void push(uint64_t id, std::string_view message);
  const boost::unordered_flat_map<uint64_t, std::shared_ptr<Session>>& sessions() const {
    return sessions_;
  }
  uint64_t hash_seed() const { return hash_seed_; }
  // The i-th key of a command of a client that has selected what is stored as `db`. `indexes`: what
  // keys_of() found.
  object::Key key_at(const CommandSpec& spec, Args args, const KeyIndexes& indexes, size_t i,
                     uint16_t db) const {
    if (i == 1 && spec.second_database != nullptr) [[unlikely]] {
      const int64_t named = spec.second_database(args, databases_.shown(db));
      if (named >= 0 && named < static_cast<int64_t>(settings_.databases)) {
        db = static_cast<uint16_t>(databases_.stored(named));
      }
    }
    return object::Key::of(args[indexes[i]], db, hash_seed_);
  }
  // What contexts are sealed with, the same on all nodes of the cluster.
  void set_cluster_key(uint64_t key) { context_seal_ = object::ContextSeal(key); }
  const object::ContextSeal& context_seal() const { return context_seal_; }

 private:
  friend class Session;

  // `anew`: they are those of a cluster that this node did not belong to when its clients came.
  void take_users(bool anew = false);
  void take_databases(const cluster::DatabaseMap& databases);
  void note_refusal() { refuses_some_ = loading() || !killer_.empty() || is_read_only(); }
  // The Redis that is repeated says itself what expires and what is evicted.
  void keep_keys() {
    store().keep_all(follows_ || (loader_ != 0 && !recovering_));
    store().hide_due(follows_);
  }
  void clear(EngineStatistics& statistics) const;
  void end_turn();
  void end_turn_of_store();
  void watch_backlog();
  void set_backlogged(unsigned shard, bool on);
  void close_idle_sessions();
  void look_for_waiters();
  void follow_waits();
  void end_waits();
  void measure_rates();
  bool refuses(const Request& request, ReplyWriter& reply);
  void note_request_for_role(const Request& request);
  void update_role();
  // A command has changed keys that have listeners.
  void tell_of_changes(const Request& request);
  // For sessions.
  TurnInput& turn_input() { return *turn_input_; }
  // While a shard's checkpoint lags behind, or clients are paused, a session that comes to such a
  // command waits with all behind it; others go on.
  bool holds(bool writes) const { return held_ != Held::nothing && (held_ == Held::all || writes); }
  void hold(std::shared_ptr<Session> session) { held_sessions_.push_back(std::move(session)); }
  void forget_held(const Session& session);
  void update_held();
  void flush_at_turn_end(const std::shared_ptr<Session>& session);
  void forget(uint64_t client_id);

  runtime::Loop& loop_;
  runtime::Random& random_;
  coordinator::ShardCoordinator& coordinator_;
  const CommandTable& commands_;
  ServerControl& control_;
  coordinator::ShardCluster* shard_cluster_ = nullptr;
  unsigned shard_;
  uint64_t hash_seed_;
  object::ContextSeal context_seal_{0};
  EngineSettings settings_;
  EngineStatistics statistics_;
  std::shared_ptr<size_t> peer_reply_bytes_ = std::make_shared<size_t>();
  std::shared_ptr<const ClusterReplies> cluster_;
  cluster::DatabaseMap databases_;
  bool yet_to_join_ = false;  // as it says
  bool fenced_ = false;       // ClusterView::load()
  uint64_t loader_ = 0;
  bool recovering_ = false;
  bool follows_ = false;
  // Whether a client may have written here since the cluster last began to follow a master.
  bool written_ = true;
  bool role_sees_requests_ = false;  // as a replica, and from a promotion until the first write
  const MasterLinkStats* following_ = nullptr;
  std::string_view killer_;
  bool refuses_some_ = false;  // for one of these
  uint64_t commands_a_second_ago_ = 0, input_a_second_ago_ = 0, output_a_second_ago_ = 0;
  std::vector<ShardEngine*> engines_;
  std::unique_ptr<AclUsers> users_;
  std::unique_ptr<AclLog> acl_log_;
  std::unique_ptr<CommandTimes> times_;
  std::unique_ptr<TurnInput> turn_input_;
  std::unique_ptr<KeyWaits> key_waits_;
  std::unique_ptr<PeerKeyWaits> peer_key_waits_;
  std::unique_ptr<TransactionParticipant> participant_;
  std::unique_ptr<ScriptLibrary> scripts_;
  std::unique_ptr<FunctionLibraries> functions_;
  std::unique_ptr<Subscriptions> subscriptions_;
  std::unique_ptr<KeyEvents> key_events_;
  std::unique_ptr<Tracking> tracking_;
  std::unique_ptr<TrackingFeed> tracking_feed_;
  std::unique_ptr<ChangeFeeds> change_feeds_;
  std::unique_ptr<ReplicationStream> outgoing_;
  unsigned running_ = 0;  // commands, one within the other
  boost::unordered_flat_map<uint64_t, std::shared_ptr<Session>> sessions_;
  std::vector<std::shared_ptr<Session>> to_flush_, flushing_;
  std::vector<bool> backlogged_;  // by shard
  enum class Held : uint8_t { nothing, writes, all };
  Held held_ = Held::nothing, paused_ = Held::nothing;
  std::unique_ptr<runtime::Timer> pause_end_;
  uint64_t paused_until_ms_ = 0;
  std::vector<std::shared_ptr<Session>> held_sessions_;
  runtime::Task finished_;
  std::unique_ptr<runtime::Timer> finish_end_;
  bool journal_failing_ = false;
  unsigned seconds_ = 0;
  std::unique_ptr<runtime::Timer> second_;
  std::unique_ptr<runtime::Timer> retry_;
  boost::unordered_flat_map<uint64_t, std::unique_ptr<runtime::Timer>> delayed_;
  uint64_t next_delayed_ = 0;
};

template <class Result>
void ShardEngine::on_every_shard(std::function<Result(ShardEngine&)> work,
                                 std::function<void(std::vector<Result>)> done) {
  on_every_shard_async<Result>(
      [work = std::move(work)](ShardEngine& engine, Continuation<Result> finish) {
        finish(work(engine));
      },
      std::move(done));
}

template <class Result>
void ShardEngine::on_every_shard_async(
    const std::function<void(ShardEngine&, Continuation<Result>)>& work,
    std::function<void(std::vector<Result>)> done) {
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
    engine.loop_.post([this, &engine, gathering, work, i] {
      work(engine, [this, &engine, gathering, i](Result result) {
        engine.coordinator_.after_turn(loop_, [gathering, i, result = std::move(result)]() mutable {
          gathering->arrived(i, std::move(result));
        });
      });
    });
  }
}

}  // namespace quorate::redis
