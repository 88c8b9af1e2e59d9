// CommandFeed replays the commands from another server's files, in order. It is for a load that
// starts over if it is interrupted. A replication stream cannot start over, and is replayed by
// psync/replica/stream_applier.h instead.
//
// The commands are routed like those of any client (session/internal/local_client.h), but have
// fewer restrictions. They may exceed `maxmemory`. A transaction may select databases and use
// commands over all keys, even in a cluster; it is then split at each such command, and is no
// longer atomic.
//
// Errors: a refused command ends the feed, unless it is a script, which may have failed on the
// other server too, or the source skips it. Thread: the loop's.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "quorate/engine/shard_env.h"
#include "quorate/rdb/server_kind.h"
#include "quorate/runtime/error.h"
#include "quorate/session/internal/local_client.h"

namespace quorate::redis {

class CommandFeed;

class CommandSource {
 public:
  enum class Next : uint8_t { more, later, end };

  virtual ~CommandSource() = default;
  // Passes the next commands, if there are any, to feed.apply().
  virtual runtime::Result<Next> next(CommandFeed& feed) = 0;
  // Whether a command that fails with WRONGTYPE is skipped. Otherwise it ends the feed.
  virtual bool skips_wrong_type() const { return false; }
  // Whether a refused search command (FT.*) is skipped. The keys are complete without it.
  virtual bool skips_search_commands() const { return false; }
  // Is called when a command was skipped, or when a script has failed and so may have left out some
  // of its writes.
  virtual void command_failed() {}
};

class CommandFeed final : public LocalClient {
 public:
  using Ended = std::move_only_function<void(runtime::Status)>;

  // `ended` is called once, when all commands are applied or one has failed. The caller must open a
  // session of `env` with this feed as its stream and with InternalClient::yes.
  CommandFeed(ShardEnv& env, std::unique_ptr<CommandSource> source, Ended ended)
      : LocalClient(env.loop(), "feed:0"),
        commands_(env.commands()),
        source_(std::move(source)),
        ended_(std::move(ended)) {}

  // The CommandSource calls these to pass on its commands. `encoded` is the same command in RESP,
  // or empty if the source does not have that form.
  void apply(Args command, std::string_view encoded = {});
  void apply(std::initializer_list<std::string_view> command) {
    apply(Args(command.begin(), command.size()));
  }
  void select(std::string_view database);
  void set_origin(ServerKind origin) { origin_ = origin; }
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
  ServerKind origin_ = ServerKind::redis;
  std::string database_ = "0";
  bool in_transaction_ = false;  // The source is between MULTI and EXEC.
  bool in_part_ = false;         // MULTI was sent for a part of that transaction.
  std::deque<uint64_t> parts_;   // the request numbers of the parts' EXECs
  uint64_t requests_ = 0, replies_ = 0;
  bool at_end_ = false;
};

}  // namespace quorate::redis
