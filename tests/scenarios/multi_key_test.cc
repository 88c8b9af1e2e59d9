// MSET, MGET, DEL and EXISTS over keys of several nodes: they are atomic, and stay available.
#include <algorithm>
#include <cstdint>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <memory>
#include <string>
#include <vector>

#include "quorate/dispatch/transactions/transaction_participant.h"

#include "redis/reply_text.h"
#include "scenarios/cluster_setup_fixture.h"
#include "scenarios/key_group_history.h"
#include "simulator/seeds.h"
#include "simulator/sim_cluster.h"

namespace quorate::sim {
namespace {

using redis::array;
using redis::bulk;
using redis::integer;
using redis::kOk;
using GroupFaults = KeyGroupOptions::Faults;

void expect_atomic_groups(const KeyGroupOptions& options, unsigned errors_max,
                          Seeds seeds = Seeds::from_environment(8)) {
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
    KeyGroupHistory history(seed, options);
    EXPECT_EQ(history.run(), "") << "seed " << seed;
    EXPECT_LE(history.errors(), errors_max) << "seed " << seed;
  }
}

TEST(KeyGroups, AreAtomicWhileHealthy) { expect_atomic_groups({.gets_at_any_node = true}, 0); }
TEST(KeyGroups, AreAtomicOnFiveNodes) { expect_atomic_groups({.nodes = 5, .clients = 10}, 0); }
TEST(KeyGroups, AreAtomicThroughCrashes) {
  expect_atomic_groups({.operations = 800, .faults = GroupFaults::crashes}, 10);
}
TEST(KeyGroups, AreAtomicWithOneReplica) { expect_atomic_groups({.quorum = {1, 1, 1}}, 0); }
TEST(KeyGroups, AreAtomicThroughCrashesInTheHeldFormat) {
  expect_atomic_groups(
      {.operations = 800, .faults = GroupFaults::crashes, .setup = {.holds_data_format = true}},
      10);
}
TEST(KeyGroups, AreAtomicThroughPartitions) {
  expect_atomic_groups({.operations = 800, .faults = GroupFaults::partitions}, 400);
}

// These histories run with real gossip, with two shards per node, or with both.
class GossipAndShardsKeyGroups : public ClusterSetupFixture {
 protected:
  static void expect_atomic_in_setups(GroupFaults faults, unsigned errors_max) {
    const Seeds seeds = Seeds::from_environment(1);
    for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
      expect_atomic_groups({.operations = 800, .faults = faults, .setup = setup_of(seed)},
                           errors_max, {seed, 1});
    }
  }
};

TEST_F(GossipAndShardsKeyGroups, AreAtomicThroughCrashes) {
  expect_atomic_in_setups(GroupFaults::crashes, 10);
}
TEST_F(GossipAndShardsKeyGroups, AreAtomicThroughPartitions) {
  expect_atomic_in_setups(GroupFaults::partitions, 400);
}

class MultiKey : public testing::Test {
 protected:
  void start(cluster::Quorum quorum = {}, Delay delay = {0, 1'000}) {
    cluster_ = std::make_unique<SimCluster>(3, 3, quorum, SimLink::Options{.delay = delay});
    cluster_->set_conflict_rules({{"cart:", cluster::ConflictPolicy::sloppy}});
    cluster_->start();
    cluster_->world().run_for(5 * kSecond);
    a_ = key_at(0), b_ = key_at(1), c_ = key_at(2);
  }
  std::string key_at(unsigned node, const std::string& prefix = "key-") {
    int i = 0;
    while (cluster_->leader_of(0, prefix + std::to_string(i)) != node) ++i;
    return prefix + std::to_string(i);
  }
  std::string run(unsigned node, const redis::Words& words) { return cluster_->run(node, words); }
  redis::ShardEngine& engine(unsigned node) { return *cluster_->node(node).shards()[0].engine; }
  uint64_t served() {
    uint64_t requests = 0;
    for (unsigned i = 0; i < 3; ++i) requests += engine(i).shard_cluster()->calls().served();
    return requests;
  }
  // The requests between nodes that the command causes through node 0. The fewest of several runs
  // has no lease renewals among them.
  uint64_t requests_for(const redis::Words& words) {
    uint64_t fewest = UINT64_MAX;
    for (int i = 0; i < 20; ++i) {
      const uint64_t before = served();
      EXPECT_NE(run(0, words).front(), '-');
      cluster_->world().run_for(5 * kMs);
      fewest = std::min(fewest, served() - before);
    }
    return fewest;
  }
  void expect_write_and_read(unsigned node, const std::string& value) {
    EXPECT_EQ(run(node, {"MSET", a_, value, b_, value, c_, value}), kOk);
    EXPECT_EQ(run(node, {"MGET", a_, b_, c_}), array({bulk(value), bulk(value), bulk(value)}));
  }

  std::unique_ptr<SimCluster> cluster_;
  std::string a_, b_, c_;  // led by nodes 0, 1 and 2
};

TEST_F(MultiKey, RepliesAsRedisDoes) {
  start();
  for (unsigned node = 0; node < 3; ++node) {
    EXPECT_EQ(run(node, {"MSET", a_, "1", b_, "2", a_, "3"}), kOk);
    EXPECT_EQ(run(node, {"RPUSH", c_, "x"}), integer(1));
    EXPECT_EQ(run(node, {"MGET", a_, c_, "none", b_, a_}),
              array({bulk("3"), redis::kNull, redis::kNull, bulk("2"), bulk("3")}));
    EXPECT_EQ(run(node, {"EXISTS", a_, c_, "none", a_}), integer(3));
    EXPECT_EQ(run(node, {"TOUCH", b_, c_, "none"}), integer(2));
    EXPECT_EQ(run(node, {"UNLINK", a_, a_, "none"}), integer(1));
    EXPECT_EQ(run(node, {"DEL", a_, b_, c_}), integer(2));
    EXPECT_EQ(run(node, {"DEL", a_, b_, c_}), integer(0));
  }
}

TEST_F(MultiKey, NeedsFewMessages) {
  start({}, {100, 100});
  // Two nodes lock, run, prepare and apply. Each sends two replicas its intent, its changes and the
  // erasure of the intent. The deciding node sends its changes and the erasure of the outcome.
  // Two other replicas of each of the three groups sync its record, and later its changes.
  EXPECT_LE(requests_for({"MSET", a_, "1", b_, "1", c_, "1"}),
            2 * 4 + 2 * 3 * 2 + 2 * 2 + 2 * 3 * 2U);
  // Two nodes read and validate.
  EXPECT_LE(requests_for({"MGET", a_, b_, c_}), 2 * 2U);
  const std::string beside = "{" + b_ + "}beside";
  EXPECT_EQ(requests_for({"MSET", b_, "1", beside, "1"}), requests_for({"SET", b_, "1"}));
  EXPECT_LE(requests_for({"MGET", b_, beside}), 1U);
}

TEST_F(MultiKey, ManyClientsOfTheSameKeysGetNoErrors) {
  constexpr unsigned kClients = 90, kRounds = 3;
  start({}, {2'000, 4'000});
  std::vector<std::shared_ptr<redis::Wire>> clients;
  for (unsigned i = 0; i < kClients; ++i) {
    clients.push_back(cluster_->connect(i % 3));
    const std::string value = std::to_string(i);
    std::string requests;
    for (unsigned round = 0; round < kRounds; ++round) {
      requests += redis::encode_request({"MSET", a_, value, b_, value, c_, value});
      requests += redis::encode_request({"MGET", c_, b_, a_});
    }
    SimNode::send(*clients.back(), requests + redis::encode_request({"PING"}));
  }
  for (const auto& client : clients) {
    ASSERT_TRUE(cluster_->world().run_until([&] { return client->to_client.ends_with("PONG\r\n"); },
                                            cluster_->world().now_us() + 120 * kSecond));
    EXPECT_THAT(client->to_client, testing::Not(testing::HasSubstr("-")));
  }
  // No prepared change was given up, which would leave a gap in the clock of its slot for ever.
  const object::CausalContext clock = engine(0).store().clocks().clock(cluster_->slot_of(a_));
  EXPECT_EQ(clock.runs().size(), 1U);
}

TEST_F(MultiKey, AReadLocksNothingWhileOneKeyKeepsChanging) {
  start();
  const auto writer = cluster_->connect(1), reader = cluster_->connect(0);
  for (int i = 0; i < 20; ++i) {
    reader->to_client.clear();
    SimNode::send(*reader, redis::encode_request({"MGET", a_, b_, c_}));
    while (reader->to_client.empty()) {
      SimNode::send(*writer, redis::encode_request({"INCR", b_}));
      cluster_->world().run_for(300);
      ASSERT_EQ(engine(0).participant().size(), 0U);
    }
    EXPECT_THAT(reader->to_client, testing::StartsWith("*3"));
  }
}

TEST_F(MultiKey, WorksWithThousandsOfKeys) {
  constexpr int kKeys = 3000;
  start();
  redis::Words mset{"MSET"}, keys{"MGET"};
  std::string values = "*" + std::to_string(kKeys) + "\r\n";
  for (int i = 0; i < kKeys; ++i) {
    mset.insert(mset.end(), {key_of(i), std::to_string(i)});
    keys.push_back(key_of(i));
    values += bulk(std::to_string(i));
  }
  ASSERT_EQ(run(0, mset), kOk);
  EXPECT_EQ(run(1, keys), values);
  keys[0] = "DEL";
  EXPECT_EQ(run(2, keys), integer(kKeys));
}

TEST_F(MultiKey, ReadsLargeValues) {
  start();
  const std::string large(3 << 20, 'v');
  ASSERT_EQ(run(0, {"MSET", a_, "1", b_, large}), kOk);
  EXPECT_TRUE(run(0, {"MGET", b_, a_, b_}) == array({bulk(large), bulk("1"), bulk(large)}));
}

TEST_F(MultiKey, WorksWhileANodeFailsOverAndReturns) {
  start();
  cluster_->crash(2);
  expect_write_and_read(0, "1");
  cluster_->start(2);
  for (unsigned i = 0; i < 100; ++i) expect_write_and_read(i % 3, std::to_string(i));
  cluster_->part({0, 1}, {2});
  expect_write_and_read(1, "2");
}

TEST_F(MultiKey, ReadsWithoutAWriteQuorum) {
  start({.replicas = 3, .read = 1, .write = 3});
  expect_write_and_read(0, "1");
  cluster_->crash(2);
  cluster_->world().run_for(2 * kSecond);
  EXPECT_THAT(run(0, {"MSET", a_, "2", b_, "2"}), testing::StartsWith("-NOQUORUM"));
  EXPECT_EQ(run(0, {"MGET", a_, b_, c_}), array({bulk("1"), bulk("1"), bulk("1")}));
}

TEST_F(MultiKey, ChangesNothingIfOneNodeIsOutOfMemory) {
  start();
  expect_write_and_read(0, "1");
  storage::StoreSettings settings = engine(1).store().settings();
  settings.disk_bytes_max = 1;
  cluster_->node(1).apply(settings);
  // A checkpoint measures the disk use.
  engine(1).loop().post([this] { engine(1).store().checkpoint(nullptr); });
  cluster_->world().run_for(kSecond);
  EXPECT_THAT(run(0, {"MSET", a_, "2", b_, "2", c_, "2"}), testing::StartsWith("-OOM"));
  EXPECT_EQ(run(0, {"MGET", a_, b_, c_}), array({bulk("1"), bulk("1"), bulk("1")}));
}

TEST_F(MultiKey, RunsPerKeyWithOwnQuorums) {
  start();
  cluster_->part({0}, {1, 2});
  cluster_->world().run_for(2 * kSecond);
  EXPECT_THAT(run(0, {"MGET", a_, b_}), testing::StartsWith("-NOQUORUM"));
  ASSERT_EQ(run(0, {"DYN.QUORUM", "R", "1", "W", "1"}), kOk);
  expect_write_and_read(0, "1");
}

// The commands begin before any node has noticed the failures. All nodes notice at the same time:
// a leader that notices later answers even a single SET with -UNCERTAIN.
TEST_F(MultiKey, RunsPerKeyOnceSloppyKeysHaveStandIns) {
  cluster_ = std::make_unique<SimCluster>(5, 5);
  cluster_->set_conflict_rules({{"cart:", cluster::ConflictPolicy::sloppy}});
  cluster_->start();
  cluster_->world().run_for(5 * kSecond);
  redis::Words mset{"MSET"}, mget{"MGET"};
  for (int i = 0; i < 30; ++i) {
    mset.insert(mset.end(), {"cart:" + std::to_string(i), "1"});
    mget.push_back("cart:" + std::to_string(i));
  }
  cluster_->crash(3);
  cluster_->crash(4);
  cluster_->world().run_for(10 * kMs);
  const auto reader = cluster_->connect(1);
  SimNode::send(*reader, redis::encode_request(mget));
  cluster_->notice_liveness_after(200 * kMs);
  EXPECT_EQ(run(0, mset), kOk);
  cluster_->world().run_for(5 * kSecond);
  EXPECT_THAT(reader->to_client, testing::StartsWith("*30"));
  std::string all = "*30\r\n";
  for (int i = 0; i < 30; ++i) all += redis::bulk("1");
  EXPECT_EQ(run(1, mget), all);
  mget[0] = "EXISTS";
  EXPECT_EQ(run(2, mget), integer(30));
}

TEST_F(MultiKey, IsCoveredByWaitAndByClientSideCaching) {
  start();
  const auto cache = cluster_->connect(2);
  for (const redis::Words& words :
       {redis::Words{"HELLO", "3"}, {"CLIENT", "TRACKING", "ON"}, {"MGET", a_, b_}}) {
    SimNode::send(*cache, redis::encode_request(words));
    cluster_->world().run_for(kSecond);
  }
  cache->to_client.clear();
  ASSERT_EQ(run(0, {"MSET", a_, "1", b_, "1", c_, "1"}), kOk);
  EXPECT_EQ(run(0, {"WAIT", "2", "0"}), integer(2));
  cluster_->world().run_for(kSecond);
  EXPECT_THAT(cache->to_client, testing::HasSubstr(bulk(a_)));
  EXPECT_THAT(cache->to_client, testing::HasSubstr(bulk(b_)));
  cluster_->crash(2);
  const auto writer = cluster_->connect(1);
  SimNode::send(*writer, redis::encode_request({"MSET", a_, "2", b_, "2"}) +
                             redis::encode_request({"WAIT", "2", "3000"}));
  cluster_->world().run_for(10 * kSecond);
  EXPECT_EQ(writer->to_client, kOk + integer(1));
}

}  // namespace
}  // namespace quorate::sim
