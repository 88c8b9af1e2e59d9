// Broadcast delivers a node's Pub/Sub messages to the members that want them: once, and in causal
// order (docs/internals/connections.md, "Messages").
//
// Each node sends a MessageStream, and keeps a copy of the others'. While the sender of a stream
// does not respond, the other nodes forward its entries to each other. For causal order, an entry
// is held back until this node has delivered all that its sender had delivered before it.
//
// Thread: that of shard 0, so that the subscribers of all shards see one order.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/engine/sharded.h"

#include "dispatch/messages/interest_leases.h"
#include "dispatch/messages/message_delivery.h"
#include "dispatch/messages/message_stream.h"

namespace quorate::redis {

class Outbox;

class Broadcast {
 public:
  struct Result {
    ReceiverCounts receivers;
    unsigned nodes = 1;  // how many nodes have delivered the messages or do not want them
  };
  using Done = std::move_only_function<void(Result)>;

  // Serves PeerService::messages from now on. REQUIRES: the shard has a ShardCluster.
  Broadcast(ShardEnv& env, Sharded<Outbox> outboxes, Subscriptions& subscriptions,
            Sharded<Tracking> tracking);

  // Broadcasts encoded MessageRecords. Calls `done` when all responding members that want them have
  // delivered them, or after a timeout. The callbacks run in the order of the calls. REQUIRES: no
  // command is running.
  void send(std::string records, Done done);
  void follow_view();

 private:
  // This node's copy of another node's stream of Pub/Sub messages.
  struct Copy {
    std::unique_ptr<MessageStream> stream;
    bool is_latest = false;  // This is the current stream of its sender, which has not restarted.
    std::optional<uint64_t> held_since_us = {};
  };
  struct Pending {
    uint64_t number = 0;
    uint64_t since_us = 0;
    bool has_messages = false;
    bool awaits_everyone = false;
    std::vector<object::NodeId> skipped;  // BroadcastEntry::skipped
    Result result;
    Done done;
  };

  void receive(const object::NodeId& from, std::string_view bytes, cluster::PeerCalls::Reply reply);
  Copy& copy_for(const BroadcastPacket& packet, const object::NodeId& from);
  bool is_deliverable(const BroadcastEntry& entry) const;
  void deliver_next(Copy& copy);
  void deliver_ready();
  void give_up_order(Copy& copy);
  bool responds(const object::NodeId& node) const;
  bool is_orphan(const Copy& copy) const;
  void on_response(uint64_t number, std::string_view counts);
  void on_revocation(const object::NodeId& from, cluster::Responder<wire::Nothing> reply);
  void note_dependency(const BroadcastEntry::Dependency& dependency);
  void advance_own();
  bool has_ended(Pending& first);
  void append(BroadcastEntry entry, Result result, Done done);
  void note_skipped_members(const Pending& ended);
  void note_behind(const object::NodeId& node, uint64_t number);
  void tell_outboxes(void (Outbox::*note)(const object::NodeId&), const object::NodeId& node);
  void tick();
  void tick_later();
  uint64_t now_us() const { return env_.loop().clock().monotonic_us(); }

  ShardEnv& env_;
  const Sharded<Outbox> outboxes_;
  MessageDelivery delivery_;
  std::unique_ptr<MessageStream> own_;  // null before the first entry
  std::map<uint64_t, Copy> copies_;     // by the ID of their stream
  InterestHolder interests_{env_};
  bool has_new_view_ = false;                                    // The next entry goes to everyone.
  std::map<uint64_t, BroadcastEntry::Dependency> dependencies_;  // of the next entry, by stream
  std::deque<Pending> pending_;
  std::map<object::NodeId, uint64_t> behind_;  // for each lagging member, the entry it must deliver
  std::unique_ptr<runtime::Timer> timer_;      // runs while entries are on their way
};

}  // namespace quorate::redis
