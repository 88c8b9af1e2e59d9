// When empty nodes found a cluster, and when they take the place of a dead member.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <string>

#include "server/control_cluster.h"

namespace quorate::server {
namespace {

class FoundingTest : public ClusterControlTest {
 protected:
  // Starts a node at the address `place`, on the machine that node `namesake` has by default.
  void start_as(unsigned number, unsigned place, unsigned namesake) {
    ControlCluster::Node& node = cluster_.node(number);
    node.place = place;
    node.settings.machine =
        shared_name_.empty() ? "machine-" + std::to_string(namesake) : shared_name_;
    node.settings.is_persistent = is_persistent_;
    for (unsigned seed = 1; seed <= seeds_; ++seed) {
      node.settings.seeds.push_back({sim::SimNetwork::ip(seed), kPeerPort});
    }
    start({number});
  }
  void form_with_data() {
    for (unsigned node = 1; node <= seeds_; ++node) start_as(node, node, node);
    run_for_s(seeds_ == 3 ? 10 : 60);
    ASSERT_TRUE(cluster_.agree(seeds_)) << cluster_.log();
    for (unsigned node = 1; node <= seeds_; ++node) cluster_.node(node).host.data = true;
  }
  bool waits(unsigned node) { return cluster_.view(node).yet_to_join(); }

  unsigned seeds_ = 3;
  bool is_persistent_ = true;
  std::string shared_name_;
};

INSTANTIATE_TEST_SUITE_P(Seeds, FoundingTest, ControlCluster::seeds());

TEST_P(FoundingTest, AWipedNodeWaitsForItsSeedsAndThenTakesItsOldPlace) {
  form_with_data();
  cluster_.stop(3);
  cluster_.network.part({3}, {1, 2});
  start_as(13, 3, 3);
  run_for_s(120);
  EXPECT_TRUE(waits(13));
  ASSERT_EQ(cluster_.view(13).notes().awaited_seeds.size(), 2U);
  EXPECT_EQ(cluster_.view(13).notes().awaited_seeds[0].node, "10.0.0.1:16379");
  EXPECT_THAT(cluster_.log(), testing::HasSubstr("It has not met 10.0.0.1:16379 ("));
  cluster_.network.heal();
  run_for_s(15);
  EXPECT_TRUE(cluster_.agree(3)) << cluster_.log();
  EXPECT_EQ(status(13, 1), cluster::MemberStatus::normal);
  EXPECT_TRUE(cluster_.view(13).notes().awaited_seeds.empty());
}

TEST_P(FoundingTest, ANameIsEnoughAtAnotherAddress) {
  form_with_data();
  cluster_.stop(3);
  start_as(13, 13, 3);
  run_for_s(20);
  EXPECT_TRUE(cluster_.agree(3)) << cluster_.log();
}

TEST_P(FoundingTest, AnAddressIsNotEnoughUnderAnotherName) {
  form_with_data();
  cluster_.stop(3);
  start_as(13, 3, 13);
  run_for_s(90);
  EXPECT_EQ(cluster_.seen(1, 3), cluster::Liveness::dead);
}

TEST_P(FoundingTest, ANameThatAllMachinesHaveIsNotEnough) {
  shared_name_ = "localhost";
  form_with_data();
  cluster_.stop(3);
  start_as(13, 13, 3);
  run_for_s(40);
  EXPECT_EQ(cluster_.seen(1, 3), cluster::Liveness::dead);
}

TEST_P(FoundingTest, AMemberIsNotReplacedWhileItsGroupsLackAMajority) {
  form_with_data();
  cluster_.stop(2);
  cluster_.stop(3);
  start_as(13, 3, 3);
  run_for_s(90);
  EXPECT_EQ(cluster_.seen(1, 3), cluster::Liveness::dead);
  start({2});
  run_for_s(20);
  EXPECT_TRUE(cluster_.agree(3)) << cluster_.log();
}

TEST_P(FoundingTest, AClusterThatWasNeverWrittenToNeedsOnlyItsMembersAfterARestart) {
  for (const unsigned node : {1U, 2U, 3U}) start_as(node, node, node);
  run_for_s(10);
  for (const unsigned node : {1U, 2U, 3U}) cluster_.stop(node);
  start({1, 2});
  run_for_s(5);
  EXPECT_FALSE(waits(1) || waits(2));
}

TEST_P(FoundingTest, TheOperatorsCommandOutlastsARestartAndIsRefusedAfterwards) {
  start_as(1, 1, 1);
  cluster_.bootstrap(1);
  run_for_s(1);
  EXPECT_FALSE(waits(1));
  cluster_.stop(1);
  start({1});
  run_for_s(3);
  EXPECT_FALSE(waits(1));
  EXPECT_FALSE(cluster_.node(1).control->bootstrap());
}

TEST_P(FoundingTest, WithoutDisksTheOperatorCanFoundAClusterInAMinority) {
  is_persistent_ = false;
  seeds_ = 5;
  start_as(1, 1, 1);
  cluster_.bootstrap(1);
  run_for_s(90);
  EXPECT_FALSE(waits(1) || cluster_.node(1).host.must_start_over);
}

// Nodes 1 and 2 are a majority of some groups, which the others will give to new replicas.
TEST_P(FoundingTest, WithoutDisksAMinorityUsesNoOtherMember) {
  is_persistent_ = false;
  seeds_ = 5;
  form_with_data();
  cluster_.network.part({1, 2}, {3, 4, 5});
  run_for_s(15);
  EXPECT_EQ(cluster_.view(1).healthy_members(), 1U);
  EXPECT_EQ(cluster_.view(3).healthy_members(), 3U);
  cluster_.network.heal();
  run_for_s(15);
  EXPECT_TRUE(cluster_.agree(5)) << cluster_.log();
}

// The contact is lost at each moment of the meeting in turn, for longer than CLUSTER MEET tries.
TEST_P(FoundingTest, AnInterruptedMeetingLeavesOneClusterOrTwoLoneNodes) {
  constexpr unsigned kMoments = 24;
  unsigned clusters = 0;
  for (unsigned moment = 0; moment < kMoments; ++moment) {
    const unsigned first = 2 * moment + 1, second = first + 1;
    const bool has_data = moment % 2 == 0;
    cluster_.node(first).host.data = has_data;
    start({first, second});
    cluster_.meet(second, first);
    cluster_.world.run_until(
        [&] { return !cluster_.view(first).alone() || !cluster_.view(second).alone(); },
        cluster_.world.now_us() + uint64_t{moment} * moment * 20);
    cluster_.network.part({first}, {second});
    cluster_.network.cut(first, second);
    run_for_s(20);
    if (has_data && cluster_.view(second).alone()) {
      EXPECT_TRUE(cluster_.view(first).alone()) << "the empty node must merge first";
    }
    cluster_.network.heal();
    run_for_s(10);
    const size_t members = cluster_.view(first).members().size();
    EXPECT_EQ(cluster_.view(first).healthy_members(), members) << moment;
    EXPECT_EQ(cluster_.view(second).healthy_members(), members) << moment;
    EXPECT_EQ(cluster_.view(second).members().size(), members) << moment;
    clusters += members == 2 ? 1 : 0;
    cluster_.stop(first);
    cluster_.stop(second);
  }
  EXPECT_GT(clusters, 0U);
  EXPECT_LT(clusters, kMoments);
}

TEST_P(FoundingTest, AMemberThatIsRefusedIsNotedUntilItIsAdmitted) {
  form_with_data();
  cluster_.stop(3);
  cluster_.node(3).settings.secret = "wrong";
  start({3});
  run_for_s(20);
  ASSERT_EQ(cluster_.view(1).notes().refused_members.size(), 1U);
  EXPECT_EQ(cluster_.view(1).notes().refused_members[0].node, object::node_id_text(control_id(3)));
  cluster_.stop(3);
  run_for_s(20);
  EXPECT_EQ(cluster_.view(1).notes(), cluster::MembershipNotes{.seeds = 3});
}

}  // namespace
}  // namespace quorate::server
