#include "quorate/membership/cluster_control.h"

#include <algorithm>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "quorate/cluster/coordinator_choice.h"
#include "quorate/cluster/data_format.h"

#include "server/control_cluster.h"

namespace quorate::server {
namespace {

using cluster::ClusterView;
using cluster::Liveness;
using testing::HasSubstr;
using testing::Not;

INSTANTIATE_TEST_SUITE_P(Seeds, ClusterControlTest, ControlCluster::seeds());

TEST_P(ClusterControlTest, ANodeBeginsAsAClusterOfOne) {
  start({1});
  const ClusterView& view = cluster_.view(1);
  EXPECT_TRUE(view.alone());
  EXPECT_EQ(view.quorum(), (cluster::Quorum{1, 1, 1}));
  EXPECT_TRUE(view.self_leads(4711));
  EXPECT_EQ(view.member(0).host, "machine-1");
  EXPECT_EQ(view.member(0).address.port, 6379);
  EXPECT_TRUE(cluster_.node(1).files->exists("/data/members"));
}

TEST_P(ClusterControlTest, MeetingJoinsTwo) {
  start({1, 2});
  cluster_.meet(1, 2);
  run_for_s(5);
  EXPECT_TRUE(cluster_.agree(2)) << cluster_.log();
  EXPECT_THAT(cluster_.log(), HasSubstr("CLUSTER MEET 10.0.0.2:16379: met node " +
                                        object::node_id_text(control_id(2))));
  EXPECT_EQ(cluster_.view(1).quorum(), (cluster::Quorum{2, 2, 2}));
  EXPECT_EQ(record(1, 2).address.ip, "10.0.0.1") << "as its connections show it";
  EXPECT_EQ(record(2, 1).address.ip, "10.0.0.2");
}

TEST_P(ClusterControlTest, TwoThatMeetEachOtherAtTheSameTimeAreOneCluster) {
  start({1, 2});
  cluster_.meet(1, 2);
  cluster_.meet(2, 1);
  run_for_s(5);
  EXPECT_TRUE(cluster_.agree(2)) << cluster_.log();
}

TEST_P(ClusterControlTest, MembersAreFoundThroughOthers) {
  start({1, 2, 3, 4, 5});
  for (unsigned node = 1; node < 5; ++node) {
    cluster_.meet(node, node + 1);
    cluster_.world.run_for(kSecond / 10);
  }
  run_for_s(15);
  EXPECT_TRUE(cluster_.agree(5)) << cluster_.log();
  EXPECT_EQ(cluster_.view(1).data_format(), cluster::kNewestDataFormat);
}

TEST_P(ClusterControlTest, ManyMeetOneAtOnce) {
  for (unsigned node = 1; node <= 8; ++node) start({node});
  for (unsigned node = 1; node <= 7; ++node) cluster_.meet(node, 8);
  run_for_s(20);
  EXPECT_TRUE(cluster_.agree(8)) << cluster_.log();
}

TEST_P(ClusterControlTest, WhoJoinsChoosesTokensAmongTheOthers) {
  join(3);
  const std::vector<cluster::TokenIndex> alone = [&] {
    start({9});
    return record(9, 9).tokens;
  }();
  EXPECT_EQ(placed(1, 3).tokens, alone) << "the first index numbers, as chosen when alone";
  EXPECT_NE(placed(2, 3).tokens, alone);
  EXPECT_NE(placed(3, 1).tokens, alone);
}

TEST_P(ClusterControlTest, SeedsAreTriedUntilTheyWereMet) {
  for (unsigned node = 1; node <= 3; ++node) {
    cluster_.node(node).settings.seeds = {{"10.0.0.1", kPeerPort}, {"10.0.0.2", kPeerPort}};
  }
  start({3, 2});
  run_for_s(20);
  EXPECT_EQ(cluster_.view(2).members().size(), 2U) << cluster_.log();
  EXPECT_THAT(cluster_.log(), HasSubstr("Seed 10.0.0.1:16379 has not worked yet: "));
  start({1});
  run_for_s(40);
  EXPECT_TRUE(cluster_.agree(3)) << cluster_.log();
}

// What it took from clients before would be in no other node, and it could not join any more.
TEST_P(ClusterControlTest, AnEmptyNodeServesNoDataBeforeItHasJoinedItsSeeds) {
  join(2);
  cluster_.node(1).host.data = cluster_.node(2).host.data = true;
  cluster_.network.part({3}, {1, 2});
  cluster_.node(3).settings.seeds = {{"10.0.0.1", kPeerPort}};
  start({3});
  run_for_s(10);
  EXPECT_TRUE(cluster_.view(3).yet_to_join());
  cluster_.network.heal();
  run_for_s(15);
  EXPECT_TRUE(cluster_.agree(3)) << cluster_.log();
  EXPECT_FALSE(cluster_.view(3).yet_to_join());
  cluster_.stop(3);
  cluster_.node(3).host.data = true;
  cluster_.network.part({3}, {1, 2});
  start({3});
  EXPECT_FALSE(cluster_.view(3).yet_to_join()) << "it knows its cluster";
}

TEST_P(ClusterControlTest, AnEmptyNodeIsNeverAliveAmongNodesWithDataBeforeItHasCaughtUp) {
  cluster_.catch_up_at_once = false;
  cluster_.node(1).host.data = true;
  start({1, 2});
  run_for_s(1);
  cluster_.node(1).host.on_view = [this] {
    EXPECT_NE(cluster_.seen(1, 2), cluster::Liveness::alive);
  };
  cluster_.meet(2, 1);
  run_for_s(10);
  EXPECT_EQ(cluster_.seen(1, 2), cluster::Liveness::returning);
  cluster_.node(1).host.on_view = nullptr;
  cluster_.catch_up(2);
  run_for_s(1);
  EXPECT_EQ(cluster_.seen(1, 2), cluster::Liveness::alive);
}

TEST_P(ClusterControlTest, NodesThatStartTogetherServeWhenAllHaveMet) {
  const std::vector<ClusterSeed> seeds = {
      {"10.0.0.1", kPeerPort}, {"10.0.0.2", kPeerPort}, {"10.0.0.3", kPeerPort}};
  for (unsigned node = 1; node <= 3; ++node) cluster_.node(node).settings.seeds = seeds;
  start({1, 2, 3});
  for (unsigned tenths = 0; tenths < 50; ++tenths) {
    for (unsigned node = 1; node <= 3; ++node) {
      const ClusterView& view = cluster_.view(node);
      EXPECT_TRUE(view.yet_to_join() || view.members().size() == 3) << node;
    }
    cluster_.world.run_for(kSecond / 10);
  }
  EXPECT_TRUE(cluster_.agree(3)) << cluster_.log();
  for (unsigned node = 1; node <= 3; ++node) EXPECT_FALSE(cluster_.view(node).yet_to_join());
}

TEST_P(ClusterControlTest, TheFirstNodeOfAClusterWaitsForItsSeedsOrTheOperator) {
  cluster_.node(1).settings.seeds = {{"10.0.0.1", kPeerPort}};
  cluster_.node(2).settings.seeds = {{"10.0.0.2", kPeerPort}, {"10.0.0.3", kPeerPort}};
  start({1, 2});
  run_for_s(1);
  EXPECT_FALSE(cluster_.view(1).yet_to_join()) << "nobody else can be meant";
  EXPECT_TRUE(cluster_.view(2).yet_to_join());
  run_for_s(40);
  EXPECT_TRUE(cluster_.view(2).yet_to_join());
  cluster_.bootstrap(2);
  run_for_s(1);
  EXPECT_FALSE(cluster_.view(2).yet_to_join());
  cluster_.node(2).host.data = true;
  start({3});
  run_for_s(40);
  EXPECT_EQ(cluster_.view(3).members().size(), 2U) << cluster_.log();
}

TEST_P(ClusterControlTest, ARestartBeginsWithTheFile) {
  join(3);
  const uint64_t digest = cluster_.view(1).ring_digest();
  for (unsigned node = 1; node <= 3; ++node) cluster_.stop(node);
  start({3});
  EXPECT_EQ(cluster_.view(3).members().size(), 3U);
  EXPECT_EQ(cluster_.view(3).ring_digest(), digest);
  start({1, 2});
  run_for_s(20);
  EXPECT_TRUE(cluster_.agree(3)) << cluster_.log();
}

TEST_P(ClusterControlTest, ANewLifesChangesReachTheOthers) {
  join(3);
  cluster_.stop(2);
  cluster_.node(2).settings.epoch = 7;
  cluster_.node(2).settings.zone = "elsewhere";
  cluster_.node(2).settings.weight = 2;
  start({2});
  run_for_s(20);
  EXPECT_TRUE(cluster_.agree(3)) << cluster_.log();
  EXPECT_EQ(record(2, 1).epoch, 7U);
  EXPECT_EQ(placed(2, 3).zone, "elsewhere");
  EXPECT_GT(placed(2, 3).tokens.size(), placed(1, 3).tokens.size()) << "in proportion to weight";
}

// As after installations on machines of different size.
TEST_P(ClusterControlTest, WhoHasAnotherNumberOfShardsIsRefused) {
  start({1});
  cluster_.node(2).settings.shards = 4;
  start({2});
  cluster_.meet(1, 2);
  run_for_s(20);
  EXPECT_TRUE(cluster_.view(1).alone());
  EXPECT_TRUE(cluster_.view(2).alone());
  EXPECT_THAT(cluster_.log(), HasSubstr("all nodes must have the same number"));
}

TEST_P(ClusterControlTest, AMemberThatComesBackWithOtherShardsIsDown) {
  join(3);
  cluster_.stop(2);
  cluster_.node(2).settings.shards = 4;
  start({2});
  run_for_s(30);
  EXPECT_EQ(cluster_.seen(1, 2), Liveness::dead);
  EXPECT_EQ(cluster_.seen(3, 2), Liveness::dead);
  cluster_.stop(2);
  cluster_.node(2).settings.shards = 1;
  start({2});
  run_for_s(20);
  EXPECT_TRUE(cluster_.agree(3)) << cluster_.log();
}

// A container that was made anew, on the volume of the old one.
TEST_P(ClusterControlTest, ANodeIsFoundWhereItsNewLifeIs) {
  join(3);
  cluster_.stop(2);
  run_for_s(5);
  cluster_.node(2).place = 22;
  start({2});
  run_for_s(20);
  EXPECT_TRUE(cluster_.agree(3)) << cluster_.log();
  EXPECT_EQ(record(2, 1).address.ip, sim::SimNetwork::ip(22));
}

TEST_P(ClusterControlTest, NodesThatChangePlacesFindEachOther) {
  join(3);
  for (const unsigned node : {1U, 2U, 3U}) cluster_.stop(node);
  run_for_s(2);
  cluster_.node(1).place = 2;
  cluster_.node(2).place = 1;
  start({1, 2, 3});
  run_for_s(60);
  EXPECT_TRUE(cluster_.agree(3)) << cluster_.log();
  EXPECT_EQ(record(2, 3).address.ip, sim::SimNetwork::ip(1));
}

TEST_P(ClusterControlTest, SlotsDoNotMoveForAnotherMachine) {
  join(5);
  const uint64_t digest = cluster_.view(1).ring_digest();
  cluster_.stop(2);
  cluster_.node(2).settings.machine = "another";
  cluster_.node(2).settings.epoch = 9;
  start({2});
  run_for_s(20);
  EXPECT_TRUE(cluster_.agree(5)) << cluster_.log();
  EXPECT_EQ(cluster_.view(1).ring_digest(), digest);
  EXPECT_EQ(record(2, 1).epoch, 9U);
}

TEST_P(ClusterControlTest, ANodeWithAnotherWeightAndZoneMovesInStages) {
  join(5);
  const size_t tokens = placed(2, 1).tokens.size();
  cluster_.stop(2);
  cluster_.node(2).settings.zone = "elsewhere";
  cluster_.node(2).settings.weight = 4;
  cluster_.transfers = false;
  start({2});
  run_for_s(35);
  EXPECT_TRUE(cluster_.view(1).is_moving());
  EXPECT_EQ(placed(2, 1).weight, 1U) << "it has slots to hand over";
  // It goes on after a crash.
  cluster_.stop(2);
  cluster_.transfers = true;
  start({2});
  run_for_s(30);
  ASSERT_TRUE(cluster_.agree(5)) << cluster_.log();
  EXPECT_EQ(status(2, 1), cluster::MemberStatus::normal);
  EXPECT_EQ(placed(2, 1).weight, 4U);
  EXPECT_EQ(placed(2, 1).zone, "elsewhere");
  EXPECT_GT(placed(2, 1).tokens.size(), tokens);
  EXPECT_FALSE(cluster_.view(1).is_moving());
}

TEST_P(ClusterControlTest, AMoveEndsThoughADeadNodeIsRemovedMeanwhile) {
  join(5);
  cluster_.stop(2);
  cluster_.node(2).settings.weight = 4;
  cluster_.transfers = false;
  start({2});
  run_for_s(35);
  EXPECT_TRUE(cluster_.view(1).is_moving());
  cluster_.stop(3);
  run_for_s(30);
  cluster_.forget(1, 3);
  cluster_.transfers = true;
  run_for_s(60);
  EXPECT_EQ(status(2, 1), cluster::MemberStatus::normal);
  EXPECT_EQ(placed(2, 1).weight, 4U);
}

TEST_P(ClusterControlTest, AllNodesMoveOneAfterTheOther) {
  join(5);
  const std::vector<unsigned> all = {1, 2, 3, 4, 5};
  for (const unsigned node : all) cluster_.stop(node);
  for (const unsigned node : all) cluster_.node(node).settings.zone = "z" + std::to_string(node);
  start({1, 2, 3, 4, 5});
  run_for_s(30);
  ASSERT_TRUE(cluster_.agree(5)) << cluster_.log();
  for (const unsigned node : all) {
    EXPECT_EQ(placed(node, 1).zone, "z" + std::to_string(node));
    EXPECT_EQ(status(node, 1), cluster::MemberStatus::normal);
  }
}

TEST_P(ClusterControlTest, WhoDiesAndComesBackIsSeen) {
  join(4);
  const auto* const ring = &cluster_.view(1).ring();
  cluster_.stop(3);
  run_for_s(30);
  for (const unsigned node : {1U, 2U, 4U}) {
    EXPECT_EQ(cluster_.seen(node, 3), Liveness::dead) << node;
    EXPECT_EQ(cluster_.view(node).members().size(), 4U);
  }
  EXPECT_EQ(&cluster_.view(1).ring(), ring) << "liveness never changes placement";
  const ClusterView& view = cluster_.view(1);
  for (uint16_t slot = 0; slot < object::kSlots; ++slot) {
    ASSERT_NE(view.member(view.leader(slot)).id, control_id(3));
  }
  start({3});
  run_for_s(15);
  EXPECT_TRUE(cluster_.agree(4)) << cluster_.log();
}

// With two nodes no third one can say that a probe was merely lost.
TEST_P(ClusterControlTest, OneOfTwoThatWasAwayForAMomentIsNotSuspectedAgain) {
  join(2);
  cluster_.stop(2);
  run_for_s(2);
  cluster_.start(2);
  run_for_s(10);
  for (int tenths = 0; tenths < 200; ++tenths) {
    cluster_.world.run_for(kSecond / 10);
    ASSERT_EQ(cluster_.seen(1, 2), Liveness::alive) << tenths;
    ASSERT_EQ(cluster_.seen(2, 1), Liveness::alive) << tenths;
  }
}

TEST_P(ClusterControlTest, OthersLeadTheSlotsOfANodeThatStepsDown) {
  join(3);
  cluster_.node(2).loop->post([this] { cluster_.node(2).control->step_down(); });
  cluster_.world.run_for(kSecond / 20);
  for (const unsigned node : {1U, 2U, 3U}) {
    const cluster::ClusterView& view = cluster_.view(node);
    const auto stopping = view.find(control_id(2));
    for (uint16_t slot = 0; slot < object::kSlots; ++slot) {
      ASSERT_NE(view.leader(slot), stopping) << node;
    }
  }
}

TEST_P(ClusterControlTest, ANodeThatStartsAgainCountsAtOnceAndLeadsWhenItHasCaughtUp) {
  join(3);
  const auto slots_of_two = [this](unsigned node) {
    const cluster::ClusterView& view = cluster_.view(node);
    unsigned slots = 0;
    for (uint16_t slot = 0; slot < object::kSlots; ++slot) {
      slots += view.leader(slot) == view.find(control_id(2)) ? 1 : 0;
    }
    return slots;
  };
  const unsigned before = slots_of_two(1);
  cluster_.stop(2);
  cluster_.world.run_for(30 * kSecond);
  cluster_.catch_up_at_once = false;
  cluster_.start(2);
  cluster_.world.run_for(3 * kSecond);
  for (const unsigned node : {1U, 2U, 3U}) {
    EXPECT_EQ(cluster_.seen(node, 2), Liveness::returning) << node;
    EXPECT_EQ(cluster_.view(node).healthy_replicas(0), 3U) << node;
    EXPECT_EQ(slots_of_two(node), 0U) << node;
  }
  cluster_.catch_up(2);
  cluster_.world.run_for(kSecond / 20);
  for (const unsigned node : {1U, 2U, 3U}) EXPECT_EQ(slots_of_two(node), before) << node;
}

TEST_P(ClusterControlTest, ALongRecoverySuspectsNoMember) {
  join(3);
  cluster_.stop(2);
  cluster_.node(2).host.on_view = [this] { EXPECT_EQ(cluster_.view(2).healthy_members(), 3U); };
  cluster_.network.part({2}, {1, 3});
  cluster_.start(2, 3 * kSecond);
  cluster_.world.run_for(kSecond / 100);
  EXPECT_NE(cluster_.node(2).host.view, nullptr);
}

TEST_P(ClusterControlTest, AnotherClustersNodeIsRefusedWithTheReason) {
  cluster_.node(2).settings.cluster_name = "other";
  cluster_.node(3).settings.secret = "wrong";
  start({1, 2, 3});
  cluster_.meet(1, 2);
  cluster_.meet(1, 3);
  run_for_s(20);
  for (unsigned node = 1; node <= 3; ++node) EXPECT_TRUE(cluster_.view(node).alone());
  EXPECT_THAT(cluster_.log(), HasSubstr("CLUSTER MEET 10.0.0.2:16379 failed: refused"));
  EXPECT_THAT(cluster_.log(), HasSubstr("the other side belongs to cluster 'test', this one to "
                                        "'other'"));
  EXPECT_THAT(cluster_.log(), HasSubstr("CLUSTER MEET 10.0.0.3:16379 failed: refused"));
  EXPECT_THAT(cluster_.log(), HasSubstr("the cluster's secret differs between the two sides"));
  EXPECT_THAT(cluster_.log(), HasSubstr("Connection from 10.0.0.1:")) << "the refusing side, too";
}

// An open cluster has nothing to prove; a password that it gets later protects it at once.
TEST_P(ClusterControlTest, MembersMustProveWhatTheyKnowAsSoonAsThereIsAPassword) {
  for (unsigned node = 1; node <= 2; ++node) cluster_.node(node).settings.secret = "";
  start({1, 2});
  cluster_.meet(1, 2);
  run_for_s(5);
  EXPECT_FALSE(cluster_.node(1).control->proof().guards());
  for (unsigned node = 1; node <= 2; ++node) cluster_.node(node).host.password = "secret";
  ClusterControl& control = *cluster_.node(1).control;
  cluster_.node(1).loop->post([&control] { control.update_peer_credentials(); });
  run_for_s(5);
  for (unsigned node = 1; node <= 2; ++node) {
    EXPECT_TRUE(cluster_.node(node).control->proof().guards()) << node;
  }
}

TEST_P(ClusterControlTest, MeetingItselfOrNobodyIsLogged) {
  start({1});
  cluster_.meet(1, 1);
  cluster_.meet(1, 77);
  run_for_s(30);
  EXPECT_TRUE(cluster_.view(1).alone());
  EXPECT_THAT(cluster_.log(), HasSubstr("CLUSTER MEET 10.0.0.1:16379: that is this node itself"));
  EXPECT_THAT(cluster_.log(), HasSubstr("CLUSTER MEET 10.0.0.77:16379 failed: "));
}

TEST_P(ClusterControlTest, MeetingOneThatStartsSoonWorks) {
  start({1});
  cluster_.meet(1, 2);
  run_for_s(5);
  start({2});
  run_for_s(8);
  EXPECT_TRUE(cluster_.agree(2)) << cluster_.log();
}

// ---- what must be equal everywhere

TEST_P(ClusterControlTest, ANodeWithoutDataTakesOverTheKey) {
  for (const bool first_has_data : {true, false}) {
    const unsigned one = first_has_data ? 1 : 3, two = one + 1;
    cluster_.node(first_has_data ? one : two).host.data = true;
    start({one, two});
    cluster_.meet(one, two);
    run_for_s(5);
    const uint64_t wanted = 1000 + (first_has_data ? one : two);
    EXPECT_EQ(cluster_.node(one).host.cluster_key, wanted) << cluster_.log();
    EXPECT_EQ(cluster_.node(two).host.cluster_key, wanted) << cluster_.log();
  }
}

TEST_P(ClusterControlTest, ALaterOneTakesOverTheKeyToo) {
  join(2);
  const uint64_t key = cluster_.node(1).host.cluster_key;
  start({3});
  cluster_.meet(2, 3);
  run_for_s(5);
  EXPECT_EQ(cluster_.node(3).host.cluster_key, key) << cluster_.log();
}

TEST_P(ClusterControlTest, TwoThatHoldDataOfTheirOwnRefuse) {
  for (const unsigned node : {1U, 2U}) cluster_.node(node).host.data = true;
  start({1, 2});
  cluster_.meet(1, 2);
  run_for_s(10);
  EXPECT_TRUE(cluster_.view(1).alone());
  EXPECT_TRUE(cluster_.view(2).alone());
  EXPECT_THAT(cluster_.log(),
              HasSubstr("each of its own: only a node that never held data can join"));
}

TEST_P(ClusterControlTest, WhoCannotTakeOverTheSeedLeaves) {
  cluster_.node(2).host.adopts = false;
  join(1);
  cluster_.node(1).host.data = true;
  start({2});
  cluster_.meet(1, 2);
  run_for_s(15);
  EXPECT_TRUE(cluster_.view(1).alone()) << cluster_.log();
  EXPECT_TRUE(cluster_.view(2).alone()) << cluster_.log();
  EXPECT_THAT(cluster_.log(), HasSubstr("it holds data of another cluster"));
  EXPECT_EQ(cluster_.node(2).host.cluster_key, 1002U);
}

TEST_P(ClusterControlTest, TheClustersQuorumsAreWhatTheFirstNodeWasConfiguredTo) {
  for (unsigned node = 1; node <= 3; ++node) cluster_.node(node).settings.quorum = {5, 1, 4};
  join(3);
  cluster_.node(9).settings.quorum = {7, 7, 7};
  start({9});
  cluster_.meet(9, 3);
  run_for_s(10);
  for (const unsigned node : {1U, 9U}) {
    EXPECT_EQ(cluster_.view(node).configured(), (cluster::Quorum{5, 1, 4})) << node;
  }
  EXPECT_EQ(cluster_.view(9).quorum(), (cluster::Quorum{4, 1, 4}));
}

// ---- limits

TEST_P(ClusterControlTest, ADamagedFileStopsTheStart) {
  join(1);
  cluster_.stop(1);
  ControlCluster::Node& node = cluster_.node(1);
  ASSERT_TRUE(runtime::replace_file(*node.files, "/data/members", "quorate-members, or not"));
  auto made = ClusterControl::make(
      {*node.loop, *node.connector, *node.random, *node.files, *node.disk, node.host},
      node.settings);
  ASSERT_FALSE(made);
  EXPECT_THAT(made.error().message, HasSubstr("/data/members: "));
}

TEST_P(ClusterControlTest, ATurnPublishesOnceAtMost) {
  join(1);
  const unsigned views = cluster_.node(1).host.views;
  run_for_s(60);
  EXPECT_EQ(cluster_.node(1).host.views, views) << "nothing changed";
}

TEST_P(ClusterControlTest, OneThatMeetsManyAtOnceJoinsThemAll) {
  start({1, 2, 3, 4, 5});
  for (unsigned other = 1; other <= 4; ++other) cluster_.meet(5, other);
  run_for_s(20);
  EXPECT_TRUE(cluster_.agree(5)) << cluster_.log();
}

TEST_P(ClusterControlTest, AMemberThatRestartsComesBack) {
  join(3);
  cluster_.stop(2);
  run_for_s(5);
  start({2});
  run_for_s(10);
  EXPECT_TRUE(cluster_.agree(3)) << cluster_.log();
}

}  // namespace
}  // namespace quorate::server
