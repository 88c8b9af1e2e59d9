// MessageStream is the numbered sequence of entries that a node broadcasts between two restarts, or
// another node's copy of it. It keeps the entries that some member may lack, and sends them.
//
// An entry is *stable* once all nodes that want it have delivered it. A node that is sent an entry
// also gets the unstable ones before it, so its copy has no holes. It may skip the stable ones.
//
// Nodes share no clock, so times travel as ages in microseconds. Thread: that of shard 0.
#pragma once

#include <boost/container/small_vector.hpp>
#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "quorate/engine/shard_env.h"

#include "dispatch/messages/audience.h"
#include "dispatch/messages/message_delivery.h"

namespace quorate::redis {

struct BroadcastEntry {
  struct Dependency {
    uint64_t stream = 0, number = 0;
    uint64_t sent_us = 0;  // when the last entry below `number` was sent
    Audience recipients;   // the recipients of that entry; other nodes need not wait for it
  };

  uint64_t sent_us = 0;
  // The causal dependencies: in each stream, the entries below `number` must be delivered first. A
  // stream is left out if an earlier entry for all nodes already had that dependency.
  boost::container::small_vector<Dependency, 2> dependencies = {};
  std::string records = {};
  Audience wanted_by = Audience::everyone();
  // `wanted_by`, plus the nodes that have not acknowledged an earlier entry which they want.
  Audience recipients = Audience::everyone();
  // The sender replies to its clients without waiting for these members.
  std::vector<object::NodeId> skipped = {};
  bool is_acknowledged = false;  // The publishers of its messages have their replies.
  std::optional<cluster::PeerCalls::Reply> reply = {};  // the acknowledgement, sent after delivery

  // Whether the entry has messages. A new leader's record counts even if it is empty, because it
  // may stand for messages that were lost.
  bool has_messages() const;
};

struct BroadcastPacket {
  object::NodeId origin{};
  uint64_t stream = 0;
  uint64_t first = 0;     // The sender no longer has the entries below this number.
  uint64_t stable = 0;    // All nodes that want the entries below this one have delivered them.
  uint64_t lost_end = 0;  // The receiver wants none of the entries from this number up to `first`.
  uint64_t lost_us = 0;   // when the last message below `first` was sent, or 0
  uint64_t number = 0;    // the number of the entry, or 0 in a probe
  BroadcastEntry entry = {};

  static std::optional<BroadcastPacket> decode(std::string_view bytes, uint64_t now_us);
};

class MessageStream {
 public:
  // Receives the number of an acknowledged entry (0 for a probe), and its encoded ReceiverCounts.
  using Responded = std::function<void(uint64_t number, std::string_view counts)>;

  // Makes an empty stream of the node `origin`. REQUIRES: it lives while the shard's loop runs.
  MessageStream(ShardEnv& env, const object::NodeId& origin, uint64_t id, Responded responded)
      : env_(env), origin_(origin), id_(id), responded_(std::move(responded)) {}
  MessageStream(const MessageStream&) = delete;
  MessageStream& operator=(const MessageStream&) = delete;

  uint64_t id() const { return id_; }
  const object::NodeId& origin() const { return origin_; }
  // end() is the number of the next entry, and delivered() of the first one not delivered here.
  uint64_t end() const { return first_ + entries_.size(); }
  uint64_t delivered() const { return delivered_; }
  uint64_t stable() const { return stable_; }
  size_t bytes() const { return bytes_; }
  // Returns null if all entries are delivered.
  const BroadcastEntry* undelivered() const {
    return delivered_ == end() ? nullptr : &entries_[delivered_ - first_];
  }

  // Returns the nodes to which the next entry must be sent: `wanted_by`, and those that have not
  // yet delivered an earlier entry which they want.
  Audience recipients_for(Audience wanted_by) const;
  void append(BroadcastEntry entry);
  // Makes everyone a recipient of the entries so far.
  void address_everyone() { addressed_.note(Audience::everyone(), end()); }
  // Marks the oldest undelivered entry as delivered here, and acknowledges it to its sender.
  void note_delivered(const ReceiverCounts& counts);
  void note_acknowledged(uint64_t number) {
    if (number >= first_) entries_[number - first_].is_acknowledged = true;
  }
  std::string response(const ReceiverCounts& counts = {}) const;
  // Continues at a later entry. REQUIRES: all entries are delivered, and `first` is above end().
  void skip_to(uint64_t first, uint64_t lost_us);
  void note_stable(uint64_t stable) { stable_ = std::max(stable_, stable); }
  // Drops the entries that all interested nodes have delivered, and the oldest ones beyond
  // `bytes_max`. It keeps those that this node has not delivered, and those from `keep_from` on.
  void trim(size_t bytes_max, uint64_t keep_from = UINT64_MAX);

  // Sends the responding members the entries that they lack, or only to those for which `is_chosen`
  // returns true. Returns whether any of these members has yet to deliver an entry.
  bool send(const std::function<bool(const object::NodeId&)>& is_chosen = nullptr);
  // Counts the other members that have delivered the entry, and the responding ones that have not.
  struct Coverage {
    unsigned have = 0, lack = 0;
  };
  Coverage coverage(uint64_t number) const;
  bool is_lacked_by(const object::NodeId& node, uint64_t number) const;

 private:
  // What this node knows of another member's copy.
  struct Peer {
    uint64_t next = 0;  // the entry to send next, or 0 if a probe must find it
    uint64_t delivered = 1;
    uint64_t attempt = 0;  // It grows with each failure, so that earlier calls are ignored.
    unsigned calls = 0;
    uint64_t retry_us = 0;
  };

  bool is_receiver(const object::NodeId& node) const;
  Peer& peer_of(const object::NodeId& node);
  uint64_t first_lacked_by(const object::NodeId& node, const Peer& peer) const;
  void send_to(const object::NodeId& node, Peer& peer);
  void call(const object::NodeId& node, Peer& peer, uint64_t number);
  void on_response(Peer& peer, uint64_t number, uint64_t attempt, std::string_view response);
  std::string encode(const object::NodeId& to, uint64_t number) const;
  uint64_t now_us() const { return env_.loop().clock().monotonic_us(); }

  ShardEnv& env_;
  const object::NodeId origin_;
  const uint64_t id_;
  const Responded responded_;
  std::deque<BroadcastEntry> entries_;
  uint64_t first_ = 1, delivered_ = 1, stable_ = 1;
  uint64_t lost_us_ = 0;
  // For each node, these have the number after the last entry that it wants (`wanted_`), that is
  // sent to it (`addressed_`), and that was dropped although it had messages for it (`lost_`).
  AudienceEnds wanted_, addressed_, lost_;
  size_t bytes_ = 0;
  boost::unordered_flat_map<object::NodeId, Peer, cluster::NodeIdHash> peers_;
};

}  // namespace quorate::redis
