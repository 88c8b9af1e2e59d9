#include "storage/compression/auto_compression.h"

#include <cstddef>
#include <cstdint>
#include <gtest/gtest.h>

namespace quorate::storage {
namespace {

TEST(MemoryPressure, BeginsAtAQuarterOfMaxmemoryOrHalfOfTheMachine) {
  const auto is_short = [](uint64_t used, uint64_t max, uint64_t usable) {
    MemoryPressure pressure;
    pressure.update(used, 0, max, usable);
    return pressure.is_short();
  };
  EXPECT_FALSE(is_short(250, 1000, 8000));
  EXPECT_TRUE(is_short(251, 1000, 8000));
  EXPECT_FALSE(is_short(4000, 0, 8000));
  EXPECT_TRUE(is_short(4001, 0, 8000));
  EXPECT_TRUE(is_short(4001, 100'000, 8000));
  EXPECT_FALSE(is_short(100'000, 0, 0));
}

TEST(MemoryPressure, EndsWhenDataIsRemovedNotWhenItIsCompressed) {
  MemoryPressure pressure;
  pressure.update(300, 0, 1000, 0);
  EXPECT_TRUE(pressure.is_urgent());
  pressure.update(100, 200, 1000, 0);
  EXPECT_TRUE(pressure.is_short());
  EXPECT_FALSE(pressure.is_urgent());
  pressure.update(70, 140, 1000, 0);
  EXPECT_TRUE(pressure.is_short());
  pressure.update(60, 120, 1000, 0);
  EXPECT_FALSE(pressure.is_short());
}

TEST(KeyTurnover, IsFastWhileKeysLiveForSeconds) {
  KeyTurnover turnover;
  uint64_t now_us = 0, created = 0;
  const auto after_a_second = [&](uint64_t keys, uint64_t new_keys) {
    turnover.update(now_us += 1'000'000, keys, created += new_keys);
    return turnover.is_fast();
  };
  EXPECT_FALSE(after_a_second(100, 0)) << "keys that were on disk";
  EXPECT_FALSE(after_a_second(1000, 900)) << "a load removes nothing";
  EXPECT_FALSE(after_a_second(1000, 150));
  EXPECT_TRUE(after_a_second(1000, 250));
  EXPECT_TRUE(after_a_second(1000, 150));
  EXPECT_FALSE(after_a_second(1000, 50));
}

TEST(KeyTurnover, IgnoresTheRemovalsOfACatchUp) {
  KeyTurnover turnover;
  uint64_t now_us = 0, created = 0;
  const auto after_a_second = [&] {
    turnover.update(now_us += 1'000'000, 1000, created += 500);
    return turnover.is_fast();
  };
  after_a_second();
  EXPECT_TRUE(after_a_second());
  turnover.note_copied(KeyTurnover::kCatchUpBytes);
  EXPECT_FALSE(turnover.is_fast());
  EXPECT_FALSE(after_a_second());
  EXPECT_FALSE(after_a_second());
  turnover.note_copied(100);  // a read repair
  EXPECT_TRUE(after_a_second());
}

TEST(CopyThrottle, AdmitsOneByteForTwoWhileTheCompressorIsBehind) {
  constexpr uint64_t kBytes = CopyThrottle::kDebtBytesMax;
  CopyThrottle throttle;
  throttle.note_copied(kBytes);
  EXPECT_FALSE(throttle.update(true));
  throttle.note_compressed(kBytes - 1);
  EXPECT_TRUE(throttle.pauses_copies());
  throttle.note_compressed(1);
  EXPECT_FALSE(throttle.pauses_copies());
  EXPECT_TRUE(throttle.update(true));
  EXPECT_FALSE(throttle.update(true));
  throttle.note_copied(kBytes);
  EXPECT_TRUE(throttle.update(false)) << "there is nothing to wait for";
  EXPECT_FALSE(throttle.pauses_copies());
}

TEST(AttemptBackoff, ProbesASizeThatDoesNotShrinkUntilItDoes) {
  AttemptBackoff backoff;
  const auto attempts = [&](size_t bytes, bool shrinks) {
    unsigned tried = 0;
    for (unsigned i = 0; i < 6400; ++i) {
      if (!backoff.should_try(bytes)) continue;
      ++tried;
      backoff.note_result(bytes, shrinks);
    }
    return tried;
  };
  EXPECT_LT(attempts(3000, false), 800U);
  EXPECT_EQ(attempts(3000, false), 100U);
  EXPECT_EQ(attempts(400, true), 6400U);
  EXPECT_GT(attempts(3000, true), 6400 - AttemptBackoff::kValuesPerProbe);
}

void queue_values(WriteThrottle& throttle, unsigned values) {
  for (unsigned i = 0; i < values; ++i) throttle.note_queued();
}

TEST(WriteThrottle, AdmitsOneValueForTwoWhileTheCompressorIsBehind) {
  WriteThrottle throttle;
  queue_values(throttle, 1000);
  throttle.update(0, false);
  EXPECT_FALSE(throttle.pauses_writers());
  queue_values(throttle, 1000);
  throttle.note_dequeued(900);
  throttle.update(1000, true);
  EXPECT_TRUE(throttle.pauses_writers());
  throttle.note_dequeued(100);
  throttle.update(2000, true);
  EXPECT_FALSE(throttle.pauses_writers());
}

TEST(WriteThrottle, DoesNotWaitForAStalledCompressor) {
  WriteThrottle throttle;
  const auto pauses_at = [&](uint64_t now_us) {
    queue_values(throttle, 1000);
    throttle.update(now_us, true);
    return throttle.pauses_writers();
  };
  constexpr uint64_t kEndUs = WriteThrottle::kPauseUsMax;
  EXPECT_TRUE(pauses_at(0));
  EXPECT_TRUE(pauses_at(kEndUs - 1));
  EXPECT_FALSE(pauses_at(kEndUs));
  EXPECT_FALSE(pauses_at(kEndUs + WriteThrottle::kRetryUs - 1));
  EXPECT_TRUE(pauses_at(kEndUs + WriteThrottle::kRetryUs));
}

}  // namespace
}  // namespace quorate::storage
