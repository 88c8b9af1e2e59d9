// A move closes all groups, and their successors begin with exactly what they have committed.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <string>
#include <vector>

#include "redis/reply_text.h"
#include "scenarios/cluster_setup_fixture.h"
#include "simulator/mutated_run.h"
#include "simulator/sim_client.h"

namespace quorate::sim {
namespace {

using redis::Words;

class ClosingGroups : public ClusterSetupFixture {
 protected:
  static constexpr int kKeys = 30;

  static void start(SimCluster& cluster) {
    cluster.set_up({MembershipKind::gossip});
    cluster.start();
    cluster.world().run_for(4 * kSecond);
  }
  static std::vector<Words> for_all_keys(const std::string& command,
                                         const std::vector<std::string>& arguments = {}) {
    std::vector<Words> requests;
    for (int key = 0; key < kKeys; ++key) {
      requests.push_back({command, key_of(key)});
      requests.back().append_range(arguments);
    }
    return requests;
  }
  // Increments all keys through node 0 until the next move has ended, and checks every reply.
  static void count_through_a_move(SimCluster& cluster) {
    const auto view = [&cluster] { return cluster.node(0).view(); };
    const uint64_t generation = view()->configuration().generation;
    const uint64_t until_us = cluster.world().now_us() + 20 * kSecond;
    SimClient client(cluster, 0);
    for (int count = 1; view()->configuration().generation == generation || view()->is_moving();
         ++count) {
      ASSERT_THAT(client.pipeline(for_all_keys("INCR")), testing::Each(redis::integer(count)));
      ASSERT_LT(cluster.world().now_us(), until_us) << "the move does not end";
    }
  }
};

TEST_F(ClosingGroups, PassTheLastWritesToANewReplica) {
  SimCluster cluster(1, 2, {1, 1, 1}, {.delay = {kMs, 3 * kMs}}, 1);
  start(cluster);
  cluster.join(2);
  count_through_a_move(cluster);
}

TEST_F(ClosingGroups, PassTheLastWritesToAReplicaThatLags) {
  SimCluster cluster(1, 3, {}, {.delay = {100, 500}});
  start(cluster);
  cluster.set_delay(2, {30 * kMs, 30 * kMs});
  SimClient(cluster, 1).send({{"CONFIG", "SET", "replicas", "1"}});
  count_through_a_move(cluster);
}

TEST_F(ClosingGroups, AreReplacedAlsoIfTheirSlotsAndVotersStay) {
  SimCluster cluster(1, 3, {}, {.delay = {kMs, 3 * kMs}});
  start(cluster);
  const cluster::GroupId before = cluster.node(0).view()->groups().of(0).id;
  SimClient(cluster, 1).send({{"CONFIG", "SET", "read-quorum", "3"}});
  count_through_a_move(cluster);
  EXPECT_NE(cluster.node(0).view()->groups().of(0).id, before);
}

// The node is cut off just after it has reported the end of the stage `copying`. It becomes the
// only replica of the keys that it then writes.
TEST_F(ClosingGroups, DiscardTheTailOfAVoterThatMissesTheirEnd) {
  constexpr uint64_t kDelayUs = 10 * kMs;
  SimCluster cluster(1, 3, {}, {.delay = {kDelayUs, kDelayUs}});
  start(cluster);
  const unsigned node = cluster.node(0).view()->self() == 0 ? 1 : 0;  // It is not the planner.
  SimClient client(cluster, node);
  ASSERT_THAT(client.pipeline(for_all_keys("SET", {"old"})), testing::Each(redis::kOk));
  std::vector<Words> stale = for_all_keys("SET", {"stale"});
  std::erase_if(stale, [&](const Words& set) { return cluster.leader_of(0, set[1]) != node; });
  SimClient(cluster, 2).send({{"CONFIG", "SET", "replicas", "1"}});
  const coordinator::SlotTransfer& transfer = cluster.node(node).shards()[0].cluster->transfer();
  ASSERT_TRUE(cluster.world().run_until(
      [&] { return transfer.progress().stage == coordinator::SlotTransfer::Stage::done; },
      cluster.world().now_us() + 5 * kSecond));
  cluster.world().run_for(kDelayUs * 3 / 2);
  cluster.part({node}, {1 - node, 2});
  client.send(stale);
  cluster.world().run_for(3 * kSecond);
  ASSERT_TRUE(cluster.node(2).view()->handing_over());
  ASSERT_TRUE(cluster.node(node).shards()[0].cluster->terms().has_tail());
  cluster.heal();
  cluster.world().run_for(5 * kSecond);
  EXPECT_FALSE(cluster.node(2).view()->is_moving());
  EXPECT_THAT(SimClient(cluster, 2).pipeline(for_all_keys("GET")),
              testing::Each(redis::bulk("old")));
}

// The client's node is paused from before the move until after the groups have closed.
TEST_F(ClosingGroups, GiveTheReceiptOfARequestWhoseResponseWasLost) {
  SimCluster cluster(1, 3);
  start(cluster);
  const unsigned leader = cluster.leader_of(0, "a"), node = (leader + 1) % 3;
  SimClient client(cluster, node);
  ASSERT_EQ(client.run({"INCR", "a"}), redis::integer(1));
  cluster.block(leader, node);
  client.send({{"INCR", "a"}});
  cluster.world().run_for(50 * kMs);
  cluster.pause(node, 4 * kSecond);
  cluster.cut(leader, node);
  cluster.heal();
  cluster.change_coordinators(leader, cluster::Coordinators::spread);
  cluster.world().run_for(4 * kSecond - 100 * kMs);
  ASSERT_EQ(cluster.node(leader).view()->coordinators(), cluster::Coordinators::spread);
  EXPECT_THAT(client.replies(), testing::ElementsAre(redis::integer(2)));
  EXPECT_EQ(client.run({"GET", "a"}), redis::bulk("2"));
}

#ifdef QUORATE_MUTANTS
using runtime::Mutant;

TEST(ClosingMutants, AGroupThatKeepsItsIdIsCaught) {
  expect_failure_with(Mutant::generation_ignored, "ClosingGroups.AreReplacedAlso*");
}
TEST(ClosingMutants, AFinalReplicaWithoutAnElectionIsCaught) {
  expect_failure_with(Mutant::group_not_closed, "ClosingGroups.*ThatLags");
}
TEST(ClosingMutants, AMissingInheritanceIsCaught) {
  expect_failure_with(Mutant::nothing_inherited, "ClosingGroups.*ToANewReplica");
}
TEST(ClosingMutants, AKeptTailIsCaught) {
  expect_failure_with(Mutant::closed_tail_kept, "ClosingGroups.DiscardTheTail*");
}
TEST(ClosingMutants, SlotsThatAreDroppedTooEarlyAreCaught) {
  expect_failure_with(Mutant::slots_dropped_in_handover, "ClosingGroups.*ToANewReplica");
}
#endif

}  // namespace
}  // namespace quorate::sim
