#include "quorate/runtime/heartbeat.h"

#include <gtest/gtest.h>

namespace quorate::runtime {
namespace {

TEST(Heartbeat, ReportsAGapWhileItLastsAndAfterwards) {
  Heartbeat heartbeat(100);
  for (uint64_t now_us = 1000; now_us <= 2000; now_us += 50) heartbeat.beat(now_us);
  EXPECT_FALSE(heartbeat.has_stopped(1000, 2050));
  EXPECT_TRUE(heartbeat.has_stopped(1000, 2100));
  heartbeat.beat(2500);
  EXPECT_TRUE(heartbeat.has_stopped(1000, 2510));
  EXPECT_FALSE(heartbeat.has_stopped(2500, 2510));
}

}  // namespace
}  // namespace quorate::runtime
