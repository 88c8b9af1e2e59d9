// DYN.LARGEST, as a client types it.
#include <gtest/gtest.h>
#include <string>

#include "redis/command_harness.h"
#include "redis/reply_text.h"

namespace quorate::redis {
namespace {

class LargestKeys : public testing::TestWithParam<unsigned> {
 protected:
  std::string run(const Words& words) { return harness_.run(words); }
  // REQUIRES: its database is selected.
  std::string listed(const std::string& key, int db, const std::string& type) {
    return "*8\r\n" + bulk("key") + bulk(key) + bulk("db") + integer(db) + bulk("type") +
           bulk(type) + bulk("bytes") + run({"MEMORY", "USAGE", key});
  }

  CommandHarness harness_{coordinator::ShardRigOptions{.shards = GetParam()}};
};

INSTANTIATE_TEST_SUITE_P(Shards, LargestKeys, testing::Values(1U, 3U));

// More keys than one turn looks at lie in one slot, and the largest are spread among them.
TEST_P(LargestKeys, AreFoundInAllSlotsAndDatabases) {
  EXPECT_EQ(run({"DYN.LARGEST"}), "*0\r\n");
  Words many{"MSET"};
  for (int i = 0; i < 2500; ++i) many.insert(many.end(), {"{one}" + std::to_string(i), "v"});
  ASSERT_EQ(run(many), kOk);
  std::string expected = "*5\r\n";
  for (size_t i = 0; i < 4; ++i) {
    const std::string key = (i == 0 ? "other" : "{one}large") + std::to_string(i);
    ASSERT_EQ(run({"SET", key, std::string(size_t{64'000} >> i, 'v')}), kOk);
    expected += listed(key, 0, "string");
  }
  ASSERT_EQ(run({"SET", "removed", std::string(100'000, 'v')}), kOk);
  ASSERT_EQ(run({"DEL", "removed"}), integer(1));
  ASSERT_EQ(run({"SELECT", "1"}), kOk);
  ASSERT_EQ(run({"RPUSH", "list", std::string(1000, 'v')}), integer(1));
  expected += listed("list", 1, "list");
  EXPECT_EQ(run({"DYN.LARGEST", "5"}), expected);
}

TEST_P(LargestKeys, AreAHundredAtMost) {
  for (const char* const count : {"0", "101", "-1"}) {
    EXPECT_EQ(run({"DYN.LARGEST", count}), "-ERR count must be between 1 and 100\r\n");
  }
  EXPECT_EQ(run({"DYN.LARGEST", "x"}), "-ERR value is not an integer or out of range\r\n");
  EXPECT_EQ(run({"DYN.LARGEST", "1", "2"}), "-ERR syntax error\r\n");
}

}  // namespace
}  // namespace quorate::redis
