#include "scenarios/deposed_leader.h"

#include <fmt/format.h>
#include <vector>

#include "redis/reply_text.h"
#include "simulator/sim_client.h"

namespace quorate::sim {
namespace {

// Node 0 leads.
void start_with_one_leader(SimCluster& cluster) {
  cluster.set_up({MembershipKind::gossip, 1, cluster::Coordinators::single});
  cluster.set_weights({3, 2, 1});
  cluster.start();
  cluster.world().run_for(4 * kSecond);
}

void open_accounts(SimCluster& cluster) {
  SimClient(cluster, 0).pipeline({{"HSET", "ann", "money", "100"}, {"HSET", "bob", "money", "0"}});
}

void send_transfer(SimCluster& cluster) {
  SimClient(cluster, 0)
      .send({{"MULTI"},
             {"HINCRBY", "ann", "money", "-10"},
             {"HINCRBY", "bob", "money", "10"},
             {"EXEC"}});
  cluster.world().run_for(20 * kMs);
}

std::string check_accounts(SimCluster& cluster) {
  const std::string sum = cluster.run(
      1,
      {"EVAL", "return redis.call('hget', KEYS[1], 'money') + redis.call('hget', KEYS[2], 'money')",
       "2", "ann", "bob"});
  return sum == redis::integer(100) ? "" : "the sum of the accounts is " + sum;
}

// Node 2 is down meanwhile, so only the keys of node 1 have the committed balances.
std::string lose_the_source_after(uint64_t seed, uint64_t delay_us) {
  SimCluster cluster(seed, 3, {}, {.delay = {kMs, kMs}});
  start_with_one_leader(cluster);
  SimWorld& world = cluster.world();
  cluster.crash(2);
  world.run_for(kSecond);
  open_accounts(cluster);
  cluster.block(0, 1);
  send_transfer(cluster);
  cluster.crash(0);
  cluster.cut(0, 1);
  cluster.unblock(0, 1);
  cluster.start(0);
  const auto is_copying = [&] { return cluster.node(1).shards()[0].cluster->terms().has_tail(); };
  if (!world.run_until(is_copying, world.now_us() + 10 * kSecond)) return "no tail is copied";
  world.run_for(delay_us);
  cluster.lose(0);
  cluster.start(2);
  world.run_for(6 * kSecond);
  return check_accounts(cluster);
}

}  // namespace

std::string evict_while_cut_off(uint64_t seed) {
  constexpr int kHashes = 200;
  SimCluster cluster(seed, 3);
  start_with_one_leader(cluster);
  std::vector<redis::Words> writes, increments, reads;
  for (int i = 0; i < kHashes; ++i) {
    writes.push_back({"HSET", key_of(i), "body", std::string(1000, 'x'), "hits", "100"});
    increments.push_back({"HINCRBY", key_of(i), "hits", "1"});
    reads.push_back({"HGET", key_of(i), "hits"});
  }
  SimClient(cluster, 0).pipeline(writes);
  cluster.part({0}, {1, 2});
  SimClient(cluster, 0).run({"SET", "ends the term", "1"});
  storage::StoreSettings settings = cluster.options().store;
  settings.memory_bytes_max = 1;
  settings.eviction.policy = storage::EvictionPolicy::allkeys_lru;
  cluster.node(0).apply(settings);
  cluster.world().run_for(kSecond);
  cluster.node(0).apply(cluster.options().store);
  SimClient(cluster, 1).pipeline(increments);
  cluster.heal();
  cluster.world().run_for(10 * kSecond);
  for (const std::string& reply : SimClient(cluster, 1).pipeline(reads)) {
    if (reply != redis::bulk("101")) return "a count of 101 has become " + reply;
  }
  return {};
}

// A follower takes its copy for the second of a majority, and a power cut would leave only that
// one.
std::string write_while_the_sync_hangs(uint64_t seed) {
  SimCluster cluster(seed, 3);
  cluster.options().policy = storage::SyncPolicy::always;
  start_with_one_leader(cluster);
  cluster.node(0).hang_syncs(500 * kMs);
  SimClient client(cluster, 0);
  client.send({{"SET", "lock", "first", "NX"}});
  cluster.world().run_for(400 * kMs);
  if (cluster.node(1).find("lock") != nullptr) return "a follower has an unsynced write";
  return client.replies() == SimClient::Replies{std::string(redis::kOk)} ? ""
                                                                         : "the write has failed";
}

std::string hang_the_leaders_disk(uint64_t seed) {
  constexpr uint64_t kHangUs = 8 * kSecond, kLongestWaitUs = 2500 * kMs;
  SimCluster cluster(seed, 3);
  const bool hangs_writes = seed % 2 == 1;
  if (!hangs_writes) cluster.options().policy = storage::SyncPolicy::always;
  start_with_one_leader(cluster);
  SimWorld& world = cluster.world();
  SimClient client(cluster, 1);
  int count = 0;
  const uint64_t hangs_us = world.now_us() + kSecond;
  for (bool has_hung = false; world.now_us() < hangs_us + 2 * kHangUs; world.run_for(20 * kMs)) {
    if (world.now_us() >= hangs_us && !std::exchange(has_hung, true)) {
      if (hangs_writes) cluster.node(0).hang_writes(kHangUs);
      if (!hangs_writes) cluster.node(0).hang_syncs(kHangUs);
    }
    const uint64_t sent_us = world.now_us();
    const std::string reply = client.run({"INCR", "count"});
    if (reply != redis::integer(++count))
      return fmt::format("INCR number {} gets {}", count, reply);
    const uint64_t waited_us = world.now_us() - sent_us;
    if (waited_us > kLongestWaitUs) return fmt::format("a client has waited for {} us", waited_us);
  }
  return {};
}

std::string lose_the_source_of_a_tail(uint64_t seed) {
  for (uint64_t delay_us = 0; delay_us < 16 * kMs; delay_us += 2500) {
    const std::string violation = lose_the_source_after(seed, delay_us);
    if (!violation.empty()) return fmt::format("after {} us {}", delay_us, violation);
  }
  return {};
}

std::string revoke_while_away(uint64_t seed) {
  constexpr uint64_t kAwayUs = 30 * kSecond;
  SimCluster cluster(seed, 3);
  start_with_one_leader(cluster);
  SimWorld& world = cluster.world();
  cluster.run(1, {"ACL", "SETUSER", "ann", "on", ">secret", "~*", "+set"});
  const uint64_t returns_us = world.now_us() + kAwayUs;
  if (seed % 3 == 0) cluster.crash(0);
  if (seed % 3 == 1) cluster.part({0}, {1, 2});
  if (seed % 3 == 2) cluster.pause(0, kAwayUs);
  world.run_for(kAwayUs / 2);
  if (cluster.run(1, {"ACL", "SETUSER", "ann", "-set"}) != redis::kOk)
    return "the revocation fails";
  world.run_for(returns_us - kMs - world.now_us());
  if (seed % 3 == 0) cluster.start(0);
  cluster.heal();
  for (; world.now_us() < returns_us + kAwayUs; world.run_for(5 * kMs)) {
    const std::string reply =
        SimClient(cluster, 0).pipeline({{"AUTH", "ann", "secret"}, {"SET", "key", "1"}}).back();
    if (reply == redis::kOk) return "a user writes after the revocation";
    if (reply.starts_with("-NOPERM")) return {};
  }
  return "the node never learns of the revocation";
}

std::string write_loosely_beside_a_transfer(uint64_t seed) {
  SimCluster cluster(seed, 3);
  start_with_one_leader(cluster);
  open_accounts(cluster);
  redis::Words write{"HINCRBY", "ann", "views", "1"};
  if (seed % 2 == 0)
    write = {"EVAL", "return redis.call('hincrby', 'ann', 'views', 1)", "1", "other"};
  SimClient loose(cluster, 0);
  loose.pipeline({{"DYN.QUORUM", "R", "1", "W", "1"}, write});
  cluster.world().run_for(kSecond);
  cluster.part({0}, {1, 2});
  send_transfer(cluster);
  loose.run(write);
  cluster.run(1, {"SET", "elected", "1"});
  cluster.heal();
  cluster.world().run_for(10 * kSecond);
  return check_accounts(cluster);
}

std::string read_while_cut_off(uint64_t seed) {
  SimCluster cluster(seed, 3);
  cluster.start();
  cluster.run(0, {"SET", "key", "old"});
  const unsigned deposed = cluster.leader_of(0, "key"), other = (deposed + 1) % 3;
  cluster.world().run_for(kSecond);
  cluster.run(deposed, {"GET", "key"});
  cluster.part({deposed}, {other, (deposed + 2) % 3});
  cluster.world().run_for(SimCluster::kDetectionUs);
  if (cluster.run(other, {"SET", "key", "new"}) != "+OK\r\n") return "the majority cannot write";
  const std::string reply = cluster.run(deposed, {"GET", "key"});
  return reply.starts_with('-') ? "" : "the deposed coordinator has replied " + reply;
}

}  // namespace quorate::sim
