#include "session/blocking/blocking_pop.h"

#include <algorithm>
#include <expected>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/acl/access_control.h"
#include "quorate/dispatch/colocation/key_mover.h"
#include "quorate/dispatch/listeners/key_waits.h"
#include "quorate/dispatch/listeners/peer_key_waits.h"
#include "quorate/dispatch/listeners/tracking.h"
#include "quorate/dispatch/routing/request_codec.h"
#include "quorate/dispatch/routing/single_key_pop.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/engine/reply_limit.h"
#include "quorate/engine/stream_read.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/resp/reply_sink.h"

#include "session/blocking/pop_parking.h"
#include "session/routing/destinations.h"

namespace quorate::redis {
namespace {

constexpr std::string_view kUncertainPop =
    "-UNCERTAIN the coordinator of the key does not answer; it may have popped an element\r\n";

std::expected<StreamReadOptions, std::string> stream_options(const Request& request) {
  return parse_stream_read(request.args, request.spec->has(command_flag::kWrite));
}

// Returns how long the request waits for an element, in ms. 0 means for ever, and no value means
// that it does not wait.
std::optional<uint64_t> timeout_of(const Request& request, uint64_t now_ms) {
  const CommandSpec& spec = *request.spec;
  if (!spec.has(command_flag::kBlocking)) return std::nullopt;
  if (SingleKeyPop::reads_streams(spec)) {
    const auto options = stream_options(request);
    return options ? options->block_ms : std::nullopt;
  }
  const Args args = request.args;
  constexpr size_t kTimeoutOfBlmovem = 5;
  size_t at = spec.has(command_flag::kTimeoutFirst) ? 1 : args.size() - 1;
  if (spec.code == CommandCode::blmovem) at = kTimeoutOfBlmovem;
  // The command's handler refuses an invalid timeout.
  return parse_timeout(args[at], now_ms).value_or(0);
}

}  // namespace

Dispatch BlockingPop::dispatch(const Parts& parts, const Request& request) {
  Connection& connection = parts.connection;
  DispatchEnv& env = connection.env();
  if (!request.spec->arity_fits(SingleKeyPop(request, 0).request().args.size())) {
    // `numkeys` does not fit the arguments. The command's handler replies with the error.
    Request malformed = request;
    malformed.keys = {};
    connection.run_here(malformed);
    return Dispatch::go_on;
  }
  // A pop that may wait starts only once all earlier requests have their replies. While it waits,
  // push messages are sent at once, and they must not overtake those replies.
  const bool may_wait = timeout_of(request, env.loop().clock().wall_ms()).has_value();
  if (!may_wait && env.clustered() && fits_into_batch(env, request)) {
    return parts.router.run_in_cluster(request);
  }
  const bool here = !env.clustered() && env.scheduler().ready(request.keys);
  if (connection.replies().has_pending() && (may_wait || !here)) return Dispatch::stop;
  if (here) {
    OutputBuffer& out = connection.replies().tail();
    const size_t before = out.size();
    connection.run_here(request, out);
    const bool ended = !is_null_reply(out.view().substr(before));
    if (ended || !may_wait) return Dispatch::go_on;
    out.truncate(before);
    env.statistics().uncount_call(*request.spec);
  }
  env.coroutines().start(std::make_unique<BlockingPop>(parts, request, here));
  return Dispatch::go_on;
}

BlockingPop::BlockingPop(const Parts& parts, const Request& request, bool tried)
    : parts_(parts),
      connection_(parts.connection),
      env_(connection_.env()),
      copies_(request),
      finish_(connection_.defer()),
      invalidations_before_(invalidations_of(connection_.client())),
      is_uncounted_(tried) {
  parts_.current = this;
  keys_.resize(request.spec->pops_first ? request.keys.size() : 1);
  for (KeyState& each : keys_) each.due = !tried;
  since_ms_ = env_.loop().clock().wall_ms();
  timeout_ms_ = timeout_of(request, since_ms_);
  may_wait_ = timeout_ms_.has_value();
  parks_ = may_wait_ && can_park();
  if (!reads_streams()) return;
  const auto options = stream_options(request);
  for (size_t i = 0; options && !request.spec->may_write() && i < keys_.size(); ++i) {
    const bool behind_all = request.args[options->first_key + options->keys + i] == "$";
    if (!behind_all) continue;
    keys_[i].from = kLastStreamId;
    keys_[i].due = true;
  }
}

BlockingPop::~BlockingPop() {
  if (state_ != State::ended) parts_.current = nullptr;  // The shard is shutting down.
}

runtime::Async<void> BlockingPop::run() {
  const std::string reply = co_await pop_or_wait();
  if (state_ == State::ended) co_return;
  end_waits();
  finish_([&](ReplyWriter& writer) { writer.raw(reply); });
  env_.tracking().replied_late(connection_.client(), request(), invalidations_before_);
}

// Returns the reply, which is meaningless if the pop was dropped.
runtime::Async<std::string> BlockingPop::pop_or_wait() {
  for (size_t i = 0; i < keys_.size(); ++i) {
    if (!keys_[i].due) wait_for(i);
  }
  if (reads_streams() && spec().may_write() && keys_.size() > 1) {
    std::string error = co_await check_groups();
    if (!error.empty()) co_return error;
  }
  while (state_ != State::ended && !reply_) {
    if (is_leaving_keys_) {
      co_await follow_moving_keys();
      continue;
    }
    if (!is_paused() && std::ranges::any_of(keys_, &KeyState::due)) {
      state_ = State::trying;
      std::string found = co_await try_due_keys();
      if (!found.empty()) co_return found;
      continue;
    }
    has_waited_ = true;
    if (!timeout_ms_) co_return reply_to_timeout();
    start_timer();
    if (parks_ && !is_paused()) {
      std::string found = co_await park();
      if (!found.empty()) co_return found;
      continue;
    }
    state_ = State::waiting;
    co_await woken_;
  }
  co_return std::move(reply_).value_or("");
}

// Waits until a change of the colocation rules has moved the keys to their new slots, and marks
// them all to be tried again. It calls stop_waiting() both before and after the move, because a
// wait at another node may expire meanwhile, and is then registered again for the old slot.
runtime::Async<void> BlockingPop::follow_moving_keys() {
  state_ = State::trying;
  is_leaving_keys_ = false;
  for (size_t i = 0; i < keys_.size(); ++i) stop_waiting(i);
  const runtime::Status status =
      co_await parts_.key_mover.prepare(request().keys, KeyMover::Caller::client);
  if (state_ == State::ended) co_return;
  if (!status) reply_ = error_reply(status.error());
  for (size_t i = 0; i < keys_.size(); ++i) stop_waiting(i);
  copies_.follow_rules(env_.placement());
  for (KeyState& each : keys_) each.due = each.woken = true;
  parks_ = may_wait_ && can_park();
}

// Checks the consumer groups of all streams and returns the first error, because XREADGROUP must
// fail before it delivers any entry. The check reads the consumer's history after the highest
// possible ID, which has the same errors and delivers nothing.
runtime::Async<std::string> BlockingPop::check_groups() {
  constexpr std::string_view kAfterAll = "18446744073709551615-18446744073709551614";
  const runtime::Channel<std::vector<std::string>> replied;
  const auto all = std::make_shared<ReplyParts>(keys_.size(), replied.sender());
  for (size_t i = 0; i < keys_.size(); ++i)
    parts_.router.send(SingleKeyPop(request(), i, kAfterAll).request(), all->sink(i));
  const std::vector<std::string> replies = co_await replied;
  for (const std::string& reply : replies) {
    if (reply.starts_with('-')) co_return reply;
  }
  co_return std::string();
}

// Tries the first key that is marked as `due`. It tries all due keys if they are streams, or if
// can_try_all_at_once(). Returns the reply, or an empty string if the keys have no element.
runtime::Async<std::string> BlockingPop::try_due_keys() {
  const bool is_whole = can_try_all_at_once();
  KeyIndexList keys;
  for (size_t i = 0; i < keys_.size() && (keys.empty() || reads_streams() || is_whole); ++i) {
    if (std::exchange(keys_[i].due, false)) keys.push_back(i);
  }
  // A pop or XREADGROUP has already consumed what it returns, so its reply has no size limit.
  const size_t bytes_max = spec().may_write() ? kUnlimitedBytes : reply_bytes_max(env_);
  StreamReplies streams(request());
  std::string found;
  const size_t step = streams.budget().is_limited() ? 1 : keys.size();
  for (size_t first = 0; first < keys.size() && !streams.is_complete(); first += step) {
    const runtime::Channel<std::vector<std::string>> replied;
    const auto all = std::make_shared<ReplyParts>(is_whole ? 1 : step, replied.sender());
    all->limit(bytes_max, connection_.limits().reply_budget());
    if (is_whole) parts_.router.send(request(), all->sink(0));
    for (size_t at = 0; !is_whole && at < step; ++at) {
      const size_t i = keys[first + at];
      if (timeout_ms_ && reads_streams() && !keys_[i].waits_at) wait_for(i);
      const SingleKeyPop part(request(), i, keys_[i].from, streams.budget());
      parts_.router.send(part.request(), all->sink(at));
    }

    const std::vector<std::string> replies = co_await replied;
    if (state_ == State::ended) co_return std::string();
    for (size_t at = 0; at < replies.size(); ++at) {
      if (has_nothing(keys[first + at], replies[at])) continue;
      if (reads_streams()) {
        streams.add(replies[at]);
      } else {
        found = replies[at];
      }
    }
    if (streams.bytes() > bytes_max) co_return "-" + std::string(kReplyTooLarge) + "\r\n";
  }
  if (reads_streams()) found = streams.joined();
  if (found.starts_with('-')) pass_on(keys[0]);
  if (!found.empty() || reply_ || !timeout_ms_) co_return found;
  for (const size_t i : keys) {
    if (!keys_[i].waits_at) wait_for(i);
  }
  co_return found;
}

// ---- waiting at the leader

// Whether the pop can be sent to the shard that owns its keys, to wait there. All keys must have
// one owner (on a lone node, another shard) and the default quorums. With a sloppy quorum or one
// that the client has chosen, a retried pop could not be deduplicated.
bool BlockingPop::can_park() const {
  const Destination at = owner_of(0);
  const auto is_there = [&](const object::Key& key) {
    return env_.scheduler().shard_of(key.slot) == at.shard &&
           !env_.cluster().view().conflict_policies().sloppy(key.name);
  };
  if (!std::ranges::all_of(request().keys, is_there)) return false;
  if (!env_.clustered()) return at.shard != env_.shard();
  return request().quorums.empty() && fits_into_batch(env_, request());
}

// Sends the command to the shard that owns its keys, where it waits for an element. Returns the
// reply, or an empty string if the command has had no effect.
runtime::Async<std::string> BlockingPop::park() {
  PopParking::Result result{PopStatus::waiting};
  const Destination at = owner_of(0);
  if (can_park()) {
    const runtime::Channel<PopParking::Result> ended;
    start_parking(at, ended.sender());
    result = co_await ended;
  }
  if (state_ == State::ended) co_return std::string();
  state_ = State::trying;
  if (result.status == PopStatus::waiting || result.status == PopStatus::released) {
    parks_ = result.status == PopStatus::released;
    for (KeyState& each : keys_) each.due = each.woken = timeout_ms_.has_value();
    co_return std::string();
  }
  for (const object::Key& key : request().keys) {
    if (spec().may_write())
      connection_.client().written.note(writer_for_wait(env_, at.node, {}), key.slot);
  }
  if (result.status == PopStatus::unknown) result.reply = kUncertainPop;
  co_return std::move(result.reply);
}

void BlockingPop::start_parking(const Destination& at,
                                runtime::Channel<PopParking::Result>::Sender ended) {
  state_ = State::parked;
  parked_ = {at.shard, env_.random().next()};
  PopParking::Command command{parked_.id, at, key(0).slot, spec().may_write(), {}};
  object::ByteWriter(command.fields).varint(since_ms_);
  for (size_t i = 0; i < keys_.size(); ++i) {
    encode_request(SingleKeyPop(request(), i, keys_[i].from).request(), command.fields);
  }
  auto start = [command = std::move(command), &origin = env_.loop(),
                ended = std::move(ended)](PopParking& there) mutable {
    there.start(std::move(command), [&origin, ended](PopParking::Result result) {
      origin.post([ended, result = std::move(result)]() mutable { ended(std::move(result)); });
    });
  };
  parts_.parking.run_or_post(at.shard, std::move(start));
}

void BlockingPop::stop_parking(PopRequest how) {
  if (state_ != State::parked) return;
  parts_.parking.post(parked_.shard,
                      [id = parked_.id, how](PopParking& there) { there.stop(id, how); });
}

std::string BlockingPop::reply_to_timeout() {
  if (may_wait_) connection_.waited_in_vain();
  if (is_uncounted_) env_.statistics().count_call(spec());
  return std::string(request().protocol == 3 ? reply::kNull3 : reply::kNullArray);
}

// ---- events

// Ends the current wait. That may destroy this object, so callers must not use it afterwards.
void BlockingPop::wake() {
  stop_parking(PopRequest::collect);
  if (state_ == State::waiting) woken_.sender()();
}

void BlockingPop::reroute() {
  for (size_t i = 0; i < keys_.size(); ++i) {
    const std::optional<Destination>& at = keys_[i].waits_at;
    if (!at || at->node || *at == owner_of(i)) continue;
    stop_waiting(i);
    wait_for(i);
  }
}

void BlockingPop::fail(std::string reply) {
  reply_ = std::move(reply);
  wake();
}

void BlockingPop::swap_databases(const DatabaseMove& move) {
  if (move(request().db) == request().db) return;
  for (size_t i = 0; i < keys_.size(); ++i) stop_waiting(i);
  copies_.follow(move);
  for (KeyState& each : keys_) each.due = each.woken = true;
  wake();
}

void BlockingPop::leave_moving_keys() {
  const auto moves = [this](const object::Key& key) { return env_.placement().moves(key); };
  if (std::ranges::none_of(request().keys, moves)) return;
  is_leaving_keys_ = true;
  wake();
}

void BlockingPop::time_out() {
  timeout_ms_.reset();
  wake();
}

void BlockingPop::check_permissions() {
  if (connection_.client().restricted_as == 0) return;
  const std::string denial = parts_.access.denial_of(connection_.client(), request());
  if (!denial.empty()) fail("-" + denial + "\r\n");
}

void BlockingPop::drop() {
  const bool waits = state_ == State::waiting;
  stop_parking(PopRequest::abandon);
  end_waits();
  finish_ = nullptr;
  if (waits) woken_.sender()();
}

void BlockingPop::end_waits() {
  state_ = State::ended;
  for (size_t i = 0; i < keys_.size(); ++i) {
    stop_waiting(i);
    if (keys_[i].due) pass_on(i);
  }
  timer_ = nullptr;
  parts_.current = nullptr;
}

bool BlockingPop::reads_streams() const { return SingleKeyPop::reads_streams(spec()); }

// Whether a CLIENT PAUSE forbids this pop, which has already waited, to take an element. Its key
// can get one even during the pause, from a write that began earlier.
bool BlockingPop::is_paused() const {
  return has_waited_ && spec().may_write() && parts_.pause.is_by_command();
}

// Starts the timer for the command's timeout. The caller has tried all keys by now, so that even a
// request with a very short timeout gets an element that was already there.
void BlockingPop::start_timer() {
  if (*timeout_ms_ == 0 || timer_ != nullptr) return;
  const uint64_t end_ms = since_ms_ + *timeout_ms_;
  const uint64_t left_ms = end_ms - std::min(end_ms, env_.loop().clock().wall_ms());
  timer_ = env_.loop().start_timer(left_ms * 1000, 0, [this] { time_out(); });
}

bool BlockingPop::can_try_all_at_once() const {
  const auto is_untried = [](const KeyState& of) { return of.due && !of.woken; };
  return keys_.size() > 1 && env_.clustered() && !reads_streams() &&
         std::ranges::all_of(keys_, is_untried) && fits_into_batch(env_, request());
}

// Returns whether the reply for key `i` has no element for the client. For a stream that is read
// from `$`, the first reply is the id of its last entry, which is stored in KeyState::from.
bool BlockingPop::has_nothing(size_t i, std::string_view reply) {
  // A client that waits for a list keeps waiting if a value of another type takes the key.
  const bool goes_on =
      keys_[i].woken && spec().pops_first && awaited_type(spec()) != KeyWaits::kAnyChange;
  if (goes_on && code_in_reply(reply) == ErrorCode::wrong_type) return true;
  if (keys_[i].from != kLastStreamId || !reply.starts_with('+')) return is_null_reply(reply);
  keys_[i].from = reply.substr(1, reply.find('\r') - 1);
  return true;
}

void BlockingPop::on_filled(size_t i) {
  keys_[i].waits_at.reset();
  keys_[i].due = keys_[i].woken = true;
  wake();
}

// Tells KeyWaits, by the result, that this pop takes its elements later: `many` for BLMPOP, BZMPOP
// and BLMOVEM, which can take several, and `later` for the other commands.
KeyWaits::WakeResult BlockingPop::deferred_result() const {
  const bool many =
      spec().code == CommandCode::blmovem || spec().keys[0].find == KeySpec::Find::keynum;
  return many ? KeyWaits::WakeResult::many : KeyWaits::WakeResult::later;
}

KeyWaits::WakeResult BlockingPop::pop_here(size_t i) {
  const SingleKeyPop part(request(), i, keys_[i].from);
  const bool now = state_ == State::waiting && !is_paused() && !env_.clustered() &&
                   env_.scheduler().ready(part.request().keys);
  if (!now) {
    const KeyWaits::WakeResult result = deferred_result();
    on_filled(i);
    return result;
  }
  OutputBuffer reply;
  connection_.run_here(part.request(), reply);
  if (has_nothing(i, reply.view())) {
    env_.statistics().uncount_call(spec());
    return KeyWaits::WakeResult::nothing;
  }
  reply_ = reply.view();
  wake();
  return KeyWaits::WakeResult::elements;
}

void BlockingPop::unblock(bool as_error) {
  if (!as_error) return time_out();
  fail("-" + std::string(kUnblocked) + "\r\n");
}

Destination BlockingPop::owner_of(size_t i) const {
  if (!env_.clustered()) return {{}, env_.scheduler().shard_of(key(i).slot)};
  return leader_of(env_, SingleKeyPop(request(), i).request());
}

void BlockingPop::wait_for(size_t i) {
  if (parks_) return;
  const Destination at = owner_of(i);
  keys_[i].waits_at = at;
  if (!at.node && at.shard == env_.shard()) {
    env_.key_waits().add(
        key(i), awaited_type(spec()), since_ms_, id(), [this, i] { return pop_here(i); },
        awaited_elements(request()));
    // Elements may have arrived meanwhile. They are served later, because the pop must not end
    // before it has registered the waits for its other keys.
    if (env_.key_waits().ready()) {
      env_.loop().post([&waits = env_.key_waits()] { waits.serve(); });
    }
    return;
  }
  wait_elsewhere(i, at);
}

// Registers the wait for key `i` on another shard or node. The callback checks that this object
// still exists, because the pop may end before the key gets an element.
void BlockingPop::wait_elsewhere(size_t i, const Destination& at) {
  const ShardHandle shard = env_.handle(at.shard);
  auto notify_origin = [this, pop = woken_.sender(), &origin = env_, i, at, key = key(i),
                        name = std::string(key(i).name)](bool filled) {
    origin.loop().post([this, pop, &origin, i, at, key, name, filled]() mutable {
      key.name = name;
      const bool is_awaited =
          pop.is_open() && state_ != State::ended && key == this->key(i) && !parks_;
      if (is_awaited) return on_remote_wait_ended(i, filled);
      if (filled) wake_next(origin, at, key);
    });
  };
  shard.post([at, key = key(i), name = std::string(key(i).name), type = awaited_type(spec()),
              since_ms = since_ms_, id = id(), took = deferred_result(),
              needed = awaited_elements(request()),
              notify_origin = std::move(notify_origin)](DispatchEnv& there) mutable {
    key.name = name;
    if (at.node) {
      return there.peer_key_waits().wait(*at.node, key, type, since_ms, std::move(notify_origin),
                                         needed);
    }
    there.key_waits().add(
        key, type, since_ms, id,
        [took, notify_origin = std::move(notify_origin)]() mutable {
          notify_origin(true);
          return took;
        },
        needed);
    there.key_waits().serve();
  });
}

void BlockingPop::on_remote_wait_ended(size_t i, bool has_element) {
  if (has_element || reads_streams()) {
    on_filled(i);
  } else {
    wait_for(i);
  }
}

void BlockingPop::wake_next(DispatchEnv& origin, const Destination& at, const object::Key& key) {
  const ShardHandle shard = origin.handle(at.shard);
  shard.post(
      [at, key = object::Key(key), name = std::string(key.name)](DispatchEnv& there) mutable {
        key.name = name;
        if (at.node) return there.peer_key_waits().wake_next(*at.node, key);
        there.key_waits().wake(key);
        there.key_waits().serve();
      });
}

// If this pop was woken for key `i` but leaves the element there, wakes the key's next waiter.
void BlockingPop::pass_on(size_t i) {
  if (keys_[i].woken && !reads_streams()) wake_next(env_, owner_of(i), key(i));
}

void BlockingPop::stop_waiting(size_t i) {
  const auto at = std::exchange(keys_[i].waits_at, std::nullopt);
  if (!at || at->node) return;  // Another node ends the wait by itself.
  if (at->shard == env_.shard()) {
    env_.key_waits().remove(key(i), id());
    return;
  }
  const ShardHandle shard = env_.handle(at->shard);
  shard.post(
      [key = key(i), name = std::string(key(i).name), id = id()](DispatchEnv& there) mutable {
        key.name = name;
        there.key_waits().remove(key, id);
      });
}

}  // namespace quorate::redis
