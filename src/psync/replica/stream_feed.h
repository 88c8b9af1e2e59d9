// StreamFeed: repeats the stream of a master's commands, each exactly once.
//
// What has come is applied in transactions, each of which also writes the position behind it to a
// key of the server's own (dispatch/engine/own_key.h). So after a crash, of whichever node, the
// stream goes on exactly behind what took effect:
//
//   watch and read the position, which must be as this feed has left it
//   MULTI · commands · position · EXEC     refused if another node has moved it meanwhile
//
// A transaction of the master stays one, unless it selects another database or has a command that
// must run alone: one about all keys, which can be repeated, or SWAPDB, which cannot: if the node
// ends in its midst all keys are fetched anew. Errors: a command that is refused is logged and left
// out, as a replica of Redis does; any other error ends the feed. Thread: that of the loop.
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

class StreamFeed final : public LocalClient {
 public:
  struct Handler {
    // Where the keys say that the stream goes on, if they do. Called once.
    std::function<void(std::optional<StreamPosition>)> found;
    // All before it has taken effect; first of all, the position of begin() is kept. `asked`: the
    // master wants to know that.
    std::function<void(uint64_t offset, bool asked)> applied;
    // A command is left out. Called before applied() reports an offset after that command.
    std::function<void(const std::string& why)> refused;
    std::function<void(const runtime::Error&)> failed;  // the last call
  };

  // `order`: of the FollowedMaster. For a session of that engine that is Insider::yes.
  StreamFeed(ShardEngine& engine, uint64_t order, Handler handler)
      : LocalClient(engine.loop(), "master:0"),
        engine_(engine),
        order_(order),
        handler_(std::move(handler)) {
    parser_.limits().bulk_bytes_max = INT64_MAX;
  }

  // Once the position was found: the stream begins there.
  void begin(const StreamPosition& position);
  void take(std::string_view bytes);
  // Of commands that are whole: the others wait for what comes.
  size_t waiting_bytes() const { return whole_end_ - begin_; }
  // Nothing is called any more. What is under way may take effect.
  void stop();

 private:
  enum class Kind : uint8_t { plain, unknown, silent, select, begins, ends, alone };
  // What a reply is expected to be.
  enum class Response : uint8_t { any, position, transaction, lone };
  struct Command {
    size_t bytes = 0;
    Kind kind = Kind::plain;
    uint16_t db = 0;            // that it selects
    bool asks_offset = false;   // REPLCONF GETACK
    bool unrepeatable = false;  // If it is interrupted, all keys must come again.
    bool rewritten = false;     // It is applied as client_form_of() gives it.
  };

  void make_requests() override;
  void replied(std::string_view reply) override;
  void closed() override { fail("the node has ended"); }

  void parse();
  Command look_at(Args command);
  void ask(std::initializer_list<std::string_view> words, Response answer = Response::any);
  void select(uint16_t db);
  void ask_for_position();
  size_t together() const;
  void repeat_together(size_t count);
  void repeat_alone();
  void pass(size_t count);
  void take_position(std::string_view reply);
  void take_transaction(std::string_view reply);
  Args words_at(size_t at, RequestParser& parser) const;
  void report(std::string_view error, size_t at);
  void fail(std::string reason);

  ShardEngine& engine_;
  const uint64_t order_;
  Handler handler_;
  bool stopped_ = false;
  bool found_ = false;
  std::optional<StreamPosition> position_;  // behind what has taken effect, since begin()
  std::string kept_;                        // what the server's key says
  bool keep_anew_ = false;                  // although no command has come
  bool may_be_gone_ = false;                // that key, by a command about all keys

  std::string stream_;             // what has not taken effect begins at begin_
  size_t begin_ = 0, parsed_ = 0;  // in stream_
  RequestParser parser_;
  std::deque<Command> commands_;  // from begin_ to parsed_
  bool in_transaction_ = false;   // of the master, behind the last of these
  size_t whole_ = 0;              // of these: up to where none is open …
  size_t whole_end_ = 0;          // … which is there in stream_

  std::vector<Response> answers_;  // to the requests under way
  size_t answered_ = 0;
  size_t repeating_ = 0;  // of commands_
  std::string keeping_;   // what the server's key says once they have taken effect
  uint16_t selected_ = 0;
};

}  // namespace quorate::redis
