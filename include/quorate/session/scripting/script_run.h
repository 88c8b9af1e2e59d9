// ScriptRun is one execution of a script or function, from EVAL or FCALL to the reply.
//
// The script runs on one shard, together with the commands that it calls. It may use keys that it
// has not declared. Unless the shard has all keys to itself, the script first runs without locks,
// as a Speculation. That is undone if the script needs a key of another shard or node, a locked key
// or all keys, or if it runs for long. It then starts again as a distributed transaction.
//
// On a lone node that transaction locks all slots of the process (SlotLock), and its commands run
// on the owners of their keys (LockedCommands). In a cluster it locks the declared keys on their
// nodes (TransactionCoordinator), and each other key when it is first used. Two scripts with
// undeclared keys could deadlock, so they run one at a time, under a cluster-wide script lock. Once
// a script has needed keys of another shard, its later runs lock from the start, unless their first
// key has a hash tag.
//
// A long script yields regularly, so that SCRIPT KILL can run. Once it exceeds
// busy-reply-threshold, other clients get -BUSY.
//
// Within MULTI the run uses the transaction's locks (Request::transaction), or is part of its
// Speculation. If the caller cannot wait, a key that is not available on this shard is an error.
// Thread: the shard's. Source: Redis 7.2 script.c, eval.c.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "quorate/dispatch/colocation/spanning_writes.h"
#include "quorate/dispatch/listeners/monitor.h"
#include "quorate/dispatch/messages/decision_effects.h"
#include "quorate/dispatch/routing/request_copies.h"
#include "quorate/dispatch/routing/speculation.h"
#include "quorate/dispatch/transactions/transaction_driver.h"
#include "quorate/engine/client_state.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/protocol/resp/output_buffer.h"
#include "quorate/runtime/async.h"
#include "quorate/scripts/lua_state.h"
#include "quorate/scripts/script_library.h"

namespace quorate::redis {

class AccessControl;
class CommandTimes;
class KeyMover;
class ScriptLibrary;
class SpanningWrites;

class ScriptRun final : public ScriptServer {
 public:
  enum class Caller : uint8_t {
    waits,
    waits_without_keys,  // The declared keys have not been admitted in this turn.
    cannot_wait,
  };
  using Ended = std::move_only_function<void(std::string_view reply)>;

  // The index of `numkeys` in the arguments. The keys and the other arguments follow it.
  static constexpr size_t kKeyCount = 2;

  struct Parts {
    ScriptLibrary& scripts;
    CommandTimes& times;
    AccessControl& access;
    KeyMover& key_mover;
    SpanningWrites& spanning_writes;
  };

  ScriptRun(DispatchEnv& env, const Parts& parts, std::shared_ptr<Script> script, Caller caller);
  ~ScriptRun() override;
  ScriptRun(const ScriptRun&) = delete;
  ScriptRun& operator=(const ScriptRun&) = delete;

  // Runs the script, and returns true if it has ended. Otherwise wait() must be called while the
  // request's views are still valid. With `read_only` the script may not write.
  bool start(const Request& request, bool read_only);
  // REQUIRES: the script has ended.
  std::string_view reply() const { return reply_.view(); }
  // Continues the run, and calls `ended` on the thread of `receiver` when the script has ended and
  // its changes may be acknowledged.
  static void wait(std::unique_ptr<ScriptRun> run, runtime::Executor& receiver, Ended ended);

  // Makes the script fail at its next poll(), for SCRIPT KILL. Returns false, and does nothing, if
  // the script has already written or published.
  bool kill();
  const Script& script() const { return *script_; }
  Args command() const { return request_.args; }
  uint64_t began_us() const { return began_us_; }

 private:
  using DeclaredKey = std::tuple<uint16_t, uint16_t, uint64_t>;  // slot, database, hash

  enum class State : uint8_t {
    runnable,
    awaits_reply,  // A command on this shard has deferred its reply.
    awaits_keys,   // The script needs locks, or a key of another shard or node.
    awaits_slice,
    ended,
  };
  enum class Effects : uint8_t {
    none,
    prepared,  // It has written or published, but an abort undoes that.
    irrevocable,
  };

  // ScriptServer
  void call(lua_State* lua) override;
  void set_protocol(int protocol) override { protocol_ = protocol; }
  const char* check_permission(lua_State* lua) override;
  const char* poll() override;

  void begin();
  bool run();
  bool speculate();
  bool run_within(Speculation& speculation);
  bool needs_speculation() const;
  void drop_thread();
  void write_error(std::string_view error);
  bool prevent_retry();
  bool may_wait() const { return caller_ != Caller::cannot_wait; }
  bool has_locks() const { return locked_by_caller_ || driver_.is_locked(); }
  bool has_all_slots() const { return driver_.is_locked() && transaction_ == nullptr; }
  bool is_irrevocable() const { return effects_ == Effects::irrevocable; }
  void note(Effects effects) { effects_ = std::max(effects_, effects); }
  bool has_tag() const { return !request_.keys.empty() && is_tagged(request_.keys[0]); }
  Script::Reach& reach() const { return has_tag() ? script_->reach_with_tag : script_->reach; }
  bool must_lock_first() const;
  bool needs_script_lock() const;
  bool call_leaves_shard() const;
  uint64_t busy_after_us() const { return env_.settings().busy_reply_threshold_ms * 1000; }
  void set_busy(bool on);

  static runtime::Async<void> send_reply(std::unique_ptr<ScriptRun> run,
                                         runtime::Executor* receiver, Ended ended);
  runtime::Async<std::string> run_and_commit();
  runtime::Async<runtime::Status> run_to_end();
  runtime::Async<runtime::Status> lock();
  runtime::Async<void> start_over();
  runtime::Async<std::string> call_elsewhere();
  runtime::Async<std::string> deferred_reply();
  runtime::Async<void> await_slice();

  bool is_declared(const object::Key& key) const;
  bool is_available(const object::Key& key);
  bool is_available_without_lock(const object::Key& key);
  bool meets_moving_keys(const CommandSpec& spec);
  void wait_for_call(const Request& call);
  bool must_lock_for(const CommandSpec& spec) const;
  bool is_slow_to_undo(const Request& call) const;
  void note_reach(const object::Key& key);
  Request request_for(const CommandSpec& spec) const;
  void run_call(const Request& request);
  Finish defer();

  DispatchEnv& env_;
  const Parts parts_;
  const std::shared_ptr<Script> script_;
  const std::shared_ptr<LuaState> lua_;
  const Caller caller_;
  Speculation* speculation_ = nullptr;  // while the script runs within one
  std::optional<RequestReceipt> receipt_;
  ScriptCalls monitored_calls_;
  bool locked_by_caller_ = false;  // by the enclosing transaction
  bool read_only_ = false;
  Request request_;                    // views the caller's, or copies_
  RequestCopies copies_;               // made when the script waits
  std::vector<DeclaredKey> declared_;  // sorted; only in a cluster
  std::unique_ptr<LuaState::Thread> thread_;
  int keys_ = LUA_NOREF, arguments_ = LUA_NOREF;  // KEYS and ARGV while the script waits
  // The position in the change log at which the script began. It is set only if the script has run
  // without locks and then had to wait. The changes since that position join its transaction.
  std::optional<uint64_t> unlocked_since_;
  TransactionDriver driver_{env_};
  const std::shared_ptr<TransactionCoordinator>& transaction_ = driver_.two_phase();
  ScriptKeys used_keys_;
  bool has_script_lock_ = false;
  bool uses_undeclared_ = false;  // It has used keys outside the slots of its declared keys.
  State state_ = State::runnable;
  Effects effects_ = Effects::none;
  const char* killed_ = nullptr;  // the error, once it is killed
  uint64_t began_us_ = 0, slice_end_us_ = 0;
  bool busy_ = false;  // Other clients get -BUSY.

  // These describe the command that the script is calling.
  std::vector<std::string_view> args_;
  std::vector<object::Key> call_keys_;
  uint16_t db_ = 0;  // the number that clients see
  int protocol_ = 2;
  std::optional<runtime::Future<std::string>> deferred_reply_;
  RequestCopies call_;
  std::string_view call_reply_;  // the reply with which the script resumes

  OutputBuffer reply_;  // of the current call, and finally of the script
};

}  // namespace quorate::redis
