#include "quorate/session/session.h"

#include <algorithm>
#include <utility>

#include "quorate/acl/access_control.h"
#include "quorate/acl/acl_users.h"
#include "quorate/dispatch/colocation/key_mover.h"
#include "quorate/dispatch/listeners/monitor.h"
#include "quorate/dispatch/listeners/subscriptions.h"
#include "quorate/dispatch/listeners/tracking.h"
#include "quorate/dispatch/routing/batch_run.h"
#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/engine/database_move.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/profiling/command_times.h"
#include "quorate/runtime/assert.h"

#include "session/blocking/blocking_pop.h"
#include "session/connection/client_user.h"
#include "session/multi_exec.h"

namespace quorate::redis {
namespace {

constexpr size_t kReadBytesMin = 16 * 1024;
// A session whose requests cannot run yet stops reading at this much buffered input, at the latest.
constexpr size_t kBlockedInputBytesMax = 1 << 20;
// A session runs about this much of its buffered input in one pass of the event loop.
constexpr size_t kWaitingBytesPerTurn = 64 * 1024;
// When a pass of the event loop has lasted this long, a session leaves the rest of its input for
// the next pass, so that other clients get their replies.
constexpr uint64_t kLongTurnUs = 4000;
// The number of arguments is limited, because one that takes 6 bytes on the wire can take 100 bytes
// of memory while its request runs.
constexpr int64_t kRequestArgumentsMax = int64_t{1} << 23;

// Returns whether the key can be used on this shard now, and so is worth prefetching. In a cluster
// BatchRun prefetches the keys that are used elsewhere.
inline bool may_run_here(ShardEnv& env, const CommandSpec& spec, const object::Key& key) {
  if (env.shards() != 1 && !env.store().shape().owns(key.slot)) return false;
  if (!env.clustered()) return true;
  coordinator::ShardCluster& cluster = *env.shard_cluster();
  return (!spec.may_write() && cluster.replica_reads().leases().usable()) ||
         cluster.view()->self_leads(key.slot);
}

}  // namespace

Session::Session(DispatchEnv& env, const Services& services, std::unique_ptr<runtime::Stream> from,
                 uint64_t client_id, InternalClient internal_client)
    : Connection(env, services.connections, std::move(from)), services_(services) {
  client().id = client_id;
  client().peer_address = stream().peer_address();
  client().local_address = stream().local_address();
  client().encrypted = stream().is_encrypted();
  client().connected_ms = client().last_command_ms = env.loop().clock().wall_ms();
  client().is_internal = internal_client != InternalClient::no;
  client().sees_stored = internal_client == InternalClient::sees_stored;
  if (!client().is_internal) services.path.access.users().begin(client());
  if (!client().sees_stored) client().db = env.databases().stored(uint16_t{0});
}

void Session::start() {
  update_limits();
  if (env().settings().users_by_certificate)
    log_in_by_certificate(env(), services_.path.access, client(), stream().peer_name());
  stream().start(*this);
}

void Session::drain() {
  if (!on_end()) close();
}

void Session::refresh_user(bool reauthenticate) {
  if (client().user == nullptr) return;
  const AclUsers& users = services_.path.access.users();
  const auto user = users.find(client().user->name());
  if (user == client().user) return;
  if (user == nullptr) {
    if (blocking_pop() != nullptr) return close();
    client().close_after_reply = true;
    return mark_for_flush();
  }
  client().authenticated = client().authenticated && !reauthenticate;
  users.follow(client(), user);
  if (client().topics != nullptr && !may_keep_topics(*user, *client().topics)) return close();
  if (watches_all_databases(client()) && !user->may_use_all_databases(env().settings().databases))
    return close();
  if (blocking_pop() != nullptr) blocking_pop()->check_permissions();
}

void Session::swap_databases(const DatabaseMove& move) {
  if (client().sees_stored) return;
  client().db = move(client().db);
  MultiExec(*this).swap_databases(move);
  if (blocking_pop() != nullptr) blocking_pop()->swap_databases(move);
}

bool Session::is_reported_blocked() const {
  return blocking_pop() != nullptr ? blocking_pop()->has_waited() : waits();
}

bool Session::unblock_client(bool as_error) {
  if (!waits()) return false;
  if (blocking_pop() == nullptr) {
    const auto unblock = client().unblock;  // The call resets the member.
    unblock(as_error);
    return true;
  }
  blocking_pop()->unblock(as_error);
  return true;
}

void Session::waited_in_vain() {
  if (reading_ != Reading::ended) return;
  QUORATE_ASSERT(!is_running());
  input_ = {};
  input_end_ = 0;
}

// ---- memory

size_t Session::transaction_bytes() const {
  return client().transaction == nullptr ? 0 : client().transaction->commands.memory_bytes();
}

size_t Session::memory_bytes() const {
  return sizeof(Session) + resident_bytes(input_) + argument_bytes() + transaction_bytes() +
         Connection::memory_bytes();
}

void Session::release_idle_memory() {
  Connection::release_idle_memory();
  if (input_.empty()) input_.shrink_to_fit();
}

void Session::update_limits() {
  parser_.limits().bulk_bytes_max =
      client().is_internal ? INT64_MAX : env().settings().bulk_bytes_max;
  if (!client().is_internal) parser_.limits().args_max = kRequestArgumentsMax;
  limits().update();
}

// ---- input

std::span<char> Session::read_buffer() {
  run_collected_read();
  if (input_end_ == 0) {
    last_read_ = LastRead::turn_space;
    const std::span<char> space = services_.turn_input.read_space();
    return is_congested() ? space.first(kReadBytesMin) : space;
  }
  last_read_ = LastRead::own_buffer;
  // The buffer grows with the data that has arrived, not with the length that a header announces.
  const size_t wanted = input_end_ + kReadBytesMin;
  if (input_.size() < wanted) {
    const size_t doubled = std::max(wanted, input_.size() * 2);
    const size_t needed = std::max(wanted, parser_.needed());
    const size_t size = parser_.needed() == 0 ? doubled : std::min(doubled, needed);
    input_.resize_and_overwrite(size, [size](char* /*bytes*/, size_t /*room*/) { return size; });
  }
  if (is_congested() && input_.size() > parser_.needed()) {
    input_.resize(std::max(wanted, parser_.needed()));
  }
  return {input_.data() + input_end_, input_.size() - input_end_};
}

void Session::on_read(size_t size) {
  if (is_closed() || reading_ == Reading::ended || client().close_after_reply) return;
  if (!client().is_internal) {
    env().statistics().input_bytes += size;
    client().input_bytes += size;
    ++env().statistics().reads;
  }
  client().last_command_ms = env().loop().clock().wall_ms();
  if (last_read_ != LastRead::own_buffer) {
    last_read_ = LastRead::collected;
    return services_.turn_input.add(*this, size);
  }
  input_end_ += size;
  run_buffered_input();
  end_read();
}

size_t Session::parse_requests(std::string_view input, RequestBatch& batch) {
  if (is_blocked()) return 0;
  parser_.limits().authenticated = client().authenticated;
  using For = storage::ShardStore::For;
  const storage::ShardStore& store = env().store();
  size_t at = 0;
  while (!batch.full() && at < input.size()) {
    if (parser_.parse(input.substr(at)) != ParseStatus::complete) break;
    const size_t begin = at;
    at += parser_.consumed();
    const Args args = parser_.args();
    if (args.empty()) continue;
    std::string_view name = args[0];
    const CommandSpec* spec = client().is_internal ? env().commands().find(args) : nullptr;
    if (spec == nullptr) spec = env().commands().find_for_client(args, name);
    RequestBatch::Item& item = batch.add(spec, name, args, at);
    if (spec == nullptr || !spec->arity_fits(args.size())) break;
    KeyIndexes indexes;
    item.bad_keys = !keys_of(*spec, args, indexes);
    for (size_t i = 0; i < indexes.size(); ++i) {
      const object::Key key = env().key_at(*spec, args, indexes, i, client().db);
      item.prefetched = (i == 0 || item.prefetched) && may_run_here(env(), *spec, key);
      if (item.prefetched) store.prefetch_slot(key, spec->may_write() ? For::change : For::look_up);
      batch.add_key(item, key);
    }
    if (indexes.empty()) break;      // It may change how the next ones are parsed.
    if (input[begin] != '*') break;  // The parser has only one inline request's arguments.
  }
  return at;
}

size_t Session::run_requests(const RequestBatch& batch, size_t first, size_t end, size_t parsed) {
  if (limits().exceeded()) return parsed;
  size_t done = first == end ? parsed : 0;
  if (env().clustered()) {
    env().shard_cluster()->admission().on_requests_arrived();
    services_.path.definitions.check();
  }
  const size_t writes_end = env().clustered() ? batch.end_of_writes(first, end) : first;
  begin_requests();
  for (size_t i = first; i < end; ++i) {
    const RequestBatch::Item& item = batch.item(i);
    Request request{item.spec,        batch.args(item),  batch.keys(item),
                    client().db,      client().protocol, client().no_touch,
                    client().quorums, client().origin,   client().restricted_as};
    request.may_exceed_memory = request.by_internal_client = client().is_internal;
    if (client().tracking != nullptr) [[unlikely]]
      request.origin = path_.tracking_origin(request);
    if (i + 1 < end && !client().reads_replicas) {
      request.successors = i + 1 < writes_end ? Successors::writes : Successors::reads;
    }
    if (is_monitored(env().subscriptions()) && !std::exchange(shown_to_monitor_, false))
        [[unlikely]]
      show_request(env(), env().subscriptions(), request, client());
    if (client().replies != Replies::all) [[unlikely]]
      replies().set_muted(!replies_anyway(request.spec, client().replies));
    if (item.bad_keys && client().transaction == nullptr) {
      path_.run_malformed(request);
    } else if (path_.run(request) == Dispatch::stop) {
      while (is_blocked() && ++i < end) services_.path.key_mover.expect(batch.keys(batch.item(i)));
      backlog_ = Backlog::stopped;
      shown_to_monitor_ = is_monitored(env().subscriptions());
      replies().set_muted(false);
      break;
    }
    if (replies().muted()) [[unlikely]] {
      replies().set_muted(false);
      if (client().replies == Replies::all_but_next) client().replies = Replies::all;
    }
    const size_t request_bytes = item.input_end - done;
    const auto large = static_cast<uint64_t>(env().settings().large_request_bytes);
    if (request_bytes >= large && request.spec != nullptr) [[unlikely]]
      times().keep(CommandLog::large_request, request, &client(), request_bytes);
    done = item.input_end;
    ++client().commands;
    if (client().tracking != nullptr) [[unlikely]]
      env().tracking().sent(client(), request);
    if (is_blocked() || client().close_after_reply) break;
  }
  end_requests();
  if (done < parsed || parsed > kWaitingBytesPerTurn) parser_.reset();
  return done;
}

void Session::finish_read(std::string_view input) {
  last_read_ = LastRead::turn_space;
  input.remove_prefix(run_batches(input, input.size()));
  if (!input.empty()) {
    input_.assign(input);
    input_end_ = input_.size();
    if (backlog_ == Backlog::yielded) resume_later();
  }
  end_read();
}

void Session::run_collected_read() {
  if (last_read_ == LastRead::collected) services_.turn_input.run();
}

void Session::end_read() {
  if (limits().enabled() || input_end_ != 0 || client().transaction != nullptr)
    enforce_input_limit(input_end_ + transaction_bytes());
  if (!may_read()) pause_reading();
  path_.router().flush();
  mark_for_flush();
}

void Session::pause_reading() {
  if (reading_ == Reading::on) reading_ = Reading::paused;
  stream().pause_reading();
}

// Whether new requests would probably have to wait. The session then reads less, so that they stay
// in the socket.
bool Session::is_congested() const {
  return services_.connections.flight_budget.is_tight() || !services_.path.turn_limit.has_room() ||
         services_.path.pause.applies_to(true);
}

// Whether to read from the socket. Reading pauses while much input waits to run (backpressure).
bool Session::may_read() const {
  if (reading_ == Reading::ended) return false;
  if (!is_blocked() && backlog_ != Backlog::yielded && !replies().has_pending()) return true;
  return input_end_ == 0 || input_end_ <= waiting_input_bytes_max();
}

// Returns how much waiting input may be buffered before reading pauses. The limit is low if
// requests cannot start, because in the socket they take no memory of this process. It is high if
// the client may wait for long, because only a read shows that the client has disconnected.
size_t Session::waiting_input_bytes_max() const {
  if (waits() || services_.path.pause.is_by_command()) return kBlockedInputBytesMax;
  const bool has_waiting_request = is_blocked() || backlog_ != Backlog::none;
  if (is_congested()) return has_waiting_request ? 0 : kReadBytesMin;
  return has_waiting_request ? kReadBytesMin : kBlockedInputBytesMax;
}

bool Session::on_end() {
  run_collected_read();
  if (is_closed() || (is_paused() && services_.path.pause.is_by_command())) return false;
  reading_ = Reading::ended;
  resume_later();
  return true;
}

// After the input has ended, ends a blocking pop or WAIT, or closes the connection if all fully
// received requests have their replies.
void Session::close_if_idle() {
  QUORATE_ASSERT(reading_ == Reading::ended);
  if (unblock_client(false) || is_blocked() || backlog_ == Backlog::yielded ||
      replies().has_pending())
    return;
  client().close_after_reply = true;
  mark_for_flush();
}

void Session::run_buffered_input() {
  if (is_running() || is_closed()) return;
  const size_t done =
      run_batches(std::string_view(input_.data(), input_end_), kWaitingBytesPerTurn);
  if (done == 0) return;
  input_end_ -= done;
  if (input_end_ == 0) {
    input_ = {};
  } else {
    input_.erase(0, done);
    if (backlog_ == Backlog::yielded) resume_later();
  }
}

// Parses and runs the requests in `input`, and returns the number of bytes consumed. It stops early
// after `enough` bytes, or if this pass of the event loop has taken too long.
size_t Session::run_batches(std::string_view input, size_t enough) {
  size_t done = 0;
  backlog_ = Backlog::none;
  while (done < input.size() && !is_blocked() && !client().close_after_reply) {
    if (done >= enough || (done > 0 && env().loop().turn_us() > kLongTurnUs)) {
      backlog_ = Backlog::yielded;
      break;
    }
    const size_t taken = run_batch(input.substr(done));
    if (taken == 0) break;
    done += taken;
  }
  return done;
}

size_t Session::run_batch(std::string_view input) {
  TurnInput& turn = services_.turn_input;
  RequestBatch& batch = turn.batch();
  const size_t parsed = parse_requests(input, batch);
  if (batch.size() == 0 && !parser_.error().empty()) {
    reply_error("ERR " + std::string(parser_.error()));
    client().close_after_reply = true;
    return input.size();
  }
  turn.prefetch_entries();
  const size_t done = run_requests(batch, 0, batch.size(), parsed);
  batch.clear();
  return done;
}

void Session::resume() {
  if (input_end_ != 0) run_buffered_input();
  path_.router().flush();
  mark_for_flush();
  if (reading_ == Reading::ended) return close_if_idle();
  if (may_read()) {
    reading_ = Reading::on;
    stream().resume_reading();
  } else if (reading_ == Reading::on) {
    pause_reading();
  }
}

void Session::on_closed() {
  // First run the requests that TurnInput still holds for this session. The event loop may poll
  // twice in one turn, so the connection can close between a read and the end of that turn.
  run_collected_read();
  const auto self = shared_from_this();
  discard_output();
  services_.path.pause.remove(*this);
  if (blocking_pop() != nullptr) blocking_pop()->drop();
  path_.router().drop();
  env().subscriptions().remove_all(client());
  env().tracking().stop(client());
  input_ = {};
  input_end_ = 0;
  services_.closed(client().id);
  release_stream();
}

}  // namespace quorate::redis
