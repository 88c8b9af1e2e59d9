#include "scenarios/connection_history.h"

#include <algorithm>
#include <fmt/format.h>
#include <utility>

#include "quorate/runtime/log.h"

#include "simulator/fault_schedule.h"

namespace quorate::sim {
namespace {

using redis::is_error;
using redis::Words;

constexpr uint64_t kCachedKeys = 40;
// The client uses its cache every 20 ms, unless it waits for a reply.
constexpr unsigned kStaleUsesMax = 100;
constexpr const char* kPublishingScript = R"(
  for _, key in ipairs(KEYS) do redis.call('append', key, 'x') end
  return redis.call('publish', 'news', ARGV[1]))";

std::string last_line_of(const std::string& reply) {
  const size_t begin = reply.rfind('\n', reply.size() - 2) + 1;
  return reply.substr(begin, reply.size() - 2 - begin);
}

std::string key_of_message(size_t id) { return fmt::format("e{}", id); }

bool has_error(const SimClient::Replies& replies) { return std::ranges::any_of(replies, is_error); }

}  // namespace

ConnectionHistory::ConnectionHistory(uint64_t seed, Options options)
    : options_(options),
      random_(runtime::make_seeded_random(seed * 41 + 5)),
      cluster_(seed, options.nodes, {}, {{0, seed % 2 == 0 ? 2 * kMs : 15 * kMs}}) {
  cluster_.set_up({MembershipKind::gossip, options.shards, cluster::Coordinators::single});
  cluster_.options().key_event_classes = "E$";
}

void ConnectionHistory::fail(const std::string& violation) {
  if (violation_.empty()) violation_ = fmt::format("at {} us: {}", now_us(), violation);
}

std::string ConnectionHistory::run() {
  using Self = ConnectionHistory;
  cluster_.start();
  cluster_.world().run_for(3 * kSecond);
  for (unsigned node = 0; node < options_.nodes; ++node) {
    // The first call of a script through a shard is not repeated after a failover.
    for (int i = 0; i < 16; ++i) {
      SimClient(cluster_, node).run({"EVAL", kPublishingScript, "1", key_of(i), "first"});
    }
    for (const auto role : {&Self::subscribe, &Self::publish, &Self::publish, &Self::subscribe,
                            &Self::read_through_cache, &Self::write_cached_key, &Self::watch,
                            &Self::watch, &Self::watch, &Self::produce, &Self::work, &Self::work}) {
      const bool is_rare = role == &Self::subscribe && options_.has_few_subscribers;
      if (is_rare && node >= 2) continue;
      clients_.push_back({node, role});
      if (is_rare) clients_.back().next_us = now_us() + below(3 * kSecond);
    }
  }
  if (options_.has_single_fault) {
    inject_single_fault(cluster_.leader_of(0, "jobs"));
  } else {
    inject_random_faults();
  }
  is_ending_ = true;
  run_clients(12 * kSecond);
  check_messages();
  check_jobs();
  return violation_;
}

// ---- faults

void ConnectionHistory::inject_single_fault(unsigned victim) {
  victim_ = victim;
  run_clients(kSecond + below(kSecond));
  for (const Client& client : clients_) {
    const bool is_subscriber = client.role == &ConnectionHistory::subscribe;
    if (is_subscriber && client.listening_since_us != 0) subscribed_nodes_.insert(client.node);
  }
  const uint64_t kind = below(3), duration_us = 500 * kMs + below(5 * kSecond);
  spdlog::info("At {} us: node {} has fault {} for {} us", now_us(), victim, kind, duration_us);
  std::vector<unsigned> others;
  for (unsigned node = 0; node < options_.nodes; ++node) {
    if (node == victim) continue;
    others.push_back(node);
    if (kind == 0 && below(2) == 0) cluster_.block(victim, node);
  }
  run_clients(below(50 * kMs));
  if (kind == 0) {
    cluster_.crash(victim);
    for (const unsigned node : others) cluster_.cut(victim, node);
    cluster_.heal();
  } else if (kind == 1) {
    cluster_.pause(victim, duration_us);
  } else {
    cluster_.part({victim}, others);
  }
  run_clients(duration_us);
  cluster_.heal();
  if (kind == 0) cluster_.start(victim);
  run_clients(2 * kSecond);
}

void ConnectionHistory::inject_random_faults() {
  std::deque<FaultSchedule> schedules;
  for (uint64_t left = 1 + below(2); left > 0; --left) {
    schedules.emplace_back(cluster_, *random_, "jobs");
  }
  for (const uint64_t end_us = now_us() + 10 * kSecond; now_us() < end_us && violation_.empty();) {
    run_clients(kMs);
    for (FaultSchedule& schedule : schedules) schedule.step();
  }
  for (FaultSchedule& schedule : schedules) schedule.finish();
  run_clients(2 * kSecond);
}

// ---- connections

void ConnectionHistory::run_clients(uint64_t duration_us) {
  for (const uint64_t end_us = now_us() + duration_us; now_us() < end_us && violation_.empty();) {
    cluster_.world().run_for(kMs);
    for (Client& client : clients_) step(client);
  }
}

// A node without subscribers skips effects, and cannot tell those from a gap after a failover.
bool ConnectionHistory::must_stay_connected(const Client& client) const {
  const bool is_late_subscriber = options_.has_few_subscribers &&
                                  client.role == &ConnectionHistory::subscribe &&
                                  !subscribed_nodes_.contains(client.node);
  return must_not_notice(client) && !is_late_subscriber;
}

void ConnectionHistory::step(Client& client) {
  SimNode& node = cluster_.node(client.node);
  const bool has_stopped = !node.running() || node.identity().epoch != client.epoch;
  if (has_stopped) last_start_us_ = now_us();
  if (client.connection && (has_stopped || client.connection->is_closed())) {
    if (must_stay_connected(client)) fail(fmt::format("node {} closes a connection", client.node));
    client.replies.resize(client.expected, "-UNCERTAIN the connection has ended\r\n");
    if (client.then) std::exchange(client.then, nullptr)(client.replies);
    client = {client.node, client.role};
  }
  if (!node.running()) return;
  client.epoch = node.identity().epoch;
  if (!client.connection) client.connection = std::make_unique<SimClient>(cluster_, client.node);
  for (const std::string& reply : client.connection->messages()) receive(client, reply);
  if (client.then || now_us() < client.next_us) return;
  if (client.next) return std::exchange(client.next, nullptr)();
  if (!is_ending_ || client.role == &ConnectionHistory::work) (this->*client.role)(client);
}

void ConnectionHistory::receive(Client& client, const std::string& reply) {
  if (reply.starts_with(">2\r\n$10\r\ninvalidate")) {
    if (last_line_of(reply) == "_") client.cache.clear();
    client.cache.erase(last_line_of(reply));
    return;
  }
  if (reply.starts_with(">4\r\n$8\r\npmessage")) {
    ever_received_.insert(client.received.emplace_back(last_line_of(reply)));
    return;
  }
  if (is_error(reply) && must_not_notice(client)) {
    fail(fmt::format("a client of node {} gets {}", client.node, reply));
  }
  client.replies.push_back(reply);
  if (client.replies.size() < client.expected) return;
  client.next_us = now_us() + below(60 * kMs);
  std::exchange(client.then, nullptr)(std::exchange(client.replies, {}));
}

void ConnectionHistory::call(Client& client, const std::vector<Words>& requests, Then then) {
  client.expected = requests.size();
  client.then = std::move(then);
  client.connection->send(requests);
}

void ConnectionHistory::start_listening(Client& client, const Words& request) {
  call(client, {{"HELLO", "3"}, request}, [this, &client](const Replies& replies) {
    if (!has_error(replies)) client.listening_since_us = now_us();
  });
}

// ---- applications

void ConnectionHistory::subscribe(Client& client) {
  if (client.listening_since_us == 0) start_listening(client, {"PSUBSCRIBE", "*"});
}

void ConnectionHistory::publish(Client& client) {
  std::vector<Words> requests;
  std::map<size_t, size_t> ids;  // by the index of the reply
  for (uint64_t left = 1 + below(3); left > 0; --left) {
    const size_t id = messages_.size();
    const std::string text = fmt::format("m{}", id), key = key_of_message(id);
    const uint64_t kind = below(6);
    if (kind == 0) {
      requests.push_back({"EVAL", kPublishingScript, "1", key, text});
    } else if (kind == 1) {
      requests.push_back({"EVAL", kPublishingScript, "2", "second" + key, key, text});
    } else if (kind == 2) {
      requests.insert(requests.end(), {{"MULTI"},
                                       {"SADD", "set" + key, "x"},
                                       {"SET", key, "x"},
                                       {"PUBLISH", "news", text},
                                       {"EXEC"}});
    } else if (kind == 3) {
      requests.push_back({"EVAL", kPublishingScript, "0", text});
    } else {
      requests.push_back({"PUBLISH", "news", text});
    }
    messages_.push_back({&client, client.epoch, now_us(), kind < 3});
    ids[requests.size() - 1] = id;
  }
  call(client, requests, [this, ids](const Replies& replies) {
    for (const auto& [index, id] : ids) messages_[id].is_acknowledged = !is_error(replies[index]);
  });
}

void ConnectionHistory::read_through_cache(Client& client) {
  if (client.listening_since_us == 0) return start_listening(client, {"CLIENT", "TRACKING", "ON"});
  for (auto& [key, cached] : client.cache) {
    if (cached.value < counters_[key] && ++cached.stale_uses > kStaleUsesMax) {
      fail(fmt::format("{} stays stale at node {}", key, client.node));
    }
  }
  const std::string key = fmt::format("cached{}", below(kCachedKeys));
  const bool is_hit = client.cache.contains(key);
  call(client, {is_hit ? Words{"PING"} : Words{"STRLEN", key}},
       [=, this, &client](const Replies& replies) {
         client.next_us = now_us() + 20 * kMs;
         if (!is_hit && !has_error(replies)) client.cache[key] = {std::stoll(replies[0].substr(1))};
       });
}

void ConnectionHistory::write_cached_key(Client& client) {
  const std::string key = fmt::format("cached{}", below(kCachedKeys));
  call(client, {{"APPEND", key, "x"}}, [this, key, &client](const Replies& replies) {
    client.next_us = now_us() + below(400 * kMs);  // A later write would hide a lost invalidation.
    if (has_error(replies)) return;
    counters_[key] = std::max<int64_t>(counters_[key], std::stoll(replies[0].substr(1)));
  });
}

// A node that has started since the WATCH does not know what was removed before.
void ConnectionHistory::watch(Client& client) {
  const std::string key = fmt::format("watched{}", ++names_);
  const bool changes = below(2) == 0;
  std::vector<Words> requests{{"UNWATCH"}, {"WATCH", key}};
  if (changes)
    requests.insert(requests.end(), {{below(2) == 0 ? "SET" : "SADD", key, "x"}, {"DEL", key}});
  const Then check = [=, this, since_us = now_us()](const Replies& replies) {
    const bool has_aborted = replies.back() == redis::kNullArray;
    if (has_error(replies) || has_aborted == changes) return;
    const bool may_be_forgotten =
        last_start_us_ >= since_us && (!victim_ || cluster_.node(*victim_).running());
    if (changes) return fail("WATCH has missed a change of " + key);
    if (!may_be_forgotten) fail("WATCH of " + key + " aborts without a change");
  };
  call(client, requests, [=, this, &client](const Replies& replies) {
    if (has_error(replies)) return;
    client.next_us = now_us() + below(1500 * kMs);
    client.next = [=, &client] {
      call(client, {{"MULTI"}, {"SADD", "after" + key, "x"}, {"EXEC"}}, check);
    };
  });
}

void ConnectionHistory::produce(Client& client) {
  const std::string job = fmt::format("job{}", ++names_);
  call(client, {{"SADD", job, "data"}, {"LPUSH", "jobs", job}, {"WAIT", "1", "5000"}},
       [this, job, &client](const Replies& replies) {
         if (is_error(replies[0]) || is_error(replies[1])) return;
         pushed_.insert(job);
         if (must_not_notice(client) && replies[2] == redis::integer(0)) fail("WAIT returns 0");
       });
}

void ConnectionHistory::work(Client& client) {
  const char* const timeout = below(2) == 0 && !is_ending_ ? "0.05" : "0";
  call(client, {{"BRPOP", "jobs", timeout}}, [this, &client](const Replies& replies) {
    if (replies[0].starts_with("-UNCERTAIN")) ++uncertain_pops_;
    if (has_error(replies) || replies[0] == redis::kNullArray) return;
    const std::string job = last_line_of(replies[0]);
    if (!popped_.insert(job).second) fail(job + " is popped twice");
    call(client, {{"EXISTS", job}}, [this, job](const Replies& found) {
      if (found[0] == redis::integer(0)) without_data_.insert(job);
    });
  });
}

// ---- checks

void ConnectionHistory::check_messages() {
  std::vector<Words> requests;
  requests.reserve(messages_.size());
  for (size_t id = 0; id < messages_.size(); ++id)
    requests.push_back({"EXISTS", key_of_message(id)});
  const Replies exist = SimClient(cluster_, 0).pipeline(requests);
  if (const auto error = std::ranges::find_if(exist, is_error); error != exist.end())
    return fail("after the faults a client gets " + *error);
  if (exist.size() != requests.size()) return fail("after the faults a client gets no reply");
  std::vector<bool> is_committed;
  for (size_t id = 0; id < messages_.size(); ++id) {
    is_committed.push_back(messages_[id].is_acknowledged || exist[id] == redis::integer(1));
    const bool has_arrived = ever_received_.contains(fmt::format("m{}", id)) ||
                             ever_received_.contains(key_of_message(id));
    if (messages_[id].has_key && exist[id] == redis::integer(0) && has_arrived) {
      fail(fmt::format("message {} has arrived, although its turn was discarded", id));
    }
  }
  for (const Client& client : clients_) {
    const bool is_subscriber = client.role == &ConnectionHistory::subscribe;
    if (is_subscriber && client.listening_since_us != 0) check_subscriber(client, is_committed);
  }
}

void ConnectionHistory::check_subscriber(const Client& client,
                                         const std::vector<bool>& is_committed) {
  std::multimap<std::string, size_t> positions;
  for (const std::string& text : client.received) positions.emplace(text, positions.size());
  std::map<std::pair<const Client*, uint64_t>, size_t> last_positions;  // by connection
  for (size_t id = 0; id < messages_.size(); ++id) {
    const Message& message = messages_[id];
    const std::string text = fmt::format("m{}", id);
    const size_t times = positions.count(text);
    const size_t events = message.has_key ? positions.count(key_of_message(id)) : times;
    const bool is_due = is_committed[id] && message.sent_us > client.listening_since_us;
    const std::string name = fmt::format("message {}, which node {} got at {} us,", id,
                                         message.publisher->node, message.sent_us);
    if (times > 1 || events > 1 || (is_due && times + events != 2)) {
      return fail(fmt::format("{} arrives {} times at node {}, and its event {} times", name, times,
                              client.node, events));
    }
    if (!is_due || !message.is_acknowledged) continue;
    ++checked_messages_;
    const size_t position = positions.find(text)->second;
    if (std::exchange(last_positions[{message.publisher, message.epoch}], position) > position) {
      fail(fmt::format("{} overtakes an earlier one at node {}", name, client.node));
    }
  }
}

void ConnectionHistory::check_jobs() {
  size_t lost = 0;
  for (const std::string& job : pushed_) {
    if (without_data_.contains(job)) fail(job + " is popped before its data exists");
    if (!popped_.contains(job)) ++lost;
  }
  if (lost > uncertain_pops_) fail(fmt::format("{} jobs reach no worker", lost - uncertain_pops_));
}

}  // namespace quorate::sim
