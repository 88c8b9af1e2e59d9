// A Sentinel cannot make a promoted server a replica again once that has taken writes.
#include "quorate/engine/promotion.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <string>

#include "redis/command_harness.h"
#include "redis/reply_text.h"

namespace quorate::redis {
namespace {

using testing::HasSubstr;

class PromotionTest : public testing::TestWithParam<unsigned> {
 protected:
  void SetUp() override { follow_and_promote(); }
  void follow_and_promote() {
    ASSERT_EQ(run({"REPLICAOF", "192.0.2.1", "6379"}), "+OK\r\n");
    ASSERT_EQ(run({"REPLICAOF", "NO", "ONE"}), "+OK\r\n");
  }
  std::string run(const Words& words) { return harness_.run(words); }
  bool is_replica() { return harness_.engine().role().is_replica(); }
  // Sends the transaction that a Sentinel sends, and returns the reply to EXEC.
  std::string demote_by_sentinel() {
    const auto sentinel = harness_.connect(GetParam() - 1);
    sentinel->run({"CLIENT", "SETNAME", "sentinel-0123abcd-cmd"});
    sentinel->run({"MULTI"});
    sentinel->run({"SLAVEOF", "192.0.2.2", "6379"});
    sentinel->run({"CLIENT", "KILL", "TYPE", "pubsub"});
    return sentinel->run({"EXEC"});
  }

  CommandHarness harness_{coordinator::ShardRigOptions{.shards = GetParam()}};
};

INSTANTIATE_TEST_SUITE_P(Shards, PromotionTest, testing::Values(1u, 3u));

TEST_P(PromotionTest, ASentinelIsObeyedWhileNothingWasWritten) {
  run({"GET", "k"});
  EXPECT_EQ(demote_by_sentinel(), "*2\r\n+OK\r\n:0\r\n");
  EXPECT_TRUE(is_replica());
}

TEST_P(PromotionTest, ASentinelIsRefusedAfterAnyKindOfWrite) {
  for (const Words& write : {Words{"SET", "k", "v"}, Words{"MSET", "a", "1", "b", "2"},
                             Words{"EVAL", "redis.call('DEL', 'k')", "0"}, Words{"FLUSHALL"}}) {
    run(write);
    harness_.settle();
    EXPECT_THAT(demote_by_sentinel(), HasSubstr("EXECABORT")) << write[0];
    EXPECT_FALSE(is_replica()) << write[0];
    follow_and_promote();
  }
  demote_by_sentinel();
  EXPECT_TRUE(is_replica()) << "writes before the last promotion do not count";
}

TEST_P(PromotionTest, AWriteCountsAsSoonAsItIsAcknowledged) {
  run({"CLIENT", "SETNAME", "sentinel-0123abcd-cmd"});
  harness_.connection().send(encode_request({"SET", "k", "v"}) +
                             encode_request({"REPLICAOF", "192.0.2.2", "6379"}));
  EXPECT_EQ(harness_.connection().reply(), "+OK\r\n");
  EXPECT_THAT(harness_.connection().reply(), HasSubstr("-ERR REPLICAOF from a Sentinel"));
  EXPECT_EQ(run({"REPLICAOF", "NO", "ONE"}), "+OK\r\n");
}

// The node may have crashed between its first write and the record of it.
TEST_P(PromotionTest, ARestartCountsAsAWrite) {
  harness_.restart();
  harness_.settle();
  EXPECT_THAT(demote_by_sentinel(), HasSubstr("EXECABORT"));
  EXPECT_FALSE(is_replica());
}

}  // namespace
}  // namespace quorate::redis
