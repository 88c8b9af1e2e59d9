#include "quorate/membership/load_fence.h"

#include <gtest/gtest.h>
#include <map>
#include <memory>
#include <string>

#include "server/control_cluster.h"

namespace quorate::server {
namespace {

class LoadFenceTest : public ClusterControlTest {
 protected:
  void SetUp() override {
    join(3);
    for (const unsigned node : {1U, 2U, 3U}) attach(node);
  }
  void attach(unsigned number) {
    ControlCluster::Node& node = cluster_.node(number);
    fences_[number] = std::make_unique<LoadFence>(*node.loop, *node.control, control_id(number));
    node.host.on_view = [this, number] {
      cluster_.node(number).loop->post([this, number] { fences_[number]->view_changed(); });
    };
  }
  void crash(unsigned node) {
    fences_.erase(node);
    cluster_.stop(node);
  }
  void restart(unsigned node) {
    cluster_.start(node);
    attach(node);
  }
  // These return when the fence has answered: "OK", or its error.
  std::string raise(unsigned node) {
    return await(node, [](LoadFence& of, auto done) { of.raise("a.rdb", std::move(done)); });
  }
  std::string lower(unsigned node) {
    return await(node, [](LoadFence& of, auto done) { of.lower(std::move(done)); });
  }
  template <class Call>
  std::string await(unsigned node, Call call) {
    std::string result;
    cluster_.node(node).loop->post([&] {
      call(*fences_[node],
           [&](const runtime::Status& status) { result = status ? "OK" : status.error().message; });
    });
    cluster_.world.run_until([&] { return !result.empty(); },
                             cluster_.world.now_us() + 20 * kSecond);
    return result;
  }

  std::map<unsigned, std::unique_ptr<LoadFence>> fences_;
};

INSTANTIATE_TEST_SUITE_P(Seeds, LoadFenceTest, ControlCluster::seeds());

TEST_P(LoadFenceTest, AllMembersKnowBeforeTheLoadBeginsAndBeforeItIsAnswered) {
  ASSERT_EQ(raise(1), "OK");
  for (const unsigned node : {1U, 2U, 3U}) {
    EXPECT_TRUE(cluster_.view(node).load()) << node;
    EXPECT_FALSE(cluster_.view(node).load_interrupted()) << node;
  }
  EXPECT_EQ(raise(2), "another node is loading keys already");
  ASSERT_EQ(lower(1), "OK");
  for (const unsigned node : {1U, 2U, 3U}) EXPECT_FALSE(cluster_.view(node).load()) << node;
  EXPECT_EQ(cluster_.log().find("Not all members"), std::string::npos);
}

TEST_P(LoadFenceTest, ItOutlastsACrashOfAllNodes) {
  ASSERT_EQ(raise(1), "OK");
  for (const unsigned node : {1U, 2U, 3U}) crash(node);
  for (const unsigned node : {2U, 3U}) restart(node);
  cluster_.world.run_for(kSecond / 100);
  for (const unsigned node : {2U, 3U}) EXPECT_TRUE(cluster_.view(node).load()) << node;
  restart(1);
  run_for_s(10);
  for (const unsigned node : {1U, 2U, 3U}) EXPECT_TRUE(cluster_.view(node).load_interrupted());
}

TEST_P(LoadFenceTest, ALoaderThatComesBackDoesNotUndoALaterLoad) {
  ASSERT_EQ(raise(3), "OK");
  crash(3);
  run_for_s(20);
  ASSERT_EQ(raise(1), "OK");
  restart(3);
  run_for_s(5);
  ASSERT_EQ(lower(1), "OK");
  run_for_s(5);
  for (const unsigned node : {1U, 2U, 3U}) EXPECT_FALSE(cluster_.view(node).load()) << node;
}

TEST_P(LoadFenceTest, ANodeWithoutAQuorumRaisesNone) {
  cluster_.network.part({1}, {2, 3});
  run_for_s(30);
  EXPECT_EQ(raise(1), "some slots have no quorum");
  EXPECT_FALSE(cluster_.view(1).load());
}

TEST_P(LoadFenceTest, AMemberThatDoesNotAcknowledgeOnlyDelaysIt) {
  cluster_.node(3).host.on_view = nullptr;
  EXPECT_EQ(raise(1), "OK");
  EXPECT_NE(cluster_.log().find("Not all members have acknowledged"), std::string::npos);
}

}  // namespace
}  // namespace quorate::server
