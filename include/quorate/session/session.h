// Session is one client connection on its shard. It reads and parses requests, and passes each to
// its RequestPath. As a Connection, it writes the replies in the order of the requests.
//
// All complete requests of a read are parsed at once. They run together with those that the shard's
// other connections have read in the same turn, which is one pass of the event loop (TurnInput). A
// request whose key is on disk, on another shard or on another node reserves its position in the
// ReplyQueue, and later requests go on. A distributed transaction waits for all earlier requests
// and blocks all later ones.
//
// Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "quorate/engine/dispatch_env.h"
#include "quorate/protocol/resp/request_parser.h"
#include "quorate/session/connection/connection.h"
#include "quorate/session/connection/turn_input.h"
#include "quorate/session/request_path.h"

namespace quorate::redis {

class DatabaseMove;

class Session final : public Connection, private TurnInput::Reader {
 public:
  struct Services {
    Connection::Shared& connections;
    TurnInput& turn_input;
    RequestPath::Services path;
    std::function<void(uint64_t client_id)> closed;
  };

  // REQUIRES: `services` outlives all calls.
  Session(DispatchEnv& env, const Services& services, std::unique_ptr<runtime::Stream> stream,
          uint64_t client_id, InternalClient internal_client);

  void start();
  // Accepts no more input, ends a blocking pop or WAIT, and closes after the last reply.
  void drain();

  size_t input_bytes() const { return input_.size(); }
  size_t argument_bytes() const { return parser_.argument_bytes(); }
  size_t transaction_bytes() const;
  // Returns the blocking command, such as BLPOP, that the client is in, or null.
  BlockingPop* blocking_pop() const { return path_.blocking_pop(); }
  // Whether the unanswered requests all wait at this node for the end of a ClientPause.
  bool has_paused_retries() const { return path_.router().is_paused(); }

  // Whether the client waits in a blocking pop or in WAIT.
  bool waits() const { return blocking_pop() != nullptr || client().unblock; }
  // Like waits(), but a blocking pop counts only once it has found all its keys empty.
  bool is_reported_blocked() const;
  // Ends a blocking pop or WAIT with an error, or as if it had timed out. Returns false if the
  // client is in neither.
  bool unblock_client(bool as_error);

  // Applies SWAPDB: the selected database is now stored under another number.
  void swap_databases(const DatabaseMove& move);
  // Applies a change of the ACL users, and ends what the client may no longer do. With
  // `reauthenticate` a client whose user has changed loses its authentication.
  void refresh_user(bool reauthenticate);
  // Updates the limits of the parser and the connection from the shard's settings.
  void update_limits();

  // Connection
  size_t memory_bytes() const override;
  void release_idle_memory() override;
  void waited_in_vain() override;

  // StreamHandler
  std::span<char> read_buffer() override;
  void on_read(size_t size) override;
  bool on_end() override;
  void on_closed() override;

 private:
  enum class Reading : uint8_t {
    on,
    paused,  // It resumes when the waiting requests have started.
    ended,   // The client has closed its side, or the node stops. Further input is ignored.
  };
  // Where the bytes of the last read are.
  enum class LastRead : uint8_t {
    own_buffer,  // in input_
    turn_space,  // in TurnInput::read_space()
    collected,   // TurnInput has parsed them there, and has not run them yet.
  };
  // Why a fully received request is still in input_, although the session is not blocked.
  enum class Backlog : uint8_t {
    none,
    stopped,  // It waits for earlier replies.
    yielded,  // It was left for a later turn.
  };

  // TurnInput::Reader
  size_t parse_requests(std::string_view input, RequestBatch& batch) override;
  size_t run_requests(const RequestBatch& batch, size_t first, size_t end, size_t parsed) override;
  void finish_read(std::string_view input) override;

  // Connection
  bool has_waiting_input() const override { return input_end_ != 0 || reading_ != Reading::on; }
  void resume() override;

  void run_collected_read();
  void run_buffered_input();
  size_t run_batches(std::string_view input, size_t enough);
  size_t run_batch(std::string_view input);
  void end_read();
  void pause_reading();
  bool may_read() const;
  bool is_congested() const;
  size_t waiting_input_bytes_max() const;
  void close_if_idle();

  const Services& services_;
  RequestParser parser_;
  std::string input_;     // the bytes that have not run, followed by space for the current read
  size_t input_end_ = 0;  // the end of those bytes
  Reading reading_ = Reading::on;
  LastRead last_read_ = LastRead::turn_space;
  Backlog backlog_ = Backlog::none;
  bool shown_to_monitor_ = false;  // MONITOR has already shown the next request.
  RequestPath path_{*this, services_.path};
};

}  // namespace quorate::redis
