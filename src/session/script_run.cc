#include "quorate/session/script_run.h"

#include <algorithm>
#include <utility>

#include "quorate/acl/acl_users.h"
#include "quorate/dispatch/colocation/key_mover.h"
#include "quorate/dispatch/routing/batch_run.h"
#include "quorate/dispatch/routing/command_runner.h"
#include "quorate/dispatch/routing/gathered_request.h"
#include "quorate/dispatch/routing/linked_keys.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/dispatch/routing/sort_script.h"
#include "quorate/dispatch/transactions/locked_commands.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/object/counter.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/resp/reply_sink.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/runtime/assert.h"
#include "quorate/scripts/command_times.h"
#include "quorate/scripts/lua_values.h"
#include "quorate/scripts/script_boundary.h"

#include "session/script_checks.h"

namespace quorate::redis {
namespace {

using runtime::Async;

// A long script yields to other work after each slice of this length.
constexpr uint64_t kSliceUs = 10'000;
// The longest first slice. It bounds the work that is undone with a speculation, and in a cluster
// it is shorter than the leases that the shard must renew.
constexpr uint64_t kFirstSliceUs = 200'000;

// The delay before a restart while a slot changes its coordinator.
constexpr uint64_t kTryAgainUs = 100'000;
constexpr unsigned kRestartsMax = 50;

constexpr const char* kKeyNotAvailable =
    "ERR the script uses a key of another thread or node, and cannot wait for it here: give the "
    "key the {hash tag} of the declared keys";
constexpr const char* kCannotWait = "ERR the script cannot wait for this command here";
constexpr const char* kTooLong =
    "ERR the script ran for longer than busy-reply-threshold, and cannot yield here";
constexpr const char* kKilled = "ERR Script killed by user with SCRIPT KILL...";

}  // namespace

ScriptRun::ScriptRun(ShardEngine& engine, std::shared_ptr<Script> script, Caller caller)
    : engine_(engine), script_(std::move(script)), lua_(engine.scripts().lua()), caller_(caller) {}

ScriptRun::~ScriptRun() {
  if (busy_) engine_.scripts().set_busy(nullptr);  // The shard shuts down.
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
  receipt_ = engine_.runner().receipt();
  read_only_ = read_only || script_->has(script_flag::kNoWrites);
  if (engine_.clustered()) {
    for (const object::Key& key : request.keys) declared_.emplace_back(key.slot, key.db, key.hash);
    std::ranges::sort(declared_);
  }
  if (request.transaction != nullptr) {
    locked_by_caller_ = has_script_lock_ = true;
    transaction_ = *request.transaction;
  }
  if (Speculation* const enclosing = engine_.runner().speculation()) {
    if (enclosing->is_abandoned() || !run_within(*enclosing)) {
      write_error(kKeyNotAvailable);  // No client gets it.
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
  begin();
  return run();
}

bool ScriptRun::must_lock_first() const {
  const auto will_leave_slot = [this] {
    return script_->reach == Script::Reach::any && !has_tag();
  };
  if (!engine_.clustered()) return will_leave_slot();
  const cluster::ClusterView& view = *engine_.shard_cluster()->view();
  const auto is_here = [&](const object::Key& key) {
    return engine_.store().shape().owns(key.slot) && view.self_coordinates(key.slot);
  };
  const bool has_one_group = view.has_one_coordinator() && engine_.shards() == 1;
  const bool will_leave_group = request_.db == 0 && !has_one_group && will_leave_slot();
  return caller_ == Caller::waits_without_keys || will_leave_group ||
         !std::ranges::all_of(request_.keys, is_here) || !view.are_in_one_group(request_.keys);
}

// In a cluster a script without keys was not routed, so it gets no key without a lock anyway.
bool ScriptRun::needs_speculation() const {
  if (engine_.clustered()) return !request_.keys.empty() || request_.db != 0;
  return engine_.shards() > 1 || engine_.placement().is_changing() ||
         !engine_.coordinator().lock_table().idle();
}

bool ScriptRun::speculate() {
  Speculation speculation(engine_, request_);
  run_within(speculation);
  if (speculation.end(request_)) return true;
  effects_ = Effects::none;
  state_ = State::awaits_keys;
  return false;
}

// Runs the script to its end and returns true, or abandons the speculation.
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
  db_ = engine_.databases().shown(request_.db);
  protocol_ = 2;
  monitored_calls_.clear();
  began_us_ = engine_.times().now_us();
  const bool must_stay_responsive = (engine_.clustered() && may_wait()) || speculation_ != nullptr;
  slice_end_us_ = began_us_ + (must_stay_responsive ? std::min(kFirstSliceUs, busy_after_us())
                                                    : busy_after_us());
  // An operator who allows larger values also allows the scripts that handle them.
  const auto bulk_bytes_max = static_cast<size_t>(engine_.settings().bulk_bytes_max);
  lua_->heap().set_limit(std::max(LuaHeap::kDefaultLimitBytes, bulk_bytes_max));
  thread_ = lua_->begin(script_->function);
  const Args args = request_.args.subspan(kKeyCount + 1);
  // The request of a script that declares no key may have one by which it was routed.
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
  engine_.runner().begin_running();
  if (transaction_ != nullptr) transaction_->begin_prepare(request_.origin);
  const bool ended = lua_->resume(*thread_, *this);
  if (transaction_ != nullptr) transaction_->end_prepare();
  const bool may_restart = transaction_ != nullptr && !locked_by_caller_;
  if ((ended && !may_restart) || slot_lock_ != nullptr) monitored_calls_.show(engine_);
  engine_.runner().end_running(request_);
  if (!ended) {
    if (script_->is_function) return false;
    keys_ = lua_->take_arguments("KEYS");
    arguments_ = lua_->take_arguments("ARGV");
    return false;
  }
  reply_.clear();
  ReplyWriter reply(reply_, request_.protocol);
  if (effects_ != Effects::none) engine_.spanning_writes().note_script(request_, used_keys_);
  write_script_outcome(*lua_, *thread_, script_->name, protocol_, reply);
  engine_.times().took(request_, nullptr, engine_.times().now_us() - began_us_, 1, reply_.size());
  drop_thread();
  state_ = State::ended;
  return true;
}

void ScriptRun::write_error(std::string_view error) {
  reply_.clear();
  ReplyWriter(reply_, request_.protocol).error(error);
}

// ---- scripts that wait

void ScriptRun::wait(std::unique_ptr<ScriptRun> run, runtime::Executor& receiver, Ended ended) {
  if (run->state_ != State::ended) {
    run->copies_.add(run->request_);
    run->copies_.seal();
    run->request_ = run->copies_.request(0);
  }
  // It will begin again once it has its locks.
  if (run->state_ == State::awaits_keys && !run->is_irrevocable() && !run->locked_by_caller_) {
    run->drop_thread();
  }
  ShardEngine& engine = run->engine_;
  engine.coroutines().start(send_reply(std::move(run), &receiver, std::move(ended)));
}

Async<void> ScriptRun::send_reply(std::unique_ptr<ScriptRun> run, runtime::Executor* receiver,
                                  Ended ended) {
  Async<std::string> running = run->run_and_commit();
  std::string reply = co_await running;
  run->engine_.coordinator().after_turn(
      *receiver, [ended = std::move(ended), reply = std::move(reply)]() mutable { ended(reply); });
}

// Returns the client's reply. A commit that no node has applied is followed by another run.
Async<std::string> ScriptRun::run_and_commit() {
  using Outcome = TransactionCoordinator::Outcome;
  for (unsigned restarts = 0;; ++restarts) {
    Async<runtime::Status> running = run_to_end();
    const runtime::Status locked = co_await running;
    if (busy_) set_busy(false);
    if (!locked && is_irrevocable()) co_return std::string(kUncertainTransaction);
    if (!locked) write_error(error_text(locked.error()));
    if (slot_lock_ != nullptr) slot_lock_->end(is_irrevocable());
    if (uses_undeclared_ && engine_.clustered()) reach() = Script::Reach::any;
    if (locked_by_caller_ || transaction_ == nullptr) co_return std::string(reply_.view());
    if (reach() == Script::Reach::unknown) reach() = Script::Reach::declared;

    if (receipt_) transaction_->decision().reply = reply_.view();
    Async<Outcome> committing = transaction_->end();
    const Outcome outcome = co_await committing;
    if (outcome != Outcome::refused) {
      monitored_calls_.show(engine_);
      engine_.subscriptions().deliver();
    }
    if (outcome != Outcome::refused || restarts == kRestartsMax ||
        (receipt_ && !receipt_->may_run(engine_))) {
      co_return std::string(TransactionCoordinator::reply_after(outcome, reply_.view()));
    }

    Async<void> pause = runtime::delay(engine_.loop(), kTryAgainUs);
    co_await pause;
    Async<void> restarting = start_over();
    co_await restarting;
  }
}

// Resumes the script whenever it has what it waits for. Fails if it cannot get its locks.
Async<runtime::Status> ScriptRun::run_to_end() {
  std::string reply;  // The script resumes with a view of it.
  while (state_ != State::ended) {
    if (state_ != State::awaits_reply && !has_locks()) {
      Async<runtime::Status> locking = engine_.clustered() ? lock_in_cluster() : lock_all_slots();
      runtime::Status locked = co_await locking;
      if (!locked) co_return locked;
    }
    const bool lacks_script_lock =
        transaction_ != nullptr && !has_script_lock_ && needs_script_lock();
    if (state_ != State::awaits_reply && lacks_script_lock && !is_irrevocable()) {
      Async<void> restarting = start_over();
      co_await restarting;
      continue;
    }
    if (thread_ == nullptr) {
      begin();
    } else if (state_ == State::awaits_slice) {
      Async<void> slice = await_slice();
      co_await slice;
    } else {
      Async<std::string> calling =
          state_ == State::awaits_reply ? deferred_reply() : call_elsewhere();
      reply = co_await calling;
      call_reply_ = reply;
    }
    state_ = State::runnable;
    run();
  }
  co_return runtime::Status();
}

Async<runtime::Status> ScriptRun::lock_in_cluster() {
  has_script_lock_ = needs_script_lock();
  const auto transaction =
      std::make_shared<TransactionCoordinator>(engine_, request_.keys, has_script_lock_);
  Async<runtime::Status> locking = transaction->lock();
  runtime::Status status = co_await locking;
  if (!status) co_return status;
  transaction_ = transaction;
  transaction_->decision().receipt = receipt_;
  if (is_irrevocable()) transaction_->note_change();
  co_return status;
}

bool ScriptRun::call_leaves_shard() const {
  if (call_.size() == 0) return false;
  const auto is_here = [&](const object::Key& key) {
    return engine_.store().shape().owns(key.slot);
  };
  const auto keys = call_.request(0).keys;
  return keys.empty() || !std::ranges::all_of(keys, is_here);
}

// A script that only met a locked key of this shard, or ran for long, need not lock all slots in
// its next run.
Async<runtime::Status> ScriptRun::lock_all_slots() {
  if (engine_.shards() > 1 && call_leaves_shard()) reach() = Script::Reach::any;
  const uint16_t stored_db = engine_.databases().stored(db_);
  const auto lock = std::make_shared<coordinator::SlotLock>(engine_.coordinator());
  runtime::Future<bool> locked(engine_.loop());
  lock->take(false, [set = locked.setter()](const auto&, const auto&) { set(true); });
  co_await locked;
  db_ = engine_.databases().shown(stored_db);  // SWAPDB may have come first.
  slot_lock_ = lock;
  co_return runtime::Status();
}

// Aborts the transaction, to take the script lock or because a slot has changed its coordinator.
Async<void> ScriptRun::start_over() {
  drop_thread();
  state_ = State::awaits_keys;
  effects_ = Effects::none;
  const auto transaction = std::exchange(transaction_, nullptr);
  Async<TransactionCoordinator::Outcome> aborting = transaction->abort();
  co_await aborting;
}

Async<std::string> ScriptRun::call_elsewhere() {
  QUORATE_ASSERT(state_ == State::awaits_keys && has_locks());
  const Request& call = call_.request(0);
  if (engine_.placement().is_changing()) {
    if (transaction_ == nullptr) note(Effects::irrevocable);  // The move uses the script's lock.
    auto preparing = engine_.key_mover().prepare_call(call);
    const runtime::Status prepared = co_await preparing;
    if (!prepared && transaction_ != nullptr) transaction_->refuse_commit();
    if (!prepared) co_return error_reply(prepared.error());
  }
  call_.follow_rules(engine_.placement());
  if (engine_.clustered() && is_gathered(*call.spec)) {
    Async<std::string> calling = call_all_nodes();
    co_return co_await calling;
  }
  if (call.spec->may_write()) note(Effects::irrevocable);
  LockedCommands commands(engine_, {.transaction = transaction_, .any_keys = true}, nullptr);
  Async<std::string> calling = commands.run(call);
  co_return co_await calling;
}

// Every node replies from its own data, so the script's changes so far are committed first. A query
// that locks its matches commits them itself, once it has those locks.
Async<std::string> ScriptRun::call_all_nodes() {
  const Request& call = call_.request(0);
  const bool must_commit = transaction_->must_commit_first();
  if (must_commit) note(Effects::irrevocable);  // A restart would repeat them.
  if (must_commit && !call.spec->locks_matches) {
    Async<bool> committing = transaction_->commit_so_far();
    const bool has_committed = co_await committing;
    if (!has_committed) co_return std::string(kNothingDone);
  }
  if (call.spec->may_write()) {
    note(Effects::irrevocable);
    transaction_->note_change();
  }
  reply_from_cluster(engine_, call, nullptr, defer());
  Async<std::string> replying = deferred_reply();
  co_return co_await replying;
}

Async<std::string> ScriptRun::deferred_reply() {
  QUORATE_ASSERT(state_ == State::awaits_reply && deferred_reply_.has_value());
  const runtime::Future<std::string>& reply = *deferred_reply_;
  co_return co_await reply;
}

// ---- scripts that run long

const char* ScriptRun::poll() {
  if (killed_ == nullptr && engine_.times().now_us() >= slice_end_us_) {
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
  if (!busy_ && engine_.times().now_us() >= began_us_ + busy_after_us()) set_busy(true);
  Async<void> others = runtime::yield(engine_.loop());
  co_await others;
  slice_end_us_ = engine_.times().now_us() + kSliceUs;
}

void ScriptRun::set_busy(bool on) {
  busy_ = on;
  engine_.scripts().set_busy(on ? this : nullptr);
  const std::string_view killer = !on ? "" : script_->is_function ? "FUNCTION KILL" : "SCRIPT KILL";
  for (unsigned i = 0; i < engine_.shards(); ++i) {
    engine_.engine(i).post([killer](ShardEngine& there) { there.availability().set_busy(killer); });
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
  const CommandSpec* const spec = engine_.commands().find_for_client(args_, args_[0]);
  if (const char* const why = refusal_of_call(engine_, request_, read_only_, spec, args_))
    return push_call_error(lua, why);
  const std::string denial = denial_in_script(engine_, request_.restricted_as, *spec, args_);
  if (!denial.empty()) return push_call_error(lua, denial);
  if (const char* const why = load_call_keys(engine_, *spec, args_, db_, call_keys_))
    return push_call_error(lua, why);
  const auto available = [this](const object::Key& key) { return is_available(key); };
  std::ranges::for_each(call_keys_, [this](const object::Key& key) { note_reach(key); });
  const bool may_suspend = may_wait() || speculation_ != nullptr;
  const bool uses_all_nodes = engine_.clustered() && is_gathered(*spec);
  if (uses_all_nodes && !may_suspend) return push_call_error(lua, kCannotWait);
  if (uses_all_nodes && spec->locks_matches) uses_undeclared_ = true;
  const bool needs_lock = (engine_.placement().is_changing() && meets_moving_keys(*spec)) ||
                          (uses_all_nodes && transaction_ != nullptr) ||
                          (may_suspend && must_lock_for(*spec));
  const Request request = request_for(*spec);
  if (is_monitored(engine_)) monitored_calls_.add(engine_, request);
  if (const SortScript sort(request, engine_); sort && may_suspend) {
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

// Keys move under the script lock. The declared ones have moved before the script began.
bool ScriptRun::meets_moving_keys(const CommandSpec& spec) {
  const bool meets =
      is_gathered(spec) || std::ranges::any_of(call_keys_, [this](const object::Key& key) {
        return (!is_declared(key) || engine_.placement().is_sealed()) &&
               !engine_.key_mover().is_usable(key, KeyMover::Caller::script);
      });
  uses_undeclared_ = uses_undeclared_ || meets;
  return meets;
}

void ScriptRun::wait_for_call(const Request& call) {
  call_ = RequestCopies();
  call_.add(call);
  call_.seal();
  state_ = State::awaits_keys;
}

const char* ScriptRun::check_permission(lua_State* lua) {
  if (const char* const why = read_call_arguments(*lua_, lua, args_)) return why;
  return push_permission(engine_, request_, args_, lua);
}

bool ScriptRun::is_declared(const object::Key& key) const {
  return std::ranges::binary_search(declared_, DeclaredKey{key.slot, key.db, key.hash});
}

bool ScriptRun::is_available(const object::Key& key) {
  const coordinator::SlotLockTable& lock_table = engine_.coordinator().lock_table();
  if (!engine_.store().shape().owns(key.slot)) return false;
  // If this replica is damaged, a transaction finds the key at another one.
  if (engine_.clustered() && !engine_.store().load_blocking(key)) return false;
  if (transaction_ != nullptr) {
    return (transaction_->is_here(key) || transaction_->try_lock_here(key)) &&
           engine_.shard_cluster()->admission().rely_on({&key.slot, 1});
  }
  if (lock_table.kept(key)) return false;
  if (engine_.clustered()) return is_available_without_lock(key);
  return locked_by_caller_ || slot_lock_ != nullptr || !may_wait() || !lock_table.closed(key);
}

// The script was admitted as a whole, so a further key does not wait for the send window.
bool ScriptRun::is_available_without_lock(const object::Key& key) {
  using Certainty = coordinator::Admission::Certainty;
  coordinator::ShardCluster& cluster = *engine_.shard_cluster();
  coordinator::Admission& admission = cluster.admission();
  if (speculation_ != nullptr && !speculation_->stays_in_group(key)) return false;
  if (is_declared(key) && cluster.view()->self_coordinates(key.slot)) return true;
  if (may_wait() && speculation_ == nullptr) return false;
  if (!engine_.coordinator().ready({&key, 1}) || !admission.is_current(key, Certainty::to_change) ||
      !admission.rely_on({&key.slot, 1}) || admission.meets_other_kind(key, request_.quorums)) {
    return false;
  }
  if (speculation_ != nullptr && !admission.is_current(key, Certainty::to_read_after_commit)) {
    speculation_->note_unleased_key();
  }
  return true;
}

// Returns whether the command needs locks, so that others see it and the script's other changes as
// one.
bool ScriptRun::must_lock_for(const CommandSpec& spec) const {
  // A speculation can undo only changes of named keys, and cannot wait for other shards or nodes.
  if (speculation_ != nullptr && call_keys_.empty() && spec.keys.empty()) {
    return spec.has(command_flag::kWrite) || spec.changes_unnamed_keys() ||
           (is_about_all(spec) && spec.group.subject != Subject::connection);
  }
  if (engine_.clustered()) {
    return is_gathered(spec) && !locked_by_caller_ && transaction_ == nullptr && !is_irrevocable();
  }
  // A search ends in a later task even on a single shard.
  const bool uses_all_shards =
      (engine_.shards() > 1 && is_about_all(spec)) || spec.gather == Gather::by_handler;
  return (spec.changes_unnamed_keys() || uses_all_shards) && slot_lock_ == nullptr;
}

// A lone node moves a large value at once, but would have to copy it in order to undo that.
bool ScriptRun::is_slow_to_undo(const Request& call) const {
  return speculation_ != nullptr && !engine_.clustered() && !call.keys.empty() &&
         transfers_large_value(engine_, call);
}

void ScriptRun::note_reach(const object::Key& key) {
  used_keys_.note(request_.keys, key);
  const bool shares_the_slot = key.db != 0 && key.db == request_.db;
  if (uses_undeclared_ || !engine_.clustered() || shares_the_slot) return;
  const auto slot_of = [](const DeclaredKey& declared) { return std::get<0>(declared); };
  uses_undeclared_ = !std::ranges::binary_search(declared_, key.slot, {}, slot_of);
}

Request ScriptRun::request_for(const CommandSpec& spec) const {
  const uint16_t db = engine_.databases().stored(db_);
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
  // A query over all keys runs under the script's locks.
  if (spec.gather == Gather::by_handler && !spec.may_write()) request.transaction = &transaction_;
  return request;
}

void ScriptRun::run_call(const Request& request) {
  const CommandSpec& spec = *request.spec;
  ClientState& client = engine_.scripts().client();
  client.db = request.db;
  client.protocol = protocol_;
  std::function<Finish()> deferred;
  if (call_keys_.empty()) deferred = [this] { return defer(); };
  const uint64_t journal_end = engine_.store().journal().end_position();
  reply_.clear();
  if (engine_.clustered() && is_gathered(spec)) {
    reply_from_cluster(engine_, request, nullptr, defer());
  } else {
    engine_.runner().run(request, reply_, &client, std::move(deferred));
  }
  if (state_ == State::awaits_reply && deferred_reply_ && deferred_reply_->is_set()) {
    reply_.clear();
    reply_.append(deferred_reply_->take());
    state_ = State::runnable;
  }
  db_ = engine_.databases().shown(client.db);
  const bool writes = engine_.store().journal().end_position() != journal_end ||
                      (state_ == State::awaits_reply && spec.may_write());
  const bool publishes = spec.has(command_flag::kPubsub);
  const bool has_published =
      publishes && transaction_ == nullptr && engine_.subscriptions().held_messages() == nullptr;
  if (publishes || (engine_.store().preparer().is_preparing() && spec.may_write())) {
    note(Effects::prepared);
  }
  if (writes || has_published) note(Effects::irrevocable);
  if (transaction_ != nullptr && writes) transaction_->note_change();
}

// Defers the reply of a command that involves other shards. The reply may arrive before the
// command's handler has returned.
Finish ScriptRun::defer() {
  state_ = State::awaits_reply;
  const auto& future = deferred_reply_.emplace(engine_.loop());
  return [set = future.setter(), protocol = protocol_](const auto& write) {
    OutputBuffer bytes;
    ReplyWriter reply(bytes, protocol);
    write(reply);
    set(std::string(bytes.view()));
  };
}

}  // namespace quorate::redis
