// Outbox collects the Pub/Sub messages that a shard sends to other nodes in one turn (pass of the
// event loop), and hands them to the node's Broadcast together. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "quorate/coordinator/leadership/quorum_choice.h"
#include "quorate/dispatch/messages/message.h"
#include "quorate/engine/sharded.h"
#include "quorate/object/slot_set.h"
#include "quorate/runtime/async.h"

namespace quorate::redis {

class Broadcast;
class InterestGrantor;
class ShardEnv;
class Subscriptions;
class Tracking;

class Outbox {
 public:
  // Receives the number of subscribers that the last PUBLISH has reached, and the number of nodes
  // that have delivered it or do not want it.
  using Delivered = std::move_only_function<void(uint64_t receivers, unsigned nodes)>;

  static constexpr std::string_view kTooFewCopies =
      "UNCERTAIN the message did not reach its quorum and may be delivered";

  Outbox(ShardEnv& env, Sharded<Outbox> all);
  ~Outbox();
  Outbox(const Outbox&) = delete;
  Outbox& operator=(const Outbox&) = delete;

  // Starts the exchange of messages with other nodes, on shard 0 only. REQUIRES: a ShardCluster.
  void serve_peers(Subscriptions& subscriptions, Sharded<Tracking> tracking);
  void follow_view();

  // Returns how many nodes must have a message before its publisher gets the reply: W, but at most
  // a majority of N. Otherwise the message could be lost with this node.
  unsigned needed_copies(coordinator::QuorumChoice quorums) const;

  void add(const PubsubMessage& message);
  uint64_t added_messages() const { return added_messages_; }
  // Queues messages that were replicated with writes. REQUIRES: `record.source` is not `no_term`.
  void add(const MessageRecord& record);
  // Calls `done` when everything that was added so far is delivered, as in Broadcast::send().
  void when_delivered(Delivered done);
  // Hands the collected messages to the Broadcast, and returns whether there were any. REQUIRES: no
  // command is running.
  bool flush();

  // Whether a client can subscribe to channels of these slots at once, and miss no later message.
  bool receives(const object::SlotSet& slots) const;
  // Makes all nodes send the messages of these slots here, and then calls `subscribe`.
  runtime::Async<void> request_messages(object::SlotSet slots, runtime::Task subscribe);

  // Whether the node still lacks a message whose publisher has its reply. That client's next
  // message must not be published there, or it would overtake the first.
  bool is_behind(const std::optional<object::NodeId>& node) const {
    return !behind_.empty() && node && behind_.contains(*node);
  }
  // Broadcast calls these on every shard, to keep is_behind() current.
  void note_behind(const object::NodeId& node) { behind_.insert(node); }
  void note_caught_up(const object::NodeId& node) { behind_.erase(node); }

 private:
  struct Waiter {
    size_t counted = 0;  // the value of Bundle::counted when it was added
    Delivered done;
  };
  // The messages that become one entry of this node's MessageStream.
  struct Bundle {
    std::string records;
    std::string messages;  // unreplicated messages, as of PUBLISH, which follow the records
    size_t counted = 0;    // the number of such messages in the whole bundle
    std::vector<Waiter> waiters;

    void seal_messages();
  };

  Bundle& open_bundle();
  void send(Bundle bundle);

  ShardEnv& env_;
  const Sharded<Outbox> all_;
  std::unique_ptr<Broadcast> broadcast_;       // null except on shard 0
  std::unique_ptr<InterestGrantor> interest_;  // null except on shard 0
  std::set<object::NodeId> behind_;
  std::vector<std::pair<object::NodeId, uint32_t>> responding_;  // members and epochs, sorted
  uint64_t added_messages_ = 0;
  std::vector<Bundle> bundles_;
  std::deque<std::vector<Waiter>> waiters_;  // for each bundle that is on its way
};

}  // namespace quorate::redis
