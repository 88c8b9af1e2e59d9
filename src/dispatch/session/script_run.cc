#include "quorate/dispatch/session/script_run.h"

#include <algorithm>
#include <utility>

#include "quorate/dispatch/acl/acl_users.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/routing/command_runner.h"
#include "quorate/dispatch/routing/gathered_request.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/dispatch/scripts/command_times.h"
#include "quorate/object/score.h"
#include "quorate/protocol/resp/reply_sink.h"
#include "quorate/protocol/table/command_table.h"

#include "dispatch/listeners/monitor.h"
#include "dispatch/scripts/lua_libraries.h"
#include "dispatch/scripts/lua_values.h"
#include "dispatch/transactions/distributed_transaction.h"

namespace quorate::redis {
namespace {

// Of a script that runs long, between which the shard looks after others.
constexpr uint64_t kSliceUs = 10'000;
// In a cluster the first one: others would take over the slots of a shard that says nothing.
constexpr uint64_t kFirstSliceUs = 200'000;

// While coordination changes hands.
constexpr uint64_t kTryAgainUs = 100'000;

constexpr const char* kNotAtHand =
    "ERR the script uses a key that is not at hand where it runs: give it the {hash tag} of "
    "the keys that the script declares";
constexpr const char* kCannotWait = "ERR the script cannot wait for this command here";
constexpr const char* kTooLong =
    "ERR the script ran for longer than busy-reply-threshold where nobody can be told so";
constexpr const char* kArgumentsTooLarge =
    "ERR the arguments of the command exceed the script's memory limit";
constexpr const char* kKilled = "ERR Script killed by user with SCRIPT KILL...";

void push_error(lua_State* lua, std::string_view text) {
  lua_createtable(lua, 0, 1);
  set_text(lua, "err", text);
}

// Puts the number at that place as text there, as Redis writes it.
void spell_number(lua_State* lua, int at) {
  char text[object::kDoubleBytesMax];
  lua_pushlstring(lua, text, object::format_double(lua_tonumber(lua, at), text));
  lua_replace(lua, at);
}

}  // namespace

ScriptRun::ScriptRun(ShardEngine& engine, std::shared_ptr<Script> script, Caller caller)
    : engine_(engine),
      script_(std::move(script)),
      lua_(engine.scripts().lua()),
      may_wait_(caller == Caller::waits) {}

ScriptRun::~ScriptRun() { drop_thread(); }

void ScriptRun::drop_thread() {
  if (thread_ != nullptr) lua_->end(std::move(thread_));
  for (int* const reference : {&keys_, &arguments_}) {
    lua_->forget(std::exchange(*reference, LUA_NOREF));
  }
}

// ---- from the first line to the last

bool ScriptRun::start(const Request& request, bool read_only) {
  request_ = request;
  read_only_ = read_only || script_->has(script_flag::kNoWrites);
  if (engine_.clustered()) {
    for (const object::Key& key : request.keys) declared_.emplace_back(key.slot, key.db, key.hash);
    std::ranges::sort(declared_);
  }
  if (request.hold != nullptr) {
    is_held_ = has_turn_ = true;
    cluster_lock_ = *request.hold;
  }
  if (may_wait_ && !is_held_ && must_hold()) {
    wait_ = Wait::keys;
    return false;
  }
  begin();
  return run();
}

// Before it begins.
bool ScriptRun::must_hold() const {
  if (!engine_.clustered()) return script_->reach == Script::Reach::any;
  const auto is_here = [&](const object::Key& key) {
    return engine_.store().shape().owns(key.slot) &&
           engine_.shard_cluster()->view()->self_coordinates(key.slot);
  };
  return (script_->reach == Script::Reach::any && needs_turn()) ||
         !std::ranges::all_of(request_.keys, is_here);
}

bool ScriptRun::needs_turn() const {
  return roams_ || (request_.db == 0 && script_->reach != Script::Reach::declared);
}

void ScriptRun::begin() {
  wait_ = Wait::none;
  db_ = engine_.databases().shown(request_.db);
  protocol_ = 2;
  began_us_ = engine_.times().now_us();
  const bool must_be_heard = engine_.clustered() && may_wait_;
  slice_end_us_ =
      began_us_ + (must_be_heard ? std::min(kFirstSliceUs, busy_after_us()) : busy_after_us());
  // An operator who allows larger values also allows the scripts that handle them.
  const auto bulk_bytes_max = static_cast<size_t>(engine_.settings().bulk_bytes_max);
  lua_->heap().set_limit(std::max(LuaHeap::kDefaultLimitBytes, bulk_bytes_max));
  thread_ = lua_->begin(script_->function);
  const Args args = request_.args.subspan(kKeyCount + 1);
  const Args keys = args.first(request_.keys.size()), others = args.subspan(keys.size());
  if (script_->is_function) {
    LuaState::push_array(thread_->lua, keys);
    LuaState::push_array(thread_->lua, others);
    return;
  }
  lua_->set_arguments("KEYS", keys);
  lua_->set_arguments("ARGV", others);
}

// Runs it on; returns whether it has ended.
bool ScriptRun::run() {
  if (keys_ != LUA_NOREF) {
    lua_->put_arguments("KEYS", std::exchange(keys_, LUA_NOREF));
    lua_->put_arguments("ARGV", std::exchange(arguments_, LUA_NOREF));
  }
  engine_.runner().begin_running();
  if (cluster_lock_ != nullptr) cluster_lock_->begin_prepare(request_.origin);
  const bool ended = lua_->resume(*thread_, *this);
  if (cluster_lock_ != nullptr) cluster_lock_->end_prepare();
  engine_.runner().end_running(request_);
  if (!ended) {
    if (script_->is_function) return false;
    keys_ = lua_->take_arguments("KEYS");
    arguments_ = lua_->take_arguments("ARGV");
    return false;
  }
  write_reply();
  engine_.times().took(request_, nullptr, engine_.times().now_us() - began_us_, 1);
  drop_thread();
  ended_ = true;
  return true;
}

void ScriptRun::write_reply() {
  lua_State* const lua = thread_->lua;
  reply_.clear();
  ReplyWriter reply(reply_, request_.protocol);
  const size_t limit_bytes = lua_->heap().limit_bytes();
  if (thread_->status == 0 && write_result(lua, reply, protocol_ == 3, limit_bytes)) return;
  if (thread_->status == 0 || thread_->status == LUA_ERRMEM) {
    return reply.error(std::string("ERR the script's ") +
                       (thread_->status == 0 ? "reply" : "memory") + " exceeds the limit of " +
                       std::to_string(limit_bytes >> 20) + " MiB");
  }
  if (!lua_istable(lua, -1)) {
    return reply.error("ERR Error running script " + script_->name + ", " +
                       std::string(lua_text(lua, -1)));
  }
  // Without what the script may have put behind the table: nothing would catch its errors here.
  const int table = lua_gettop(lua);
  for (const char* const field : {"err", "source", "line"}) {
    lua_pushstring(lua, field);
    lua_rawget(lua, table);
  }
  std::string text(lua_isstring(lua, -3) != 0 ? lua_text(lua, -3) : "ERR unknown error");
  if (lua_isnumber(lua, -1) != 0) {
    text += " script: " + script_->name + ", on " + std::string(lua_text(lua, -2)) + ":" +
            std::string(lua_text(lua, -1)) + ".";
  }
  reply.error(text);
}

void ScriptRun::wait(runtime::Executor& receiver, Ended ended) {
  receiver_ = &receiver;
  on_end_ = std::move(ended);
  if (ended_) return finish();
  copies_.add(request_);
  copies_.seal();
  request_ = copies_.request(0);
  if (wait_ == Wait::keys && !changed_ && !is_held_) drop_thread();
  proceed();
}

void ScriptRun::proceed() {
  if (wait_ == Wait::answer) return;  // its Finish goes on
  if (!is_held_ && hold_ == nullptr && cluster_lock_ == nullptr) return hold();
  if (cluster_lock_ != nullptr && !has_turn_ && needs_turn() && !changed_) return begin_anew();
  if (thread_ == nullptr) {
    begin();
    return go_on();
  }
  wait_ == Wait::time ? run_slice() : call_elsewhere();
}

void ScriptRun::go_on() { run() ? finish() : proceed(); }

// The reply to the call that the script waits for.
void ScriptRun::replied(std::string_view reply) {
  wait_ = Wait::none;
  call_reply_ = reply;
  go_on();
}

void ScriptRun::hold() { engine_.clustered() ? hold_in_cluster() : hold_all(); }

void ScriptRun::hold_in_cluster() {
  has_turn_ = needs_turn();
  std::make_shared<ClusterLock>(engine_, request_.keys, has_turn_)
      ->take([self = shared_from_this()](const runtime::Status& status, const auto& hold) {
        if (status) {
          self->cluster_lock_ = hold;
          if (self->changed_) hold->note_change();
          return self->proceed();
        }
        if (self->changed_) return self->answer(kInPart);
        self->drop_thread();
        self->reply_.clear();
        ReplyWriter(self->reply_, self->request_.protocol).error(status.error().message);
        self->finish();
      });
}

// With its turn, or after a slot has changed hands. REQUIRES: nothing was changed.
void ScriptRun::begin_anew() {
  drop_thread();
  wait_ = Wait::keys;
  wrote_ = false;
  std::exchange(cluster_lock_, nullptr)->give_up([self = shared_from_this()](ClusterLock::Outcome) {
    self->proceed();
  });
}

void ScriptRun::hold_all() {
  // One that only met a key of this shard while an operation had it need not hold all the next
  // time.
  const auto is_here = [&](const object::Key& key) {
    return engine_.store().shape().owns(key.slot);
  };
  const auto keys = call_.size() == 0 ? std::span<const object::Key>() : call_.request(0).keys;
  const bool roams = changed_ || keys.empty() || !std::ranges::all_of(keys, is_here);
  if (wait_ == Wait::keys && engine_.shards() > 1 && roams) script_->reach = Script::Reach::any;
  std::make_shared<coordinator::SlotLock>(engine_.coordinator())
      ->take(false, [self = shared_from_this(), db = engine_.databases().stored(db_)](
                        const runtime::Status&, const auto& hold) {
        self->db_ = self->engine_.databases().shown(db);  // SWAPDB may have come first
        self->hold_ = hold;
        self->proceed();
      });
}

void ScriptRun::call_elsewhere() {
  const Request& call = call_.request(0);
  if (engine_.clustered() && is_gathered(*call.spec)) {
    if (!cluster_lock_->has_changes()) return ask_all_nodes();
    return cluster_lock_->make([self = shared_from_this()] { self->ask_all_nodes(); });
  }
  changed_ = changed_ || call.spec->may_write();
  const auto reply = std::make_shared<ReplyParts>(
      1, [self = shared_from_this()](const auto& replies) { self->replied(replies[0]); });
  DistributedTransaction::start_held(engine_, call, reply->sink(0), cluster_lock_);
}

// Every node answers for what it has, so what the script has changed is made by now.
void ScriptRun::ask_all_nodes() {
  const Request& call = call_.request(0);
  if (is_monitored(engine_)) show_request(engine_, call, engine_.scripts().client());
  changed_ = changed_ || call.spec->may_write();
  if (call.spec->may_write()) cluster_lock_->note_change();
  reply_from_cluster(engine_, call, defer());
}

void ScriptRun::finish() {
  if (busy_) set_busy(false);
  if (hold_ != nullptr) hold_->end(changed_);
  if (roams_) script_->reach = Script::Reach::any;
  if (is_held_ || cluster_lock_ == nullptr) return answer(reply_.view());
  if (script_->reach == Script::Reach::unknown) script_->reach = Script::Reach::declared;
  using Outcome = ClusterLock::Outcome;
  cluster_lock_->end([self = shared_from_this()](Outcome outcome) {
    if (outcome == Outcome::refused && self->tries_left_-- > 0) {  // nothing was done anywhere
      self->changed_ = false;
      return self->engine_.run_after(kTryAgainUs, [self] { self->begin_anew(); });
    }
    self->answer(ClusterLock::reply_after(outcome, self->reply_.view()));
  });
}

void ScriptRun::answer(std::string_view reply) {
  engine_.coordinator().after_turn(
      *receiver_,
      [ended = std::move(on_end_), reply = std::string(reply)]() mutable { ended(reply); });
}

// ---- scripts that run long

const char* ScriptRun::look() {
  if (killed_ == nullptr && engine_.times().now_us() >= slice_end_us_) {
    if (may_wait_) {
      wait_ = Wait::time;
      lua_->leave();
    } else {
      killed_ = kTooLong;
    }
  }
  return killed_;
}

void ScriptRun::run_slice() {
  if (!busy_ && engine_.times().now_us() >= began_us_ + busy_after_us()) set_busy(true);
  engine_.loop().post([self = shared_from_this()] {
    self->slice_end_us_ = self->engine_.times().now_us() + kSliceUs;
    self->go_on();
  });
}

void ScriptRun::set_busy(bool on) {
  busy_ = on;
  engine_.scripts().set_busy(on ? shared_from_this() : nullptr);
  const std::string_view killer = !on ? "" : script_->is_function ? "FUNCTION KILL" : "SCRIPT KILL";
  for (unsigned i = 0; i < engine_.shards(); ++i) {
    ShardEngine& there = engine_.engine(i);
    there.loop().post([&there, killer] { there.availability().set_busy(killer); });
  }
}

bool ScriptRun::kill() {
  if (wrote_ || changed_) return false;
  killed_ = kKilled;
  return true;
}

// ---- its calls

void ScriptRun::call(lua_State* lua) {
  if (const char* const why = take_arguments(lua)) return push_error(lua, why);
  const CommandSpec* const spec = engine_.commands().find_for_client(args_, args_[0]);
  if (const char* const why = refusal(spec)) return push_error(lua, why);
  const std::string_view denial = denial_in_script(engine_, request_.restricted_as, *spec, args_);
  if (!denial.empty()) return push_error(lua, denial);
  if (const char* const why = bring_keys(*spec)) return push_error(lua, why);
  const auto at_hand = [this](const object::Key& key) { return is_at_hand(key); };
  std::ranges::for_each(call_keys_, [this](const object::Key& key) { note_reach(key); });
  const bool asks_cluster = engine_.clustered() && is_gathered(*spec);
  if (asks_cluster && !may_wait_) return push_error(lua, kCannotWait);
  const bool careful = (asks_cluster && cluster_lock_ != nullptr) ||
                       (may_wait_ && (is_careful(*spec) || must_hold_for(*spec)));
  if (careful || !std::ranges::all_of(call_keys_, at_hand)) {
    if (!may_wait_) return push_error(lua, kNotAtHand);
    call_ = RequestCopies();
    call_.add(request_for(*spec));
    call_.seal();
    wait_ = Wait::keys;
  } else {
    run_call(*spec);
    call_reply_ = reply_.view();
    if (wait_ == Wait::answer && !may_wait_) {
      wait_ = Wait::none;
      return push_error(lua, kCannotWait);
    }
  }
  if (wait_ != Wait::none) lua_->leave();
  lua_settop(lua, 0);  // many arguments leave no place
  push_reply(lua, call_reply_);
}

const char* ScriptRun::check_permission(lua_State* lua) {
  if (const char* const why = take_arguments(lua)) return why;
  const CommandSpec* const spec = engine_.commands().find_for_client(args_, args_[0]);
  if (spec == nullptr) return "ERR Invalid command passed to redis.acl_check_cmd()";
  const auto user = engine_.users().find(request_.restricted_as);
  const bool restricted = request_.restricted_as != 0;
  lua_pushboolean(lua, !restricted || (user != nullptr && !user->denial(*spec, args_)) ? 1 : 0);
  return nullptr;
}

// Returns an error, or null.
const char* ScriptRun::take_arguments(lua_State* lua) {
  if (lua_gettop(lua) == 0) {
    return "ERR Please specify at least one argument for this redis lib call";
  }
  args_.clear();
  size_t bytes = 0;
  for (int i = 1; i <= lua_gettop(lua); ++i) {
    if (lua_type(lua, i) == LUA_TNUMBER) spell_number(lua, i);
    if (lua_type(lua, i) != LUA_TSTRING) {
      return "ERR Lua redis lib command arguments must be strings or integers";
    }
    args_.push_back(lua_text(lua, i));
    bytes += args_.back().size();
  }
  // One string can be passed thousands of times.
  return bytes > lua_->heap().limit_bytes() ? kArgumentsTooLarge : nullptr;
}

// Null if the script may call it.
const char* ScriptRun::refusal(const CommandSpec* spec) const {
  if (spec == nullptr) return "ERR Unknown Redis command called from script";
  if (!spec->arity_fits(args_.size()) || spec->handler == nullptr) {
    return "ERR Wrong number of args calling Redis command from script";
  }
  if (spec->has(command_flag::kNoScript | command_flag::kProtected)) {
    return "ERR This Redis command is not allowed from script";
  }
  if (read_only_ && spec->has(command_flag::kWrite | command_flag::kMayReplicate)) {
    return "ERR Write commands are not allowed from read-only scripts.";
  }
  if (engine_.role().is_read_only() && !request_.by_internal_client &&
      spec->has(command_flag::kWrite)) {
    return kReadOnlyReplica.data();
  }
  return nullptr;
}

// Finds the call's keys, and has those of this shard in memory. Returns an error, or null.
const char* ScriptRun::bring_keys(const CommandSpec& spec) {
  const uint16_t db = engine_.databases().stored(db_);
  call_keys_.clear();
  KeyIndexes
      indexes;  // none if the arguments do not say which: the command's function answers that
  (void)keys_of(spec, args_, indexes);
  for (size_t i = 0; i < indexes.size(); ++i) {
    const object::Key key = engine_.key_at(spec, args_, indexes, i, db);
    const bool here = engine_.store().shape().owns(key.slot);
    if (here && !engine_.store().load_here(key)) return "ERR a key could not be read from disk";
    call_keys_.push_back(key);
  }
  return nullptr;
}

bool ScriptRun::is_declared(const object::Key& key) const {
  return std::ranges::binary_search(declared_, DeclaredKey{key.slot, key.db, key.hash});
}

bool ScriptRun::is_at_hand(const object::Key& key) const {
  const coordinator::SlotLockTable& lock_table = engine_.coordinator().lock_table();
  if (!engine_.store().shape().owns(key.slot)) return false;
  if (cluster_lock_ != nullptr) {
    return cluster_lock_->is_here(key) &&
           engine_.shard_cluster()->admission().rely_on({&key.slot, 1});
  }
  if (lock_table.kept(key)) return false;
  if (engine_.clustered()) {
    coordinator::ShardCluster& cluster = *engine_.shard_cluster();
    return (is_declared(key) && cluster.view()->self_coordinates(key.slot)) ||
           cluster.admission().pass(key, coordinator::Admission::Need::change, {});
  }
  return is_held_ || hold_ != nullptr || !may_wait_ || !lock_table.closed(key);
}

// It is not known yet whether it needs its turn: it has to find out before it changes anything.
bool ScriptRun::is_careful(const CommandSpec& spec) const {
  return engine_.clustered() && cluster_lock_ == nullptr && request_.db == 0 && !changed_ &&
         script_->reach == Script::Reach::unknown && spec.may_write();
}

// What it has changed so far and this are one change to others.
bool ScriptRun::must_hold_for(const CommandSpec& spec) const {
  if (engine_.clustered()) {
    return is_gathered(spec) && !is_held_ && cluster_lock_ == nullptr && !changed_;
  }
  const bool asks_all = engine_.shards() > 1 && is_about_all(spec);
  return (spec.changes_unnamed_keys() || asks_all) && hold_ == nullptr;
}

void ScriptRun::note_reach(const object::Key& key) {
  const bool lives_with_all = key.db != 0 && key.db == request_.db;
  if (roams_ || !engine_.clustered() || lives_with_all) return;
  const auto slot_of = [](const DeclaredKey& declared) { return std::get<0>(declared); };
  roams_ = !std::ranges::binary_search(declared_, key.slot, {}, slot_of);
}

Request ScriptRun::request_for(const CommandSpec& spec) const {
  const uint16_t db = engine_.databases().stored(db_);
  Request request{&spec, args_,           call_keys_,
                  db,    protocol_,       request_.no_touch,
                  {},    request_.origin, request_.restricted_as};
  request.may_exceed_memory = wrote_ || changed_ || script_->has(script_flag::kAllowOom);
  return request;
}

void ScriptRun::run_call(const CommandSpec& spec) {
  const Request request = request_for(spec);
  ClientState& client = engine_.scripts().client();
  client.db = request.db;
  client.protocol = protocol_;
  std::function<Finish()> deferred;
  if (call_keys_.empty()) deferred = [this] { return defer(); };
  const uint64_t journal_end = engine_.store().journal().end_position();
  reply_.clear();
  if (is_monitored(engine_)) show_request(engine_, request, client);
  calling_ = true;
  if (engine_.clustered() && is_gathered(spec)) {
    reply_from_cluster(engine_, request, defer());
  } else {
    engine_.runner().run(request, reply_, &client, std::move(deferred));
  }
  calling_ = false;
  db_ = engine_.databases().shown(client.db);
  const bool writes = engine_.store().journal().end_position() != journal_end ||
                      (wait_ == Wait::answer && spec.may_write());
  const bool tells = spec.has(command_flag::kPubsub);
  changed_ = changed_ || writes || tells;
  wrote_ = wrote_ || changed_ || (engine_.store().is_preparing() && spec.may_write());
  if (cluster_lock_ != nullptr && (writes || tells)) cluster_lock_->note_change();
}

// Of a command about more than this shard's keys; the reply may come before this call has ended.
Finish ScriptRun::defer() {
  wait_ = Wait::answer;
  return [self = shared_from_this(), call = ++calls_](const auto& write) {
    if (self->wait_ != Wait::answer || call != self->calls_) return;
    self->reply_.clear();
    ReplyWriter reply(self->reply_, self->protocol_);
    write(reply);
    self->wait_ = Wait::none;
    if (!self->calling_) self->replied(std::string(self->reply_.view()));
  };
}

}  // namespace quorate::redis
