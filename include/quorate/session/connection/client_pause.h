// ClientPause makes the sessions of one shard wait: for CLIENT PAUSE, while a snapshot fixes its
// point in time, for a query that concurrent writes would starve, and for backpressure.
//
// A cluster stores a CLIENT PAUSE with the definitions that its nodes share, such as ACL users
// (StoredPause). A node that starts or returns fetches those before it runs a command on data
// (definition_refresh.h).
//
// Backpressure applies while the checkpoint of any shard lags behind its journal, or while a shard
// without a disk waits for the sweep of its tombstones. It pauses writes on all shards, because any
// session may write to the lagging one. A session that reaches a paused command waits with all its
// later requests; other sessions go on. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/engine/request.h"
#include "quorate/engine/sharded.h"
#include "quorate/runtime/loop.h"
#include "quorate/session/connection/connection.h"

namespace quorate::redis {

class FunctionLibraries;
class ScriptLibrary;

// A CLIENT PAUSE as the cluster stores it: like a configuration directive (TextKind::directive),
// under a name that no real directive has.
struct StoredPause {
  static constexpr const char* kName = "client-pause";

  uint64_t until_ms = 0;
  bool only_writes = true;

  // An empty or malformed text is a pause that has ended.
  static StoredPause parse(std::string_view text);
  std::string text() const;
};

class ClientPause {
 public:
  // A node appends this argument to a CLIENT PAUSE that it forwards, if the receiver is not to wait
  // for the writes in flight.
  static constexpr std::string_view kWithoutDrain = "NOWAIT";
  // Nodes send `CLIENT PAUSE QUERY <id> <1 or 0>` for set_by_query().
  static constexpr std::string_view kByQuery = "QUERY";
  static constexpr uint64_t kQueryPauseUs = 2'000'000;

  // `ended` is called at the end of each CLIENT PAUSE.
  ClientPause(ShardEnv& env, ScriptLibrary& scripts, const FunctionLibraries& functions,
              Sharded<ClientPause> all, runtime::Task ended)
      : env_(env), scripts_(scripts), functions_(functions), all_(all), ended_(std::move(ended)) {}

  // CLIENT PAUSE. A second pause can only make the current one longer and stricter.
  void begin(uint64_t until_ms, bool only_writes);
  void end();
  bool is_by_command() const { return by_command_ != Scope::nothing; }
  uint64_t remaining_ms() const;  // REQUIRES: is_by_command().
  // Begins or ends the pause if the cluster's StoredPause has changed. Call it with each new view.
  void follow(const cluster::ClusterView& view);
  // Whether the latest cluster view contains a StoredPause, even one that has ended.
  bool is_stored() const { return !stored_.value.empty(); }
  // Pauses all commands while a snapshot fixes its point in time.
  void set_by_snapshot(bool paused);
  // Pauses the writes on all shards for the query with this id, for at most kQueryPauseUs. It does
  // not wait for other shards or nodes, nor for the writes in flight.
  enum class Reach : uint8_t { node, cluster };
  void set_by_query(int64_t query, bool paused, Reach reach);
  // Tells all shards when this shard begins or ceases to need backpressure. It is called in every
  // pass of the event loop.
  void check_backlog(bool waits_for_sweep);

  // Whether a command must wait now.
  bool applies_to(bool writes) const {
    return paused_ != Scope::nothing && (paused_ == Scope::all || writes);
  }
  // Whether the command may run although applies_to() is true for it.
  bool exempts(const Request& request) const;
  // Blocks the connection until the pause ends, or shrinks from all commands to writes only.
  void hold(Connection& connection);
  // Posts `task` when the pause ends, or shrinks from all commands to writes only.
  void when_relaxed(runtime::Task task) { tasks_.push_back(std::move(task)); }
  void remove(const Connection& connection);
  size_t waiting_sessions() const { return waiting_.size(); }

 private:
  enum class Scope : uint8_t { nothing, writes, all };

  void set_shard_by_query(int64_t query, bool paused);
  void set_backlogged(unsigned shard, bool on);
  void update();

  ShardEnv& env_;
  ScriptLibrary& scripts_;
  const FunctionLibraries& functions_;
  const Sharded<ClientPause> all_;
  runtime::Task ended_;
  Scope paused_ = Scope::nothing;      // for any reason
  Scope by_command_ = Scope::nothing;  // by CLIENT PAUSE
  bool by_snapshot_ = false;
  std::set<int64_t> by_queries_;
  cluster::Setting stored_;   // as of the last view
  bool is_restored_ = false;  // This node knows the pause only from the StoredPause.
  uint64_t until_ms_ = 0;
  std::unique_ptr<runtime::Timer> end_timer_;
  std::vector<bool> backlogged_;  // by shard
  std::vector<std::shared_ptr<Connection>> waiting_;
  std::vector<runtime::Task> tasks_;
};

}  // namespace quorate::redis
