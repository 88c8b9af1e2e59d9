// ClientPause makes the sessions of one shard wait: for CLIENT PAUSE, for the barrier of a
// snapshot, for a query that writes would starve, and for backpressure.
//
// A cluster stores a CLIENT PAUSE among its shared definitions (StoredPause). A node that starts or
// returns fetches those before it runs a command on data (definition_refresh.h).
//
// Backpressure applies while the checkpoint of any shard lags behind its journal, or while a shard
// without a disk waits for the sweep of its tombstones. It pauses writes on all shards, because any
// session may write to the lagging one. A session that reaches a paused command waits with all its
// later requests; other sessions go on. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/engine/request.h"
#include "quorate/runtime/loop.h"

namespace quorate::redis {

class Session;
class ShardEngine;

// A CLIENT PAUSE as a text of TextKind::directive. No directive has its name.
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
  static constexpr uint64_t kDrainTimeoutUs = 5'000'000;
  // The last argument of a CLIENT PAUSE from another node that does not wait for drain().
  static constexpr std::string_view kWithoutDrain = "NOWAIT";
  // Nodes send `CLIENT PAUSE QUERY <id> <1 or 0>` for set_by_query().
  static constexpr std::string_view kByQuery = "QUERY";
  static constexpr uint64_t kQueryPauseUs = 2'000'000;

  explicit ClientPause(ShardEngine& engine) : engine_(engine) {}

  // CLIENT PAUSE. A second pause can only make the current one longer and stricter.
  void begin(uint64_t until_ms, bool only_writes);
  void end();
  bool is_by_command() const { return by_command_ != Scope::nothing; }
  uint64_t remaining_ms() const;  // REQUIRES: is_by_command().
  // Calls `done` with true when the writes that began before the CLIENT PAUSE have their replies,
  // or when the pause ends. After kDrainTimeoutUs it calls it with false. It may be called at once.
  void drain(std::move_only_function<void(bool drained)> done);
  // Begins or ends the pause if the cluster's StoredPause has changed. Call it with each new view.
  void follow(const cluster::ClusterView& view);
  // Whether the last view has a StoredPause, even if that has ended.
  bool is_stored() const { return !stored_.value.empty(); }
  // Pauses all commands while the barrier of a snapshot lasts.
  void set_by_snapshot(bool paused);
  // Pauses the writes on all shards for the query with this id, for at most kQueryPauseUs. It does
  // not wait for other shards or nodes, nor for the writes in flight.
  enum class Reach : uint8_t { node, cluster };
  void set_by_query(int64_t query, bool paused, Reach reach);
  // Notifies all shards if this shard's backlog has begun or ended. It is called in every turn.
  void check_backlog(bool waits_for_sweep);
  // Completes the drains that have nothing left to wait for. It is called in every turn.
  void check_drains() {
    if (!drains_.empty()) [[unlikely]]
      complete_drains();
  }

  // Whether a command must wait now.
  bool applies_to(bool writes) const {
    return paused_ != Scope::nothing && (paused_ == Scope::all || writes);
  }
  // Whether the command may run although applies_to() is true for it.
  bool exempts(const Request& request) const;
  // Keeps the session until the pause is relaxed, and then calls its unblock().
  void add(std::shared_ptr<Session> session);
  // Posts `task` when the pause is relaxed.
  void when_relaxed(runtime::Task task) { tasks_.push_back(std::move(task)); }
  void remove(const Session& session);
  bool is_waiting(const Session& session) const;
  size_t waiting_sessions() const { return waiting_.size(); }
  // Whether the session waits during a CLIENT PAUSE, which may last much longer than backpressure.
  bool waits_for_client_pause(const Session& session) const {
    return by_command_ != Scope::nothing && is_waiting(session);
  }

 private:
  enum class Scope : uint8_t { nothing, writes, all };

  struct Writer {
    std::weak_ptr<Session> session;
    uint64_t replies_end = 0;  // ReplyQueue::completed_count() once its pending replies have left
  };
  struct Drain {
    std::vector<Writer> writers;
    uint64_t deadline_us = 0;
    std::move_only_function<void(bool drained)> done;
  };

  bool has_finished(const Writer& writer) const;
  void complete_drains();
  void set_shard_by_query(int64_t query, bool paused);
  void set_backlogged(unsigned shard, bool on);
  void update();

  ShardEngine& engine_;
  Scope paused_ = Scope::nothing;      // for any reason
  Scope by_command_ = Scope::nothing;  // by CLIENT PAUSE
  bool by_snapshot_ = false;
  std::set<int64_t> by_queries_;
  cluster::Setting stored_;   // as of the last view
  bool is_restored_ = false;  // This node knows the pause only from the StoredPause.
  uint64_t until_ms_ = 0;
  std::unique_ptr<runtime::Timer> end_timer_;
  std::vector<bool> backlogged_;  // by shard
  std::vector<std::shared_ptr<Session>> waiting_;
  std::vector<runtime::Task> tasks_;
  std::list<Drain> drains_;
};

}  // namespace quorate::redis
