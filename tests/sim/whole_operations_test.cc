#include "sim/whole_operations.h"

#include <gtest/gtest.h>

#include "sim/seeds.h"

namespace quorate::sim {
namespace {

TEST(WholeOperationsTest, HaveOneOutcomeWhicheverNodeCrashes) {
  const Seeds seeds = Seeds::from_environment(64);
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count && !HasFailure(); ++seed) {
    WholeOperations operations(seed);
    EXPECT_EQ(operations.run(), "") << "seed " << seed;
    EXPECT_GT(operations.answered(), 300U) << "seed " << seed;
    EXPECT_LT(operations.uncertain(), 20U) << "seed " << seed;
  }
}

TEST(WholeOperationsTest, HaveOneOutcomeWhenAllNodesCrashAtOnce) {
  using Crashes = WholeOperations::Crashes;
  const Seeds seeds = Seeds::from_environment(32);
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count && !HasFailure(); ++seed) {
    WholeOperations operations(seed, seed % 4 < 2 ? Crashes::all_nodes : Crashes::power_cuts);
    EXPECT_EQ(operations.run(), "") << "seed " << seed;
    EXPECT_GT(operations.answered(), 300U) << "seed " << seed;
  }
}

// The conductor is back before any node misses it, and the node with its record crashes next.
TEST(WholeOperationsTest, AreFinishedSoonAfterAnUnnoticedRestart) {
  EXPECT_EQ(WholeOperations(6).run(), "");
}

// A node that has caught up takes one of two slots back between the trial and the making.
TEST(WholeOperationsTest, AreNotOvertakenWhenASlotChangesHands) {
  EXPECT_EQ(WholeOperations(249).run(), "");
}

}  // namespace
}  // namespace quorate::sim
