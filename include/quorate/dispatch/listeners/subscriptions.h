// Subscriptions implements Pub/Sub for one shard: it tracks subscribers and delivers messages.
//
// Every shard knows how many clients of each shard subscribe to each name, so it sends a message
// only to shards with subscribers, without a round trip. On the publishing shard, the message is
// delivered after the reply to its command. The Outbox sends it to other nodes.
//
// Thread: the shard's. Source: Redis 7.2 pubsub.c.
#pragma once

#include <algorithm>
#include <array>
#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/engine/client_state.h"
#include "quorate/engine/sharded.h"
#include "quorate/object/slot_set.h"
#include "quorate/runtime/executor.h"

namespace quorate::redis {

class ShardEnv;

// The kinds of subscription. Each kind has its own namespace.
enum class Topic : uint8_t {
  channel,
  pattern,
  shard_channel,
  requests,  // MONITOR: a single unnamed channel with this node's requests
};
inline constexpr size_t kTopics = 4;

struct ClientTopics {
  std::array<std::set<std::string, std::less<>>, kTopics> names;

  const std::set<std::string, std::less<>>& of(Topic topic) const {
    return names[static_cast<size_t>(topic)];
  }
  // Returns the number of subscriptions that a reply to SUBSCRIBE reports. Channels and patterns
  // count together.
  size_t count(Topic topic) const {
    if (topic != Topic::channel && topic != Topic::pattern) return of(topic).size();
    return of(Topic::channel).size() + of(Topic::pattern).size();
  }
  bool empty() const {
    return std::ranges::all_of(names, [](const auto& of_topic) { return of_topic.empty(); });
  }
};

// Whether the client is in Pub/Sub mode. MONITOR alone does not count.
inline bool is_subscriber(const ClientState& client) {
  return client.topics != nullptr && (client.topics->count(Topic::channel) != 0 ||
                                      !client.topics->of(Topic::shard_channel).empty());
}

// The messages of a script that may still be undone. Each task publishes one of them.
using HeldMessages = std::vector<runtime::Task>;

class Subscriptions {
 public:
  Subscriptions(ShardEnv& env, Sharded<Subscriptions> all) : env_(env), all_(all) {}

  // These three subscribe and unsubscribe a client. REQUIRES: it belongs to this shard.
  void add(ClientState& client, Topic topic, std::string_view name);
  void remove(ClientState& client, Topic topic, std::string_view name);
  void remove_all(ClientState& client);

  // Sends a message to all subscribers in the process, and returns their number.
  // REQUIRES: `topic` is not Topic::pattern.
  size_t publish(Topic topic, std::string_view channel, std::string_view message);
  // Returns what publish() would, without sending anything.
  size_t receivers(Topic topic, std::string_view channel) const;
  // While this is not null, publishers add their messages to it instead of sending them.
  HeldMessages* held_messages() const { return held_; }
  void hold_messages(HeldMessages* held) { held_ = held; }
  bool has_messages() const { return !messages_.empty(); }
  // Delivers the queued messages to this shard's clients. REQUIRES: no command is running.
  void deliver();
  // Delivers a message to this shard's subscribers on TLS connections if `tls`, else on plain ones.
  void deliver_by_transport(std::string channel, std::string text, bool tls) {
    deliver({Topic::channel, std::move(channel), std::move(text), tls});
  }

  // These four cover all shards of the process. slots() returns the slots to which the subscribed
  // channels hash, and all slots if there is a pattern.
  object::SlotSet slots() const {
    return names(Topic::pattern) == 0 ? slots_ : object::SlotSet::all();
  }
  size_t subscribers(Topic topic, std::string_view name) const;
  size_t names(Topic topic) const { return index(topic).size(); }
  void visit(Topic topic, const std::function<void(std::string_view name)>& visitor) const;

 private:
  struct Subscribers {
    std::vector<uint32_t> clients;  // the number of subscribers on each shard
    std::vector<uint64_t> here;     // the IDs of the subscribers on this shard
  };
  struct Hash {
    using is_transparent = void;
    size_t operator()(std::string_view name) const { return std::hash<std::string_view>()(name); }
  };
  using Index = boost::unordered_flat_map<std::string, Subscribers, Hash, std::equal_to<>>;
  struct Message {
    Topic topic = Topic::channel;
    std::string channel, text;
    std::optional<bool> tls = {};  // If set, it selects the TLS or the plain connections.
  };

  const Index& index(Topic topic) const { return index_[static_cast<size_t>(topic)]; }
  // Returns the number of the channel's subscribers on each shard.
  std::vector<size_t> receivers_by_shard(Topic topic, std::string_view channel) const;
  void count(Topic topic, std::string_view name, unsigned shard, int change);
  void count_in_slot(Topic topic, std::string_view name, int change);
  void notify_other_shards(Topic topic, std::string_view name, int change);
  void deliver(const Message& message);
  void push(const Subscribers& audience, Topic topic, std::string_view pattern,
            const Message& message);

  ShardEnv& env_;
  const Sharded<Subscriptions> all_;
  std::array<Index, kTopics> index_;
  boost::unordered_flat_map<uint16_t, int64_t> subscribers_by_slot_;
  object::SlotSet slots_;  // those that have subscribers
  std::vector<Message> messages_;
  HeldMessages* held_ = nullptr;
};

}  // namespace quorate::redis
