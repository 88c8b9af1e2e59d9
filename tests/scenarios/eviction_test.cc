// A cache that is full goes on taking writes, on a node alone and in a cluster.
#include <gtest/gtest.h>
#include <string>

#include "redis/reply_text.h"
#include "simulator/driven_node.h"
#include "simulator/sim_cluster.h"

namespace quorate::sim {
namespace {

constexpr uint64_t kMemoryBytes = 4 << 20;
constexpr int kPipeline = 256;
const std::string kValue(1000, 'v');

storage::StoreSettings cache_of(storage::EvictionPolicy policy) {
  storage::StoreSettings settings;
  settings.memory_bytes_max = kMemoryBytes;
  settings.eviction.policy = policy;
  settings.checkpoint_bytes_min = kMemoryBytes;
  return settings;
}

// SETs of ten times the memory, many in each turn, nearly all with an expiry. Returns what was not
// answered with OK.
std::string fill(SimWorld& world, redis::Wire& wire) {
  std::string refused;
  const int keys = static_cast<int>(10 * kMemoryBytes / kValue.size());
  for (int key = 0; key < keys;) {
    std::string requests;
    wire.to_client.clear();
    const int end = std::min(keys, key + kPipeline);
    size_t expected = 0;
    for (; key < end; ++key, expected += redis::kOk.size()) {
      redis::Words words{"SET", key_of(key), kValue};
      if (key % 100 != 0) words.insert(words.end(), {"EX", "3600"});
      requests += redis::encode_request(words);
    }
    SimNode::send(wire, requests);
    world.run_until([&] { return wire.to_client.size() >= expected; }, world.now_us() + 5'000'000);
    std::string_view replies = wire.to_client;
    while (replies.starts_with(redis::kOk)) replies.remove_prefix(redis::kOk.size());
    if (!replies.empty() || wire.to_client.size() != expected) refused += wire.to_client + "\n";
    if (!refused.empty()) return refused;
  }
  return refused;
}

class FullCache : public testing::TestWithParam<storage::EvictionPolicy> {};

TEST_P(FullCache, RefusesNoWriteAlone) {
  SimWorld world(1);
  SimNode node(world, 1);
  SimNode::Options options;
  options.segment_bytes = kMemoryBytes;
  options.store = cache_of(GetParam());
  ASSERT_TRUE(node.start(options, [](unsigned, size_t) {}));
  const auto wire = node.connect(0);
  EXPECT_EQ(fill(world, *wire), "");
  const storage::ShardStore& store = *node.shards()[0].store;
  EXPECT_GT(store.statistics().evicted_keys, 1000);
  EXPECT_LT(store.table().memory_bytes(), kMemoryBytes * 11 / 10);
}

INSTANTIATE_TEST_SUITE_P(Policies, FullCache,
                         testing::Values(storage::EvictionPolicy::allkeys_lru,
                                         storage::EvictionPolicy::allkeys_random,
                                         storage::EvictionPolicy::volatile_ttl),
                         [](const auto& info) {
                           return "policy" + std::to_string(int(info.param));
                         });

// Nodes and shards of them, and the database whose keys are all of one slot, or not.
class SmallKeys : public testing::TestWithParam<std::tuple<unsigned, unsigned, const char*>> {};

// What leaves memory only later, a key's tombstone, must not make more keys go.
TEST_P(SmallKeys, FillTheCacheAllTheTime) {
  const auto [nodes, shards, database] = GetParam();
  SimCluster cluster(1, nodes);
  cluster.options().shards = shards;
  cluster.options().store = cache_of(storage::EvictionPolicy::allkeys_lru);
  cluster.options().store.memory_bytes_max = 2 * kMemoryBytes / shards;
  cluster.start();
  cluster.world().run_for(2'000'000);
  const auto wire = cluster.connect(0);
  const auto send = [&](const std::string& requests, size_t expected) {
    wire->to_client.clear();
    SimNode::send(*wire, requests);
    cluster.world().run_until([&] { return wire->to_client.size() >= expected; },
                              cluster.world().now_us() + 5'000'000);
    return wire->to_client;
  };
  ASSERT_EQ(send(redis::encode_request({"SELECT", database}), 1), redis::kOk);
  constexpr int kAtLeast = 100'000;  // there is room for 170,000 or more
  constexpr int kRounds = 45, kKeysPerRound = 5000;
  int key = 0, most = 0;
  for (int round = 0; round < kRounds; ++round) {
    std::string requests;
    for (const int end = key + kKeysPerRound; key < end; ++key) {
      requests += redis::encode_request({"SET", key_of(key), "1"});
    }
    const size_t expected = kKeysPerRound * redis::kOk.size();
    ASSERT_EQ(send(requests, expected).size(), expected);
    const int now = std::stoi(send(redis::encode_request({"DBSIZE"}), 1).substr(1));
    most = std::max(most, now);
    ASSERT_GE(now, std::min(key, kAtLeast)) << "after " << key;
  }
  constexpr uint64_t kBytesPerKey = 40;  // an entry and its cell
  static_assert(uint64_t{kRounds} * kKeysPerRound * kBytesPerKey > 2 * kMemoryBytes);
  EXPECT_LT(static_cast<uint64_t>(most) * kBytesPerKey, 2 * kMemoryBytes);
}

INSTANTIATE_TEST_SUITE_P(Nodes, SmallKeys,
                         testing::Values(std::tuple(1, 1, "0"), std::tuple(1, 4, "1"),
                                         std::tuple(3, 1, "0")));

// What a node evicts, its replicas hear of with the turn that made room.
TEST(FullCacheOfACluster, RefusesNoWrite) {
  SimCluster cluster(1, 3);
  cluster.options().segment_bytes = kMemoryBytes;
  cluster.options().store = cache_of(storage::EvictionPolicy::allkeys_lru);
  cluster.start();
  cluster.world().run_for(2'000'000);
  const auto wire = cluster.connect(0);
  EXPECT_EQ(fill(cluster.world(), *wire), "");
  cluster.world().run_for(2'000'000);
  uint64_t evicted = 0;
  for (unsigned i = 0; i < cluster.size(); ++i) {
    evicted += cluster.node(i).shards()[0].store->statistics().evicted_keys;
  }
  EXPECT_GT(evicted, 1000U);
  // Which of the newest keys stay is a matter of luck, but not of whom one asks.
  constexpr int kNewest = 50;
  const int end = static_cast<int>(10 * kMemoryBytes / kValue.size());
  int there = 0;
  for (int key = end - kNewest; key < end; ++key) {
    const std::string value = cluster.run(0, {"GET", key_of(key)});
    there += value == redis::bulk(kValue) ? 1 : 0;
    for (unsigned i = 1; i < cluster.size(); ++i) {
      EXPECT_EQ(cluster.run(i, {"GET", key_of(key)}), value) << key << " through " << i;
    }
  }
  EXPECT_GE(there, kNewest / 4);
}

}  // namespace
}  // namespace quorate::sim
