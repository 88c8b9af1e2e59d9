// StreamApplier applies the replication stream of a master to the cluster, each command exactly
// once. It is an internal client.
//
// Commands are applied in transactions, each of which also writes the stream position after them to
// a reserved key (dispatch/engine/own_key.h). So after a crash of any node, replication resumes
// exactly after the last applied command:
//
//   WATCH and GET the position             it must be as this applier has left it
//   MULTI · commands · position · EXEC     fails if another node has moved it meanwhile
//
// A transaction of the master stays atomic, unless it selects another database or has a command
// that must run alone. Those are mainly the commands about all keys, which are idempotent, and
// SWAPDB, which is not: a crash during it causes a full resynchronisation.
//
// Errors: a command that is refused is logged and left out, as a Redis replica does. Any other
// error stops the applier. Thread: that of the loop.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/session/local_client.h"
#include "quorate/protocol/resp/request_parser.h"
#include "quorate/runtime/error.h"

#include "psync/replica/stream_position.h"

namespace quorate::redis {

inline constexpr std::string_view kTooFewDatabases =
    "the master has more databases: set 'databases' to at least its own number";

class StreamApplier final : public LocalClient {
 public:
  struct Handler {
    // Called once, with the position that is stored in the keyspace, if there is one.
    std::function<void(std::optional<StreamPosition>)> found;
    // Everything before `offset` has been applied. No call is made before the position given to
    // begin() is stored. `asked` is true if the master has sent REPLCONF GETACK.
    std::function<void(uint64_t offset, bool asked)> applied;
    // A command is left out. Called before applied() reports an offset after that command.
    std::function<void(const std::string& why)> refused;
    std::function<void(const runtime::Error&)> failed;  // No call follows this one.
  };

  // `order` is ReplicatedMaster::order. REQUIRES: the session belongs to `engine`, and is opened
  // with InternalClient::yes.
  StreamApplier(ShardEngine& engine, uint64_t order, Handler handler)
      : LocalClient(engine.loop(), "master:0"),
        engine_(engine),
        order_(order),
        handler_(std::move(handler)) {
    parser_.limits().bulk_bytes_max = INT64_MAX;
  }

  // Starts to apply the stream at that position. REQUIRES: Handler::found has been called.
  void begin(const StreamPosition& position);
  void receive(std::string_view bytes);
  // The size of the complete commands and transactions that have not been applied yet.
  size_t waiting_bytes() const { return complete_end_ - begin_; }
  // Ends all calls of the handler. Commands that are in flight may still take effect.
  void stop();

 private:
  // `silent` commands, such as PING, only advance the offset. `alone` ones cannot be in a
  // transaction.
  enum class Kind : uint8_t { plain, unknown, silent, select, multi, exec, alone };
  // The kind of reply that a request is expected to get.
  enum class Expected : uint8_t { any, position, transaction, lone };
  struct Command {
    size_t bytes = 0;
    Kind kind = Kind::plain;
    uint16_t db = 0;            // The database of a SELECT.
    bool asks_offset = false;   // REPLCONF GETACK
    bool unrepeatable = false;  // An interruption requires a full resynchronisation.
    bool rewritten = false;     // It is applied as client_form_of() gives it.
  };

  void make_requests() override;
  void replied(std::string_view reply) override;
  void closed() override { fail("the node has ended"); }

  void parse();
  Command classify(Args command);
  void send_command(std::initializer_list<std::string_view> arguments,
                    Expected expected = Expected::any);
  void select(uint16_t db);
  void read_position();
  size_t batch_size() const;
  void apply_batch(size_t count);
  void apply_alone();
  void advance(size_t count);
  void on_position_reply(std::string_view reply);
  void on_exec_reply(std::string_view reply);
  Args arguments_at(size_t at, RequestParser& parser) const;
  void report(std::string_view error, size_t at);
  void fail(std::string reason);

  ShardEngine& engine_;
  const uint64_t order_;
  Handler handler_;
  bool stopped_ = false;
  bool found_ = false;
  // The position after the applied commands. Set by begin().
  std::optional<StreamPosition> position_;
  std::string stored_;        // The value of the position key.
  bool must_store_ = false;   // The position must be stored even if no command arrives.
  bool may_be_gone_ = false;  // A command about all keys may have deleted the position key.

  std::string stream_;             // Received bytes. Those from begin_ on are not applied yet.
  size_t begin_ = 0, parsed_ = 0;  // offsets into stream_
  RequestParser parser_;
  std::deque<Command> commands_;  // The commands from begin_ to parsed_.
  bool in_transaction_ = false;   // The last of them is inside a MULTI of the master.
  size_t complete_ = 0;           // How many of them precede that open transaction.
  size_t complete_end_ = 0;       // The offset in stream_ at which those end.

  std::vector<Expected> expected_;  // One for each request in flight.
  size_t replies_seen_ = 0;
  size_t applying_ = 0;  // How many of commands_ are in flight.
  std::string storing_;  // The value of the position key once they are applied.
  uint16_t selected_ = 0;
};

}  // namespace quorate::redis
