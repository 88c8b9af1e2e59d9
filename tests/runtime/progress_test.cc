#include "quorate/runtime/progress.h"

#include <gtest/gtest.h>

namespace quorate::runtime {
namespace {

class SetClock final : public Clock {
 public:
  uint64_t wall_ms() const override { return 0; }
  uint64_t monotonic_us() const override { return now_us; }
  uint64_t now_us = 5'000'000;
};

TEST(Progress, TellsWhatIsLeftFromThePaceSoFar) {
  SetClock clock;
  Progress progress(clock, "Work", "slots");
  progress.expect(60);
  EXPECT_EQ(progress.stats().text("slots"), "0 of 60 slots");
  clock.now_us += 2'000'000;
  progress.advance(20);
  EXPECT_EQ(progress.stats().text("slots"), "20 of 60 slots, about 4 s left");
  progress.expect(40);
  EXPECT_EQ(progress.stats().seconds_left(), 8U);
  progress.advance(80);
  EXPECT_FALSE(progress.stats().running);
  ProgressStats shards{.running = true, .done = 50, .all = 100, .elapsed_ms = 3000};
  shards.add(progress.stats());
  EXPECT_EQ(shards.text("slots"), "150 of 200 slots, about 1 s left");
  progress.expect(5);
  EXPECT_EQ(progress.stats().text("slots"), "0 of 5 slots");
}

TEST(Progress, OfAnUnknownAmountRunsUntilItIsEnded) {
  const SetClock clock;
  Progress progress(clock, "Work", "bytes");
  progress.advance(3);
  progress.expect(0);
  progress.advance(7);
  EXPECT_EQ(progress.stats().text("bytes"), "7 bytes");
  EXPECT_EQ(progress.stats().seconds_left(), std::nullopt);
  EXPECT_TRUE(progress.stats().running);
  progress.end();
  EXPECT_FALSE(progress.stats().running);
}

}  // namespace
}  // namespace quorate::runtime
