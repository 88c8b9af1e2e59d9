// Connection is what the requests of a client need of its session: the client's state, the replies
// in the order of the requests, and the means to hold later requests back. It writes the replies to
// the stream, and disconnects a client that exceeds its limits. Session adds the input.
//
// Ownership: shared, because replies from other shards and from the disk may arrive after the
// connection has closed. Thread: the shard's.
#pragma once

#include <boost/intrusive/list.hpp>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string_view>
#include <vector>

#include "quorate/engine/client_state.h"
#include "quorate/engine/command_context.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/engine/request.h"
#include "quorate/protocol/resp/output_buffer.h"
#include "quorate/protocol/resp/reply_sink.h"
#include "quorate/runtime/stream.h"
#include "quorate/session/connection/connection_limits.h"
#include "quorate/session/connection/flight_budget.h"
#include "quorate/session/connection/reply_queue.h"

namespace quorate::redis {

class CommandRunner;
class CommandTimes;

// The outcome of dispatching a request. `stop` means that the request was not started: it stays in
// the input, and is dispatched again when the connection can go on.
enum class Dispatch : uint8_t { go_on, stop };

class Connection : public runtime::StreamHandler,
                   public std::enable_shared_from_this<Connection>,
                   public boost::intrusive::list_base_hook<
                       boost::intrusive::link_mode<boost::intrusive::auto_unlink>> {
 public:
  // What the connections of a shard have in common.
  struct Shared;

  DispatchEnv& env() { return env_; }
  CommandTimes& times();
  ClientState& client() { return client_; }
  const ClientState& client() const { return client_; }
  ConnectionLimits& limits() { return limits_; }
  ReplyQueue& replies() { return replies_; }
  const ReplyQueue& replies() const { return replies_; }
  size_t output_bytes() const {
    return replies_.ready().size() + sending_.size() + replies_.pending_bytes();
  }
  // Returns the memory that counts against maxmemory-clients.
  virtual size_t memory_bytes() const;
  virtual void release_idle_memory() { replies_.ready().release_idle(); }

  void close();
  // is_closed() is true once the stream has reported its end. is_closing() is also true between
  // close() and that report.
  bool is_closing() const { return state_ != State::open; }
  bool is_closed() const { return state_ == State::closed; }
  // See ConnectedClients::pin().
  void pin() { stream_->pin(); }

  // ---- replies

  // Runs the request on this shard at once. REQUIRES: its keys are in memory and not locked.
  void run_here(const Request& request, OutputBuffer& out);
  void run_here(const Request& request) { run_here(request, replies_.tail()); }
  void reply_error(std::string_view text) {
    ReplyWriter(replies_.tail(), client_.protocol).error(text);
  }
  // Reserves the reply of a request that counts in the FlightBudget until it is complete.
  // `argument_bytes` is the size of the arguments that are copied for it.
  PendingReply& reserve_in_flight(size_t argument_bytes) {
    PendingReply& reply = replies_.reserve();
    reply.request_bytes = FlightBudget::kBytesPerRequest + argument_bytes;
    flight_.add(reply.request_bytes);
    return reply;
  }
  // Whether the unanswered requests are too many or too large for another one to start.
  bool has_too_much_in_flight() const {
    return replies_.has_pending() &&
           (flight_.is_exceeded() || replies_.pending_count() >= kPendingMax);
  }
  // Completes a reserved reply, and resumes the input that has waited for it. The first overload is
  // for a reply that was written to PendingReply::bytes.
  void complete(PendingReply& reply);
  void complete(PendingReply& reply, std::string_view text);
  // Sends a message that is no reply to a request, behind the replies so far.
  void push(std::string_view message);
  // Streams a large payload behind the replies so far. Whenever all output has been sent, `more`
  // appends the next piece to the buffer, until it returns false.
  void send_from(std::move_only_function<bool(OutputBuffer&)> more);
  // Sends the ready replies. Each event loop pass ends by calling it for all of Shared::to_flush.
  void end_turn();
  // Disconnects the client if it exceeds a hard limit, or has exceeded the soft output limit for
  // too long.
  void enforce_output_limit();

  // ---- holding later requests back

  // No further request runs between block() and unblock().
  enum class Blocked : uint8_t { no, by_request, by_pause };
  void block(Blocked why = Blocked::by_request) { blocked_ = why; }
  void unblock();
  // Like unblock(), but runs the waiting requests before it returns. REQUIRES: no request of any
  // connection is running.
  void unblock_at_once();
  bool is_blocked() const { return blocked_ != Blocked::no; }
  bool is_paused() const { return blocked_ == Blocked::by_pause; }
  // Says when to send messages that are pushed before a deferred reply is complete.
  enum class Messages : uint8_t { at_once, behind_reply };
  // Both defer the reply to the current request, and block the connection. Passing the reply to the
  // returned object unblocks it. That object keeps the connection alive.
  Finish defer(Messages messages = Messages::at_once);
  std::shared_ptr<ReplySink> defer_to_sink();
  // Reports that a blocking pop or WAIT has ended without what it waited for. If the client has
  // already closed its side, the requests behind the command are dropped.
  virtual void waited_in_vain() = 0;

  // StreamHandler
  void on_drained() override;

 protected:
  // REQUIRES: `shared` outlives all calls.
  Connection(DispatchEnv& env, Shared& shared, std::unique_ptr<runtime::Stream> stream);

  runtime::Stream& stream() { return *stream_; }
  // Whether resume() has work to do once all pending replies are complete.
  virtual bool has_waiting_input() const = 0;
  // Runs the buffered requests, and reads from the socket again unless much input still waits.
  virtual void resume() = 0;
  void resume_later();
  // These two calls enclose the running of a series of parsed requests.
  void begin_requests() { is_running_ = true; }
  void end_requests();
  bool is_running() const { return is_running_; }
  void mark_for_flush();
  // Disconnects the client if `bytes`, the size of its input that has not run yet, exceeds
  // client-query-buffer-limit, or if it exceeds another hard limit. Internal clients are exempt.
  void enforce_input_limit(size_t bytes);
  // Session calls these two in this order when the socket has closed.
  void discard_output();
  void release_stream() { stream_.reset(); }
  // Estimates the resident memory of a buffer. A buffer in use counts by its size, because the
  // unused end of one that has just grown is not resident. An empty buffer counts by its capacity.
  template <class Buffer>
  static size_t resident_bytes(const Buffer& buffer) {
    return buffer.empty() ? buffer.capacity() : buffer.size();
  }

 private:
  class BlockingSink;
  using Limit = ConnectionLimits::Limit;
  enum class State : uint8_t { open, closing, closed };
  static constexpr size_t kPendingMax = 4096;  // replies

  Finish counting_errors(Finish finish);
  void count_cluster_error(std::string_view reply);
  void flush();
  void run_within_limits(const Request& request, OutputBuffer& out,
                         std::function<Finish()> deferred);
  void enforce_hard_limits();
  void count_memory();
  void evict_largest();
  void disconnect(Limit limit);

  DispatchEnv& env_;
  CommandRunner& runner_;
  Shared& shared_;
  std::unique_ptr<runtime::Stream> stream_;
  ClientState client_;
  State state_ = State::open;
  Blocked blocked_ = Blocked::no;
  bool is_running_ = false, is_resume_posted_ = false, is_marked_for_flush_ = false;
  ReplyQueue replies_;
  FlightBudget::Share flight_;
  OutputBuffer sending_;         // It is not empty while the stream writes it.
  uint64_t reply_position_ = 0;  // Replies wait until the journal may be released up to here.
  ConnectionLimits limits_;
  std::move_only_function<bool(OutputBuffer&)> more_;  // see send_from()
};

struct Connection::Shared {
  CommandTimes& times;
  FlightBudget flight_budget;
  ClientMemory memory = {};
  boost::intrusive::list<Connection, boost::intrusive::constant_time_size<false>> open = {};
  std::vector<std::shared_ptr<Connection>> to_flush = {};  // at the end of the turn
};

inline CommandTimes& Connection::times() { return shared_.times; }

}  // namespace quorate::redis
