#include "sim/deposed_coordinator.h"

#include <fmt/format.h>
#include <vector>

#include "redis/reply_text.h"
#include "sim/sim_client.h"

namespace quorate::sim {
namespace {

// Node 0 coordinates.
void start_with_one_coordinator(SimCluster& cluster) {
  cluster.set_up({MembershipKind::gossip, 1, cluster::Coordinators::single});
  cluster.set_weights({3, 2, 1});
  cluster.start();
  cluster.world().run_for(4 * kSecond);
}

}  // namespace

std::string evict_while_cut_off(uint64_t seed) {
  constexpr int kHashes = 200;
  SimCluster cluster(seed, 3);
  start_with_one_coordinator(cluster);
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
  cluster.world().run_for(4 * kSecond);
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
  start_with_one_coordinator(cluster);
  cluster.node(0).hang_syncs(500 * kMs);
  SimClient client(cluster, 0);
  client.send({{"SET", "lock", "first", "NX"}});
  cluster.world().run_for(400 * kMs);
  if (cluster.node(1).find("lock") != nullptr) return "a follower has an unsynced write";
  return client.replies() == SimClient::Replies{std::string(redis::kOk)} ? ""
                                                                         : "the write has failed";
}

std::string hang_the_coordinators_disk(uint64_t seed) {
  constexpr uint64_t kHangUs = 8 * kSecond, kLongestWaitUs = 2500 * kMs;
  SimCluster cluster(seed, 3);
  const bool hangs_writes = seed % 2 == 1;
  if (!hangs_writes) cluster.options().policy = storage::SyncPolicy::always;
  start_with_one_coordinator(cluster);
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

}  // namespace quorate::sim
