// Random clients of a cluster, whose histories must be those of one Redis.
#include "scenarios/cluster_history.h"

#include <gtest/gtest.h>

#include "history/linearizability.h"
#include "scenarios/cluster_setup_fixture.h"
#include "simulator/seeds.h"

namespace quorate::sim {
namespace {

constexpr uint64_t kHistorySeeds = 5;

// No crash loses what was written, so that every policy keeps the promise; but only under some do
// answers leave early.
storage::SyncPolicy policy_of(uint64_t seed) {
  return seed % 2 == 0 ? storage::SyncPolicy::always : storage::SyncPolicy::everysec;
}

void expect_linearizable(ClusterHistoryOptions options,
                         Seeds seeds = Seeds::from_environment(kHistorySeeds)) {
  const auto [first, count] = seeds;
  size_t certain = 0;
  for (uint64_t seed = first; seed < first + count; ++seed) {
    options.policy = policy_of(seed);
    ClusterHistory history(seed, options);
    ASSERT_NO_FATAL_FAILURE(history.run()) << "seed " << seed;
    const history::Report report = history::check_linearizability(history.history());
    ASSERT_TRUE(report.linearizable()) << "seed " << seed << "\n" << report.text();
    EXPECT_EQ(history.joined(), options.joins) << "seed " << seed;
    EXPECT_EQ(history.unequal_keys(), "") << "seed " << seed;
    if (options.joins != 0 && !options.crashes && !options.leaves) {
      EXPECT_EQ(history.refused(), 0U) << "seed " << seed;
      EXPECT_LE(report.uncertain, options.clients) << "more than are under way, seed " << seed;
    }
    certain += report.operations - report.uncertain;
  }
  EXPECT_GE(certain, options.operations * count * 8 / 10);  // else it says little
}

// Else a seed that found something could not be looked at.
TEST(ClusterHistory, IsTheSameAgainForTheSameSeed) {
  ClusterHistoryOptions options = {
      .operations = 600, .link_delay = {0, 20'000}, .pauses = true, .crashes = true};
  const auto [first, count] = Seeds::from_environment(kHistorySeeds);
  for (uint64_t seed = first; seed < first + count; ++seed) {
    history::History twice[2];
    options.policy = policy_of(seed);
    options.tls = seed % 2 == 1;
    for (history::History& one : twice) {
      ClusterHistory history(seed, options);
      ASSERT_NO_FATAL_FAILURE(history.run()) << "seed " << seed;
      one = history.history();
    }
    ASSERT_EQ(twice[0].size(), twice[1].size()) << "seed " << seed;
    for (size_t i = 0; i < twice[0].size(); ++i) {
      ASSERT_TRUE(twice[0][i] == twice[1][i]) << "seed " << seed << ", operation " << i;
    }
  }
}

TEST(ClusterHistory, IsLinearizableWhileHealthy) { expect_linearizable({}); }

TEST(ClusterHistory, IsLinearizableWhileNodesPause) {
  expect_linearizable({.link_delay = {0, 50'000}, .pauses = true});
}

TEST(ClusterHistory, IsLinearizableWhileNodesAreStopped) {
  expect_linearizable({.operations = 3000, .stops = true});
}

TEST(ClusterHistory, IsLinearizableOverTls) {
  expect_linearizable({.link_delay = {0, 20'000}, .crashes = true, .tls = true});
  expect_linearizable({.pauses = true, .partitions = true, .tls = true});
}

TEST(ClusterHistory, IsLinearizableOverNodesThatDoNotHoldTheKey) {
  expect_linearizable({.nodes = 5, .clients = 10});
}

TEST(ClusterHistory, IsLinearizableWithAllReplicasInEveryWrite) {
  expect_linearizable({.quorum = {3, 1, 3}});
}

TEST(ClusterHistory, IsLinearizableWithAllReplicasInEveryRead) {
  expect_linearizable({.quorum = {3, 3, 1}});
}

TEST(ClusterHistory, IsLinearizableThroughCrashes) {
  expect_linearizable({.operations = 3000, .crashes = true});
}

TEST(ClusterHistory, IsLinearizableWhileNodesJoin) {
  expect_linearizable({.keys = 20, .operations = 6000, .joins = 2});
}

TEST(ClusterHistory, IsLinearizableWhileNodesJoinAndCrash) {
  expect_linearizable({.keys = 20, .operations = 12000, .crashes = true, .joins = 2});
}

// Hashes are read where they change, by promises instead of comparisons.
TEST(ClusterHistory, OfHashesIsLinearizableWhileNodesAreStopped) {
  expect_linearizable({.operations = 3000, .stops = true, .hashes = true});
}

TEST(ClusterHistory, OfHashesIsLinearizableThroughCrashes) {
  expect_linearizable(
      {.nodes = 5, .clients = 10, .operations = 3000, .crashes = true, .hashes = true});
}

TEST(ClusterHistory, OfHashesIsLinearizableWhileNodesJoin) {
  expect_linearizable({.keys = 20, .operations = 6000, .joins = 2, .hashes = true});
}

TEST(ClusterHistory, OfHashesIsLinearizableThroughPartitions) {
  expect_linearizable({.operations = 3000, .partitions = true, .hashes = true});
}

TEST(ClusterHistory, IsLinearizableThroughPartitions) {
  expect_linearizable({.operations = 3000, .partitions = true});
}

// These histories run with real gossip, with two shards per node, or with both.
class GossipAndShardsHistory : public ClusterSetupFixture {
 protected:
  static void expect_linearizable_in_setups(ClusterHistoryOptions (*options_of)(uint64_t seed)) {
    const auto [first, count] = Seeds::from_environment(1);
    for (uint64_t seed = first; seed < first + count; ++seed) {
      SCOPED_TRACE("seed " + std::to_string(seed));
      ClusterHistoryOptions options = options_of(seed);
      options.setup = setup_of(seed);
      expect_linearizable(options, {seed, 1});
    }
  }
};

TEST_F(GossipAndShardsHistory, IsTheSameAgainForTheSameSeed) {
  ClusterHistoryOptions options = {.operations = 600,
                                   .link_delay = {0, 20'000},
                                   .stops = true,
                                   .crashes = true,
                                   .partitions = true};
  const auto [first, count] = Seeds::from_environment(1);
  for (uint64_t seed = first; seed < first + count; ++seed) {
    options.setup = setup_of(seed);
    ClusterHistory one(seed, options);
    ClusterHistory other(seed, options);
    ASSERT_NO_FATAL_FAILURE(one.run()) << "seed " << seed;
    ASSERT_NO_FATAL_FAILURE(other.run()) << "seed " << seed;
    EXPECT_TRUE(one.history() == other.history()) << "seed " << seed;
  }
}

TEST_F(GossipAndShardsHistory, IsLinearizableWhileNodesOrSingleShardsPause) {
  expect_linearizable_in_setups([](uint64_t seed) {
    if (seed % 4 == 0) return ClusterHistoryOptions{.link_delay = {0, 50'000}, .pauses = true};
    return ClusterHistoryOptions{.operations = 3000, .stops = true};
  });
}

// With this seed, all five founders make themselves `joining`, and none of them owns a slot.
TEST_F(GossipAndShardsHistory, BeginsAlthoughAllFoundersAreJoining) {
  constexpr uint64_t kSeed = 4;
  ClusterHistoryOptions options = {.nodes = 5, .operations = 200};
  options.setup = setup_of(kSeed);
  expect_linearizable(options, {kSeed, 1});
}

TEST_F(GossipAndShardsHistory, IsLinearizableThroughCrashes) {
  expect_linearizable_in_setups([](uint64_t seed) {
    if (seed % 4 != 0) return ClusterHistoryOptions{.operations = 3000, .crashes = true};
    return ClusterHistoryOptions{
        .nodes = 5, .clients = 10, .operations = 3000, .crashes = true, .hashes = true};
  });
}

TEST_F(GossipAndShardsHistory, IsLinearizableThroughPartitions) {
  expect_linearizable_in_setups(
      [](uint64_t) { return ClusterHistoryOptions{.operations = 3000, .partitions = true}; });
}

TEST_F(GossipAndShardsHistory, IsLinearizableWhileNodesJoinAndLeave) {
  expect_linearizable_in_setups([](uint64_t seed) {
    if (seed % 4 == 0) return ClusterHistoryOptions{.keys = 20, .operations = 3000, .joins = 2};
    return ClusterHistoryOptions{
        .keys = 20, .operations = 3000, .crashes = true, .joins = 1, .leaves = true};
  });
}

}  // namespace
}  // namespace quorate::sim
