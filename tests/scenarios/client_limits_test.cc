// One client's request cannot end the nodes of a cluster one after the other.
#include <cstddef>
#include <cstdint>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/protocol/resp/reply_budget.h"

#include "redis/reply_text.h"
#include "simulator/sim_cluster.h"

namespace quorate::sim {
namespace {

class ClusterClientLimits : public testing::Test {
 protected:
  static constexpr size_t kValueBytes = 100'000;

  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(cluster_.start());
    cluster_.world().run_for(3 * kSecond);
    owner_ = cluster_.leader_of(0, "key");
    other_ = (owner_ + 1) % 3;
  }
  redis::ShardEngine& engine(unsigned node) { return *cluster_.node(node).shards()[0].engine; }
  uint64_t calls(unsigned node, std::string_view command) {
    return engine(node).statistics().calls[engine(node).commands().find({&command, 1})->id];
  }
  void apply(const redis::EngineSettings& settings) {
    for (unsigned node = 0; node < 3; ++node)
      cluster_.node(node).shards()[0].assembly->apply(settings);
  }
  // Sends the requests through another node and crashes the leader when it has run `command`.
  // Returns the replies.
  std::string crash_during(std::string_view command, const std::vector<redis::Words>& requests) {
    const auto wire = cluster_.connect(other_);
    // Its responses are still under way when it crashes.
    cluster_.set_delay(owner_, {20 * kMs, 20 * kMs});
    for (const redis::Words& request : requests) {
      SimNode::send(*wire, redis::encode_request(request));
    }
    EXPECT_TRUE(cluster_.world().run_until([&] { return calls(owner_, command) != 0; },
                                           cluster_.world().now_us() + kSecond));
    cluster_.crash(owner_);
    cluster_.world().run_for(10 * kSecond);
    return wire->to_client;
  }
  uint64_t calls_on_survivors(std::string_view command) {
    return calls(other_, command) + calls((owner_ + 2) % 3, command);
  }

  SimCluster cluster_{7, 3};
  unsigned owner_ = 0, other_ = 0;
};

TEST_F(ClusterClientLimits, AReadIsSentToTheNextLeaderButAScriptIsNot) {
  const std::string replies =
      crash_during("scard", {{"SCARD", "key"}, {"EVAL_RO", "return 1", "1", "{key}2"}});
  EXPECT_THAT(replies, testing::StartsWith(redis::integer(0) + "-UNCERTAIN "));
  EXPECT_EQ(calls_on_survivors("scard"), 1U);
  EXPECT_EQ(calls_on_survivors("eval_ro"), 0U);
}

TEST_F(ClusterClientLimits, ATransactionWithAScriptIsNotStartedAgain) {
  ASSERT_EQ(cluster_.run(0, {"SELECT", "1"}), redis::kOk);
  ASSERT_EQ(cluster_.run(0, {"SCARD", "key"}), redis::integer(0));
  for (unsigned node = 0; node < 3; ++node) {
    if (calls(node, "scard") != 0) owner_ = node;
  }
  other_ = (owner_ + 1) % 3;
  // CLIENT ID makes it a distributed transaction, which sends the script to the database's node.
  const std::string replies = crash_during("eval_ro", {{"SELECT", "1"},
                                                       {"MULTI"},
                                                       {"CLIENT", "ID"},
                                                       {"EVAL_RO", "return 1", "1", "key"},
                                                       {"EXEC"}});
  EXPECT_THAT(replies, testing::HasSubstr("+QUEUED\r\n-"));
  EXPECT_EQ(calls_on_survivors("eval_ro"), 0U);
}

TEST_F(ClusterClientLimits, LargeRepliesAreRefusedOrDisconnectThroughEveryNode) {
  ASSERT_EQ(cluster_.run(0, {"SET", "key", std::string(kValueBytes, 'v')}), redis::kOk);
  redis::Words many(13, "key");
  many[0] = "MGET";
  redis::EngineSettings settings = engine(0).settings();
  settings.bulk_bytes_max = 10 * kValueBytes;
  apply(settings);
  for (unsigned node = 0; node < 3; ++node) {
    EXPECT_EQ(cluster_.run(node, many).substr(0, 100), redis::error(redis::kReplyTooLarge));
  }
  settings.output.hard_bytes = 5 * kValueBytes;
  apply(settings);
  for (unsigned node = 0; node < 3; ++node) {
    EXPECT_GT(cluster_.run(node, {"MGET", "key", "key", "key", "key"}).size(), 4 * kValueBytes);
    const auto wire = cluster_.connect(node);
    SimNode::send(*wire, redis::encode_request(many));
    cluster_.world().run_for(kSecond);
    EXPECT_TRUE(wire->ended);
    EXPECT_EQ(wire->to_client.size(), 0U);
  }
}

}  // namespace
}  // namespace quorate::sim
