// What is the whole cluster's and changed at any node: functions, databases.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "quorate/membership/cluster_control.h"

#include "server/control_cluster.h"

namespace quorate::server {
namespace {

using testing::HasSubstr;

class ClusterSettingsTest : public ClusterControlTest {};

INSTANTIATE_TEST_SUITE_P(Seeds, ClusterSettingsTest, ControlCluster::seeds());

redis::SettingsChange with(const cluster::SharedTexts& libraries) {
  return [libraries](const cluster::MemberList& members) {
    return text_settings(members, cluster::TextKind::function_library, libraries);
  };
}

TEST_P(ClusterSettingsTest, FunctionsAreTheClustersAndStayWithWhoLeaves) {
  const cluster::SharedTexts libraries{{"l", "code"}};
  start({1, 2, 3});
  cluster_.meet(1, 2);
  run_for_s(5);
  bool done = false;
  cluster_.node(1).loop->post([&] {
    cluster_.node(1).control->change_settings(with(libraries), [&](const runtime::Status&) {
      done = true;
      EXPECT_EQ(*cluster_.view(1).function_libraries(), libraries);
    });
  });
  run_for_s(2);
  EXPECT_TRUE(done);
  cluster_.meet(3, 2);
  run_for_s(5);
  cluster_.forget(1, 2);
  run_for_s(5);
  cluster_.stop(2);
  start({2});
  run_for_s(1);
  EXPECT_TRUE(cluster_.view(2).alone()) << cluster_.log();
  for (const unsigned node : {1U, 2U, 3U}) {
    EXPECT_EQ(*cluster_.view(node).function_libraries(), libraries);
  }
}

TEST_P(ClusterSettingsTest, FunctionsAreDataOfTheirOwn) {
  start({1, 2});
  for (const unsigned node : {1U, 2U}) {
    cluster_.node(node).loop->post([control = cluster_.node(node).control.get()] {
      control->change_settings(with({{"l", "code"}}), [](const runtime::Status&) {});
    });
  }
  run_for_s(1);
  cluster_.meet(1, 2);
  run_for_s(10);
  EXPECT_TRUE(cluster_.view(1).alone());
  EXPECT_THAT(cluster_.log(), HasSubstr("only a node that never held data can join"));
}

redis::SettingsChange swap_databases(int one, int other) {
  return [=](const cluster::MemberList& members) {
    auto databases = cluster::DatabaseMap::of(members);
    databases.swap(one, other);
    return std::vector{databases.setting(members)};
  };
}

TEST_P(ClusterSettingsTest, WhoMeetsANodeSeesItsDatabasesAsThatShowsThem) {
  start({1, 2, 3});
  cluster_.node(2).loop->post([&] {
    cluster_.node(2).control->change_settings(
        swap_databases(0, 3), [](const runtime::Status& status) { EXPECT_TRUE(status); });
  });
  run_for_s(1);
  cluster_.stop(2);
  start({2});
  cluster_.meet(1, 2);
  run_for_s(5);
  cluster_.meet(3, 1);
  run_for_s(5);
  ASSERT_TRUE(cluster_.agree(3)) << cluster_.log();
  for (const unsigned node : {1U, 2U, 3U}) {
    EXPECT_EQ(cluster_.view(node).databases().stored(0), 3);
  }
}

TEST_P(ClusterSettingsTest, ASettingThatTheDiskRefusesIsNotChanged) {
  start({1});
  std::optional<runtime::Status> answer;
  cluster_.node(1).loop->post([&] {
    cluster_.node(1).files->set_capacity(0);
    cluster_.node(1).control->change_settings(
        swap_databases(0, 3), [&](runtime::Status status) { answer = std::move(status); });
  });
  run_for_s(5);
  ASSERT_TRUE(answer);
  EXPECT_FALSE(*answer);
  EXPECT_EQ(cluster_.view(1).databases(), cluster::DatabaseMap());
}

TEST_P(ClusterSettingsTest, ChangesFollowEachOtherHoweverSlowTheDiskIs) {
  join(3);
  cluster_.node(1).disk->set_duration({500'000, 2'000'000});
  int answers = 0;
  cluster_.node(1).loop->post([&] {
    for (const int other : {3, 5}) {
      cluster_.node(1).control->change_settings(
          swap_databases(0, other),
          [&](const runtime::Status& status) { answers += status ? 1 : 0; });
    }
  });
  run_for_s(12);
  EXPECT_EQ(answers, 2);
  ASSERT_TRUE(cluster_.agree(3)) << cluster_.log();
  EXPECT_EQ(cluster_.view(2).databases().stored(0), 5);
  EXPECT_EQ(cluster_.view(2).databases().stored(3), 0);
  EXPECT_EQ(cluster_.view(2).databases().stored(5), 3);
}

}  // namespace
}  // namespace quorate::server
