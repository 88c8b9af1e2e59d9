// Nodes that are removed from their cluster, or never came in.
#include <cerrno>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "quorate/membership/cluster_control.h"

#include "server/control_cluster.h"

namespace quorate::server {
namespace {

using testing::HasSubstr;

class ClusterPartingTest : public ClusterControlTest {};

INSTANTIATE_TEST_SUITE_P(Seeds, ClusterPartingTest, ControlCluster::seeds());

TEST_P(ClusterPartingTest, WhoIsForgottenIsAloneAndTheOthersGoOn) {
  join(3);
  cluster_.forget(1, 3);
  run_for_s(15);
  EXPECT_EQ(cluster_.seen(1, 3), std::nullopt);
  EXPECT_EQ(cluster_.seen(2, 3), std::nullopt);
  EXPECT_EQ(cluster_.view(1).members().size(), 2U);
  EXPECT_TRUE(cluster_.view(3).alone()) << cluster_.log();
  EXPECT_THAT(cluster_.log(), HasSubstr("This node was removed from its cluster"));
  run_for_s(120);
  EXPECT_TRUE(cluster_.view(3).alone()) << "nothing but a meeting brings it back";
  cluster_.stop(3);
  start({3});
  run_for_s(10);
  EXPECT_TRUE(cluster_.view(3).alone());
  cluster_.meet(3, 2);
  run_for_s(10);
  EXPECT_TRUE(cluster_.agree(3)) << cluster_.log();
}

// It may have keys that the others have removed since, and no longer know of.
TEST_P(ClusterPartingTest, WhoWasForgottenDoesNotComeBackWithItsData) {
  join(3);
  for (unsigned node = 1; node <= 3; ++node) cluster_.node(node).host.data = true;
  run_for_s(1);
  cluster_.forget(1, 3);
  run_for_s(15);
  ASSERT_TRUE(cluster_.view(3).alone()) << cluster_.log();
  cluster_.meet(3, 2);
  run_for_s(15);
  EXPECT_TRUE(cluster_.view(3).alone());
  EXPECT_EQ(cluster_.view(1).members().size(), 2U);
  EXPECT_THAT(cluster_.log(), HasSubstr("both sides hold data"));
}

// Its clients look for the cluster: what it has is old, and what they wrote to it would be lost.
TEST_P(ClusterPartingTest, WhoWasForgottenServesNobodyWhileItHasSeeds) {
  cluster_.node(3).settings.seeds = {{"10.0.0.1", kPeerPort}};
  join(3);
  for (unsigned node = 1; node <= 3; ++node) cluster_.node(node).host.data = true;
  run_for_s(1);
  EXPECT_FALSE(cluster_.view(3).yet_to_join());
  cluster_.forget(1, 3);
  run_for_s(15);
  ASSERT_TRUE(cluster_.view(3).alone()) << cluster_.log();
  EXPECT_TRUE(cluster_.view(3).yet_to_join());
  cluster_.stop(3);
  start({3});
  run_for_s(60);
  EXPECT_TRUE(cluster_.view(3).yet_to_join());
  cluster_.stop(3);
  cluster_.node(3).settings.seeds.clear();
  start({3});
  run_for_s(60);
  EXPECT_TRUE(cluster_.view(3).alone());
  EXPECT_FALSE(cluster_.view(3).yet_to_join());
}

// The node has saved its new cluster key, but not the record of its removal.
TEST_P(ClusterPartingTest, ANodeThatCrashesAsItLearnsOfItsRemovalServesNobody) {
  cluster_.node(3).settings.seeds = {{"10.0.0.1", kPeerPort}};
  join(3);
  for (unsigned node = 1; node <= 3; ++node) cluster_.node(node).host.data = true;
  run_for_s(1);
  cluster_.node(3).files->fail_next(sim::FileOperation::write, ENOSPC, UINT32_MAX, 0, "members");
  cluster_.stop(3);
  cluster_.forget(1, 3);
  run_for_s(15);
  start({3});
  run_for_s(15);
  ASSERT_TRUE(cluster_.view(3).alone()) << cluster_.log();
  cluster_.stop(3);
  cluster_.node(3).files->heal();
  start({3});
  run_for_s(15);
  EXPECT_TRUE(cluster_.view(3).yet_to_join()) << cluster_.log();
}

// The two would serve outdated keys beside the cluster.
TEST_P(ClusterPartingTest, ANewNodeDoesNotJoinAForgottenOneAmongItsSeeds) {
  join(3);
  for (unsigned node = 1; node <= 3; ++node) cluster_.node(node).host.data = true;
  run_for_s(1);
  cluster_.forget(1, 3);
  run_for_s(15);
  cluster_.node(4).settings.seeds = {{"10.0.0.3", kPeerPort}, {"10.0.0.1", kPeerPort}};
  cluster_.network.part({4}, {1, 2});
  start({4});
  run_for_s(10);
  EXPECT_TRUE(cluster_.view(3).yet_to_join());
  EXPECT_TRUE(cluster_.view(4).yet_to_join());
  cluster_.network.heal();
  run_for_s(20);
  EXPECT_EQ(status(4, 4), cluster::MemberStatus::normal);
  EXPECT_EQ(cluster_.view(4).members().size(), 3U) << cluster_.log();
}

// Clients that still know it must notice.
TEST_P(ClusterPartingTest, WhoWasForgottenServesNobodyUntilItIsStartedAgain) {
  join(3);
  for (unsigned node = 1; node <= 3; ++node) cluster_.node(node).host.data = true;
  run_for_s(1);
  cluster_.forget(1, 3);
  run_for_s(60);
  ASSERT_TRUE(cluster_.view(3).alone()) << cluster_.log();
  EXPECT_TRUE(cluster_.view(3).yet_to_join());
  cluster_.stop(3);
  start({3});
  run_for_s(60);
  EXPECT_TRUE(cluster_.view(3).alone()) << cluster_.log();
  EXPECT_FALSE(cluster_.view(3).yet_to_join());
}

TEST_P(ClusterPartingTest, WhoWasForgottenAndCameBackKnowsWhenItIsAlone) {
  join(2);
  cluster_.forget(1, 2);
  run_for_s(5);
  cluster_.meet(1, 2);
  run_for_s(10);
  ASSERT_TRUE(cluster_.agree(2)) << cluster_.log();
  cluster_.node(2).host.data = true;
  run_for_s(1);
  cluster_.forget(2, 1);
  run_for_s(5);
  ASSERT_TRUE(cluster_.view(2).alone()) << cluster_.log();
  cluster_.stop(1);
  cluster_.stop(2);
  start({2});
  run_for_s(5);
  EXPECT_TRUE(cluster_.view(2).alone()) << cluster_.log();
  EXPECT_FALSE(cluster_.view(2).yet_to_join());
}

// Two members of which one is dead could not write.
TEST_P(ClusterPartingTest, WhoCannotBeReachedDoesNotJoinANodeThatIsAlone) {
  cluster_.node(2).settings.address.ip = "10.9.9.9";
  start({1, 2});
  cluster_.node(1).host.data = true;
  run_for_s(1);
  cluster_.meet(2, 1);
  run_for_s(60);
  EXPECT_TRUE(cluster_.view(1).alone());
  EXPECT_TRUE(cluster_.view(2).alone());
}

TEST_P(ClusterPartingTest, WhoWasForgottenWhileAwayLearnsOfIt) {
  join(3);
  cluster_.stop(3);
  cluster_.forget(2, 3);
  run_for_s(30);
  start({3});
  run_for_s(30);
  EXPECT_TRUE(cluster_.view(3).alone()) << cluster_.log();
  EXPECT_EQ(cluster_.view(1).members().size(), 2U);
  cluster_.meet(1, 3);
  run_for_s(10);
  EXPECT_TRUE(cluster_.agree(3)) << cluster_.log();
}

// Each unclean start takes a new epoch, and a new version of the record with it.
TEST_P(ClusterPartingTest, WhoWasForgottenWhileAwayCannotOutdoThatByStarting) {
  join(3);
  cluster_.stop(3);
  cluster_.forget(2, 3);
  run_for_s(30);
  cluster_.network.part({3}, {1, 2});
  for (uint32_t epoch = 2; epoch < 7; ++epoch) {
    cluster_.node(3).settings.epoch = epoch;
    start({3});
    run_for_s(2);
    cluster_.stop(3);
  }
  cluster_.network.heal();
  start({3});
  run_for_s(30);
  EXPECT_TRUE(cluster_.view(3).alone()) << cluster_.log();
  EXPECT_EQ(cluster_.view(1).members().size(), 2U);
  cluster_.meet(1, 3);
  run_for_s(10);
  EXPECT_TRUE(cluster_.agree(3)) << cluster_.log();
}

// Five nodes with a password and no cluster-secret. The third is down.
class FormerMemberTest : public ClusterControlTest {
 protected:
  void SetUp() override {
    for (unsigned node = 1; node <= 5; ++node) {
      cluster_.node(node).settings.secret.clear();
      cluster_.node(node).host.password = "old";
    }
    join(5);
    cluster_.stop(3);
    run_for_s(15);
  }
  void forget_and_set_a_user() {
    cluster_.forget(1, 3);
    run_for_s(15);
    EXPECT_TRUE(cluster_.run(1, [](ClusterControl& control, redis::SettingsChanged done) {
      control.change_settings(
          [](const cluster::MemberList& members) {
            return text_settings(members, cluster::TextKind::user, {{"later", "on"}});
          },
          std::move(done));
    }));
  }
  void change_password() {
    for (const unsigned node : {1U, 2U, 4U, 5U}) cluster_.node(node).host.password = "new";
  }
  bool learns_of_user(unsigned node) {
    start({node});
    run_for_s(30);
    return cluster_.view(node).users()->contains("later");
  }
};

INSTANTIATE_TEST_SUITE_P(Seeds, FormerMemberTest, ControlCluster::seeds());

TEST_P(FormerMemberTest, LearnsOnlyOfItsRemoval) {
  forget_and_set_a_user();
  EXPECT_FALSE(learns_of_user(3));
  EXPECT_TRUE(cluster_.view(3).alone()) << cluster_.log();
}

TEST_P(FormerMemberTest, ItsKeyAdmitsNoNodeOnceThePasswordHasChanged) {
  forget_and_set_a_user();
  change_password();
  ControlCluster::Node& copy = cluster_.node(6);
  copy.settings.secret.clear();
  copy.settings.seeds = {{"10.0.0.1", kPeerPort}};
  copy.host.password = "old";
  copy.host.cluster_key = cluster_.node(3).host.cluster_key;
  EXPECT_FALSE(learns_of_user(6));
  EXPECT_FALSE(learns_of_user(3));
  EXPECT_EQ(cluster_.view(3).healthy_members(), 1U);
}

TEST_P(FormerMemberTest, AMemberThatHasMissedTheRemovalReturnsByThePassword) {
  cluster_.stop(5);
  forget_and_set_a_user();
  EXPECT_TRUE(learns_of_user(5));
}

TEST_P(FormerMemberTest, AMemberThatHasMissedOnlyTheNewPasswordReturnsByItsKey) {
  forget_and_set_a_user();
  run_for_s(5);
  cluster_.stop(5);
  change_password();
  cluster_.node(5).host.password = "old";
  start({5});
  run_for_s(30);
  EXPECT_TRUE(cluster_.agree(4)) << cluster_.log();
}

TEST_P(ClusterPartingTest, ForgettingAnswersAsRedis) {
  join(2);
  const auto reply_to = [this](const std::string& name) {
    const runtime::Status status =
        cluster_.run(1, [&](ClusterControl& control, redis::SettingsChanged done) {
          control.forget({name}, false, std::move(done));
        });
    return status ? "OK" : status.error().message;
  };
  EXPECT_EQ(reply_to("nobody"), "Unknown node nobody");
  const std::string stranger(40, '9');
  EXPECT_EQ(reply_to(stranger), "Unknown node " + stranger);
  EXPECT_EQ(reply_to(object::node_id_text(control_id(1))),
            "I tried hard but I can't forget myself...");
  cluster_.forget(1, 2);
  EXPECT_EQ(reply_to(object::node_id_text(control_id(2))), "OK") << "it is forgotten already";
}

}  // namespace
}  // namespace quorate::server
