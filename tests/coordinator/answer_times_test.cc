#include <gtest/gtest.h>

#include "quorate/coordinator/replication/response_times.h"

namespace quorate::coordinator {
namespace {

constexpr object::NodeId kNear{1}, kFar{2};
void record(ResponseTimes& times, const object::NodeId& replica, unsigned answers, uint64_t us) {
  for (unsigned i = 0; i < answers; ++i) times.record(replica, us);
}

TEST(ResponseTimes, WaitsForLongUntilSomebodyHasAnsweredOften) {
  ResponseTimes times;
  EXPECT_EQ(times.hedge_delay_us(), 20'000U);
  record(times, kNear, ResponseTimes::kWindow - 1, 5'000);
  EXPECT_EQ(times.hedge_delay_us(), 20'000U);
  record(times, kNear, 1, 5'000);
  EXPECT_GE(times.hedge_delay_us(), 5'000U);
  EXPECT_LE(times.hedge_delay_us(), 5'700U);
}

TEST(ResponseTimes, IsTheTimeThatFewAnswersExceed) {
  ResponseTimes times;
  for (unsigned i = 0; i < ResponseTimes::kWindow; ++i) {
    times.record(kNear, i % 10 == 0 ? 100'000 : 4'000);
  }
  EXPECT_GE(times.hedge_delay_us(), 100'000U) << "one in ten is more than one in twenty";
  for (unsigned i = 0; i < ResponseTimes::kWindow; ++i) {
    times.record(kNear, i % 40 == 0 ? 100'000 : 4'000);
  }
  EXPECT_LE(times.hedge_delay_us(), 4'700U) << "what was before does not count";
}

TEST(ResponseTimes, WhoIsSlowAtAllTimesIsNoMeasure) {
  ResponseTimes times;
  record(times, kFar, 10 * ResponseTimes::kWindow, 80'000);
  EXPECT_GE(times.hedge_delay_us(), 80'000U);
  record(times, kNear, ResponseTimes::kWindow, 5'000);
  record(times, kFar, 10 * ResponseTimes::kWindow, 80'000);
  EXPECT_LE(times.hedge_delay_us(), 5'700U);
  times.keep([](const object::NodeId& id) { return id != kNear; });
  EXPECT_GE(times.hedge_delay_us(), 80'000U) << "the quick one has gone";
}

TEST(ResponseTimes, StaysWithinItsBounds) {
  ResponseTimes times;
  record(times, kNear, ResponseTimes::kWindow, 100);
  EXPECT_EQ(times.hedge_delay_us(), 2'000U);
  record(times, kNear, ResponseTimes::kWindow, 900'000);
  EXPECT_EQ(times.hedge_delay_us(), 250'000U);
}

}  // namespace
}  // namespace quorate::coordinator
