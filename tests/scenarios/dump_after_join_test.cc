#include "scenarios/dump_after_join.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "simulator/seeds.h"
#include "simulator/sim_cluster.h"

namespace quorate::sim {
namespace {

TEST(AllKeys, AreCompleteJustAfterAJoin) {
  const Seeds seeds = Seeds::from_environment(18);
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count && !HasFailure(); ++seed) {
    EXPECT_EQ(dump_after_join(seed), "") << "seed " << seed;
  }
}

TEST(AllKeys, AreFlushedJustAfterAJoin) {
  SimCluster cluster(1, 1, {}, {.delay = {1'000, 6'000}}, 2);
  cluster.start();
  for (int i = 0; i < 300; ++i) cluster.run(0, {"SET", key_of(i), "value"});
  join_two_empty_nodes(cluster);
  EXPECT_EQ(cluster.run(1, {"FLUSHALL"}), "+OK\r\n");
  cluster.world().run_for(5 * kSecond);
  EXPECT_EQ(cluster.run(0, {"DBSIZE"}), redis::integer(0));
}

TEST(AllKeys, NeedAReadQuorumUnlessTheConnectionLowersIt) {
  SimCluster cluster(1, 3);
  cluster.start();
  ASSERT_EQ(cluster.run(0, {"DYN.PUT", "key", "", "value", "W", "3"}).front(), '$');
  cluster.crash(1);
  cluster.crash(2);
  cluster.world().run_for(2 * kSecond);
  EXPECT_THAT(cluster.run(0, {"DBSIZE"}), testing::StartsWith("-NOQUORUM"));
  EXPECT_THAT(cluster.run(0, {"SCAN", "0"}), testing::StartsWith("-NOQUORUM"));
  EXPECT_THAT(cluster.run(0, {"INFO", "keyspace"}), testing::HasSubstr("db0:keys=1,"));
  ASSERT_EQ(cluster.run(0, {"DYN.QUORUM", "R", "1"}), "+OK\r\n");
  EXPECT_EQ(cluster.run(0, {"DBSIZE"}), redis::integer(1));
}

}  // namespace
}  // namespace quorate::sim
