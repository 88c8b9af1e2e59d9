// CommandFeed: applies the commands in another server's files, in their order. What a load has
// begun begins anew if it is cut off; a stream that must not is repeated by
// psync/replica/stream_feed.h.
//
// Commands go the way of a client's (dispatch/session/local_client.h), so to whatever shards and
// nodes. They may do what clients may not: they exceed memory, and a transaction may select
// databases and use all keys, also in a cluster; there it is applied in parts, before and after
// that command. Errors: a refused command ends the feed, unless it is a script: that may have
// failed there, too. Thread: that of the loop.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/session/local_client.h"
#include "quorate/runtime/error.h"

namespace quorate::redis {

class CommandFeed;

class CommandSource {
 public:
  enum class Next : uint8_t { more, later, end };

  virtual ~CommandSource() = default;
  // Applies what comes next, some commands or none.
  virtual runtime::Result<Next> next(CommandFeed& feed) = 0;
  // A script that it applied has failed, so some of the script's writes may be missing.
  virtual void script_failed() {}
};

class CommandFeed final : public LocalClient {
 public:
  using Ended = std::move_only_function<void(runtime::Status)>;

  // `ended` is called once, when all is applied, or with the error. For a session of that engine
  // that is Insider::yes.
  CommandFeed(ShardEngine& engine, std::unique_ptr<CommandSource> source, Ended ended)
      : LocalClient(engine.loop(), "feed:0"),
        commands_(engine.commands()),
        source_(std::move(source)),
        ended_(std::move(ended)) {}

  // For the source. `encoded`: the same command as clients send it, if that is at hand.
  void apply(Args command, std::string_view encoded = {});
  void apply(std::initializer_list<std::string_view> command) {
    apply(Args(command.begin(), command.size()));
  }
  void select(std::string_view database);
  using LocalClient::go_on;

 private:
  void make_requests() override;
  void replied(std::string_view reply) override;
  void closed() override { end(runtime::fail("the node has ended")); }
  void end_part();
  void refused(std::string_view error);
  void end(runtime::Status status);

  const CommandTable& commands_;
  std::unique_ptr<CommandSource> source_;
  Ended ended_;  // null once it was called
  std::string database_ = "0";
  bool in_transaction_ = false;  // as the source has it
  bool in_part_ = false;         // of one, that the session has begun
  std::deque<uint64_t> parts_;   // the numbers of their EXECs
  uint64_t requests_ = 0, replies_ = 0;
  bool at_end_ = false;
};

}  // namespace quorate::redis
