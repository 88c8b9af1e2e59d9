// StreamApplier applies the replication streams of the masters to the cluster, each command exactly
// once. It is an internal client.
//
// Commands are applied in transactions, each of which also writes the position after them to a
// reserved key (engine/own_key.h). So after a crash of any node, replication resumes
// exactly after the last applied command:
//
//   WATCH and GET the position             it must be as this applier has left it
//   MULTI · position · commands · EXEC     fails if another node has moved it meanwhile
//
// Some commands must run alone, outside these transactions. Those are mainly the commands about all
// keys, which are idempotent, and SWAPDB, which is not: a crash during it causes a full
// resynchronisation.
//
// Errors: a command that is refused is logged and left out, as a Redis replica does. Any other
// error stops the applier. Thread: that of the loop.
#pragma once

#include <cstdint>
#include <functional>
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/engine/shard_env.h"
#include "quorate/psync/replica/stream_position.h"
#include "quorate/runtime/error.h"
#include "quorate/session/internal/local_client.h"

#include "psync/replica/source_streams.h"

namespace quorate::redis {

class StreamApplier final : public LocalClient {
 public:
  // After a failure, replication resumes at the stored position, or needs a full resynchronisation.
  enum class Recovery : uint8_t { resume, full_resync };
  struct Handler {
    // Called once, with the position that is stored in the keyspace, if there is one.
    std::function<void(std::optional<SourcePosition>)> found;
    // The streams' applied offsets may have grown. No call is made before the first position after
    // begin() is stored.
    std::function<void()> applied;
    // A command is left out. Called before applied() is called for that command.
    std::function<void(const std::string& why)> refused;
    std::function<void(const runtime::Error&, Recovery)> failed;  // No call follows this one.
  };

  // `order` is ReplicatedMaster::order. REQUIRES: the session belongs to `env`, and is opened
  // with InternalClient::yes.
  StreamApplier(ShardEnv& env, uint64_t order, Handler handler)
      : LocalClient(env.loop(), "master:0"), order_(order), handler_(std::move(handler)) {}

  // Starts to apply the streams. REQUIRES: Handler::found has been called, and the streams exist
  // until the applier has stopped or failed.
  void begin(SourceStreams& streams);
  // Must be called when the streams have changed.
  using LocalClient::go_on;
  // Ends all calls of the handler. Commands that are in flight may still take effect.
  void stop();

 private:
  using Item = SourceStreams::Item;
  // The kind of reply that a request is expected to get.
  enum class Expected : uint8_t { any, position, transaction, lone };

  void make_requests() override;
  void replied(std::string_view reply) override;
  void closed() override { fail("the node has ended"); }

  void send_command(std::initializer_list<std::string_view> arguments,
                    Expected expected = Expected::any);
  void send_item(const Item& item, Expected expected);
  bool select(uint16_t db);
  void read_position();
  void apply_batch(std::vector<Item> items);
  void apply_alone(const Item& item);
  void advance();
  void on_position_reply(std::string_view reply);
  void on_exec_reply(std::string_view reply);
  void report(std::string_view error, const Item& item);
  void fail(std::string reason, Recovery recovery = Recovery::resume);

  const uint64_t order_;
  Handler handler_;
  bool stopped_ = false;
  bool found_ = false;
  SourceStreams* streams_ = nullptr;  // Set by begin().
  std::string stored_;                // The value of the position key.
  bool must_store_ = true;            // The position must be stored before any further command.
  bool may_be_gone_ = false;          // A command about all keys may have deleted the position key.

  std::vector<Expected> expected_;  // One for each request in flight.
  size_t replies_seen_ = 0;
  // The commands in flight. An item without a command stands for one of the applier itself.
  std::vector<Item> applying_;
  std::string storing_;  // The value of the position key once they are applied.
  uint16_t selected_ = 0;
};

}  // namespace quorate::redis
