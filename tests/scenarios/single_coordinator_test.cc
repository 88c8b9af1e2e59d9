// With `coordinators single`, one of three nodes leads all keys and runs every write as a lone node
// does.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <set>
#include <string>
#include <vector>

#include "history/linearizability.h"
#include "redis/reply_text.h"
#include "scenarios/cluster_history.h"
#include "scenarios/cluster_setup_fixture.h"
#include "scenarios/key_group_history.h"
#include "scenarios/whole_operations.h"
#include "simulator/seeds.h"
#include "simulator/sim_client.h"

namespace quorate::sim {
namespace {

using redis::bulk;
using redis::integer;
using redis::kOk;

constexpr ClusterSetup kSingle{.coordinators = cluster::Coordinators::single};

class SingleCoordinator : public ClusterSetupFixture {
 protected:
  void start(ClusterSetup setup = kSingle) {
    cluster_.set_up(setup);
    cluster_.set_weights({1, 3, 2});
    cluster_.start();
    cluster_.world().run_for(5 * kSecond);
  }
  std::set<unsigned> leaders(unsigned seen_by = 0) {
    std::set<unsigned> nodes;
    for (int i = 0; i < 200; ++i) nodes.insert(cluster_.leader_of(seen_by, key_of(i)));
    return nodes;
  }
  // The requests between nodes that a pipeline causes through node 0. The fewest of several runs
  // has no lease renewals among them.
  uint64_t peer_requests_for(const std::vector<redis::Words>& requests) {
    const auto served = [&] {
      uint64_t sum = 0;
      for (unsigned i = 0; i < 3; ++i)
        sum += cluster_.node(i).shards()[0].cluster->calls().served();
      return sum;
    };
    SimClient client(cluster_, 0);
    uint64_t fewest = UINT64_MAX;
    for (int i = 0; i < 20; ++i) {
      EXPECT_EQ(client.run({"MSET", "a", "1", "b", "1", "c", "1"}), kOk);
      cluster_.world().run_for(5 * kMs);
      const uint64_t before = served();
      EXPECT_THAT(client.pipeline(requests), testing::Each(Not(testing::StartsWith("-"))));
      cluster_.world().run_for(5 * kMs);
      fewest = std::min(fewest, served() - before);
    }
    return fewest;
  }

  SimCluster cluster_{7, 3, {}, {.delay = {100, 100}}, 2};
};

TEST_F(SingleCoordinator, IsTheLiveNodeWithTheHighestPriority) {
  start({.membership = MembershipKind::gossip, .coordinators = cluster::Coordinators::single});
  for (unsigned node = 0; node < 3; ++node) EXPECT_THAT(leaders(node), testing::ElementsAre(1));
  EXPECT_THAT(cluster_.run(0, {"INFO", "quorum"}), testing::HasSubstr("coordinators:single"));
  EXPECT_EQ(cluster_.run(0, {"MSET", "a", "1", "b", "1"}), kOk);

  cluster_.crash(1);
  cluster_.world().run_for(5 * kSecond);
  EXPECT_THAT(leaders(), testing::ElementsAre(2));
  EXPECT_EQ(cluster_.run(0, {"DEL", "a", "b"}), integer(2));

  cluster_.start(1);
  cluster_.world().run_for(35 * kSecond);
  EXPECT_THAT(leaders(), testing::ElementsAre(1));
  EXPECT_EQ(cluster_.run(1, {"EXISTS", "a", "b"}), integer(0));
}

TEST_F(SingleCoordinator, YieldsToTheRingWhileThereAreMoreMembersThanReplicas) {
  start();
  EXPECT_EQ(cluster_.run(0, {"MSET", "a", "1", "b", "2"}), kOk);
  SimWorld& world = cluster_.world();
  cluster_.join(3);
  ASSERT_TRUE(world.run_until([&] { return cluster_.joined(3); }, world.now_us() + 60 * kSecond));
  world.run_for(kSecond);
  EXPECT_EQ(leaders().size(), 4U);
  EXPECT_EQ(cluster_.run(3, {"INCR", "a"}), integer(2));

  cluster_.leave(3);
  ASSERT_TRUE(world.run_until([&] { return cluster_.left(3); }, world.now_us() + 60 * kSecond));
  world.run_for(kSecond);
  EXPECT_THAT(leaders(), testing::ElementsAre(1));
  EXPECT_EQ(cluster_.run(0, {"MGET", "a", "b"}), redis::array({bulk("2"), bulk("2")}));
}

TEST_F(SingleCoordinator, WritesSeveralKeysWithTheMessagesOfOneSet) {
  start();
  const uint64_t of_set = peer_requests_for({{"SET", "a", "1"}});
  const std::string script = "redis.call('set', 'job:' .. redis.call('incr', KEYS[1]), 'x')";
  EXPECT_EQ(peer_requests_for({{"MSET", "a", "1", "b", "1", "c", "1"}}), of_set);
  EXPECT_EQ(peer_requests_for({{"DEL", "a", "b", "c"}}), of_set);
  EXPECT_EQ(peer_requests_for({{"RENAME", "a", "b"}}), of_set);
  EXPECT_EQ(peer_requests_for({{"EVAL", script, "1", "a"}}), of_set);
  EXPECT_EQ(peer_requests_for({{"EVAL", "redis.call('incr', 'a')", "0"}}), of_set);
  EXPECT_EQ(peer_requests_for({{"MULTI"}, {"INCR", "a"}, {"INCR", "b"}, {"EXEC"}}), of_set);
  EXPECT_EQ(peer_requests_for({{"MULTI"}, {"INCR", "b"}, {"EVAL", script, "1", "a"}, {"EXEC"}}),
            of_set);
}

TEST_F(SingleCoordinator, ServesBlockedClientsOfEveryNode) {
  start();
  for (unsigned node = 0; node < 3; ++node) {
    SimClient worker(cluster_, node);
    worker.send({{"BLPOP", "high", "low", "0"}, {"BLMOVE", "low", "taken", "LEFT", "LEFT", "0"}});
    cluster_.world().run_for(100 * kMs);
    EXPECT_EQ(cluster_.run((node + 1) % 3, {"RPUSH", "low", "1", "2"}), integer(2));
    EXPECT_THAT(worker.replies(),
                testing::ElementsAre(redis::array({bulk("low"), bulk("1")}), bulk("2")));
  }
  EXPECT_EQ(cluster_.run(0, {"LLEN", "taken"}), integer(3));
}

// ---- random histories; two of three seeds have real gossip, and two have two shards per node

class SingleCoordinatorHistory : public ClusterSetupFixture {
 protected:
  static ClusterSetup single_setup_of(uint64_t seed) {
    ClusterSetup setup = setup_of(seed + 1);
    setup.coordinators = cluster::Coordinators::single;
    return setup;
  }
  static void expect_linearizable_keys(ClusterHistoryOptions options) {
    const Seeds seeds = Seeds::from_environment(3);
    for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
      options.setup = single_setup_of(seed);
      ClusterHistory history(seed, options);
      ASSERT_NO_FATAL_FAILURE(history.run()) << "seed " << seed;
      const history::Report report = history::check_linearizability(history.history());
      EXPECT_TRUE(report.linearizable()) << "seed " << seed << "\n" << report.text();
      EXPECT_LE(report.uncertain, options.operations / 5) << "seed " << seed;
      EXPECT_EQ(history.unequal_keys(), "") << "seed " << seed;
    }
  }
  static void expect_atomic_writes(KeyGroupOptions options, unsigned errors_max) {
    const Seeds seeds = Seeds::from_environment(8);
    for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
      options.setup = single_setup_of(seed);
      KeyGroupHistory history(seed, options);
      EXPECT_EQ(history.run(), "") << "seed " << seed;
      EXPECT_LE(history.errors(), errors_max) << "seed " << seed;
    }
  }
};

TEST_F(SingleCoordinatorHistory, IsLinearizableThroughCrashes) {
  expect_linearizable_keys({.operations = 3000, .crashes = true});
}

TEST_F(SingleCoordinatorHistory, IsLinearizableWhileTheClusterGrowsAndShrinks) {
  expect_linearizable_keys({.keys = 20, .operations = 3000, .joins = 2, .leaves = true});
}

TEST_F(SingleCoordinatorHistory, HasAtomicWritesWhileHealthy) {
  expect_atomic_writes({.gets_at_any_node = true}, 0);
}

TEST_F(SingleCoordinatorHistory, HasAtomicWritesThroughCrashes) {
  expect_atomic_writes({.operations = 800, .faults = KeyGroupOptions::Faults::crashes}, 30);
}

TEST_F(SingleCoordinatorHistory, LosesNoJobAndSplitsNoTransferThroughCrashes) {
  using Crashes = WholeOperations::Crashes;
  const Seeds seeds = Seeds::from_environment(32);
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count && !HasFailure(); ++seed) {
    const auto crashes = seed % 4 == 0 ? Crashes::power_cuts : Crashes::one_node;
    WholeOperations operations(seed, crashes, kSingle);
    EXPECT_EQ(operations.run(), "") << "seed " << seed;
    EXPECT_GT(operations.answered(), 300U) << "seed " << seed;
  }
}

}  // namespace
}  // namespace quorate::sim
