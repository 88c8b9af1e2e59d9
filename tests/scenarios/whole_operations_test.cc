#include "scenarios/whole_operations.h"

#include <array>
#include <gtest/gtest.h>
#include <iostream>
#include <sstream>
#include <string>

#include "scenarios/cluster_setup_fixture.h"
#include "simulator/seeds.h"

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

// These histories run with real gossip, with two shards per node, or with both.
using GossipAndShardsOperations = ClusterSetupFixture;

// With two shards, a crash during a distributed transaction may repeat its pop
// (docs/changes.md, "During the upgrade"). Such a duplicate is printed, and every
// other violation fails the test.
TEST_F(GossipAndShardsOperations, HaveOneOutcomeThroughCrashes) {
  using Crashes = WholeOperations::Crashes;
  constexpr std::array kCrashes{Crashes::power_cuts, Crashes::one_node, Crashes::all_nodes,
                                Crashes::one_node};
  const Seeds seeds = Seeds::from_environment(1);
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
    const ClusterSetup setup = setup_of(seed);
    WholeOperations operations(seed, kCrashes[seed % kCrashes.size()], setup);
    std::istringstream violations(operations.run());
    for (std::string violation; std::getline(violations, violation);) {
      if (setup.shards > 1 && violation.contains(" is in two of ")) {
        std::cout << "Seed " << seed << " shows a documented duplicate: " << violation << "\n";
      } else {
        ADD_FAILURE() << "seed " << seed << ": " << violation;
      }
    }
    EXPECT_GT(operations.answered(), 300U) << "seed " << seed;
  }
}

}  // namespace
}  // namespace quorate::sim
