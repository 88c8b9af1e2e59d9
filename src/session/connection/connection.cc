#include "quorate/session/connection/connection.h"

#include <algorithm>
#include <utility>

#include "quorate/dispatch/routing/command_runner.h"
#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/protocol/resp/error_reply.h"

namespace quorate::redis {

Connection::Connection(DispatchEnv& env, Shared& shared, std::unique_ptr<runtime::Stream> stream)
    : env_(env),
      runner_(env.runner()),
      shared_(shared),
      stream_(std::move(stream)),
      flight_(shared.flight_budget),
      limits_(env, client_, shared.memory) {
  shared.open.push_back(*this);
}

void Connection::close() {
  if (is_closed()) return;
  state_ = State::closing;
  stream_->close();
}

void Connection::discard_output() {
  state_ = State::closed;
  unlink();
  flight_.clear();  // The replies of dropped batches never come.
  replies_.discard();
  count_memory();
}

// ---- replies

void Connection::run_here(const Request& request, OutputBuffer& out) {
  std::function<Finish()> deferred;
  if (request.keys.empty() || request.spec->has(command_flag::kNoMandatoryKeys)) {
    deferred = [this, reads = client_.tracking != nullptr && runs_script(*request.spec)] {
      return counting_errors(defer(reads ? Messages::behind_reply : Messages::at_once));
    };
  }
  const bool writes = request.spec->may_write();
  if (writes) runner_.prepare_journal(request);
  if (limits_.enabled()) [[unlikely]] {
    run_within_limits(request, out, std::move(deferred));
  } else {
    runner_.run(request, out, &client_, std::move(deferred));
  }
  if (writes) client_.written.note_everywhere();  // for a WAIT after joining a cluster
  if (writes || (env_.scheduler().syncs_always() && request.spec->uses_data())) {
    reply_position_ = env_.store().journal().end_position();
  }
}

// Wraps `finish`, so that a deferred reply which is an error counts in the error statistics. The
// cluster's own errors are left to count_cluster_error().
Finish Connection::counting_errors(Finish finish) {
  return [&env = env_,
          finish = std::move(finish)](const std::function<void(ReplyWriter&)>& write) mutable {
    finish([&](ReplyWriter& reply) {
      const size_t begin = reply.buffer().size();
      write(reply);
      const std::string_view text = reply.buffer().view().substr(begin);
      if (text.starts_with('-') && !is_cluster_error(code_in_reply(text)))
        env.statistics().count_error(text.substr(1));
    });
  };
}

// Counts an error by which the cluster refuses a request, such as -TRYAGAIN. It is counted here,
// when the client gets it, because CommandRunner would count each retry on each node.
void Connection::count_cluster_error(std::string_view reply) {
  if (is_cluster_error(code_in_reply(reply))) [[unlikely]]
    env_.statistics().count_error(reply.substr(1));
}

void Connection::complete(PendingReply& reply, std::string_view text) {
  count_cluster_error(text);
  replies_.fill(reply, text);
  complete(reply);
}

void Connection::complete(PendingReply& reply) {
  flight_.remove(reply.request_bytes);
  count_cluster_error(reply.bytes.view());
  const bool was_first = replies_.complete(reply);
  if (limits_.enabled()) enforce_hard_limits();
  if (!was_first || is_closed()) return;
  mark_for_flush();
  if (!replies_.has_pending() && !is_running_ && has_waiting_input()) resume_later();
}

void Connection::push(std::string_view message) {
  if (is_closed() || limits_.exceeded()) return;
  const bool muted = replies_.muted();
  replies_.set_muted(false);
  replies_.tail().append(message);
  replies_.set_muted(muted);
  enforce_hard_limits();
  mark_for_flush();
}

void Connection::send_from(std::move_only_function<bool(OutputBuffer&)> more) {
  more_ = std::move(more);
  mark_for_flush();
}

// ---- holding later requests back

class Connection::BlockingSink final : public ReplySink {
 public:
  explicit BlockingSink(std::shared_ptr<Connection> connection)
      : connection_(std::move(connection)), place_(connection_->reserve_in_flight(0)) {}

  void replied(std::string_view reply) override {
    connection_->complete(place_, reply);
    connection_->unblock();
  }
  std::shared_ptr<ReplyBudget> budget() override { return connection_->limits_.reply_budget(); }

 private:
  const std::shared_ptr<Connection> connection_;
  PendingReply& place_;
};

std::shared_ptr<ReplySink> Connection::defer_to_sink() {
  block();
  return std::make_shared<BlockingSink>(shared_from_this());
}

Finish Connection::defer(Messages messages) {
  block();
  // The reply needs a place in the queue if earlier replies are pending, which is possible for a
  // command about the connection, or if push messages must follow it.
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
    if (muted || place == nullptr) self->count_cluster_error(out.view().substr(begin));
    if (place != nullptr) {
      self->complete(*place);
    } else if (self->limits_.enabled()) {
      self->enforce_hard_limits();
    }
    self->unblock();
  };
}

void Connection::unblock() {
  blocked_ = Blocked::no;
  if (is_closed()) return;
  mark_for_flush();
  if (!is_running_) resume_later();
}

void Connection::unblock_at_once() {
  blocked_ = Blocked::no;
  if (!is_closed()) resume();
}

// resume() runs in a later task, because the caller may be in the middle of another connection's
// request.
void Connection::resume_later() {
  if (std::exchange(is_resume_posted_, true)) return;
  env_.loop().post([self = shared_from_this()] {
    self->is_resume_posted_ = false;
    if (!self->is_closed()) self->resume();
  });
}

void Connection::end_requests() {
  is_running_ = false;
  if (limits_.exceeded()) replies_.discard();
}

// ---- sending

void Connection::mark_for_flush() {
  if (is_marked_for_flush_ || is_closed()) return;
  if (replies_.ready().empty() && !more_ && !client_.close_after_reply) return;
  is_marked_for_flush_ = true;
  shared_.to_flush.push_back(shared_from_this());
}

void Connection::end_turn() {
  is_marked_for_flush_ = false;
  flush();
}

void Connection::flush() {
  if (is_closed() || limits_.exceeded()) return;
  if (!sending_.empty()) return enforce_output_limit();
  if (reply_position_ > env_.scheduler().releasable_position()) return mark_for_flush();
  if (replies_.ready().empty() && more_ && !more_(replies_.ready())) more_ = nullptr;
  if (!replies_.ready().empty()) {
    const size_t written = stream_->try_write(replies_.ready().view());
    client_.last_active_ms = env_.loop().clock().wall_ms();
    if (!client_.is_internal) {
      env_.statistics().output_bytes += written;
      client_.output_bytes += written;
      ++env_.statistics().writes;
    }
    replies_.ready().consume(written);
  }
  if (!replies_.ready().empty()) {
    env_.statistics().output_bytes += replies_.ready().size();
    client_.output_bytes += replies_.ready().size();
    sending_ = std::exchange(replies_.ready(), OutputBuffer());
    stream_->write(sending_.view());
    return enforce_output_limit();
  }
  if (limits_.counted_bytes() != 0) count_memory();
  // The next piece of a send_from() payload is sent in a later pass of the event loop, so that
  // other clients are served in between.
  if (more_) env_.loop().post([self = shared_from_this()] { self->mark_for_flush(); });
  if (client_.close_after_reply && !replies_.has_pending() && !is_blocked()) stream_->close();
}

void Connection::on_drained() {
  sending_.clear();
  sending_.release_idle();
  client_.last_active_ms = env_.loop().clock().wall_ms();
  flush();
}

// ---- limits

size_t Connection::memory_bytes() const {
  return resident_bytes(replies_.ready()) + resident_bytes(sending_) + replies_.pending_bytes() +
         client_.written.memory_bytes();
}

// Runs the request. If its reply exceeds the client's output or memory limit, the rest of the reply
// is not buffered, and the client is disconnected unless its replies are muted.
void Connection::run_within_limits(const Request& request, OutputBuffer& out,
                                   std::function<Finish()> deferred) {
  const size_t output_max = limits_.output_bytes_max(), memory_max = limits_.memory_bytes_max();
  const size_t limit = std::min(output_max, memory_max);
  const size_t remaining = limit - std::min(limit, output_bytes());
  const bool fits = out.write_within(
      out.size() + remaining, [&] { runner_.run(request, out, &client_, std::move(deferred)); });
  if (fits || replies_.muted()) return enforce_hard_limits();
  disconnect(output_max <= memory_max ? Limit::output_buffer : Limit::client_memory);
}

void Connection::enforce_input_limit(size_t bytes) {
  if (client_.is_internal) return;
  if (bytes > env_.settings().query_buffer_bytes_max) return disconnect(Limit::query_buffer);
  if (limits_.enabled()) enforce_hard_limits();
}

void Connection::enforce_hard_limits() {
  if (is_closed() || limits_.exceeded()) return;
  replies_.count_tail();
  if (const auto limit = limits_.exceeded_hard_limit(output_bytes())) return disconnect(*limit);
  count_memory();
  if (limits_.is_shard_full()) evict_largest();
}

void Connection::enforce_output_limit() {
  // A client that has never authenticated is disconnected if it has more unread output than this.
  constexpr size_t kUnauthenticatedBytesMax = size_t{64} * 1024;
  enforce_hard_limits();
  if (client_.replicates || client_.is_internal) return;
  if (!client_.was_known && output_bytes() > kUnauthenticatedBytesMax) return close();
  if (limits_.has_outlasted_soft_limit(output_bytes())) disconnect(Limit::output_buffer);
}

void Connection::count_memory() {
  const bool evictable =
      !is_closed() && !limits_.exceeded() && limits_.memory_bytes_max() != kUnlimitedBytes;
  limits_.count_memory(evictable ? memory_bytes() : 0);
}

// Disconnects the shard's largest connections, possibly this one, until the rest fit into
// maxmemory-clients.
void Connection::evict_largest() {
  const auto size_of = [](const Connection* of) { return of->limits_.counted_bytes(); };
  std::vector<Connection*> candidates;
  for (Connection& each : shared_.open) {
    each.release_idle_memory();
    each.count_memory();
    if (size_of(&each) != 0) candidates.push_back(&each);
  }
  std::ranges::make_heap(candidates, {}, size_of);
  while (limits_.is_shard_full() && !candidates.empty()) {
    std::ranges::pop_heap(candidates, {}, size_of);
    candidates.back()->disconnect(Limit::client_memory);
    candidates.pop_back();
  }
}

void Connection::disconnect(Limit limit) {
  if (is_closed() || limits_.exceeded()) return;
  limits_.note_exceeded(limit);
  client_.close_after_reply = true;  // No further request runs.
  count_memory();
  // The replies are freed now, because many clients may exceed a limit before the turn ends. A
  // running command may still write its reply, and then end_requests() frees them.
  if (!is_running_) replies_.discard();
  close();
}

}  // namespace quorate::redis
