// Session is one client connection on its shard. It reads and parses requests, passes each to
// its RequestPath, and writes the replies in the order of the requests.
//
// All complete requests of a read are parsed at once, and run together with those of the shard's
// other connections (TurnInput). A request whose key is on disk, on another shard or on another
// node reserves its position in the ReplyQueue, and later requests go on. A distributed transaction
// waits for all earlier requests and blocks all later ones.
//
// Ownership: shared, because replies from other shards and from the disk may arrive after the
// connection has closed. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "quorate/engine/client_state.h"
#include "quorate/engine/command_context.h"
#include "quorate/engine/request.h"
#include "quorate/object/key.h"
#include "quorate/protocol/resp/output_buffer.h"
#include "quorate/protocol/resp/request_parser.h"
#include "quorate/runtime/stream.h"
#include "quorate/session/connection_limits.h"
#include "quorate/session/flight_budget.h"
#include "quorate/session/reply_queue.h"
#include "quorate/session/request_path.h"
#include "quorate/session/request_router.h"
#include "quorate/session/restore_requests.h"

namespace quorate::redis {

class BlockingPop;
class DatabaseMove;
class RequestBatch;
class SessionTable;

class Session : public runtime::StreamHandler, public std::enable_shared_from_this<Session> {
 public:
  Session(ShardEngine& engine, std::unique_ptr<runtime::Stream> stream, uint64_t client_id,
          InternalClient internal_client);
  ~Session() override;

  void start();
  void close();
  // Accepts no more input, ends any wait for an element, and closes after the last reply.
  void drain();
  // See ConnectedClients::pin().
  void pin() { stream_->pin(); }

  ClientState& client() { return client_; }
  const ClientState& client() const { return client_; }
  size_t input_bytes() const { return input_.size(); }
  size_t output_bytes() const {
    return replies_.ready().size() + sending_.size() + replies_.pending_bytes();
  }
  size_t argument_bytes() const { return parser_.argument_bytes(); }
  size_t transaction_bytes() const;
  // Returns the memory that counts against maxmemory-clients.
  size_t memory_bytes() const;

  // Whether the client waits in a blocking pop or in WAIT.
  bool waits() const { return blocking_pop_ != nullptr || client_.unblock; }
  // The same, but a blocking pop counts only once it has found its keys empty and is queued on
  // them.
  bool is_reported_blocked() const;
  // Ends that command with an error, or as if it had timed out. Returns false if there is none.
  bool unblock_client(bool as_error);
  // Reports that such a command has ended without what it waited for. If the client has already
  // closed its side, the requests behind the command are dropped.
  void waited_in_vain();

  // Sends a message that is no reply to a request, behind the replies so far.
  void push(std::string_view message);
  // Streams a large payload behind the replies so far. Whenever all output has been sent, `more`
  // appends the next piece to the buffer, until it returns false.
  void send_from(std::move_only_function<bool(OutputBuffer&)> more);

  // Applies SWAPDB: the selected database is now stored under another number.
  void swap_databases(const DatabaseMove& move);
  // Applies a change of the ACL users, and ends what the client may no longer do. With
  // `reauthenticate` a client whose user has changed loses its authentication.
  void refresh_user(bool reauthenticate);
  // Applies the engine's settings and the client's authentication to its limits.
  void update_limits();

  // StreamHandler
  std::span<char> read_buffer() override;
  void on_read(size_t size) override;
  bool on_end() override;
  void on_drained() override;
  void on_closed() override;

  // ---- for TurnInput and SessionTable

  // Parses the complete requests into the batch and prefetches their keys. It stops behind a
  // request that may change how the next ones are parsed. Returns the number of bytes parsed.
  size_t parse_requests(std::string_view input, RequestBatch& batch);
  // Runs the items [first, end) of the batch, which were parsed from the first `parsed` bytes of an
  // input. Returns how many of those bytes are consumed.
  size_t run_requests(const RequestBatch& batch, size_t first, size_t end, size_t parsed);
  // Runs as much as possible of the rest of a read, and keeps the remainder.
  void finish_read(std::string_view input);
  // Sends the replies that are ready. It is called once for each SessionTable::flush_at_turn_end().
  void end_turn();

  // ---- for the classes of this folder that run a session's requests

  ShardEngine& engine() { return engine_; }
  ReplyQueue& replies() { return replies_; }
  ConnectionLimits& limits() { return limits_; }
  RequestPath& path() { return path_; }
  RequestRouter& router() { return router_; }
  RestoreRequests& restores() { return restores_; }
  // Returns null if there is none.
  BlockingPop* blocking_pop() const { return blocking_pop_; }
  void set_blocking_pop(BlockingPop* pop) { blocking_pop_ = pop; }
  // Whether close() has been called. The stream reports the end in a later turn.
  bool is_closing() const { return closing_; }
  bool is_closed() const { return closed_; }
  bool is_blocked() const { return blocked_; }
  // Whether run_requests() is on the stack.
  bool is_running() const { return running_; }

  // Sends no reply until the journal may be answered for up to that position.
  void hold_replies_until(uint64_t position) { reply_position_ = position; }
  // No further request runs between block() and unblock().
  void block() { blocked_ = true; }
  void unblock();
  // Blocks the session until the TurnLimit has room for its next request.
  void wait_for_turn();
  // Says when to send messages that are pushed before a deferred reply is complete.
  enum class Messages : uint8_t { at_once, behind_reply };
  // Blocks the session until the returned function is called with the reply of the current request.
  // That function keeps the session alive.
  Finish defer(Messages messages = Messages::at_once);
  // Reserves the reply of a request that counts in the FlightBudget until reply_done().
  // `argument_bytes` is the size of the arguments that are copied for it.
  PendingReply& reserve_in_flight(size_t argument_bytes) {
    PendingReply& reply = replies_.reserve();
    reply.request_bytes = FlightBudget::kBytesPerRequest + argument_bytes;
    flight_.add(reply.request_bytes);
    return reply;
  }
  // Whether the next request must wait until all earlier ones have their replies.
  bool has_too_much_in_flight() const {
    return replies_.has_pending() &&
           (flight_.is_exceeded() || replies_.pending_count() >= kPendingMax);
  }
  // Completes a reply that was reserved in replies(), and resumes the input that waited for it.
  void reply_done(PendingReply& reply);
  void release_idle_memory();

 private:
  static constexpr size_t kPendingMax = 4096;  // replies

  void run_buffered_input();
  size_t run_batches(std::string_view input, size_t enough);
  size_t run_batch(std::string_view input);
  void end_read();
  bool may_read() const;
  size_t waiting_input_bytes_max() const;
  void resume_later();
  void resume();
  void close_if_idle();

  void mark_for_flush();
  void flush();

  ShardEngine& engine_;
  SessionTable& table_;
  std::unique_ptr<runtime::Stream> stream_;
  ClientState client_;

  RequestParser parser_;
  std::string input_;              // bytes not yet run, followed by space for the current read
  size_t input_end_ = 0;           // the end of those bytes
  bool reading_own_ = false;       // the current read goes to input_, not to TurnInput
  bool in_turn_input_ = false;     // TurnInput has the last read and has not run it yet
  bool yielded_ = false;           // input_ could run, but was left for a later turn
  bool stopped_ = false;           // the first request of input_ could not start
  bool resume_posted_ = false;     // by resume_later()
  bool reading_paused_ = false;    // until resume_later()
  bool input_ended_ = false;       // further input is ignored
  bool blocked_ = false;           // a deferred or exclusive command runs, or the client is paused
  bool running_ = false;           // see is_running()
  bool shown_to_monitor_ = false;  // MONITOR has already shown the next request
  bool marked_for_flush_ = false;
  bool writing_ = false;  // the stream is writing sending_
  bool closing_ = false;
  bool closed_ = false;

  ReplyQueue replies_;
  FlightBudget::Share flight_;
  OutputBuffer sending_;
  uint64_t reply_position_ = 0;  // replies wait until the journal is answerable up to here
  ConnectionLimits limits_{*this, engine_, client_};
  RequestPath path_{*this, engine_, client_};
  RequestRouter router_{*this, engine_, client_, replies_};
  RestoreRequests restores_{*this};
  BlockingPop* blocking_pop_ = nullptr;
  std::move_only_function<bool(OutputBuffer&)> more_;  // see send_from()
};

}  // namespace quorate::redis
