#include "scenarios/search_history.h"

#include <gtest/gtest.h>

#include "quorate/engine/shard_engine.h"

#include "simulator/seeds.h"
#include "simulator/sim_cluster.h"

namespace quorate::sim {
namespace {

TEST(ClusterSearch, SeesEveryAcknowledgedWrite) {
  const Seeds seeds = Seeds::from_environment(16);
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count && !HasFailure(); ++seed) {
    EXPECT_EQ(search_under_faults(seed), "") << "seed " << seed;
  }
}

TEST(ClusterSearch, SeesATransactionThatItsReceiptHasAcknowledged) {
  EXPECT_EQ(search_under_faults(66'104'591), "");
}

TEST(ClusterSearch, SeesEveryAcknowledgedWriteAtADistantLeaseHolder) {
  EXPECT_EQ(search_at_a_distant_holder(1), "");
}

TEST(ClusterSearch, NeedsNoOtherNodeWhileItsLeasesLast) {
  SimCluster cluster(1, 3);
  cluster.start();
  cluster.world().run_for(3 * kSecond);  // A node requests no lease until it has caught up.
  ASSERT_EQ(cluster.run(0, {"FT.CREATE", "i", "SCHEMA", "n", "NUMERIC"}), redis::kOk);
  const redis::Words count{"FT.SEARCH", "i", "*", "LIMIT", "0", "0"};
  EXPECT_EQ(cluster.run(1, count), redis::array({redis::integer(0)}));
  cluster.world().run_for(2 * kSecond);

  const auto& statistics = cluster.node(1).shards()[0].engine->statistics();
  const uint64_t forwarded = statistics.forwarded_commands;
  for (int i = 1; i <= 20; ++i) {
    cluster.run(0, {"HSET", key_of(i), "n", "1"});
    EXPECT_EQ(cluster.run(1, count), redis::array({redis::integer(i)}));
  }
  EXPECT_EQ(statistics.forwarded_commands, forwarded);

  cluster.part({1}, {0, 2});
  cluster.world().run_for(coordinator::kReadLeaseUs);
  EXPECT_TRUE(cluster.run(1, count).starts_with('-'));
}

}  // namespace
}  // namespace quorate::sim
