// Expired keys go by themselves, also while others of their slot are on disk alone.
#include <gtest/gtest.h>

#include "redis/reply_text.h"
#include "simulator/driven_node.h"
#include "simulator/sim_cluster.h"

namespace quorate::sim {
namespace {

// The scan for what is due on disk must not forget who is due in memory.
TEST(Expiry, OfKeysInMemoryIsNotForgottenOverAColdOne) {
  DrivenNode node(1);
  ASSERT_NO_FATAL_FAILURE(node.start());
  ASSERT_EQ(node.run(0, {"SET", "{slot}cold", "v", "PX", "3600000"}), redis::kOk);
  ASSERT_NO_FATAL_FAILURE(node.checkpoint());
  node.crash();
  node.options().store.memory_bytes_max = 1 << 16;  // no memory to warm
  ASSERT_NO_FATAL_FAILURE(node.start());
  ASSERT_EQ(node.run(0, {"SET", "{slot}soon", "v", "PX", "5000"}), redis::kOk);
  ASSERT_EQ(node.run(0, {"SET", "{slot}later", "v", "PX", "8000"}), redis::kOk);
  EXPECT_EQ(node.run(0, {"DBSIZE"}), redis::integer(3));
  node.pass(6'500'000);
  EXPECT_EQ(node.run(0, {"DBSIZE"}), redis::integer(2));
  node.pass(10'000'000);
  EXPECT_EQ(node.run(0, {"DBSIZE"}), redis::integer(1));
}

// So many are on disk alone that they cannot wait for a cycle each.
TEST(Expiry, OfKeysOnDiskTakesNoLonger) {
  constexpr int kKeys = 2000;
  DrivenNode node(1);
  ASSERT_NO_FATAL_FAILURE(node.start());
  for (int key = 0; key < kKeys; ++key) {
    ASSERT_EQ(node.run(0, {"SET", key_of(key), "v", "PX", "60000"}), redis::kOk);
  }
  ASSERT_EQ(node.run(0, {"SET", "later", "v", "PX", "90000"}), redis::kOk);
  ASSERT_NO_FATAL_FAILURE(node.checkpoint());
  node.crash();
  node.options().store.memory_bytes_max = 1 << 16;
  ASSERT_NO_FATAL_FAILURE(node.start());
  node.pass(50'000'000);
  EXPECT_EQ(node.run(0, {"DBSIZE"}), redis::integer(kKeys + 1));
  node.pass(15'000'000);
  EXPECT_EQ(node.run(0, {"DBSIZE"}), redis::integer(1));
  node.pass(40'000'000);
  EXPECT_EQ(node.run(0, {"DBSIZE"}), redis::integer(0));
}

// A database other than 0 is one slot: more than a cycle looks at.
TEST(Expiry, OfManyKeysInOneSlot) {
  constexpr int kKeys = 30'000;
  DrivenNode node(1);
  ASSERT_NO_FATAL_FAILURE(node.start());
  for (int key = 0; key < kKeys; ++key) {
    const std::string after_ms = key % 3 == 0 ? "90000" : "30000";
    ASSERT_EQ(node.run(1, {"SET", key_of(key), "v", "PX", after_ms}), redis::kOk);
  }
  node.pass(31'000'000);
  EXPECT_EQ(node.run(1, {"DBSIZE"}), redis::integer(kKeys / 3));
  node.pass(60'000'000);
  EXPECT_EQ(node.run(1, {"DBSIZE"}), redis::integer(0));
}

// Who was cut off has not heard that the sessions live on.
TEST(Expiry, IsNotUpToWhoWasAway) {
  SimCluster cluster(1, 3);
  cluster.start();
  cluster.world().run_for(3'000'000);
  const unsigned away = cluster.leader_of(0, "session"), other = (away + 1) % 3;
  ASSERT_EQ(cluster.run(other, {"HSET", "session", "user", "1"}), redis::integer(1));
  for (int i = 0; i < 8; ++i) {
    ASSERT_EQ(cluster.run(other, {"PEXPIRE", "session", "3000"}), redis::integer(1)) << i;
    if (i == 0) cluster.part({away}, {other, (away + 2) % 3});
    cluster.world().run_for(1'500'000);
  }
  ASSERT_EQ(cluster.run(other, {"PEXPIRE", "session", "60000"}), redis::integer(1));
  cluster.heal();
  for (int i = 0; i < 8; ++i) {
    cluster.world().run_for(1'000'000);
    EXPECT_EQ(cluster.run(other, {"HGET", "session", "user"}), redis::bulk("1")) << i;
  }
  EXPECT_EQ(cluster.run(away, {"HGET", "session", "user"}), redis::bulk("1"));
}

// A rate limiter makes a counter for each client and minute.
TEST(Expiry, OfCountersLeavesNothingBehind) {
  SimCluster cluster(1, 3);
  cluster.start();
  cluster.world().run_for(3'000'000);
  const auto count = [&](int key, unsigned node) {
    const std::string name = "{limit}" + std::to_string(key);
    const std::string after = cluster.run(node, {"INCR", name});
    cluster.run(node, {"EXPIRE", name, "5"});
    return after;
  };
  for (int key = 0; key < 40; ++key) {
    ASSERT_EQ(count(key, 0), redis::integer(1));
    ASSERT_EQ(count(key, 1), redis::integer(2));
  }
  const uint16_t slot = cluster.slot_of("{limit}");
  const auto rows = [&](unsigned node) {
    const auto& counts = cluster.node(node).store_of(slot).table().counts(0, slot);
    return counts.resident + counts.cold + counts.on_disk;
  };
  EXPECT_GE(rows(0), 40U);
  for (int i = 0; i < 30; ++i) {
    cluster.world().run_for(5'000'000);
    for (unsigned node = 0; node < 3; ++node) cluster.node(node).store_of(slot).checkpoint([] {});
  }
  for (unsigned node = 0; node < 3; ++node) EXPECT_EQ(rows(node), 0U) << node;
  EXPECT_EQ(count(7, 2), redis::integer(1));
}

TEST(Expiry, OfTheLastFieldRemovesTheHash) {
  DrivenNode node(1);
  ASSERT_NO_FATAL_FAILURE(node.start());
  node.run(0, {"HSET", "h", "a", "1", "b", "2"});
  node.run(0, {"HPEXPIRE", "h", "500", "FIELDS", "1", "a"});
  node.run(0, {"HPEXPIRE", "h", "2000", "FIELDS", "1", "b"});
  node.pass(1'000'000);
  EXPECT_EQ(node.run(0, {"HLEN", "h"}), redis::integer(1));
  node.pass(1'500'000);
  EXPECT_EQ(node.run(0, {"DBSIZE"}), redis::integer(0));
}

}  // namespace
}  // namespace quorate::sim
