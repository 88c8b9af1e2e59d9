// Reads through and beside nodes that do not have yet what they should have.
#include <gtest/gtest.h>
#include <string>

#include "redis/reply_text.h"
#include "simulator/sim_cluster.h"

namespace quorate::sim {
namespace {

constexpr int kKeys = 150;

void set_all(SimCluster& cluster, unsigned through) {
  for (int i = 0; i < kKeys; ++i) {
    ASSERT_EQ(cluster.run(through, {"SET", key_of(i), std::to_string(i)}), redis::kOk) << i;
  }
}

TEST(Behind, WhatOneNodeHadIsReadThroughThoseThatHaveJustJoinedIt) {
  for (uint64_t seed = 31; seed < 34; ++seed) {
    SimCluster cluster(seed, 1, {}, {}, 2);
    cluster.options().source.page_keys = 2;
    ASSERT_NO_FATAL_FAILURE(cluster.start());
    ASSERT_NO_FATAL_FAILURE(set_all(cluster, 0));
    cluster.set_delay(0, {20'000, 50'000});
    ASSERT_NO_FATAL_FAILURE(cluster.start(1));
    ASSERT_NO_FATAL_FAILURE(cluster.start(2));
    for (int i = 0; i < kKeys; ++i) {
      const unsigned through = i % 2 == 0 ? 2 : 1;
      ASSERT_EQ(cluster.run(through, {"GET", key_of(i)}), redis::bulk(std::to_string(i)))
          << "seed " << seed << ", key " << i << " through " << through;
    }
    EXPECT_GT(cluster.node(2).shards()[0].cluster->reads().statistics().extra_requests, 0U);
    cluster.world().run_for(20 * kSecond);
    for (unsigned node = 0; node < 3; ++node) {
      auto& shard = cluster.node(node).shards()[0];
      EXPECT_FALSE(shard.cluster->catch_up().behind()) << node;
      const uint64_t before = shard.cluster->reads().statistics().extra_requests;
      ASSERT_EQ(cluster.run(node, {"GET", key_of(7)}), redis::bulk("7"));
      EXPECT_EQ(shard.cluster->reads().statistics().extra_requests, before) << node;
    }
  }
}

// W copies were made; one of them is lost, and the one that has none is asked with it.
// Each element must have a name of its own among all that the newcomers hear.
TEST(Behind, CopiesMadeOnALoneNodeAreReadThroughThoseThatHaveJustJoinedIt) {
  SimCluster cluster(3, 1, {}, {}, 2);
  ASSERT_NO_FATAL_FAILURE(cluster.start());
  ASSERT_EQ(cluster.run(0, {"HSET", "{t}a", "f", "v", "g", "w"}), redis::integer(2));
  ASSERT_EQ(cluster.run(0, {"COPY", "{t}a", "{t}b"}), redis::integer(1));
  ASSERT_EQ(cluster.run(0, {"COPY", "{t}b", "{t}c"}), redis::integer(1));
  ASSERT_EQ(cluster.run(0, {"RENAME", "{t}c", "{t}d"}), redis::kOk);
  for (const unsigned node : {1u, 2u}) {
    cluster.join(node);
    ASSERT_TRUE(cluster.world().run_until([&] { return cluster.joined(node); },
                                          cluster.world().now_us() + kPatienceUs));
  }
  for (const unsigned node : {2u, 1u, 0u}) {
    for (const char* key : {"{t}a", "{t}b", "{t}d"}) {
      EXPECT_EQ(cluster.run(node, {"HGET", key, "f"}), redis::bulk("v")) << node << ' ' << key;
      EXPECT_EQ(cluster.run(node, {"HLEN", key}), redis::integer(2)) << node << ' ' << key;
    }
  }
}

// Pages come slowly, so that it takes seconds to catch up.
TEST(Behind, ANodeThatComesBackLeadsNothingUntilItHasCaughtUp) {
  SimCluster cluster(36, 3);
  cluster.options().source.page_keys = 1;
  ASSERT_NO_FATAL_FAILURE(cluster.start());
  cluster.world().run_for(5 * kSecond);
  ASSERT_EQ(cluster.run(0, {"SET", "removed", "v"}), redis::kOk);
  std::string tag;
  for (int i = 0; cluster.leader_of(0, tag = "{" + key_of(i) + "}") != 2;) ++i;
  cluster.crash(2);
  cluster.world().run_for(kSecond);
  for (int i = 0; i < kKeys; ++i) {
    ASSERT_EQ(cluster.run(0, {"SET", tag + key_of(i), "v"}), redis::kOk);
  }
  ASSERT_EQ(cluster.run(0, {"DEL", "removed"}), redis::integer(1));
  for (const unsigned node : {0U, 1U}) {  // so that they have nothing queued for it
    cluster.crash(node);
    ASSERT_NO_FATAL_FAILURE(cluster.start(node));
    cluster.world().run_for(5 * kSecond);
  }
  cluster.set_delay(2, {20'000, 30'000});
  ASSERT_NO_FATAL_FAILURE(cluster.start(2));
  cluster.world().run_for(kSecond);
  const auto& returned = *cluster.node(2).shards()[0].cluster;
  ASSERT_TRUE(returned.catch_up().behind());
  for (const unsigned node : {0U, 1U, 2U}) {
    EXPECT_NE(cluster.leader_of(node, tag), 2U) << node;
    EXPECT_EQ(cluster.run(node, {"DBSIZE"}), redis::integer(kKeys)) << node;
    EXPECT_EQ(cluster.run(node, {"GET", "removed"}), redis::kNull) << node;
  }
  EXPECT_EQ(cluster.run(0, {"DYN.QUORUM", "W", "3"}), redis::kOk);
  EXPECT_EQ(cluster.run(0, {"SET", "its copy counts", "v"}), redis::kOk);
  ASSERT_TRUE(returned.catch_up().behind());
  cluster.world().run_for(30 * kSecond);
  for (const unsigned node : {0U, 1U, 2U}) {
    EXPECT_EQ(cluster.leader_of(node, tag), 2U) << node;
    EXPECT_EQ(cluster.run(node, {"DBSIZE"}), redis::integer(kKeys + 1)) << node;
  }
}

TEST(Behind, WhatAReplicaLostWithItsPowerIsReadThroughIt) {
  SimCluster cluster(35, 3);
  cluster.options().policy = storage::SyncPolicy::no;
  cluster.options().source.page_keys = 2;
  ASSERT_NO_FATAL_FAILURE(cluster.start());
  cluster.world().run_for(5 * kSecond);
  cluster.crash(1);
  cluster.world().run_for(kSecond);
  ASSERT_NO_FATAL_FAILURE(set_all(cluster, 0));
  cluster.node(2).lose_power();
  cluster.set_delay(0, {20'000, 50'000});
  ASSERT_NO_FATAL_FAILURE(cluster.start(1));
  ASSERT_NO_FATAL_FAILURE(cluster.start(2));
  for (int i = 0; i < kKeys; ++i) {
    const unsigned through = i % 2 == 0 ? 1 : 2;
    ASSERT_EQ(cluster.run(through, {"GET", key_of(i)}), redis::bulk(std::to_string(i)))
        << i << " through " << through;
  }
}

}  // namespace
}  // namespace quorate::sim
