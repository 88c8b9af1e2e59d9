// A script that needs a key of another shard is undone, and runs again with locks.
#include <gtest/gtest.h>
#include <string>

#include "redis/command_harness.h"
#include "redis/reply_text.h"

namespace quorate::redis {
namespace {

TEST(UndoneScript, LeavesTheExpiryOfAStringAsItWas) {
  CommandHarness harness(coordinator::ShardRigOptions{.shards = 2});
  const std::string key = harness.rig().name_on(0, 0), value(1000, 'v');
  ASSERT_EQ(harness.run({"SET", key, value}), kOk);
  const std::string script =
      "local before = redis.call('TTL', KEYS[1]) "
      "redis.call('EXPIRE', KEYS[1], 100) redis.call('EXPIRE', KEYS[1], 200) "
      "redis.call('SET', KEYS[1], redis.call('GET', KEYS[1]), 'KEEPTTL') "
      "redis.call('PEXPIREAT', KEYS[1], 4000000000000) redis.call('GET', ARGV[1]) return before";
  EXPECT_EQ(harness.run({"EVAL", script, "1", key, harness.rig().name_on(1, 0)}), integer(-1));
  EXPECT_EQ(harness.run({"PEXPIRETIME", key}), integer(4'000'000'000'000));
  EXPECT_EQ(harness.run({"GET", key}), bulk(value));
}

}  // namespace
}  // namespace quorate::redis
