#include "quorate/dispatch/listeners/subscriptions.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "quorate/acl/acl_user.h"
#include "quorate/engine/shard_env.h"
#include "quorate/protocol/table/glob.h"
#include "quorate/runtime/assert.h"

namespace quorate::redis {

void Subscriptions::add(ClientState& client, Topic topic, std::string_view name) {
  if (client.topics == nullptr) client.topics = std::make_shared<ClientTopics>();
  if (!client.topics->names[static_cast<size_t>(topic)].emplace(name).second) return;
  count(topic, name, env_.shard(), 1);
  index_[static_cast<size_t>(topic)].find(name)->second.here.push_back(client.id);
  notify_other_shards(topic, name, 1);
}

void Subscriptions::remove(ClientState& client, Topic topic, std::string_view name) {
  if (client.topics == nullptr) return;
  auto& names = client.topics->names[static_cast<size_t>(topic)];
  const auto at = names.find(name);
  if (at == names.end()) return;
  const std::string kept(name);  // `name` may point into the element that is erased.
  names.erase(at);
  if (client.topics->empty()) client.topics = nullptr;
  std::erase(index_[static_cast<size_t>(topic)].find(kept)->second.here, client.id);
  count(topic, kept, env_.shard(), -1);
  notify_other_shards(topic, kept, -1);
}

void Subscriptions::remove_all(ClientState& client) {
  for (const Topic topic :
       {Topic::channel, Topic::pattern, Topic::shard_channel, Topic::requests}) {
    while (client.topics != nullptr && !client.topics->of(topic).empty()) {
      remove(client, topic, *client.topics->of(topic).begin());
    }
  }
}

void Subscriptions::count(Topic topic, std::string_view name, unsigned shard, int change) {
  Index& index = index_[static_cast<size_t>(topic)];
  const auto at = index.try_emplace(std::string(name)).first;
  std::vector<uint32_t>& clients = at->second.clients;
  clients.resize(env_.shards());
  clients[shard] += static_cast<uint32_t>(change);
  if (std::ranges::all_of(clients, [](uint32_t of) { return of == 0; })) index.erase(at);
  count_in_slot(topic, name, change);
}

void Subscriptions::count_in_slot(Topic topic, std::string_view name, int change) {
  if (topic != Topic::channel && topic != Topic::shard_channel) return;
  const uint16_t slot = object::key_slot(name);
  int64_t& subscribers = subscribers_by_slot_[slot];
  subscribers += change;
  if (subscribers != 0) return slots_.add(slot);
  subscribers_by_slot_.erase(slot);
  slots_.remove(slot);
}

void Subscriptions::notify_other_shards(Topic topic, std::string_view name, int change) {
  for (unsigned i = 0; i < env_.shards(); ++i) {
    if (i == env_.shard()) continue;
    all_.post(i, [topic, name = std::string(name), shard = env_.shard(),
                  change](Subscriptions& there) { there.count(topic, name, shard, change); });
  }
}

size_t Subscriptions::subscribers(Topic topic, std::string_view name) const {
  const auto at = index(topic).find(name);
  if (at == index(topic).end()) return 0;
  return std::accumulate(at->second.clients.begin(), at->second.clients.end(), size_t{0});
}

void Subscriptions::visit(Topic topic,
                          const std::function<void(std::string_view name)>& visitor) const {
  for (const auto& [name, audience] : index(topic)) visitor(name);
}

// ---- messages

std::vector<size_t> Subscriptions::receivers_by_shard(Topic topic, std::string_view channel) const {
  std::vector<size_t> receivers(env_.shards());
  const auto note = [&](const Subscribers& audience) {
    for (size_t i = 0; i < audience.clients.size(); ++i) receivers[i] += audience.clients[i];
  };
  if (const auto at = index(topic).find(channel); at != index(topic).end()) note(at->second);
  if (topic == Topic::channel) {
    for (const auto& [pattern, audience] : index(Topic::pattern)) {
      if (glob_match(pattern, channel)) note(audience);
    }
  }
  return receivers;
}

size_t Subscriptions::receivers(Topic topic, std::string_view channel) const {
  const std::vector<size_t> receivers = receivers_by_shard(topic, channel);
  return std::accumulate(receivers.begin(), receivers.end(), size_t{0});
}

size_t Subscriptions::publish(Topic topic, std::string_view channel, std::string_view message) {
  QUORATE_ASSERT(topic != Topic::pattern);
  const std::vector<size_t> receivers = receivers_by_shard(topic, channel);
  for (unsigned i = 0; i < receivers.size(); ++i) {
    if (receivers[i] == 0) continue;
    Message copy{topic, std::string(channel), std::string(message)};
    if (i == env_.shard()) {
      messages_.push_back(std::move(copy));
      continue;
    }
    all_.post(i, [copy = std::move(copy)](Subscriptions& there) { there.deliver(copy); });
  }
  return std::accumulate(receivers.begin(), receivers.end(), size_t{0});
}

void Subscriptions::deliver() {
  for (const Message& message : std::exchange(messages_, {})) deliver(message);
}

void Subscriptions::deliver(const Message& message) {
  const Index& direct = index(message.topic);
  if (const auto at = direct.find(message.channel); at != direct.end()) {
    push(at->second, message.topic, {}, message);
  }
  if (message.topic != Topic::channel) return;
  for (const auto& [pattern, audience] : index(Topic::pattern)) {
    if (!audience.here.empty() && glob_match(pattern, message.channel)) {
      push(audience, Topic::pattern, pattern, message);
    }
  }
}

void Subscriptions::push(const Subscribers& audience, Topic topic, std::string_view pattern,
                         const Message& message) {
  // The message is encoded on demand, once for RESP2 and once for RESP3.
  std::array<OutputBuffer, 2> encoded;
  for (const uint64_t id : audience.here) {
    const ClientState* const client = env_.clients().state_of(id);
    if (client == nullptr || message.tls == !client->encrypted) continue;
    if (topic == Topic::requests) {
      env_.clients().push(id, message.text);
      continue;
    }
    if (client->restricted_as != 0 && !client->user->may_receive(message.channel)) continue;
    const int protocol = client->protocol;
    OutputBuffer& bytes = encoded[protocol == 3 ? 1 : 0];
    if (bytes.empty()) {
      ReplyWriter writer(bytes, protocol);
      writer.push(topic == Topic::pattern ? 4 : 3);
      writer.bulk(topic == Topic::pattern         ? "pmessage"
                  : topic == Topic::shard_channel ? "smessage"
                                                  : "message");
      if (topic == Topic::pattern) writer.bulk(pattern);
      writer.bulk(message.channel);
      writer.bulk(message.text);
    }
    env_.clients().push(id, bytes.view());
  }
}

}  // namespace quorate::redis
