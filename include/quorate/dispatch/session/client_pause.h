// ClientPause makes the sessions of one shard wait: for CLIENT PAUSE, for the barrier of a
// snapshot, and for backpressure.
//
// Backpressure applies while the checkpoint of any shard lags behind its journal. It pauses writes
// on all shards, because any session may write to the lagging one. A session that reaches a paused
// command waits with all its later requests; other sessions go on. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

#include "quorate/runtime/loop.h"

namespace quorate::redis {

class Session;
class ShardEngine;

class ClientPause {
 public:
  explicit ClientPause(ShardEngine& engine) : engine_(engine) {}

  // CLIENT PAUSE. A second pause can only make the current one longer and stricter.
  void begin(uint64_t until_ms, bool only_writes);
  void end();
  // Pauses all commands while the barrier of a snapshot lasts.
  void set_by_snapshot(bool paused);
  // Notifies all shards if this shard's backlog has begun or ended. It is called in every turn.
  void check_backlog();

  // Whether a command must wait now.
  bool applies_to(bool writes) const {
    return paused_ != Scope::nothing && (paused_ == Scope::all || writes);
  }
  // Keeps the session until the pause is relaxed, and then calls its unblock().
  void add(std::shared_ptr<Session> session);
  void remove(const Session& session);
  bool is_waiting(const Session& session) const;
  size_t waiting_sessions() const { return waiting_.size(); }
  // Whether the session waits during a CLIENT PAUSE, which may last much longer than backpressure.
  bool waits_for_client_pause(const Session& session) const {
    return by_command_ != Scope::nothing && is_waiting(session);
  }

 private:
  enum class Scope : uint8_t { nothing, writes, all };

  void set_backlogged(unsigned shard, bool on);
  void update();

  ShardEngine& engine_;
  Scope paused_ = Scope::nothing;      // for any reason
  Scope by_command_ = Scope::nothing;  // by CLIENT PAUSE
  bool by_snapshot_ = false;
  uint64_t until_ms_ = 0;
  std::unique_ptr<runtime::Timer> end_timer_;
  std::vector<bool> backlogged_;  // by shard
  std::vector<std::shared_ptr<Session>> waiting_;
};

}  // namespace quorate::redis
