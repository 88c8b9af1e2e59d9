#include "quorate/session/scripting/script_run.h"

#include <algorithm>
#include <utility>

#include "quorate/acl/access_control.h"
#include "quorate/dispatch/colocation/key_mover.h"
#include "quorate/dispatch/routing/batch_run.h"
#include "quorate/dispatch/routing/command_runner.h"
#include "quorate/dispatch/routing/gathered_request.h"
#include "quorate/dispatch/routing/linked_keys.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/dispatch/routing/sort_script.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/object/counter.h"
#include "quorate/profiling/command_times.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/protocol/resp/reply_sink.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/scripts/lua_values.h"
#include "quorate/scripts/script_boundary.h"

#include "session/scripting/script_checks.h"

namespace quorate::redis {
namespace {

using runtime::Async;

// A long script yields to other work after each slice of this length.
constexpr uint64_t kSliceUs = 10'000;
// A script runs at most this long before it first yields. The limit bounds the work that is lost if
// a speculation is undone. In a cluster it also lets the shard renew its leases in time.
constexpr uint64_t kFirstSliceUs = 200'000;

constexpr const char* kKeyNotAvailable =
    "ERR the script uses a key of another thread or node, and cannot wait for it here: give the "
    "key the {hash tag} of the declared keys";
constexpr const char* kCannotWait = "ERR the script cannot wait for this command here";
constexpr const char* kTooLong =
    "ERR the script ran for longer than busy-reply-threshold, and cannot yield here";
constexpr const char* kNotRetried = "ERR the script has failed, and is not retried: ";
constexpr const char* kKilled = "ERR Script killed by user with SCRIPT KILL...";

}  // namespace

ScriptRun::ScriptRun(DispatchEnv& env, const Parts& parts, std::shared_ptr<Script> script,
                     Caller caller)
    : env_(env),
      parts_(parts),
      script_(std::move(script)),
      lua_(parts.scripts.lua()),
      caller_(caller) {}

ScriptRun::~ScriptRun() {
  if (busy_) parts_.scripts.set_busy(nullptr);  // The shard shuts down.
  drop_thread();
}

void ScriptRun::drop_thread() {
  if (thread_ != nullptr) lua_->end(std::move(thread_));
  for (int* const reference : {&keys_, &arguments_}) {
    lua_->forget(std::exchange(*reference, LUA_NOREF));
  }
}

// ---- running the script

bool ScriptRun::start(const Request& request, bool read_only) {
  request_ = request;
  receipt_ = env_.runner().receipt();
  read_only_ = read_only || script_->has(script_flag::kNoWrites);
  if (env_.clustered()) {
    for (const object::Key& key : request.keys) declared_.emplace_back(key.slot, key.db, key.hash);
    std::ranges::sort(declared_);
  }
  if (request.transaction != nullptr) {
    locked_by_caller_ = has_script_lock_ = true;
    driver_.join(*request.transaction);
  }
  if (Speculation* const enclosing = env_.runner().speculation()) {
    if (enclosing->is_abandoned() || !run_within(*enclosing)) {
      write_error(kKeyNotAvailable);  // The speculation is undone, so no client gets this.
    }
    return true;
  }
  if (may_wait() && !locked_by_caller_) {
    if (must_lock_first()) {
      state_ = State::awaits_keys;
      return false;
    }
    if (needs_speculation()) return speculate();
  }
  const uint64_t mark = env_.store().log().mark();
  begin();
  const bool has_ended = run();
  if (!has_ended && !has_locks()) unlocked_since_ = mark;
  return has_ended;
}

bool ScriptRun::must_lock_first() const {
  const auto will_leave_slot = [this] {
    return script_->reach == Script::Reach::any && !has_tag();
  };
  if (!env_.clustered()) return will_leave_slot();
  const cluster::ClusterView& view = *env_.shard_cluster()->view();
  const auto is_here = [&](const object::Key& key) {
    return env_.store().shape().owns(key.slot) && view.self_leads(key.slot);
  };
  const bool has_one_group = view.has_one_leader() && env_.shards() == 1;
  const bool will_leave_group = request_.db == 0 && !has_one_group && will_leave_slot();
  return caller_ == Caller::waits_without_keys || will_leave_group ||
         !std::ranges::all_of(request_.keys, is_here) || !view.are_in_one_group(request_.keys);
}

// Whether the script must first run speculatively: without locks, and such that it can be undone.
// In a cluster, a script in database 0 that declares no key does not, because it was not routed to
// any leader and so must lock every key that it uses anyway.
bool ScriptRun::needs_speculation() const {
  if (env_.clustered()) return !request_.keys.empty() || request_.db != 0;
  return env_.shards() > 1 || env_.placement().is_changing() ||
         !env_.scheduler().lock_table().idle();
}

bool ScriptRun::speculate() {
  Speculation speculation(env_, request_);
  run_within(speculation);
  if (speculation.end(request_)) return true;
  effects_ = Effects::none;
  state_ = State::awaits_keys;
  return false;
}

// Runs the script and returns true if it ends. If it would have to wait, abandons the speculation.
bool ScriptRun::run_within(Speculation& speculation) {
  speculation_ = &speculation;
  begin();
  const bool ended = run();
  speculation_ = nullptr;
  if (ended) return true;
  speculation.abandon();
  drop_thread();
  return false;
}

bool ScriptRun::needs_script_lock() const {
  return uses_undeclared_ || (request_.db == 0 && reach() != Script::Reach::declared);
}

void ScriptRun::begin() {
  state_ = State::runnable;
  db_ = env_.databases().shown(request_.db);
  protocol_ = 2;
  monitored_calls_.clear();
  began_us_ = parts_.times.now_us();
  const bool must_stay_responsive = (env_.clustered() && may_wait()) || speculation_ != nullptr;
  slice_end_us_ = began_us_ + (must_stay_responsive ? std::min(kFirstSliceUs, busy_after_us())
                                                    : busy_after_us());
  // Lua's heap limit grows with proto-max-bulk-len, so that scripts can handle the largest values.
  const auto bulk_bytes_max = static_cast<size_t>(env_.settings().bulk_bytes_max);
  lua_->heap().set_limit(std::max(LuaHeap::kDefaultLimitBytes, bulk_bytes_max));
  thread_ = lua_->begin(script_->function);
  const Args args = request_.args.subspan(kKeyCount + 1);
  // KEYS comes from the arguments and not from request_.keys, which may have a key that was added
  // only for routing.
  const auto key_count = object::parse_integer(request_.args[kKeyCount]).value_or(0);
  const Args keys = args.first(static_cast<size_t>(key_count)), others = args.subspan(keys.size());
  if (script_->is_function) {
    LuaState::push_array(thread_->lua, keys);
    LuaState::push_array(thread_->lua, others);
    return;
  }
  lua_->set_arguments("KEYS", keys);
  lua_->set_arguments("ARGV", others);
}

// Resumes the script, and returns whether it has ended.
bool ScriptRun::run() {
  if (keys_ != LUA_NOREF) {
    lua_->put_arguments("KEYS", std::exchange(keys_, LUA_NOREF));
    lua_->put_arguments("ARGV", std::exchange(arguments_, LUA_NOREF));
  }
  env_.runner().begin_running();
  if (transaction_ != nullptr) transaction_->begin_prepare(request_.origin);
  const bool ended = lua_->resume(*thread_, *this);
  if (transaction_ != nullptr) transaction_->end_prepare();
  const bool may_restart = transaction_ != nullptr && !locked_by_caller_;
  if ((ended && !may_restart) || has_all_slots()) monitored_calls_.show(env_.subscriptions());
  env_.runner().end_running(request_);
  if (!ended) {
    if (script_->is_function) return false;
    keys_ = lua_->take_arguments("KEYS");
    arguments_ = lua_->take_arguments("ARGV");
    return false;
  }
  reply_.clear();
  ReplyWriter reply(reply_, request_.protocol);
  if (effects_ != Effects::none) parts_.spanning_writes.note_script(request_, used_keys_);
  write_script_outcome(*lua_, *thread_, script_->name, protocol_, reply);
  if (transaction_ == nullptr) prevent_retry();
  parts_.times.took(request_, nullptr, parts_.times.now_us() - began_us_, 1, reply_.size());
  drop_thread();
  state_ = State::ended;
  return true;
}

void ScriptRun::write_error(std::string_view error) {
  reply_.clear();
  ReplyWriter(reply_, request_.protocol).error(error);
}

// If a script that has written or published returns an error such as -TRYAGAIN, this replaces it
// with -ERR and returns true. The cluster would otherwise retry the script, and repeat its effects.
bool ScriptRun::prevent_retry() {
  const bool asks = effects_ != Effects::none && asks_for_retry(code_in_reply(reply_.view()));
  if (!asks || !env_.clustered()) return false;
  write_error(kNotRetried + std::string(reason_of(reply_.view())));
  return true;
}

// ---- scripts that run long

const char* ScriptRun::poll() {
  if (killed_ == nullptr && parts_.times.now_us() >= slice_end_us_) {
    if (may_wait() || speculation_ != nullptr) {
      state_ = State::awaits_slice;
      lua_->leave();
    } else {
      killed_ = kTooLong;
    }
  }
  return killed_;
}

Async<void> ScriptRun::await_slice() {
  if (!busy_ && parts_.times.now_us() >= began_us_ + busy_after_us()) set_busy(true);
  co_await runtime::yield(env_.loop());
  slice_end_us_ = parts_.times.now_us() + kSliceUs;
}

void ScriptRun::set_busy(bool on) {
  busy_ = on;
  parts_.scripts.set_busy(on ? this : nullptr);
  const std::string_view killer = !on ? "" : script_->is_function ? "FUNCTION KILL" : "SCRIPT KILL";
  for (unsigned i = 0; i < env_.shards(); ++i) {
    env_.handle(i).post([killer](DispatchEnv& there) { there.availability().set_busy(killer); });
  }
}

bool ScriptRun::kill() {
  if (effects_ != Effects::none) return false;
  killed_ = kKilled;
  return true;
}

// ---- the commands that the script calls

void ScriptRun::call(lua_State* lua) {
  if (const char* const why = read_call_arguments(*lua_, lua, args_))
    return push_call_error(lua, why);
  const CommandSpec* const spec = env_.commands().find_for_client(args_, args_[0]);
  const bool has_written = effects_ != Effects::none;
  if (const char* const why = refusal_of_call(env_, request_, read_only_, has_written, spec, args_))
    return push_call_error(lua, why);
  const std::string denial =
      parts_.access.denial_in_script(request_.restricted_as, *spec, args_, db_);
  if (!denial.empty()) return push_call_error(lua, denial);
  if (const char* const why = load_call_keys(env_, *spec, args_, db_, call_keys_))
    return push_call_error(lua, why);
  const auto available = [this](const object::Key& key) { return is_available(key); };
  std::ranges::for_each(call_keys_, [this](const object::Key& key) { note_reach(key); });
  const bool may_suspend = may_wait() || speculation_ != nullptr;
  const bool uses_all_nodes = env_.clustered() && is_gathered(*spec);
  if (uses_all_nodes && !may_suspend) return push_call_error(lua, kCannotWait);
  if (uses_all_nodes && spec->locks_matches) uses_undeclared_ = true;
  const bool needs_lock = (env_.placement().is_changing() && meets_moving_keys(*spec)) ||
                          (uses_all_nodes && transaction_ != nullptr) ||
                          (may_suspend && must_lock_for(*spec));
  const Request request = request_for(*spec);
  if (is_monitored(env_.subscriptions())) monitored_calls_.add(env_, request);
  if (const SortScript sort(request, env_); sort && may_suspend) {
    uses_undeclared_ = true;  // Its patterns name keys that may be anywhere.
    wait_for_call(sort.request());
  } else if (needs_lock || !std::ranges::all_of(call_keys_, available) ||
             is_slow_to_undo(request)) {
    if (!may_suspend) return push_call_error(lua, kKeyNotAvailable);
    wait_for_call(request);
  } else {
    run_call(request);
    call_reply_ = reply_.view();
    if (lacks_links(request, call_reply_) && may_suspend) {
      uses_undeclared_ = true;
      wait_for_call(request);
    } else if (state_ == State::awaits_reply && !may_suspend) {
      state_ = State::runnable;
      return push_call_error(lua, kCannotWait);
    }
  }
  if (state_ != State::runnable) lua_->leave();
  lua_settop(lua, 0);  // The arguments may have filled the stack.
  push_reply(lua, call_reply_);
}

// Whether the command may use keys that have yet to move to other slots after a change of the
// colocation rules. If so, this sets uses_undeclared_, so that the script takes the cluster-wide
// script lock, under which keys move. Its declared keys have normally moved before it began.
bool ScriptRun::meets_moving_keys(const CommandSpec& spec) {
  const bool meets =
      is_gathered(spec) || std::ranges::any_of(call_keys_, [this](const object::Key& key) {
        return (!is_declared(key) || env_.placement().is_sealed()) &&
               !parts_.key_mover.is_usable(key, KeyMover::Caller::script);
      });
  uses_undeclared_ = uses_undeclared_ || meets;
  return meets;
}

void ScriptRun::wait_for_call(const Request& call) {
  call_ = RequestCopies(call);
  state_ = State::awaits_keys;
}

const char* ScriptRun::check_permission(lua_State* lua) {
  if (const char* const why = read_call_arguments(*lua_, lua, args_)) return why;
  return push_permission(env_, parts_.access.users(), request_, db_, args_, lua);
}

bool ScriptRun::is_declared(const object::Key& key) const {
  return std::ranges::binary_search(declared_, DeclaredKey{key.slot, key.db, key.hash});
}

bool ScriptRun::is_available(const object::Key& key) {
  const coordinator::SlotLockTable& lock_table = env_.scheduler().lock_table();
  if (!env_.store().shape().owns(key.slot)) return false;
  // A key that cannot be read from disk counts as unavailable. The script then runs as a
  // transaction, which finds the key at another replica.
  if (env_.clustered() && !env_.store().load_blocking(key)) return false;
  if (transaction_ != nullptr) {
    return (transaction_->is_here(key) || transaction_->try_lock_here(key)) &&
           env_.shard_cluster()->admission().rely_on({&key.slot, 1});
  }
  if (lock_table.kept(key)) return false;
  if (env_.clustered()) return is_available_without_lock(key);
  return has_locks() || !may_wait() || !lock_table.closed(key);
}

// Whether a script in a cluster may use the key at once. It does not check whether the replicas
// keep up (the send window), because that was checked once for the whole script.
bool ScriptRun::is_available_without_lock(const object::Key& key) {
  using Certainty = coordinator::Admission::Certainty;
  coordinator::ShardCluster& cluster = *env_.shard_cluster();
  coordinator::Admission& admission = cluster.admission();
  if (speculation_ != nullptr && !speculation_->stays_in_group(key)) return false;
  if (is_declared(key) && cluster.view()->self_leads(key.slot)) return true;
  if (may_wait() && speculation_ == nullptr) return false;
  if (!env_.scheduler().ready({&key, 1}) || !admission.is_current(key, Certainty::to_change) ||
      !admission.rely_on({&key.slot, 1}) || admission.meets_other_kind(key, request_.quorums)) {
    return false;
  }
  if (speculation_ != nullptr && !admission.is_current(key, Certainty::to_read_after_commit)) {
    speculation_->note_unleased_key();
  }
  return true;
}

// Whether the script needs locks to call this command atomically with its other commands.
bool ScriptRun::must_lock_for(const CommandSpec& spec) const {
  // A speculation ends at a command without keys that writes or needs other shards or nodes. It can
  // undo only changes of named keys, and it cannot wait.
  if (speculation_ != nullptr && call_keys_.empty() && spec.keys.empty()) {
    return spec.has(command_flag::kWrite) || spec.changes_unnamed_keys() ||
           (is_about_all(spec) && spec.group.subject != Subject::connection);
  }
  if (env_.clustered()) {
    return is_gathered(spec) && !locked_by_caller_ && transaction_ == nullptr && !is_irrevocable();
  }
  // A search counts as using all shards even if there is only one, because it ends in a later task.
  const bool uses_all_shards =
      (env_.shards() > 1 && is_about_all(spec)) || spec.gather == Gather::by_handler;
  return (spec.changes_unnamed_keys() || uses_all_shards) && !has_all_slots();
}

// Whether the call transfers a large value within a speculation on a lone node. The script then
// takes locks instead, because the speculation would have to copy the value to be able to undo it.
bool ScriptRun::is_slow_to_undo(const Request& call) const {
  return speculation_ != nullptr && !env_.clustered() && !call.keys.empty() &&
         transfers_large_value(env_, call);
}

void ScriptRun::note_reach(const object::Key& key) {
  used_keys_.note(request_.keys, key);
  const bool shares_the_slot = key.db != 0 && key.db == request_.db;
  if (uses_undeclared_ || !env_.clustered() || shares_the_slot) return;
  const auto slot_of = [](const DeclaredKey& declared) { return std::get<0>(declared); };
  uses_undeclared_ = !std::ranges::binary_search(declared_, key.slot, {}, slot_of);
}

Request ScriptRun::request_for(const CommandSpec& spec) const {
  const uint16_t db = env_.databases().stored(db_);
  Request request{&spec,
                  args_,
                  call_keys_,
                  db,
                  protocol_,
                  request_.no_touch,
                  request_.quorums,
                  request_.origin,
                  request_.restricted_as};
  request.may_exceed_memory = request_.may_exceed_memory || effects_ != Effects::none ||
                              script_->has(script_flag::kAllowOom);
  // A query that reads on all shards, such as TS.MRANGE, runs under the script's locks.
  if (spec.gather == Gather::by_handler && !spec.may_write()) request.transaction = &transaction_;
  return request;
}

void ScriptRun::run_call(const Request& request) {
  const CommandSpec& spec = *request.spec;
  ClientState& client = parts_.scripts.client();
  client.db = request.db;
  client.protocol = protocol_;
  std::function<Finish()> deferred;
  if (call_keys_.empty()) deferred = [this] { return defer(); };
  const uint64_t journal_end = env_.store().journal().end_position();
  reply_.clear();
  if (env_.clustered() && is_gathered(spec)) {
    reply_from_cluster(env_, request, nullptr, defer());
  } else {
    env_.runner().run(request, reply_, &client, std::move(deferred));
  }
  if (state_ == State::awaits_reply && deferred_reply_ && deferred_reply_->is_set()) {
    reply_.clear();
    reply_.append(deferred_reply_->take());
    state_ = State::runnable;
  }
  db_ = env_.databases().shown(client.db);
  const bool writes = env_.store().journal().end_position() != journal_end ||
                      (state_ == State::awaits_reply && spec.may_write());
  const bool publishes = spec.has(command_flag::kPubsub);
  const bool has_published =
      publishes && transaction_ == nullptr && env_.subscriptions().held_messages() == nullptr;
  if (publishes || (env_.store().preparer().is_preparing() && spec.may_write())) {
    note(Effects::prepared);
  }
  if (writes || has_published) note(Effects::irrevocable);
  if (transaction_ != nullptr && writes) transaction_->note_change();
}

// Defers the reply of a command that involves other shards. The reply may arrive before the
// command's handler has returned.
Finish ScriptRun::defer() {
  state_ = State::awaits_reply;
  const auto& future = deferred_reply_.emplace(env_.loop());
  return [set = future.setter(), protocol = protocol_](const auto& write) {
    OutputBuffer bytes;
    ReplyWriter reply(bytes, protocol);
    write(reply);
    set(std::string(bytes.view()));
  };
}

}  // namespace quorate::redis
