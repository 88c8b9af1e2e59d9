#include "quorate/session/session.h"

#include <algorithm>
#include <utility>

#include "quorate/acl/acl_users.h"
#include "quorate/dispatch/colocation/key_mover.h"
#include "quorate/dispatch/listeners/monitor.h"
#include "quorate/dispatch/listeners/subscriptions.h"
#include "quorate/dispatch/listeners/tracking.h"
#include "quorate/dispatch/routing/batch_run.h"
#include "quorate/dispatch/routing/command_runner.h"
#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/engine/database_move.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/runtime/assert.h"
#include "quorate/scripts/command_times.h"
#include "quorate/session/session_table.h"

#include "session/blocking_pop.h"
#include "session/client_user.h"
#include "session/cluster_errors.h"
#include "session/multi_exec.h"
#include "session/turn_input.h"

namespace quorate::redis {
namespace {

constexpr size_t kReadBytesMin = 16 * 1024;
// A session that waits stops reading when this much input has accumulated, or sooner.
constexpr size_t kBlockedInputBytesMax = 1 << 20;
// The amount of buffered input that is run in one turn.
constexpr size_t kWaitingBytesPerTurn = 64 * 1024;
// When a turn has lasted this long, the rest of a read is left for the next turn, so that other
// clients get their replies.
constexpr uint64_t kLongTurnUs = 4000;
// An argument of 6 bytes on the wire can take 100 bytes of memory while its request runs.
constexpr int64_t kRequestArgumentsMax = int64_t{1} << 23;

// The unused end of a buffer that has just grown is not resident, so a buffer in use counts by its
// size. An empty one counts by the capacity that it keeps.
template <class Buffer>
size_t resident_bytes(const Buffer& buffer) {
  return buffer.empty() ? buffer.capacity() : buffer.size();
}

}  // namespace

Session::Session(ShardEngine& engine, std::unique_ptr<runtime::Stream> stream, uint64_t client_id,
                 InternalClient internal_client)
    : engine_(engine),
      table_(engine.sessions()),
      stream_(std::move(stream)),
      flight_(table_.flight_budget()) {
  client_.id = client_id;
  client_.peer_address = stream_->peer_address();
  client_.local_address = stream_->local_address();
  client_.encrypted = stream_->is_encrypted();
  client_.connected_ms = client_.last_command_ms = engine.loop().clock().wall_ms();
  client_.is_internal = internal_client != InternalClient::no;
  client_.sees_stored = internal_client == InternalClient::sees_stored;
  if (!client_.is_internal) engine.users().begin(client_);
  if (!client_.sees_stored) client_.db = engine.databases().stored(uint16_t{0});
}

Session::~Session() = default;

void Session::start() {
  update_limits();
  if (engine_.settings().users_by_certificate)
    log_in_by_certificate(engine_, client_, stream_->peer_name());
  stream_->start(*this);
}

void Session::close() {
  closing_ = true;
  if (stream_ != nullptr) stream_->close();
}

void Session::drain() {
  if (!on_end()) close();
}

void Session::refresh_user(bool reauthenticate) {
  if (client_.user == nullptr) return;
  const AclUsers& users = engine_.users();
  const auto user = users.find(client_.user->name());
  if (user == client_.user) return;
  if (user == nullptr) {
    if (blocking_pop_ != nullptr) return close();
    client_.close_after_reply = true;
    return mark_for_flush();
  }
  client_.authenticated = client_.authenticated && !reauthenticate;
  users.follow(client_, user);
  update_limits();
  if (client_.topics != nullptr && !may_keep_topics(*user, *client_.topics)) return close();
  if (watches_all_databases(client_) && !user->may_use_all_databases(engine_.settings().databases))
    return close();
  if (blocking_pop_ != nullptr) blocking_pop_->check_permissions();
}

void Session::swap_databases(const DatabaseMove& move) {
  if (client_.sees_stored) return;
  client_.db = move(client_.db);
  MultiExec(*this).swap_databases(move);
  if (blocking_pop_ != nullptr) blocking_pop_->swap_databases(move);
}

bool Session::is_reported_blocked() const {
  return blocking_pop_ != nullptr ? blocking_pop_->has_waited() : waits();
}

bool Session::unblock_client(bool as_error) {
  if (!waits()) return false;
  if (blocking_pop_ == nullptr) {
    const auto unblock = client_.unblock;  // The call resets the member.
    unblock(as_error);
    return true;
  }
  blocking_pop_->unblock(as_error);
  return true;
}

void Session::waited_in_vain() {
  if (!input_ended_) return;
  QUORATE_ASSERT(!running_);
  input_ = {};
  input_end_ = 0;
}

// ---- memory

size_t Session::transaction_bytes() const {
  return client_.transaction == nullptr ? 0 : client_.transaction->commands.memory_bytes();
}

size_t Session::memory_bytes() const {
  return sizeof(Session) + resident_bytes(input_) + argument_bytes() + transaction_bytes() +
         resident_bytes(replies_.ready()) + resident_bytes(sending_) + replies_.pending_bytes() +
         client_.written.memory_bytes();
}

void Session::release_idle_memory() {
  replies_.ready().release_idle();
  if (input_.empty()) input_.shrink_to_fit();
}

void Session::update_limits() {
  parser_.limits().authenticated = client_.authenticated;
  parser_.limits().bulk_bytes_max =
      client_.is_internal ? INT64_MAX : engine_.settings().bulk_bytes_max;
  if (!client_.is_internal) parser_.limits().args_max = kRequestArgumentsMax;
  limits_.update();
}

// ---- input

std::span<char> Session::read_buffer() {
  TurnInput& turn = table_.turn_input();
  if (in_turn_input_) turn.run();
  reading_own_ = input_end_ != 0;
  if (!reading_own_) {
    const std::span<char> space = turn.read_space();
    return table_.is_congested() ? space.first(kReadBytesMin) : space;
  }
  // The buffer grows with the data that has arrived, not with the length that a header announces.
  const size_t wanted = input_end_ + kReadBytesMin;
  if (input_.size() < wanted) {
    const size_t doubled = std::max(wanted, input_.size() * 2);
    const size_t needed = std::max(wanted, parser_.needed());
    const size_t size = parser_.needed() == 0 ? doubled : std::min(doubled, needed);
    input_.resize_and_overwrite(size, [size](char* /*bytes*/, size_t /*room*/) { return size; });
  }
  if (table_.is_congested() && input_.size() > parser_.needed()) {
    input_.resize(std::max(wanted, parser_.needed()));
  }
  return {input_.data() + input_end_, input_.size() - input_end_};
}

void Session::on_read(size_t size) {
  if (closed_ || input_ended_ || client_.close_after_reply) return;
  if (!client_.is_internal) {
    engine_.statistics().input_bytes += size;
    client_.input_bytes += size;
    ++engine_.statistics().reads;
  }
  client_.last_command_ms = engine_.loop().clock().wall_ms();
  if (!reading_own_) {
    in_turn_input_ = true;
    return table_.turn_input().add(*this, size);
  }
  input_end_ += size;
  run_buffered_input();
  end_read();
}

size_t Session::parse_requests(std::string_view input, RequestBatch& batch) {
  if (blocked_) return 0;
  using For = storage::ShardStore::For;
  const storage::ShardStore& store = engine_.store();
  size_t at = 0;
  while (!batch.full() && at < input.size()) {
    if (parser_.parse(input.substr(at)) != ParseStatus::complete) break;
    const size_t begin = at;
    at += parser_.consumed();
    const Args args = parser_.args();
    if (args.empty()) continue;
    std::string_view name = args[0];
    const CommandSpec* spec = client_.is_internal ? engine_.commands().find(args) : nullptr;
    if (spec == nullptr) spec = engine_.commands().find_for_client(args, name);
    RequestBatch::Item& item = batch.add(spec, name, args, at);
    if (spec == nullptr || !spec->arity_fits(args.size())) break;
    KeyIndexes indexes;
    item.bad_keys = !keys_of(*spec, args, indexes);
    for (size_t i = 0; i < indexes.size(); ++i) {
      const object::Key key = engine_.key_at(*spec, args, indexes, i, client_.db);
      item.prefetched = (i == 0 || item.prefetched) && may_run_here(engine_, *spec, key);
      if (item.prefetched) store.prefetch_slot(key, spec->may_write() ? For::change : For::look_up);
      batch.add_key(item, key);
    }
    if (indexes.empty()) break;      // It may change how the next ones are parsed.
    if (input[begin] != '*') break;  // The parser has only one inline request's arguments.
  }
  return at;
}

size_t Session::run_requests(const RequestBatch& batch, size_t first, size_t end, size_t parsed) {
  if (limits_.exceeded()) return parsed;
  size_t done = first == end ? parsed : 0;
  if (engine_.clustered()) {
    engine_.shard_cluster()->admission().on_requests_arrived();
    table_.definitions().check();
  }
  const size_t writes_end = engine_.clustered() ? batch.end_of_writes(first, end) : first;
  running_ = true;
  for (size_t i = first; i < end; ++i) {
    const RequestBatch::Item& item = batch.item(i);
    Request request{item.spec,       batch.args(item), batch.keys(item),
                    client_.db,      client_.protocol, client_.no_touch,
                    client_.quorums, client_.origin,   client_.restricted_as};
    request.may_exceed_memory = request.by_internal_client = client_.is_internal;
    if (client_.tracking != nullptr) [[unlikely]]
      request.origin = path_.tracking_origin(request);
    if (i + 1 < end && !client_.reads_replicas) {
      request.successors = i + 1 < writes_end ? Successors::writes : Successors::reads;
    }
    if (is_monitored(engine_) && !std::exchange(shown_to_monitor_, false)) [[unlikely]]
      show_request(engine_, request, client_);
    if (client_.replies != Replies::all) [[unlikely]]
      replies_.set_muted(!replies_anyway(request.spec, client_.replies));
    if (item.bad_keys && client_.transaction == nullptr) {
      // The command's handler reports what is wrong with the number of keys.
      if (path_.check(request, replies_.tail())) path_.run_here(request, replies_.tail());
    } else if (path_.run(request) == Dispatch::stop) {
      while (blocked_ && ++i < end) engine_.key_mover().expect(batch.keys(batch.item(i)));
      stopped_ = true;
      shown_to_monitor_ = is_monitored(engine_);
      replies_.set_muted(false);
      break;
    }
    if (replies_.muted()) [[unlikely]] {
      replies_.set_muted(false);
      if (client_.replies == Replies::all_but_next) client_.replies = Replies::all;
    }
    const size_t request_bytes = item.input_end - done;
    const auto large = static_cast<uint64_t>(engine_.settings().large_request_bytes);
    if (request_bytes >= large && request.spec != nullptr) [[unlikely]]
      engine_.times().keep(CommandLog::large_request, request, &client_, request_bytes);
    done = item.input_end;
    ++client_.commands;
    if (client_.tracking != nullptr) [[unlikely]]
      engine_.tracking().sent(client_, request);
    if (blocked_ || client_.close_after_reply) break;
  }
  running_ = false;
  if (limits_.exceeded()) replies_.discard();
  if (done < parsed || parsed > kWaitingBytesPerTurn) parser_.reset();
  return done;
}

void Session::finish_read(std::string_view input) {
  in_turn_input_ = false;
  input.remove_prefix(run_batches(input, input.size()));
  if (!input.empty()) {
    input_.assign(input);
    input_end_ = input_.size();
    if (yielded_) resume_later();
  }
  end_read();
}

void Session::end_read() {
  if (limits_.enabled() || input_end_ != 0 || client_.transaction != nullptr)
    limits_.enforce_input_limit(input_end_);
  if (!may_read()) {
    reading_paused_ = true;
    stream_->pause_reading();
  }
  router_.send_batches();
  mark_for_flush();
}

// Reading pauses while much input waits to run, which puts backpressure on the client.
bool Session::may_read() const {
  if (input_ended_) return false;
  if (!blocked_ && !yielded_ && !replies_.has_pending()) return true;
  return input_end_ == 0 || input_end_ <= waiting_input_bytes_max();
}

// Requests that cannot start stay in the socket, where they take no memory of this process. But a
// client that may wait for long is read further, because only a read shows that it has closed.
size_t Session::waiting_input_bytes_max() const {
  if (waits() || table_.pause().is_by_command()) return kBlockedInputBytesMax;
  const bool has_waiting_request = blocked_ || yielded_ || stopped_;
  if (table_.is_congested()) return has_waiting_request ? 0 : kReadBytesMin;
  return has_waiting_request ? kReadBytesMin : kBlockedInputBytesMax;
}

bool Session::on_end() {
  if (in_turn_input_) table_.turn_input().run();
  if (closed_ || table_.pause().waits_for_client_pause(*this)) return false;
  input_ended_ = true;
  resume_later();
  return true;
}

// Closes the connection once all complete requests have their replies. REQUIRES: input_ended_.
void Session::close_if_idle() {
  QUORATE_ASSERT(input_ended_);
  if (unblock_client(false) || blocked_ || yielded_ || replies_.has_pending()) return;
  client_.close_after_reply = true;
  mark_for_flush();
}

void Session::run_buffered_input() {
  if (running_ || closed_) return;
  const size_t done =
      run_batches(std::string_view(input_.data(), input_end_), kWaitingBytesPerTurn);
  if (done == 0) return;
  input_end_ -= done;
  if (input_end_ == 0) {
    input_ = {};
  } else {
    input_.erase(0, done);
    if (yielded_) resume_later();
  }
}

// Returns the number of bytes consumed. It begins no further batch after `enough` bytes.
size_t Session::run_batches(std::string_view input, size_t enough) {
  size_t done = 0;
  yielded_ = stopped_ = false;
  while (done < input.size() && !blocked_ && !client_.close_after_reply) {
    yielded_ = done >= enough || (done > 0 && engine_.loop().turn_us() > kLongTurnUs);
    if (yielded_) break;
    const size_t taken = run_batch(input.substr(done));
    if (taken == 0) break;
    done += taken;
  }
  return done;
}

size_t Session::run_batch(std::string_view input) {
  TurnInput& turn = table_.turn_input();
  RequestBatch& batch = turn.batch();
  const size_t parsed = parse_requests(input, batch);
  if (batch.size() == 0 && !parser_.error().empty()) {
    ReplyWriter(replies_.tail(), client_.protocol).error("ERR " + std::string(parser_.error()));
    client_.close_after_reply = true;
    return input.size();
  }
  turn.prefetch_entries();
  const size_t done = run_requests(batch, 0, batch.size(), parsed);
  batch.clear();
  return done;
}

// ---- replies

Finish Session::defer(Messages messages) {
  blocked_ = true;
  // Commands about the connection do not wait for earlier replies, so theirs is queued behind them.
  const bool at_once = !replies_.has_pending() && messages == Messages::at_once;
  PendingReply* const place = at_once ? nullptr : &replies_.reserve();
  return [self = shared_from_this(), place,
          muted = replies_.muted()](const std::function<void(ReplyWriter&)>& write) {
    OutputBuffer discarded;
    OutputBuffer& out = muted              ? discarded
                        : place != nullptr ? place->bytes
                                           : self->replies_.ready();
    ReplyWriter reply(out, self->client_.protocol);
    const size_t begin = out.size();
    write(reply);
    if (muted || place == nullptr) count_cluster_error(self->engine_, out.view().substr(begin));
    if (place != nullptr) {
      self->reply_done(*place);
    } else if (self->limits_.enabled()) {
      self->limits_.enforce_hard_limits();
    }
    self->unblock();
  };
}

void Session::unblock() {
  blocked_ = false;
  if (closed_) return;
  mark_for_flush();
  if (!running_) resume_later();
}

void Session::wait_for_turn() {
  blocked_ = true;
  table_.turn_limit().wait([self = shared_from_this()] {
    self->blocked_ = false;
    self->resume();
  });
}

void Session::push(std::string_view message) {
  if (closed_ || limits_.exceeded()) return;
  const bool muted = replies_.muted();
  replies_.set_muted(false);
  replies_.tail().append(message);
  replies_.set_muted(muted);
  limits_.enforce_hard_limits();
  mark_for_flush();
}

void Session::reply_done(PendingReply& reply) {
  flight_.remove(reply.request_bytes);
  count_cluster_error(engine_, reply.bytes.view());
  if (!replies_.complete(reply)) {
    if (limits_.enabled()) limits_.enforce_hard_limits();
    return;
  }
  if (closed_) return;
  if (limits_.enabled()) limits_.enforce_hard_limits();
  mark_for_flush();
  const bool waited = input_end_ != 0 || reading_paused_ || input_ended_;
  if (waited && !replies_.has_pending() && !running_) resume_later();
}

// This is posted because the caller may be in the middle of another session's request.
void Session::resume_later() {
  if (std::exchange(resume_posted_, true)) return;
  engine_.loop().post([self = shared_from_this()] {
    self->resume_posted_ = false;
    self->resume();
  });
}

// Runs the buffered input, and resumes reading if it may.
void Session::resume() {
  if (closed_) return;
  if (input_end_ != 0) run_buffered_input();
  router_.send_batches();
  mark_for_flush();
  if (input_ended_) return close_if_idle();
  if (may_read()) {
    reading_paused_ = false;
    stream_->resume_reading();
  } else if (!std::exchange(reading_paused_, true)) {
    stream_->pause_reading();
  }
}

void Session::mark_for_flush() {
  if (marked_for_flush_ || closed_) return;
  if (replies_.ready().empty() && !more_ && !client_.close_after_reply) return;
  marked_for_flush_ = true;
  table_.flush_at_turn_end(shared_from_this());
}

void Session::end_turn() {
  marked_for_flush_ = false;
  flush();
}

void Session::flush() {
  if (closed_ || limits_.exceeded()) return;
  if (writing_) return limits_.enforce_output_limit();
  if (reply_position_ > engine_.coordinator().releasable_position()) return mark_for_flush();
  if (replies_.ready().empty() && more_ && !more_(replies_.ready())) more_ = nullptr;
  if (!replies_.ready().empty()) {
    const size_t written = stream_->try_write(replies_.ready().view());
    client_.last_active_ms = engine_.loop().clock().wall_ms();
    if (!client_.is_internal) {
      engine_.statistics().output_bytes += written;
      client_.output_bytes += written;
      ++engine_.statistics().writes;
    }
    replies_.ready().consume(written);
  }
  if (!replies_.ready().empty()) {
    engine_.statistics().output_bytes += replies_.ready().size();
    client_.output_bytes += replies_.ready().size();
    writing_ = true;
    sending_ = std::exchange(replies_.ready(), OutputBuffer());
    stream_->write(sending_.view());
    return limits_.enforce_output_limit();
  }
  if (limits_.counted_bytes() != 0) limits_.count_memory();
  // Only one piece is sent in each turn, so that other clients are served in between.
  if (more_) engine_.loop().post([self = shared_from_this()] { self->mark_for_flush(); });
  if (client_.close_after_reply && !replies_.has_pending() && !blocked_) stream_->close();
}

void Session::send_from(std::move_only_function<bool(OutputBuffer&)> more) {
  more_ = std::move(more);
  mark_for_flush();
}

void Session::on_drained() {
  sending_.clear();
  sending_.release_idle();
  client_.last_active_ms = engine_.loop().clock().wall_ms();
  writing_ = false;
  flush();
}

void Session::on_closed() {
  // A turn may poll twice, and the connection may close after a read of the first poll.
  if (in_turn_input_) table_.turn_input().run();
  closed_ = true;
  const auto self = shared_from_this();
  table_.pause().remove(*this);
  if (blocking_pop_ != nullptr) blocking_pop_->drop();
  restores_.abort();
  engine_.subscriptions().remove_all(client_);
  engine_.tracking().stop(client_);
  router_.drop_batches();
  flight_.clear();  // The replies of the dropped batches never come.
  replies_.discard();
  limits_.count_memory();
  input_ = {};
  input_end_ = 0;
  table_.remove(client_.id);
  stream_.reset();
}

}  // namespace quorate::redis
