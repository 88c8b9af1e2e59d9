// A node whose wall clock differs from the others' must not decide which keys have expired.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <string>
#include <vector>

#include "redis/reply_text.h"
#include "scenarios/cluster_setup_fixture.h"
#include "simulator/sim_client.h"

namespace quorate::sim {
namespace {

constexpr int kSessions = 60;
constexpr int64_t kHourMs = 3'600'000;

class WrongClock : public ClusterSetupFixture,
                   public testing::WithParamInterface<cluster::Coordinators> {
 protected:
  void SetUp() override {
    ClusterSetupFixture::SetUp();
    cluster_.set_up({MembershipKind::gossip, 2, GetParam()});
    cluster_.start();
    cluster_.world().run_for(4 * kSecond);
    for (int i = 0; i < kSessions; ++i) {
      ASSERT_EQ(cluster_.run(0, {"SET", key_of(i), "data", "EX", "1800"}), redis::kOk);
    }
    node_ = cluster_.leader_of(0, key_of(0));
  }
  void set_clock(unsigned node, int64_t offset_ms) {
    cluster_.world().set_wall_offset_ms(cluster_.node(node).number(), offset_ms);
  }
  void expect_sessions(unsigned node, int64_t exists = 1) {
    std::vector<redis::Words> reads;
    reads.reserve(kSessions);
    for (int i = 0; i < kSessions; ++i) reads.push_back({"EXISTS", key_of(i)});
    const SimClient::Replies replies = SimClient(cluster_, node).pipeline(reads);
    EXPECT_EQ(replies, SimClient::Replies(kSessions, redis::integer(exists))) << node;
  }
  void expect_only_wrong(unsigned wrong) {
    for (unsigned node = 0; node < 3; ++node) {
      EXPECT_THAT(cluster_.run(node, {"INFO", "quorum"}),
                  testing::HasSubstr(node == wrong ? "clock_wrong:1" : "clock_wrong:0"));
      EXPECT_NE(cluster_.leader_of(node, key_of(0)), wrong);
    }
  }

  static constexpr unsigned kNoNode = 3;
  SimCluster cluster_{9, 3, {}, {.delay = {100, 500}}};
  unsigned node_ = 0;  // the leader of the first session
};

TEST_P(WrongClock, LosesNoKeyAfterAStepForward) {
  set_clock(node_, kHourMs);
  expect_sessions(node_);
  cluster_.world().run_for(5 * kSecond);
  expect_only_wrong(node_);
  for (unsigned node = 0; node < 3; ++node) expect_sessions(node);
  EXPECT_EQ(cluster_.run(node_, {"DBSIZE"}), redis::integer(kSessions));
  set_clock(node_, 0);
  cluster_.world().run_for(5 * kSecond);
  expect_only_wrong(kNoNode);
  expect_sessions(node_);
}

TEST_P(WrongClock, LosesNoKeyIfAllNodesStartAndOneIsAhead) {
  for (unsigned node = 0; node < 3; ++node) cluster_.crash(node);
  set_clock(node_, kHourMs);
  cluster_.start(node_);
  cluster_.world().run_for(5 * kSecond);
  for (unsigned node = 1; node < 3; ++node) cluster_.start((node_ + node) % 3);
  cluster_.world().run_for(8 * kSecond);
  expect_only_wrong(node_);
  for (unsigned node = 0; node < 3; ++node) expect_sessions(node);
}

TEST_P(WrongClock, SetsNoExpiryByAClockThatIsBehind) {
  set_clock(node_, -kHourMs);
  EXPECT_EQ(cluster_.run(node_, {"SET", key_of(0), "lock", "EX", "30"}), redis::kOk);
  EXPECT_EQ(cluster_.run((node_ + 1) % 3, {"TTL", key_of(0)}), redis::integer(30));
  expect_only_wrong(node_);
}

TEST_P(WrongClock, IsTheOneThatHasRestartedIfTwoDisagree) {
  cluster_.crash((node_ + 1) % 3);
  cluster_.crash(node_);
  set_clock(node_, -kHourMs);
  cluster_.start(node_);
  cluster_.world().run_for(6 * kSecond);
  EXPECT_THAT(cluster_.run(node_, {"INFO", "quorum"}), testing::HasSubstr("clock_wrong:1"));
  EXPECT_EQ(cluster_.leader_of(node_, key_of(0)), (node_ + 2) % 3);
}

TEST_P(WrongClock, DropsNoDocumentFromTheIndexOfItsReplica) {
  ASSERT_EQ(cluster_.run(0, {"FT.CREATE", "i", "PREFIX", "1", "d", "SCHEMA", "n", "NUMERIC"}),
            redis::kOk);
  set_clock(node_, kHourMs);
  EXPECT_EQ(SimClient(cluster_, node_).pipeline({{"HSET", "d", "n", "1"}, {"EXPIRE", "d", "600"}}),
            SimClient::Replies(2, redis::integer(1)));
  cluster_.world().run_for(3 * kSecond);
  set_clock(node_, 0);
  cluster_.world().run_for(5 * kSecond);
  EXPECT_THAT(cluster_.run(node_, {"FT.SEARCH", "i", "*", "NOCONTENT"}),
              testing::HasSubstr(redis::bulk("d")));
}

TEST_P(WrongClock, ReturnsNoExpiredKeyIfItIsSlightlyBehind) {
  const unsigned behind = (node_ + 1) % 3;
  set_clock(behind, -1400);
  cluster_.world().run_for(4 * kSecond);
  for (const bool leases : {true, false}) {
    for (SimNode::Shard& shard : cluster_.node(behind).shards()) {
      shard.cluster->replica_reads().set_enabled(leases);
    }
    ASSERT_EQ(cluster_.run(node_, {"SET", key_of(0), "data", "PX", "1000"}), redis::kOk);
    const uint64_t expiry_us = cluster_.world().now_us() + kSecond;
    while (cluster_.world().now_us() < expiry_us) {
      cluster_.run(behind, {"GET", key_of(0)});
      cluster_.world().run_for(kMs);
    }
    EXPECT_EQ(cluster_.run(behind, {"GET", key_of(0)}), "$-1\r\n") << leases;
  }
}

TEST_P(WrongClock, StillCountsTowardsQuorums) {
  set_clock(node_, kHourMs);
  cluster_.world().run_for(3 * kSecond);
  cluster_.crash((node_ + 1) % 3);
  cluster_.world().run_for(3 * kSecond);
  EXPECT_EQ(cluster_.run(node_, {"APPEND", key_of(0), "!"}), redis::integer(5));
  expect_sessions(node_);
}

TEST_P(WrongClock, IsRightIfAllClocksAreSet) {
  for (unsigned node = 0; node < 3; ++node) set_clock(node, kHourMs);
  expect_sessions(node_, 0);
  expect_only_wrong(kNoNode);
}

INSTANTIATE_TEST_SUITE_P(Coordinators, WrongClock,
                         testing::Values(cluster::Coordinators::single,
                                         cluster::Coordinators::spread));

}  // namespace
}  // namespace quorate::sim
