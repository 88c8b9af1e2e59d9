// The members agree on each configuration, and need only a majority for that.
#include <cerrno>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <map>
#include <string>

#include "server/control_cluster.h"
#include "simulator/mutated_run.h"

namespace quorate::server {
namespace {

using cluster::Configuration;
using cluster::MemberStatus;
using runtime::ErrorCode;

class ReconfigurationTest : public ClusterControlTest {
 protected:
  runtime::Status change_quorum(unsigned node, cluster::Quorum quorum) {
    return cluster_.run(node, [quorum](ClusterControl& control, redis::SettingsChanged done) {
      control.change_quorum(quorum, std::move(done));
    });
  }
  // Fails the test if any two nodes ever use different configurations of one version.
  void watch_versions(unsigned nodes) {
    for (unsigned node = 1; node <= nodes; ++node) {
      cluster_.node(node).host.on_view = [this, node] {
        const Configuration& used = cluster_.view(node).configuration();
        if (!used.is_chosen()) return;
        EXPECT_EQ(versions_.try_emplace(used.version(), used).first->second, used) << node;
      };
    }
  }
  std::string promises_of(unsigned node) {
    return cluster_.node(node).files->contents("/data/promises").value_or("");
  }
  void restore(unsigned node, const std::string& promises) {
    cluster_.stop(node);
    ControlCluster::Node& restored = cluster_.node(node);
    restored.files->put("/data/promises", promises);
    restored.settings.epochs = {1};
    restored.settings.epoch = 3;
    start({node});
  }

  std::map<uint64_t, Configuration> versions_;
};

INSTANTIATE_TEST_SUITE_P(Seeds, ReconfigurationTest, ControlCluster::seeds());

TEST_P(ReconfigurationTest, ADeadMinorityBlocksNoJoin) {
  join(3);
  cluster_.stop(1);
  start({4});
  cluster_.meet(4, 2);
  run_for_s(15);
  EXPECT_EQ(status(4, 2), MemberStatus::normal) << cluster_.log();
  start({1});
  run_for_s(10);
  EXPECT_TRUE(cluster_.agree(4)) << cluster_.log();
}

TEST_P(ReconfigurationTest, AMinorityChangesNothingWithoutForce) {
  join(3);
  const Configuration before = cluster_.view(1).configuration();
  start({4});
  cluster_.network.part({1, 4}, {2, 3});
  cluster_.meet(4, 1);
  EXPECT_EQ(cluster_.forget(1, std::vector{2U}).error().code, ErrorCode::no_quorum);
  ASSERT_FALSE(cluster_.forget(1, {2, 3}));
  EXPECT_EQ(change_quorum(1, {1, 1, 1}).error().code, ErrorCode::no_quorum);
  EXPECT_EQ(cluster_.forget(1, {2}, true).error().code, ErrorCode::no_quorum) << "node 3 is away";
  run_for_s(30);
  EXPECT_EQ(cluster_.view(1).configuration(), before);
  EXPECT_TRUE(cluster_.forget(1, {2, 3}, true));
  run_for_s(10);
  EXPECT_EQ(cluster_.view(1).ring().members().size(), 2U) << cluster_.log();
  EXPECT_EQ(status(4, 1), MemberStatus::normal);
}

TEST_P(ReconfigurationTest, AMoveWaitsUntilEachOfItsGroupsHasAMajority) {
  join(3);
  cluster_.stop(3);
  run_for_s(15);
  ControlCluster::Node& leaving = cluster_.node(2);
  leaving.loop->post([&leaving] { EXPECT_TRUE(leaving.control->leave()); });
  run_for_s(30);
  EXPECT_EQ(cluster_.view(1).configuration().stage, Configuration::Stage::copying);
  start({3});
  run_for_s(15);
  EXPECT_TRUE(leaving.host.has_left) << cluster_.log();
}

TEST_P(ReconfigurationTest, ConcurrentRemovalsLeaveAMember) {
  join(3);
  cluster_.transfers = false;
  unsigned refusals = 0;
  for (unsigned node = 1; node <= 3; ++node) {
    cluster_.node(node).loop->post([&, node] {
      cluster_.node(node).control->forget(
          {object::node_id_text(control_id(node % 3 + 1))}, false, [&](const runtime::Status& of) {
            refusals += !of && of.error().message == "No member would remain" ? 1 : 0;
          });
    });
  }
  run_for_s(40);
  EXPECT_EQ(refusals, 1U) << cluster_.log();
  EXPECT_EQ(cluster_.view(1).configuration().other.members.size(), 1U);
}

TEST_P(ReconfigurationTest, TheQuorumChangesInAMove) {
  join(5);
  cluster_.transfers = false;
  EXPECT_TRUE(change_quorum(4, {5, 3, 3}));
  run_for_s(5);
  EXPECT_EQ(cluster_.view(2).quorum(), cluster::Quorum());
  cluster_.transfers = true;
  run_for_s(5);
  EXPECT_TRUE(cluster_.agree(5)) << cluster_.log();
  EXPECT_EQ(cluster_.view(2).quorum(), (cluster::Quorum{5, 3, 3}));
}

// Node 2 stores a user just before its shard has done its part. Node 1 is the planner.
TEST_P(ReconfigurationTest, AStageEndsOnlyWhenTheMembersHaveTheSameDefinitions) {
  join(3);
  cluster_.transfers = false;
  EXPECT_TRUE(change_quorum(1, {3, 1, 3}));
  run_for_s(2);
  const auto define = [](const cluster::MemberList& members) {
    return text_settings(members, cluster::TextKind::user, {{"ann", "on"}});
  };
  cluster_.node(1).host.on_view = [this] {
    if (cluster_.view(1).handing_over()) EXPECT_TRUE(cluster_.view(1).users()->contains("ann"));
  };
  EXPECT_TRUE(cluster_.run(2, [&](ClusterControl& control, redis::SettingsChanged done) {
    control.change_settings(define, std::move(done));
  }));
  cluster_.transfers = true;
  run_for_s(5);
  EXPECT_EQ(cluster_.view(1).quorum(), (cluster::Quorum{3, 1, 3}));
}

TEST_P(ReconfigurationTest, ANodeUsesOnlyAConfigurationThatItHasSaved) {
  join(3);
  const Configuration before = cluster_.view(3).configuration();
  cluster_.node(3).files->fail_next(sim::FileOperation::write, ENOSPC, UINT32_MAX, 0, "members");
  EXPECT_TRUE(change_quorum(1, {3, 1, 3}));
  run_for_s(5);
  EXPECT_EQ(cluster_.view(3).configuration(), before);
  cluster_.node(3).files->heal();
  run_for_s(15);
  EXPECT_EQ(cluster_.view(3).quorum(), (cluster::Quorum{3, 1, 3})) << cluster_.log();
}

TEST_P(ReconfigurationTest, RivalProposersChooseOneConfigurationPerNumber) {
  join(5);
  watch_versions(5);
  runtime::Random& random = cluster_.world.random();
  const auto any_node = [&random] { return 1 + static_cast<unsigned>(random.below(5)); };
  for (unsigned step = 0; step < 300; ++step) {
    const unsigned node = any_node(), other = any_node();
    const uint64_t kind = random.below(16);
    if (kind == 0) {
      cluster_.stop(node);
      cluster_.start(node);
    } else if (kind == 1 && node != other) {
      cluster_.network.part({node}, {other});
    } else if (kind == 2) {
      cluster_.network.heal();
    } else {
      const unsigned replicas = any_node();
      ClusterControl& control = *cluster_.node(node).control;
      cluster_.node(node).loop->post([&control, replicas] {
        control.change_quorum({replicas, 1, replicas}, [](const runtime::Status&) {});
      });
    }
    cluster_.world.run_for(random.below(2) * random.below(kSecond / 10) + random.below(500));
  }
  cluster_.network.heal();
  run_for_s(30);
  EXPECT_TRUE(cluster_.agree(5)) << cluster_.log();
  EXPECT_GT(versions_.size(), 20U);
}

TEST_P(ReconfigurationTest, ARestoredMemberCountsInNoMajorityUntilAllHaveVoted) {
  join(3);
  const std::string copy = promises_of(2);
  cluster_.stop(2);
  cluster_.node(2).settings.epoch = 2;
  start({2});
  run_for_s(5);
  EXPECT_EQ(cluster_.node(2).host.restores, 0U);
  cluster_.stop(1);
  restore(2, copy);
  run_for_s(15);
  EXPECT_EQ(cluster_.node(2).host.restores, 1U);
  EXPECT_FALSE(change_quorum(3, {3, 1, 3}));
  start({1});
  run_for_s(15);
  cluster_.stop(1);
  EXPECT_TRUE(change_quorum(3, {3, 1, 3})) << cluster_.log();
}

TEST_P(ReconfigurationTest, ACopyOfARunningMemberIsNoticedButACrashIsNot) {
  join(3);
  run_for_s(12);
  const std::string copy = promises_of(1);
  restore(2, promises_of(2));
  run_for_s(12);
  EXPECT_EQ(cluster_.node(2).host.restores, 0U);
  restore(1, copy);
  run_for_s(5);
  EXPECT_GE(cluster_.node(1).host.restores, 1U);
}

TEST_P(ReconfigurationTest, AClusterThatHoldsItsFormatAdmitsNoNode) {
  cluster_.node(1).settings.data_format = cluster::kLastReleaseFormat;
  cluster_.node(1).host.data = true;
  start({1, 2});
  cluster_.meet(GetParam() % 2 + 1, 2 - GetParam() % 2);
  run_for_s(10);
  EXPECT_TRUE(cluster_.view(1).alone() && cluster_.view(2).alone());
  EXPECT_THAT(cluster_.log(), testing::HasSubstr("without hold-data-format"));
  EXPECT_FALSE(change_quorum(1, {5, 3, 3}));
  EXPECT_FALSE(cluster_.view(1).configuration().is_chosen());
}

#ifdef QUORATE_MUTANTS
using runtime::Mutant;
using sim::expect_failure_with;

TEST(ConfigurationMutants, AnUnsavedConfigurationIsCaught) {
  expect_failure_with(Mutant::configuration_unsynced, "*.ANodeUsesOnlyAConfigurationThat*");
}
TEST(ConfigurationMutants, AChoiceWithoutAMajorityIsCaught) {
  expect_failure_with(Mutant::configuration_without_majority, "*.RivalProposersChooseOne*");
}
TEST(ConfigurationMutants, AMoveWithoutAMajorityIsCaught) {
  expect_failure_with(Mutant::move_without_majority, "*.AMoveWaitsUntilEachOfItsGroups*");
}
TEST(ConfigurationMutants, AnImpliedForceIsCaught) {
  expect_failure_with(Mutant::force_implied, "*.AMinorityChangesNothingWithoutForce*");
}
TEST(ConfigurationMutants, AFoundingWithoutTheSeedsIsCaught) {
  expect_failure_with(Mutant::founded_without_seeds, "*.AWipedNodeWaitsForItsSeeds*");
}
TEST(ConfigurationMutants, AnUnnoticedRestoreIsCaught) {
  expect_failure_with(Mutant::restore_unnoticed, "*.ARestoredMemberCountsInNoMajority*");
}
#endif

}  // namespace
}  // namespace quorate::server
