// ScriptRun: one call of a script, from EVAL to its reply, or of a function, from FCALL.
//
// The script runs on one shard, with the commands that it calls. A script may use keys that it has
// not declared. One that is not at hand, because it lives on another shard or an operation holds
// it, makes the script wait: the run then holds all slots of the process (SlotLock) until it has
// ended, and commands run where their keys are (Operation). If the script had changed nothing yet
// it begins anew, so that it sees one state of all keys; the next time it holds them from the
// beginning. A script that runs for longer than busy-reply-threshold holds all slots, too, and
// gives the shard time for SCRIPT KILL; other clients are told -BUSY.
//
// In a cluster the run holds the declared keys, on any nodes (ClusterLock), and that
// of each other key from when it is used. Scripts that use such keys take turns, or two of them
// could wait for each other. Which ones do nobody knows beforehand: a script that is new takes its
// turn before it changes anything.
//
// In a transaction the run uses what that holds (Request::hold). Where a caller cannot wait a key
// that is not at hand is an error. Thread: the shard's. Source: Redis 7.2 script.c, eval.c.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string_view>
#include <tuple>
#include <vector>

#include "quorate/coordinator/locks/slot_lock.h"
#include "quorate/dispatch/engine/client_state.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/routing/request_copies.h"
#include "quorate/dispatch/scripts/lua_state.h"
#include "quorate/dispatch/scripts/script_library.h"
#include "quorate/dispatch/transactions/cluster_lock.h"
#include "quorate/protocol/resp/output_buffer.h"

namespace quorate::redis {

class ScriptRun final : public ScriptServer, public std::enable_shared_from_this<ScriptRun> {
 public:
  enum class Caller : uint8_t { waits, cannot_wait };
  using Ended = std::move_only_function<void(std::string_view reply)>;

  // Arguments of a call, from this one on: the number of keys, the keys, others.
  static constexpr size_t kKeyCount = 2;

  ScriptRun(ShardEngine& engine, std::shared_ptr<Script> script, Caller caller);
  ~ScriptRun() override;
  ScriptRun(const ScriptRun&) = delete;
  ScriptRun& operator=(const ScriptRun&) = delete;

  // Runs the script. True: it has ended. False: wait() must follow before the request's views end.
  // `read_only`: it may not write.
  bool start(const Request& request, bool read_only);
  // REQUIRES: it has ended.
  std::string_view reply() const { return reply_.view(); }
  // Calls `ended` on the thread of `receiver` when the script has ended and its changes may be
  // answered for.
  void wait(runtime::Executor& receiver, Ended ended);

  // Ends the script if it has changed nothing; false if it has.
  bool kill();
  const Script& script() const { return *script_; }
  Args command() const { return request_.args; }
  uint64_t began_us() const { return began_us_; }

 private:
  using DeclaredKey = std::tuple<uint16_t, uint16_t, uint64_t>;  // slot, database, hash

  enum class Wait : uint8_t {
    none,
    answer,  // of a command on this shard
    keys,    // that are elsewhere: call_
    time,
  };

  // ScriptServer
  void call(lua_State* lua) override;
  void set_protocol(int protocol) override { protocol_ = protocol; }
  const char* check_permission(lua_State* lua) override;
  const char* look() override;

  void begin();
  bool run();
  void drop_thread();
  void write_reply();
  void go_on();
  void proceed();
  void replied(std::string_view reply);
  bool must_hold() const;
  bool needs_turn() const;
  void hold();
  void hold_all();
  void hold_in_cluster();
  void call_elsewhere();
  void ask_all_nodes();
  void run_slice();
  uint64_t busy_after_us() const { return engine_.settings().busy_reply_threshold_ms * 1000; }
  void finish();
  void begin_anew();
  void answer(std::string_view reply);
  void set_busy(bool on);

  const char* take_arguments(lua_State* lua);
  const char* refusal(const CommandSpec* spec) const;
  const char* bring_keys(const CommandSpec& spec);
  bool is_declared(const object::Key& key) const;
  bool is_at_hand(const object::Key& key) const;
  bool is_careful(const CommandSpec& spec) const;
  bool must_hold_for(const CommandSpec& spec) const;
  void note_reach(const object::Key& key);
  Request request_for(const CommandSpec& spec) const;
  void run_call(const CommandSpec& spec);
  Finish defer();

  ShardEngine& engine_;
  const std::shared_ptr<Script> script_;
  const std::shared_ptr<LuaState> lua_;
  const bool may_wait_;
  bool is_held_ = false;  // by the transaction
  bool read_only_ = false;
  Request request_;                    // views the caller's, or copies_
  RequestCopies copies_;               // made when the script waits
  std::vector<DeclaredKey> declared_;  // sorted; only in a cluster
  std::unique_ptr<LuaState::Thread> thread_;
  int keys_ = LUA_NOREF, arguments_ = LUA_NOREF;  // KEYS and ARGV while the script waits
  std::shared_ptr<coordinator::SlotLock> hold_;   // on a lone node
  std::shared_ptr<ClusterLock> cluster_lock_;
  bool has_turn_ = false;
  bool roams_ = false;  // has used keys that do not live with the declared ones
  unsigned tries_left_ = 10;
  Wait wait_ = Wait::none;
  uint64_t calls_ = 0;
  bool changed_ = false;  // something that cannot be taken back
  bool wrote_ = false;    // at least tried to
  bool ended_ = false;
  const char* killed_ = nullptr;  // why
  uint64_t began_us_ = 0, slice_end_us_ = 0;
  bool busy_ = false;  // others are told so

  // Of the call under way.
  std::vector<std::string_view> args_;
  std::vector<object::Key> call_keys_;
  uint16_t db_ = 0;  // as it is shown
  int protocol_ = 2;
  bool calling_ = false;
  RequestCopies call_;
  std::string_view call_reply_;  // as the script goes on

  OutputBuffer reply_;  // of the call, in the end of the script
  runtime::Executor* receiver_ = nullptr;
  Ended on_end_;
};

}  // namespace quorate::redis
