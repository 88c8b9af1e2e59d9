// Writes of the leader's own clients, and the batches in which the third replica gets them.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "redis/reply_text.h"
#include "simulator/sim_client.h"
#include "simulator/sim_cluster.h"

namespace quorate::sim {
namespace {

class DirectWrites : public testing::Test {
 protected:
  void SetUp() override {
    cluster_.set_up({.coordinators = cluster::Coordinators::single});
    ASSERT_NO_FATAL_FAILURE(cluster_.start());
    cluster_.world().run_for(3 * kSecond);
    leader_ = cluster_.leader_of(0, "count");
    quick_ = (leader_ + 1) % 3;
    slow_ = (leader_ + 2) % 3;
    cluster_.set_delay(quick_, {50, 51});
    cluster_.set_delay(slow_, {150, 151});
  }

  // Returns the mean latency.
  uint64_t increment(SimClient& client, unsigned times) {
    const uint64_t began_us = cluster_.world().now_us();
    for (unsigned i = 0; i < times; ++i)
      EXPECT_EQ(client.run({"INCR", "count"}), redis::integer(++count_));
    return (cluster_.world().now_us() - began_us) / times;
  }

  SimCluster cluster_{43, 3};
  unsigned leader_ = 0, quick_ = 0, slow_ = 0;
  int count_ = 0;
};

TEST_F(DirectWrites, HoldBackLaterRepliesAndFailWithoutAQuorum) {
  SimClient client(cluster_, leader_), reader(cluster_, leader_);
  increment(client, 1);
  for (const unsigned replica : {quick_, slow_}) cluster_.block(leader_, replica);
  client.send({{"INCR", "count"}, {"PING"}, {"SET", "other", "v"}});
  cluster_.world().run_for(5 * kMs);
  reader.send({{"GET", "count"}});
  cluster_.world().run_for(100 * kMs);
  EXPECT_THAT(client.messages(), testing::IsEmpty());
  const auto uncertain = testing::StartsWith("-UNCERTAIN");
  EXPECT_THAT(client.replies(), testing::ElementsAre(uncertain, "+PONG\r\n", uncertain));
  EXPECT_THAT(reader.replies(), testing::ElementsAre(testing::Ne(redis::bulk("2"))));
}

TEST_F(DirectWrites, DoNotFailTheReadsOfOtherClientsIfTheyAreDiscarded) {
  SimClient writer(cluster_, leader_), reader(cluster_, leader_);
  ASSERT_EQ(writer.run({"HSET", "hash", "field", "committed"}), redis::integer(1));
  for (const unsigned replica : {quick_, slow_}) cluster_.block(leader_, replica);
  writer.send({{"HSET", "hash", "field", "discarded"}});
  cluster_.world().run_for(5 * kMs);
  reader.send({{"HGET", "hash", "field"}, {"HLEN", "hash"}});
  cluster_.world().run_for(5 * kMs);
  cluster_.pause(leader_, 2 * kSecond);
  cluster_.world().run_for(1900 * kMs);
  cluster_.heal();
  EXPECT_THAT(reader.replies(), testing::ElementsAre(redis::bulk("committed"), redis::integer(1)));
}

TEST_F(DirectWrites, GoToTheThirdReplicaAtOnceWhenTheSecondIsLate) {
  SimClient client(cluster_, leader_);
  const uint64_t usual_us = increment(client, 500);
  cluster_.block(leader_, quick_);
  EXPECT_LT(increment(client, 1), usual_us + 4 * kMs);
  EXPECT_LT(increment(client, 20), usual_us + kMs / 2);
}

TEST_F(DirectWrites, GoToTheThirdReplicaAtOnceForWait) {
  SimClient client(cluster_, leader_);
  const uint64_t usual_us = increment(client, 500), began_us = cluster_.world().now_us();
  for (int i = 0; i < 20; ++i) {
    increment(client, 1);
    EXPECT_EQ(client.run({"WAIT", "2", "0"}), redis::integer(2));
  }
  EXPECT_LT((cluster_.world().now_us() - began_us) / 20, usual_us + kMs);
}

TEST_F(DirectWrites, KeepACounterAndItsExpiryAcrossFailoversAndRestarts) {
  SimClient client(cluster_, quick_);
  increment(client, 2);
  ASSERT_EQ(client.run({"EXPIREAT", "count", "9999999999"}), redis::integer(1));
  increment(client, 2);
  cluster_.crash(leader_);
  cluster_.world().run_for(5 * kSecond);
  increment(client, 2);
  cluster_.start(leader_);
  cluster_.world().run_for(10 * kSecond);
  increment(client, 2);
  EXPECT_EQ(cluster_.run(leader_, {"GET", "count"}), redis::bulk("8"));
  EXPECT_EQ(client.run({"EXPIRETIME", "count"}), redis::integer(9'999'999'999));
}

}  // namespace
}  // namespace quorate::sim
