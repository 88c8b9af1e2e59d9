#include "scenarios/leader_loss.h"

#include <algorithm>
#include <deque>
#include <fmt/format.h>
#include <utility>

#include "quorate/runtime/log.h"

#include "redis/reply_text.h"

namespace quorate::sim {
namespace {

constexpr unsigned kLossRounds = 3, kClientsPerNode = 4;
constexpr uint64_t kLongestWaitUs = 3 * kSecond;
constexpr uint64_t kScriptKind = 0, kTransactionKind = 1, kReadKind = 2, kRequestKinds = 5;
constexpr const char* kCountScript =
    "redis.call('incr', KEYS[1]) return redis.call('rpush', ARGV[1], 'script')";

}  // namespace

LeaderLoss::LeaderLoss(uint64_t seed, Options options)
    : random_(runtime::make_seeded_random(seed * 41 + 3)),
      cluster_(seed, options.nodes,
               {options.replicas, options.replicas / 2 + 1, options.replicas / 2 + 1},
               {{0, seed % 2 == 0 ? 2 * kMs : 10 * kMs}}) {
  cluster_.set_up({MembershipKind::gossip, options.shards, options.coordinators});
  if (below(2) == 0) cluster_.options().policy = storage::SyncPolicy::always;
}

std::string LeaderLoss::run() {
  cluster_.start();
  cluster_.world().run_for(3 * kSecond);
  for (unsigned round = 0; round < kLossRounds && violation_.empty(); ++round) run_round();
  return violation_;
}

void LeaderLoss::run_round() {
  const unsigned victim = cluster_.leader_of(0, "key");
  std::vector<unsigned> others;
  for (unsigned node = 0; node < cluster_.size(); ++node) {
    if (node != victim) others.push_back(node);
  }
  // A replica that has restarted in this term has lost its receipts.
  if (below(3) == 0) {
    cluster_.crash(others[0]);
    cluster_.start(others[0]);
    cluster_.world().run_for(4 * kSecond);
  }
  clients_.clear();
  for (size_t i = 0; i < others.size() * kClientsPerNode; ++i) {
    Client& client = clients_.emplace_back(
        Client{SimClient(cluster_, others[i / kClientsPerNode]), fmt::format("{{{}}}", ++tags_)});
    send(client, kScriptKind);
  }
  run_clients(300 * kMs);
  inject_fault(victim, others);
  run_clients(kSecond);
  run_clients(kLongestWaitUs, false);
  for (Client& client : clients_) send(client, kReadKind);
  run_clients(kLongestWaitUs, false);
}

void LeaderLoss::inject_fault(unsigned victim, const std::vector<unsigned>& others) {
  const uint64_t kind = below(4), duration_us = 500 * kMs + below(2 * kSecond);
  spdlog::info("At {} us: fault {} of node {} for {} us", now_us(), kind, victim, duration_us);
  if (kind == 0) {
    cluster_.pause(victim, duration_us);
    return run_clients(duration_us);
  }
  // The last turns reach only some replicas.
  for (const unsigned other : others) {
    if (below(2) == 0) cluster_.block(victim, other);
    run_clients(below(10 * kMs));
  }
  if (kind == 1) {
    cluster_.part({victim}, others);
    run_clients(duration_us);
  }
  if (kind == 2) cluster_.crash(victim);
  for (const unsigned other : others) {
    if (kind != 1) cluster_.cut(victim, other);
    cluster_.unblock(victim, other);
  }
  cluster_.heal();
  if (kind != 2) return;
  run_clients(below(2) == 0 ? duration_us : below(100 * kMs));
  cluster_.start(victim);
}

void LeaderLoss::run_clients(uint64_t duration_us, bool may_send) {
  for (const uint64_t end_us = now_us() + duration_us; now_us() < end_us && violation_.empty();) {
    cluster_.world().run_for(kMs);
    for (Client& client : clients_) {
      if (!client.expected.empty()) check_replies(client);
      const bool is_due = now_us() >= client.next_us && client.expected.size() < 40;
      if (may_send && is_due) send(client, below(kRequestKinds));
    }
  }
}

// Some clients send again before they have their replies, so several batches are in flight.
void LeaderLoss::send(Client& client, uint64_t first_kind) {
  using redis::integer;
  const std::string counter = client.tag + "counter", list = client.tag + "list";
  if (client.expected.empty()) client.sent_us = now_us();
  client.next_us = now_us() + below(60 * kMs);
  std::vector<redis::Words> requests;
  const auto add = [&](redis::Words request, std::string reply) {
    requests.push_back(std::move(request));
    client.expected.push_back(std::move(reply));
  };
  for (uint64_t left = 1 + below(3), kind = first_kind; left > 0; --left) {
    if (kind != kReadKind) ++client.count;
    const std::string count = integer(client.count);
    if (kind == kScriptKind) {
      add({"EVAL", kCountScript, "1", counter, list}, count);
    } else if (kind == kTransactionKind) {
      add({"MULTI"}, std::string(redis::kOk));
      add({"INCR", counter}, "+QUEUED\r\n");
      add({"RPUSH", list, "transaction"}, "+QUEUED\r\n");
      add({"EXEC"}, fmt::format("*2\r\n{0}{0}", count));
    } else if (kind == kReadKind) {
      add({"GET", counter}, redis::bulk(std::to_string(client.count)));
      add({"LLEN", list}, count);
    } else {
      add({"INCR", counter}, count);
      add({"RPUSH", list, "command"}, count);
    }
    kind = below(kRequestKinds);
  }
  client.connection.send(requests);
}

void LeaderLoss::check_replies(Client& client) {
  if (!client.connection.has_all_replies()) {
    if (now_us() <= client.sent_us + kLongestWaitUs) return;
    violation_ = fmt::format("at {} us: client {} still waits", now_us(), client.tag);
    return;
  }
  const SimClient::Replies replies = client.connection.take_replies();
  const SimClient::Replies expected = std::exchange(client.expected, {});
  if (replies == expected || !violation_.empty()) return;
  violation_ = fmt::format("at {} us: client {} gets {} instead of {}", now_us(), client.tag,
                           fmt::join(replies, ""), fmt::join(expected, ""));
  std::erase(violation_, '\r');
  std::ranges::replace(violation_, '\n', ' ');
}

namespace {

unsigned node_without_replica(SimCluster& cluster, std::string_view key) {
  for (unsigned node = 0;; ++node) {
    const cluster::ClusterView& view = *cluster.node(node).view();
    if (std::ranges::count(view.preference_list(cluster.slot_of(key)), view.self()) == 0)
      return node;
  }
}

// Returns nothing if the leader has not reconnected in time to be elected again.
std::optional<std::string> try_to_delay_a_batch(uint64_t seed) {
  SimCluster cluster(seed, 3, {}, {.delay = {100, 500}});
  cluster.set_up({.coordinators = cluster::Coordinators::single});
  cluster.start();
  cluster.world().run_for(3 * kSecond);
  const unsigned leader = cluster.leader_of(0, "key");
  const unsigned voter = (leader + 1) % 3, sender = (leader + 2) % 3;
  const auto term = [&] { return cluster.node(leader).shards()[0].cluster->stats().term; };
  const uint64_t first_term = term();
  // A write that times out ends the term.
  cluster.block(leader, voter);
  cluster.block(leader, sender);
  SimClient(cluster, leader).send({{"SET", "key", "value"}});
  cluster.world().run_for(2100 * kMs);
  cluster.block(sender, leader);
  cluster.block(sender, voter);
  SimClient client(cluster, sender);
  client.send({{"INCR", "counter"}});
  cluster.unblock(leader, voter);
  cluster.world().run_for(2 * kSecond);
  if (term() == first_term) return std::nullopt;
  cluster.unblock(sender, leader);
  cluster.world().run_for(600 * kMs);
  cluster.cut(sender, leader);
  cluster.unblock(sender, voter);
  cluster.unblock(leader, sender);
  const SimClient::Replies replies = client.replies();
  if (replies == SimClient::Replies{redis::integer(1)}) return "";
  return fmt::format("INCR returns {}", fmt::join(replies, ""));
}

}  // namespace

// An attempt to connect that began while the link was blocked must time out first, so the history
// does not come about with every seed.
std::string delay_a_batch_into_the_next_term(uint64_t seed) {
  constexpr uint64_t kAttempts = 8, kSeedStep = 1'000'000;
  for (uint64_t attempt = 0; attempt < kAttempts; ++attempt) {
    if (const auto violation = try_to_delay_a_batch(seed + attempt * kSeedStep)) return *violation;
  }
  return "the coordinator was not elected again";
}

std::string lose_the_first_response_of_a_leader(uint64_t seed) {
  SimCluster cluster(seed, 5, {}, {.delay = {100, 500}});
  cluster.start();
  cluster.world().run_for(3 * kSecond);
  const unsigned sender = node_without_replica(cluster, "counter");
  const unsigned leader = cluster.leader_of(sender, "counter");
  cluster.block(leader, sender);
  SimClient client(cluster, sender);
  client.send({{"INCR", "counter"}});
  cluster.world().run_for(50 * kMs);
  cluster.cut(sender, leader);
  cluster.unblock(leader, sender);
  return client.replies().at(0);
}

std::string read_behind_a_write_that_times_out(uint64_t seed) {
  SimCluster cluster(seed, 5, {}, {.delay = {100, 500}});
  cluster.start();
  cluster.world().run_for(3 * kSecond);
  const unsigned sender = node_without_replica(cluster, "list");
  const unsigned leader = cluster.leader_of(sender, "list");
  cluster.run(leader, {"RPUSH", "list", "first"});
  cluster.run(leader, {"LINDEX", "list", "0"});  // The leader takes its lease.
  std::vector<unsigned> others;
  for (unsigned node = 0; node < cluster.size(); ++node) {
    if (node != sender && node != leader) others.push_back(node);
  }
  for (const unsigned other : others) cluster.block(leader, other);
  SimClient(cluster, leader).send({{"RPUSH", "list", "second"}});
  cluster.world().run_for(5 * kMs);
  SimClient reader(cluster, sender);
  reader.send({{"LINDEX", "list", "0"}});
  cluster.world().run_for(2100 * kMs);
  for (const unsigned other : others) cluster.unblock(leader, other);
  return reader.replies().at(0);
}

std::string list_keys_at_a_deposed_leader(uint64_t seed) {
  SimCluster cluster(seed, 3, {}, {.delay = {100, 500}});
  cluster.set_up(
      {.membership = MembershipKind::gossip, .coordinators = cluster::Coordinators::single});
  cluster.start();
  cluster.world().run_for(4 * kSecond);
  const unsigned deposed = cluster.leader_of(0, "key"), other = (deposed + 1) % 3;
  cluster.run(deposed, {"FT.CREATE", "index", "SCHEMA", "field", "TAG"});
  cluster.world().run_for(kSecond);
  cluster.part({deposed}, {other, (deposed + 2) % 3});
  SimClient(cluster, deposed).send({{"HSET", "discarded", "field", "value"}});
  cluster.world().run_for(10 * kMs);
  std::deque<SimClient> readers;
  for (const redis::Words& read : {redis::Words{"KEYS", "*"},
                                   {"SCAN", "0", "COUNT", "1000"},
                                   {"RANDOMKEY"},
                                   {"FT.SEARCH", "index", "*"}}) {
    readers.emplace_back(cluster, deposed).send({read});
  }
  cluster.world().run_for(3 * kSecond);
  // An idle majority may not have noticed the partition yet, and would accept the write later.
  if (cluster.run(other, {"DBSIZE"}) != redis::integer(0)) return "no other node is elected";
  cluster.heal();
  for (SimClient& reader : readers) {
    const std::string reply = reader.replies().at(0);
    if (reply.contains("discarded")) return "a client gets " + reply;
  }
  const std::string keys = cluster.run(other, {"DBSIZE"});
  return keys == redis::integer(0) ? "" : "the write was not discarded: DBSIZE returns " + keys;
}

std::string read_across_a_failover(uint64_t seed) {
  SimCluster cluster(seed, 3, {}, {.delay = {100, 500}});
  cluster.set_up({.membership = MembershipKind::gossip});
  cluster.start();
  cluster.world().run_for(4 * kSecond);
  // The leader of slot 0 has the script lock.
  const unsigned deposed = cluster.leader_of(0, ""), other = (deposed + 1) % 3;
  const auto key_at = [&](unsigned node) {
    int number = 0;
    while (cluster.leader_of(0, key_of(number)) != node) ++number;
    return key_of(number);
  };
  const std::string first = key_at(deposed), second = key_at(other);
  cluster.run(other, {"MSET", first, "old", second, "old"});
  cluster.world().run_for(kSecond);
  for (const unsigned node : {other, (deposed + 2) % 3}) cluster.block(deposed, node);
  SimClient reader(cluster, deposed);
  reader.send({{"EVAL_RO", "return redis.call('get', KEYS[1]) == redis.call('get', ARGV[1])", "1",
                first, second}});
  cluster.world().run_for(10 * kMs);
  cluster.pause(deposed, 2 * kSecond);
  if (cluster.run(other, {"MSET", first, "new", second, "new"}) != redis::kOk) return "MSET fails";
  for (const unsigned node : {other, (deposed + 2) % 3}) cluster.unblock(deposed, node);
  const std::string reply = reader.replies().at(0);
  if (reply == redis::kNull) return "a script has seen half of an MSET";
  return reply == redis::integer(1) ? "" : "the script returns " + reply;
}

}  // namespace quorate::sim
