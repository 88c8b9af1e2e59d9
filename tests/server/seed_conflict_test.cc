// Nodes that have lost their disks, and the seeds that have not.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <initializer_list>

#include "server/control_cluster.h"

namespace quorate::server {
namespace {

class SeedConflictTest : public ClusterControlTest {
 protected:
  // A node at the address of seed `place`. Those with a number above 3 stand for emptied ones.
  void start_at(unsigned node, unsigned place) {
    cluster_.node(node).place = place;
    cluster_.node(node).settings.seeds = {
        {"10.0.0.1", kPeerPort}, {"10.0.0.2", kPeerPort}, {"10.0.0.3", kPeerPort}};
    start({node});
  }
  void start_three_with_data() {
    for (const unsigned node : {1U, 2U, 3U}) start_at(node, node);
    run_for_s(5);
    ASSERT_TRUE(cluster_.agree(3)) << cluster_.log();
    for (const unsigned node : {1U, 2U, 3U}) cluster_.node(node).host.data = true;
  }
  // Nodes 4 and 5 take the places of 1 and 2, while 3 is down.
  void lose_two_disks() {
    start_three_with_data();
    for (const unsigned node : {1U, 2U, 3U}) cluster_.stop(node);
    start_at(4, 1);
    start_at(5, 2);
  }
  void found_a_cluster_without_the_survivor() {
    lose_two_disks();
    run_for_s(5);
    cluster_.bootstrap(4);
    run_for_s(5);
  }
  void write_to_the_new_cluster_and_start_the_survivor() {
    found_a_cluster_without_the_survivor();
    cluster_.node(4).host.data = cluster_.node(5).host.data = true;
    start({3});
    run_for_s(15);
  }
  void expect_the_survivors_cluster(std::initializer_list<unsigned> empty) {
    EXPECT_TRUE(cluster_.forget(3, {1, 2}, true));
    run_for_s(20);
    EXPECT_TRUE(cluster_.agree(3)) << cluster_.log();
    EXPECT_FALSE(cluster_.view(3).seed_conflict());
    for (const unsigned node : empty) {
      EXPECT_EQ(cluster_.node(node).host.cluster_key, cluster_.node(3).host.cluster_key);
      EXPECT_EQ(status(node, 3), cluster::MemberStatus::normal) << cluster_.log();
      EXPECT_FALSE(cluster_.view(node).yet_to_join() || cluster_.view(node).seed_conflict());
    }
  }
};

INSTANTIATE_TEST_SUITE_P(Seeds, SeedConflictTest, ControlCluster::seeds());

TEST_P(SeedConflictTest, AFirstStartServesAsSoonAsTheLastSeedIsUp) {
  start_at(1, 1);
  start_at(2, 2);
  run_for_s(17);
  start_at(3, 3);
  run_for_s(2);
  for (const unsigned node : {1U, 2U, 3U}) EXPECT_FALSE(cluster_.view(node).yet_to_join()) << node;
}

TEST_P(SeedConflictTest, TwoEmptyNodesWaitForTheSurvivorAndJoinIt) {
  lose_two_disks();
  run_for_s(300);
  for (const unsigned node : {4U, 5U}) {
    EXPECT_EQ(cluster_.view(node).members().size(), 2U);
    EXPECT_TRUE(cluster_.view(node).yet_to_join());
  }
  start({3});
  run_for_s(6);
  ASSERT_EQ(cluster_.view(3).members().size(), 5U) << cluster_.log();
  for (const unsigned node : {4U, 5U}) {
    EXPECT_EQ(status(node, 3), cluster::MemberStatus::joining) << "two members are away";
  }
  expect_the_survivors_cluster({4, 5});
}

TEST_P(SeedConflictTest, ANewClusterThatIsStillEmptyReportsALateSurvivor) {
  found_a_cluster_without_the_survivor();
  EXPECT_FALSE(cluster_.view(4).yet_to_join() || cluster_.view(5).yet_to_join());
  start({3});
  run_for_s(15);
  for (const unsigned node : {3U, 4U, 5U}) EXPECT_TRUE(cluster_.view(node).seed_conflict()) << node;
}

TEST_P(SeedConflictTest, AReplacementDoesNotWaitForADeadSeed) {
  start_three_with_data();
  cluster_.stop(1);
  start_at(4, 4);
  run_for_s(4);
  EXPECT_FALSE(cluster_.view(4).yet_to_join());
}

TEST_P(SeedConflictTest, AllReportItUntilTheNewNodesAreEmptied) {
  write_to_the_new_cluster_and_start_the_survivor();
  for (const unsigned node : {3U, 4U, 5U}) EXPECT_TRUE(cluster_.view(node).seed_conflict()) << node;
  EXPECT_THAT(cluster_.log(), testing::HasSubstr("Conflict: the data at the seeds 10.0.0.3:16379"));
  cluster_.stop(4);
  cluster_.stop(5);
  run_for_s(10);
  EXPECT_TRUE(cluster_.view(3).seed_conflict());
  start_at(6, 1);
  start_at(7, 2);
  run_for_s(10);
  expect_the_survivors_cluster({6, 7});
}

TEST_P(SeedConflictTest, ItOutlastsRestartsUntilTheSurvivorIsEmptied) {
  write_to_the_new_cluster_and_start_the_survivor();
  for (const unsigned node : {3U, 4U, 5U}) cluster_.stop(node);
  start({4, 5});
  for (const unsigned node : {4U, 5U}) EXPECT_TRUE(cluster_.view(node).seed_conflict()) << node;
  start_at(6, 3);
  run_for_s(10);
  EXPECT_TRUE(cluster_.agree(3)) << cluster_.log();
  for (const unsigned node : {4U, 5U, 6U})
    EXPECT_FALSE(cluster_.view(node).seed_conflict()) << node;
}

TEST_P(SeedConflictTest, AStrayNodeAtASeedsAddressLeavesAHealthyClusterReady) {
  start_three_with_data();
  cluster_.stop(3);
  cluster_.node(4).host.data = true;
  start_at(4, 3);
  cluster_.stop(1);
  start({1});  // it tries its seeds again
  run_for_s(40);
  EXPECT_FALSE(cluster_.view(1).seed_conflict());
  EXPECT_FALSE(cluster_.view(2).seed_conflict());
  EXPECT_TRUE(cluster_.view(4).seed_conflict());
}

TEST_P(SeedConflictTest, AStrayNodeThatIsNoSeedLeavesANewClusterReady) {
  found_a_cluster_without_the_survivor();
  cluster_.node(4).host.data = cluster_.node(5).host.data = cluster_.node(9).host.data = true;
  start_at(9, 9);
  run_for_s(20);
  EXPECT_FALSE(cluster_.view(4).seed_conflict());
  EXPECT_FALSE(cluster_.view(5).seed_conflict());
}

// It starts from a copy of its directory that was taken while it joined.
TEST_P(SeedConflictTest, ARestoredMemberKeepsItsPlaceOnTheRing) {
  join(3);
  cluster_.transfers = false;
  start({4});
  cluster_.meet(4, 1);
  run_for_s(5);
  const auto copy = cluster_.node(4).files->contents("/data/members").value_or("");
  cluster_.transfers = true;
  run_for_s(10);
  const uint64_t ring = cluster_.view(1).ring_digest();
  cluster_.stop(4);
  cluster_.node(4).files->put("/data/members", copy);
  cluster_.node(4).settings.epoch = 77;
  cluster_.transfers = false;
  start({4});
  run_for_s(10);
  EXPECT_TRUE(cluster_.agree(4)) << cluster_.log();
  EXPECT_EQ(cluster_.view(1).ring_digest(), ring);
  EXPECT_EQ(record(4, 1).epoch, 77U);
}

}  // namespace
}  // namespace quorate::server
