// The replies of a connection: in the order of the requests, whenever they come.
#include <algorithm>
#include <memory>
#include <utility>

#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/session/session.h"

namespace quorate::redis {

Finish Session::defer(Messages messages) {
  blocked_ = true;
  // Commands on the connection do not wait for earlier replies: theirs takes its place behind them.
  const bool at_once = pending_.empty() && messages == Messages::at_once;
  PendingReply* const place = at_once ? nullptr : &new_pending();
  return [self = shared_from_this(), place,
          muted = muted_](const std::function<void(ReplyWriter&)>& write) {
    OutputBuffer unheard;
    OutputBuffer& out = muted ? unheard : place != nullptr ? place->bytes : self->out_;
    ReplyWriter reply(out, self->client_.protocol);
    write(reply);
    if (place != nullptr) {
      self->reply_done(*place);
    } else if (self->limited_) {
      self->enforce_hard_limits();
    }
    self->unblock();
  };
}

// Those of replies that come at once are counted by ShardEngine::run().
Finish Session::counting_errors(Finish finish) {
  return [self = shared_from_this(), finish = std::make_shared<Finish>(std::move(finish))](
             const std::function<void(ReplyWriter&)>& write) {
    (*finish)([&](ReplyWriter& reply) {
      const size_t begin = reply.buffer().size();
      write(reply);
      const std::string_view text = reply.buffer().view().substr(begin);
      if (text.starts_with('-')) self->engine_.statistics_.count_error(text.substr(1));
    });
  };
}

// What held the connection up has ended; go on with what came behind it.
void Session::unblock() {
  blocked_ = false;
  if (closed_) return;
  mark_for_flush();
  if (!processing_) drain_pending();
}

void Session::push(std::string_view message) {
  if (closed_ || over_limit_) return;
  const bool muted = std::exchange(muted_, false);
  reply_place().append(message);
  muted_ = muted;
  enforce_hard_limits();
  mark_for_flush();
}

// Where the reply of a request that runs now goes: behind all replies still to come.
OutputBuffer& Session::reply_place() {
  if (muted_) [[unlikely]] {
    unheard_.clear();
    return unheard_;
  }
  if (pending_.empty()) [[likely]]
    return out_;
  if (!pending_.back().done || pending_.back().muted) new_pending().done = true;
  return pending_.back().bytes;
}

Session::PendingReply& Session::new_pending() {
  PendingReply& pending = pending_.emplace_back();
  pending.muted = muted_;
  return pending;
}

void Session::reply_done(PendingReply& reply) {
  reply.done = true;
  if (&reply != &pending_.front()) {
    count_pending(reply);
    if (limited_) enforce_hard_limits();
    return;
  }
  while (!pending_.empty() && pending_.front().done) {
    if (!pending_.front().muted) {
      out_.append(pending_.front().text);
      out_.append(pending_.front().bytes.view());
    }
    pending_bytes_ -= pending_.front().counted_bytes;
    pending_.pop_front();
  }
  if (closed_) return;
  if (limited_) enforce_hard_limits();
  mark_for_flush();
  const bool waited = input_end_ != 0 || paused_ || ending_;
  if (waited && pending_.empty() && !processing_) drain_pending();
}

// Runs input that was waiting, in a turn of its own: whoever calls may be in the middle of another
// session.
void Session::drain_pending() {
  if (std::exchange(draining_, true)) return;
  engine_.loop().post([self = shared_from_this()] {
    self->draining_ = false;
    if (self->closed_) return;
    if (self->input_end_ != 0) self->process();
    self->send_forwarded();
    self->mark_for_flush();
    if (self->ending_) return self->end_if_idle();
    if (!self->may_read()) return;
    self->paused_ = false;
    self->stream_->resume_reading();
  });
}

void Session::mark_for_flush() {
  if (marked_ || closed_) return;
  if (out_.empty() && !more_ && !client_.close_after_reply) return;
  marked_ = true;
  engine_.flush_at_turn_end(shared_from_this());
}

void Session::flush() {
  if (closed_ || over_limit_) return;
  if (writing_) return enforce_output_limit();
  if (answerable_at_ > engine_.coordinator().answerable()) return mark_for_flush();
  if (out_.empty() && more_ && !more_(out_)) more_ = nullptr;
  if (!out_.empty()) {
    const size_t written = stream_->try_write(out_.view());
    client_.last_active_ms = engine_.loop().clock().wall_ms();
    if (!client_.is_internal) {
      engine_.statistics_.output_bytes += written;
      ++engine_.statistics_.writes;
    }
    out_.consume(written);
  }
  if (!out_.empty()) {
    engine_.statistics_.output_bytes += out_.size();
    writing_ = true;
    in_flight_ = std::exchange(out_, OutputBuffer());
    stream_->write(in_flight_.view());
    return enforce_output_limit();
  }
  if (counted_bytes_ != 0) count_memory();
  // One piece in a turn: other clients have theirs in between.
  if (more_) engine_.loop().post([self = shared_from_this()] { self->mark_for_flush(); });
  if (client_.close_after_reply && pending_.empty() && !blocked_) stream_->close();
}

void Session::send_from(std::move_only_function<bool(OutputBuffer&)> more) {
  more_ = std::move(more);
  mark_for_flush();
}

void Session::on_drained() {
  in_flight_.clear();
  in_flight_.release_idle();
  client_.last_active_ms = engine_.loop().clock().wall_ms();
  writing_ = false;
  flush();
}

}  // namespace quorate::redis
