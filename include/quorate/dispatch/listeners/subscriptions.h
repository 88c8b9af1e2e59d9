// Subscriptions: who listens to which channels, and what is published.
//
// Every shard knows how many clients of each shard of the process have subscribed to what: the
// shard that has a message asks nobody, and sends it only to shards that want it. Other nodes get
// every message (node_requests.h). A message reaches its clients behind the reply to the command
// that published it. Thread: the shard's. Source: Redis 7.2 pubsub.c.
#pragma once

#include <algorithm>
#include <array>
#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/dispatch/engine/client_state.h"

namespace quorate::redis {

class ShardEngine;

// What a client can subscribe to; the names of each are apart from the others'.
enum class Topic : uint8_t {
  channel,
  pattern,
  shard_channel,
  requests,  // MONITOR: of this node; one channel without a name
};
inline constexpr size_t kTopics = 4;

// What one client has subscribed to.
struct ClientTopics {
  std::array<std::set<std::string, std::less<>>, kTopics> names;

  const std::set<std::string, std::less<>>& of(Topic topic) const {
    return names[static_cast<size_t>(topic)];
  }
  // As the replies to SUBSCRIBE count.
  size_t count(Topic topic) const {
    if (topic != Topic::channel && topic != Topic::pattern) return of(topic).size();
    return of(Topic::channel).size() + of(Topic::pattern).size();
  }
  bool empty() const {
    return std::ranges::all_of(names, [](const auto& of_topic) { return of_topic.empty(); });
  }
};

// Whether it reads messages: MONITOR alone is none.
inline bool is_subscriber(const ClientState& client) {
  return client.topics != nullptr && (client.topics->count(Topic::channel) != 0 ||
                                      !client.topics->of(Topic::shard_channel).empty());
}

class Subscriptions {
 public:
  explicit Subscriptions(ShardEngine& engine) : engine_(engine) {}

  // For a client of this shard.
  void add(ClientState& client, Topic topic, std::string_view name);
  void remove(ClientState& client, Topic topic, std::string_view name);
  void remove_all(ClientState& client);

  // Sends a message to all subscribers of the process; returns how many they are. REQUIRES: not a
  // pattern.
  size_t publish(Topic topic, std::string_view channel, std::string_view message);
  bool has_messages() const { return !messages_.empty(); }
  // Gives the messages to the clients here. REQUIRES: no command runs.
  void deliver();

  // Of the process.
  size_t subscribers(Topic topic, std::string_view name) const;
  size_t names(Topic topic) const { return index(topic).size(); }
  void visit(Topic topic, const std::function<void(std::string_view name)>& visitor) const;

 private:
  struct Audience {
    std::vector<uint32_t> clients;  // by shard
    std::vector<uint64_t> here;     // their ids
  };
  struct Hash {
    using is_transparent = void;
    size_t operator()(std::string_view name) const { return std::hash<std::string_view>()(name); }
  };
  using Index = boost::unordered_flat_map<std::string, Audience, Hash, std::equal_to<>>;
  struct Message {
    Topic topic = Topic::channel;
    std::string channel, text;
  };

  const Index& index(Topic topic) const { return index_[static_cast<size_t>(topic)]; }
  void count(Topic topic, std::string_view name, unsigned shard, int change);
  void tell_others(Topic topic, std::string_view name, int change);
  void deliver(const Message& message);
  void push(const Audience& audience, Topic topic, std::string_view pattern,
            const Message& message);

  ShardEngine& engine_;
  std::array<Index, kTopics> index_;
  std::vector<Message> messages_;
};

}  // namespace quorate::redis
