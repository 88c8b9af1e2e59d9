#include <gtest/gtest.h>

#include "quorate/config/config.h"

namespace quorate::server {
namespace {

TEST(ThreadCounts, IoThreadsTakeTheSpareCoresIfEachShardGetsTwo) {
  EXPECT_EQ(io_threads(Config{}, 1, 1), 0U);
  EXPECT_EQ(io_threads(Config{}, 1, 3), 0U);
  EXPECT_EQ(io_threads(Config{}, 1, 4), 2U);
  EXPECT_EQ(io_threads(Config{}, 1, 64), 8U);
  EXPECT_EQ(io_threads(Config{}, 2, 8), 5U);
  EXPECT_EQ(io_threads(Config{}, 4, 8), 0U);
}

TEST(ThreadCounts, TheDirectiveCountsTheShardAsRedisCountsItsMainThread) {
  Config config;
  config.io_threads = 1;
  EXPECT_EQ(io_threads(config, 1, 64), 0U);
  config.io_threads = 5;
  EXPECT_EQ(io_threads(config, 1, 2), 4U);
}

}  // namespace
}  // namespace quorate::server
