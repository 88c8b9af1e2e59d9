// MessageDelivery hands the messages of all nodes to this node's subscribers. Messages that were
// replicated with a turn (Raft's log entry) are delivered once, whether they come from that turn's
// leader or from its successor.
//
// If messages may be missing, it reports a *gap*: it closes the subscribers, and invalidates all
// keys of tracking clients. Thread: that of shard 0. Times: this node's monotonic clock.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/dispatch/messages/message.h"
#include "quorate/engine/shard_env.h"
#include "quorate/engine/sharded.h"

namespace quorate::redis {

class Subscriptions;
class Tracking;

// The number of subscribers that each message has reached. Messages that were replicated with
// writes, such as keyspace events, have no entry; those of a plain PUBLISH do.
using ReceiverCounts = std::vector<uint64_t>;

class MessageDelivery {
 public:
  MessageDelivery(ShardEnv& env, Subscriptions& subscriptions, Sharded<Tracking> tracking)
      : env_(env), subscriptions_(subscriptions), tracking_(tracking) {}

  enum class Sender : uint8_t { this_node, other_node };
  // Delivers the messages of encoded MessageRecords to this node's subscribers, and skips
  // duplicates. REQUIRES: no command is running.
  ReceiverCounts deliver(std::string_view records, Sender sender, uint64_t sent_us);
  // Closes all subscribers and invalidates client caches, because messages sent before `until_us`
  // might be lost. Does nothing if this node began to listen later. `reason` must be a literal.
  void report_gap(uint64_t until_us, std::string_view reason);
  void follow_view(const cluster::ClusterView& view);
  // Returns records without messages that say, for each group that this node leads, up to which
  // turn (log entry) it has sent the group's messages.
  std::string own_progress() const;
  uint64_t listening_since_us() const { return listening_since_us_; }
  // The last time that this node, as a new leader, delivered a message of the previous term.
  uint64_t adopted_us() const { return adopted_us_; }

 private:
  // The term and turn up to which a group's messages have been delivered.
  struct Cursor {
    storage::Ballot term;
    uint64_t turn = 0;
    bool is_own = false;  // This node sent the last record, as the group's leader.
    std::unique_ptr<runtime::Timer> end_timer = nullptr;  // runs once a ring change ends the group
  };

  // Moves the group's cursor to the record, and returns false if that is a duplicate.
  bool advance(const MessageRecord& record, Sender sender, uint64_t sent_us);
  void await_end(uint64_t group, Cursor& cursor);
  void invalidate_caches();
  uint64_t now_us() const { return env_.loop().clock().monotonic_us(); }

  ShardEnv& env_;
  Subscriptions& subscriptions_;
  const Sharded<Tracking> tracking_;
  std::map<std::pair<uint64_t, uint64_t>, Cursor> cursors_;  // by group and shard
  // Messages that other nodes sent before this time are not delivered, and cause no gap.
  uint64_t listening_since_us_ = now_us();
  uint64_t adopted_us_ = 0;
  bool was_alone_ = false;
  bool is_invalidating_ = false;
  std::unique_ptr<runtime::Timer> cut_off_timer_;  // null while this node has a majority
};

}  // namespace quorate::redis
