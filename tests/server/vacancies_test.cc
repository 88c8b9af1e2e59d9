// The control planes of nodes without persistence replace their failed members.
#include <gtest/gtest.h>
#include <string>

#include "server/control_cluster.h"

namespace quorate::server {
namespace {

class VacanciesTest : public ClusterControlTest {
 protected:
  // A node at the place of an earlier one is its successor.
  void start_at(unsigned number, unsigned place, unsigned seeds = 3) {
    ControlCluster::Node& node = cluster_.node(number);
    node.place = place;
    node.settings.is_persistent = false;
    node.settings.quorum = quorum_;
    for (unsigned seed = 1; seed <= seeds; ++seed) {
      node.settings.seeds.push_back({sim::SimNetwork::ip(seed), kPeerPort});
    }
    start({number});
  }
  void form(unsigned count = 3) {
    for (unsigned node = 1; node <= count; ++node) start_at(node, node, count);
    run_for_s(count <= 3 ? 10 : 60);
    ASSERT_TRUE(cluster_.agree(count)) << cluster_.log();
    for (unsigned node = 1; node <= count; ++node) cluster_.node(node).host.data = true;
  }
  bool must_start_over(unsigned node) { return cluster_.node(node).host.must_start_over; }
  void form_pair(unsigned replicas = 2) {
    quorum_ = {replicas, 1, 1};
    form(2);
  }
  bool is_superseded(unsigned node, unsigned seen_by) {
    const cluster::ClusterView& view = cluster_.view(seen_by);
    return view.member(view.find(control_id(node))).is_superseded;
  }

  cluster::Quorum quorum_;
};

INSTANTIATE_TEST_SUITE_P(Seeds, VacanciesTest, ControlCluster::seeds());

TEST_P(VacanciesTest, ASuccessorReplacesItsPredecessorAtOnce) {
  form();
  cluster_.stop(1);
  start_at(11, 1);
  run_for_s(8);
  EXPECT_TRUE(cluster_.agree(3)) << cluster_.log();
  EXPECT_EQ(cluster_.seen(2, 1), std::nullopt);
}

TEST_P(VacanciesTest, OnlyTheMajorityRemovesMembersAndTheMinorityStartsOver) {
  form();
  cluster_.network.part({1}, {2, 3});
  run_for_s(50);
  EXPECT_NE(cluster_.seen(2, 1), std::nullopt);
  EXPECT_FALSE(must_start_over(1));
  run_for_s(30);
  EXPECT_EQ(cluster_.seen(2, 1), std::nullopt);
  EXPECT_EQ(cluster_.view(1).members().size(), 3U);
  EXPECT_TRUE(must_start_over(1));
  EXPECT_FALSE(must_start_over(2) || must_start_over(3));
}

TEST_P(VacanciesTest, AShortageOfMemoryShortensTheWaitOfAMajorityOnly) {
  form();
  for (unsigned node = 1; node <= 3; ++node) cluster_.node(node).host.lacks_memory = true;
  cluster_.network.part({1}, {2, 3});
  run_for_s(15);
  EXPECT_EQ(cluster_.seen(2, 1), std::nullopt);
  EXPECT_EQ(cluster_.view(1).members().size(), 3U) << cluster_.log();
  cluster_.network.heal();
  run_for_s(30);
  EXPECT_TRUE(must_start_over(1)) << cluster_.log();
}

// A round of probes over four members takes longer than a shortage of memory waits.
TEST_P(VacanciesTest, AMinorityDoesNotCountTheMembersThatItHasYetToProbe) {
  form(5);
  cluster_.node(1).host.lacks_memory = true;
  cluster_.network.part({1}, {2, 3, 4, 5});
  run_for_s(30);
  for (unsigned node = 2; node <= 5; ++node) {
    EXPECT_EQ(status(node, 1), cluster::MemberStatus::normal) << cluster_.log();
  }
}

TEST_P(VacanciesTest, AMinorityOfTheSeedsNeverServes) {
  start_at(1, 1, 5);
  start_at(2, 2, 5);
  run_for_s(120);
  EXPECT_TRUE(cluster_.view(1).yet_to_join() && cluster_.view(2).yet_to_join());
  start_at(3, 3, 5);
  run_for_s(10);
  EXPECT_FALSE(cluster_.view(1).yet_to_join());
}

TEST_P(VacanciesTest, NewNodesThatAreNoSeedsFoundNoCluster) {
  form();
  cluster_.stop(3);
  cluster_.network.part({1, 2}, {3, 4, 5});
  for (const unsigned place : {3U, 4U, 5U}) start_at(10 + place, place);
  run_for_s(120);
  EXPECT_TRUE(cluster_.view(13).yet_to_join()) << cluster_.log();
  cluster_.network.heal();
  run_for_s(60);
  EXPECT_TRUE(cluster_.agree(5)) << cluster_.log();
}

// The two seeds found a cluster, although the others are a majority of the members.
TEST_P(VacanciesTest, MembersStopServingWithoutHalfOfTheSeeds) {
  form();
  for (const unsigned node : {4U, 5U}) start_at(node, node);
  run_for_s(30);
  ASSERT_TRUE(cluster_.agree(5)) << cluster_.log();
  cluster_.network.part({1, 2}, {3, 4, 5});
  for (const unsigned node : {1U, 2U}) {
    cluster_.stop(node);
    start_at(10 + node, node);
  }
  run_for_s(45);
  EXPECT_FALSE(cluster_.view(11).yet_to_join());
  for (const unsigned node : {3U, 4U, 5U}) EXPECT_EQ(cluster_.view(node).healthy_members(), 1U);
}

// Their cluster has grown to five members, and they still have three seeds.
TEST_P(VacanciesTest, NodesThatStartOverNeedAMajorityOfTheirFormerRing) {
  for (const unsigned node : {1U, 2U, 3U}) cluster_.node(node).settings.former_members = 5;
  for (const unsigned node : {1U, 2U}) start_at(node, node);
  run_for_s(120);
  EXPECT_TRUE(cluster_.view(1).yet_to_join());
  start_at(3, 3);
  run_for_s(15);
  EXPECT_FALSE(cluster_.view(1).yet_to_join());
}

// The new nodes cannot tell this from seven nodes that have restarted, three of them too late.
TEST_P(VacanciesTest, AClusterOfNodesWithOtherSeedsYieldsWhenItMeetsTheOlderOne) {
  form();
  cluster_.network.part({1, 2, 3}, {4, 5, 6, 7});
  for (unsigned node = 4; node <= 7; ++node) start_at(node, node, 7);
  run_for_s(60);
  ASSERT_FALSE(cluster_.view(4).yet_to_join());
  cluster_.network.heal();
  run_for_s(10);
  for (unsigned node = 1; node <= 7; ++node) EXPECT_EQ(must_start_over(node), node >= 4) << node;
}

TEST_P(VacanciesTest, ASuccessorAndOneSurvivorAreAMajority) {
  form();
  cluster_.stop(1);
  cluster_.stop(2);
  start_at(11, 1);
  run_for_s(90);
  EXPECT_FALSE(must_start_over(3));
  EXPECT_TRUE(cluster_.agree(2)) << cluster_.log();
}

TEST_P(VacanciesTest, AJoiningNodeThatIsCutOffRemovesNobody) {
  form();
  cluster_.transfers = false;
  start_at(4, 4, 1);
  run_for_s(5);
  cluster_.network.part({4}, {1, 2, 3});
  run_for_s(150);
  EXPECT_EQ(cluster_.view(4).members().size(), 4U) << cluster_.log();
}

TEST_P(VacanciesTest, SuccessorsWaitForTheSurvivorsThatTheyCannotReach) {
  form(5);
  cluster_.transfers = false;
  for (unsigned node = 1; node <= 3; ++node) {
    cluster_.stop(node);
    start_at(10 + node, node, 5);
  }
  run_for_s(5);
  cluster_.network.part({1, 2, 3}, {4, 5});
  run_for_s(40);
  EXPECT_EQ(cluster_.view(11).members().size(), 8U) << cluster_.log();
  cluster_.transfers = true;
  run_for_s(90);
  EXPECT_EQ(cluster_.view(11).members().size(), 3U) << cluster_.log();
  EXPECT_EQ(status(11, 11), cluster::MemberStatus::normal) << cluster_.log();
}

TEST_P(VacanciesTest, ALeavingMemberThatHasTheLastCopyWaitsForOthers) {
  form(5);
  cluster_.transfers = false;
  ControlCluster::Node& last = cluster_.node(5);
  last.loop->post([&last] { EXPECT_TRUE(last.control->leave()); });
  run_for_s(2);
  for (unsigned node = 1; node <= 4; ++node) cluster_.stop(node);
  for (unsigned node = 1; node <= 4; ++node) start_at(10 + node, node, 5);
  run_for_s(30);
  EXPECT_TRUE(cluster_.view(5).configuration().active.has(control_id(5))) << cluster_.log();
  cluster_.transfers = true;
  run_for_s(30);
  EXPECT_TRUE(last.host.has_left);
  EXPECT_EQ(cluster_.view(11).ring().members().size(), 4U) << cluster_.log();
}

TEST_P(VacanciesTest, APairOutlastsAPartitionAndMerges) {
  form_pair();
  cluster_.network.part({1}, {2});
  run_for_s(200);
  EXPECT_FALSE(is_superseded(1, 2) || is_superseded(2, 1));
  cluster_.network.heal();
  run_for_s(30);
  EXPECT_TRUE(cluster_.agree(2)) << cluster_.log();
  EXPECT_FALSE(must_start_over(1) || must_start_over(2));
}

TEST_P(VacanciesTest, TheSurvivorOfAPairRemovesTheOtherOnlyForASuccessor) {
  form_pair(2 + GetParam() % 2);
  cluster_.node(2).host.lacks_memory = true;
  cluster_.stop(1);
  run_for_s(200);
  ASSERT_NE(cluster_.seen(2, 1), std::nullopt);
  EXPECT_TRUE(is_superseded(1, 2));
  start_at(11, 1, 2);
  run_for_s(15);
  EXPECT_TRUE(cluster_.agree(2)) << cluster_.log();
  EXPECT_FALSE(must_start_over(2) || must_start_over(11));
}

TEST_P(VacanciesTest, TheSurvivorOfAPairOutlastsASuccessorThatFailsToJoin) {
  form_pair();
  cluster_.transfers = false;
  cluster_.stop(1);
  start_at(11, 1, 2);
  run_for_s(15);
  cluster_.stop(11);
  cluster_.node(2).host.lacks_memory = true;
  run_for_s(200);
  EXPECT_FALSE(must_start_over(2));
  EXPECT_TRUE(is_superseded(11, 2));
}

TEST_P(VacanciesTest, ASupersededMemberStaysDeadAndStartsOver) {
  form_pair();
  cluster_.node(2).host.lacks_memory = true;
  cluster_.network.part({1}, {2});
  run_for_s(20);
  cluster_.network.heal();
  run_for_s(30);
  EXPECT_EQ(cluster_.seen(2, 1), cluster::Liveness::dead);
  EXPECT_TRUE(must_start_over(1)) << cluster_.log();
  EXPECT_FALSE(must_start_over(2));
}

TEST_P(VacanciesTest, OfTwoThatSupersedeEachOtherOnlyOneStartsOver) {
  form_pair();
  for (unsigned node = 1; node <= 2; ++node) cluster_.node(node).host.lacks_memory = true;
  cluster_.network.part({1}, {2});
  run_for_s(20);
  ASSERT_TRUE(is_superseded(1, 2) && is_superseded(2, 1));
  cluster_.network.heal();
  run_for_s(30);
  EXPECT_FALSE(must_start_over(1));
  EXPECT_TRUE(must_start_over(2)) << cluster_.log();
}

TEST_P(VacanciesTest, TwoNodesWithMajorityQuorumsAreNoPair) {
  quorum_ = {2, 2, 2};
  form(2);
  cluster_.stop(1);
  run_for_s(90);
  EXPECT_TRUE(must_start_over(2));
}

TEST_P(VacanciesTest, TheLastTwoOfThreeSeedsAreNoPair) {
  quorum_ = {3, 1, 1};
  form();
  cluster_.stop(1);
  run_for_s(90);
  ASSERT_TRUE(cluster_.agree(2)) << cluster_.log();
  cluster_.stop(2);
  run_for_s(90);
  EXPECT_TRUE(must_start_over(3));
}

}  // namespace
}  // namespace quorate::server
