#include "quorate/runtime/async.h"

#include <functional>
#include <gtest/gtest.h>
#include <memory>
#include <vector>

#include "quorate/runtime/join.h"

#include "simulator/sim_loop.h"

namespace quorate::runtime {
namespace {

class AsyncTest : public testing::Test {
 protected:
  // Waits for a callback or for a second, and then records the value. It fails if that is negative.
  Async<Status> record_value() {
    Future<int> value(*loop_);
    callbacks_.emplace_back(value.setter());
    value.set_after(sim::kSecond, 0);
    const int received = co_await value;
    values_.push_back(received);
    if (received < 0) co_return fail("negative");
    co_return Status();
  }
  Async<Status> record_two_at_once() {
    std::vector<Async<Status>> both;
    both.push_back(record_value());
    both.push_back(record_value());
    result_ = co_await when_all(std::move(both));
    co_return result_;
  }

  Async<Status> record_three_from_channel() {
    const Channel<int> values;
    callbacks_.emplace_back(values.sender());
    callbacks_.back()(1);
    callbacks_.back()(2);
    for (int i = 0; i < 3; ++i) {
      const int received = co_await values;
      values_.push_back(received);
    }
    co_return Status();
  }

  sim::SimWorld world_{1};
  const std::unique_ptr<sim::SimLoop> loop_ = world_.make_loop(1);
  std::vector<std::function<void(int)>> callbacks_;
  std::vector<int> values_;
  Status result_ = fail("not ended");
};

TEST_F(AsyncTest, ResumesInATaskOfItsOwnWithTheFirstValue) {
  Async<Status> running = record_value();
  EXPECT_TRUE(callbacks_.empty());
  running.start();
  callbacks_.at(0)(7);
  callbacks_.at(0)(8);
  EXPECT_TRUE(running.is_running());
  world_.run_for(2 * sim::kSecond);
  EXPECT_EQ(values_, std::vector{7});
  EXPECT_FALSE(running.is_running());
}

TEST_F(AsyncTest, ResumesAfterTheTimeoutWithoutACallback) {
  Async<Status> running = record_value();
  running.start();
  world_.run_for(sim::kSecond / 2);
  EXPECT_TRUE(running.is_running());
  world_.run_for(sim::kSecond);
  EXPECT_EQ(values_, std::vector{0});
}

TEST_F(AsyncTest, AChannelQueuesValuesAndResumesWithinTheCallback) {
  Async<Status> running = record_three_from_channel();
  running.start();
  EXPECT_EQ(values_, (std::vector{1, 2}));
  callbacks_.at(0)(3);
  EXPECT_EQ(values_, (std::vector{1, 2, 3}));
  EXPECT_FALSE(running.is_running());
}

TEST_F(AsyncTest, AChannelIgnoresValuesAfterItsCoroutineIsCancelled) {
  Async<Status> running = record_three_from_channel();
  running.start();
  running = {};
  callbacks_.at(0)(3);
  EXPECT_EQ(values_, (std::vector{1, 2}));
}

TEST_F(AsyncTest, IgnoresCallbacksAfterItIsCancelled) {
  Async<Status> running = record_two_at_once();
  running.start();
  callbacks_.at(0)(1);
  running = {};
  callbacks_.at(1)(2);
  world_.run_for(2 * sim::kSecond);
  EXPECT_TRUE(values_.empty());
}

TEST_F(AsyncTest, WaitsForAllCoroutinesInAnyOrder) {
  Async<Status> running = record_two_at_once();
  running.start();
  callbacks_.at(1)(2);
  world_.run_for(sim::kMs);
  EXPECT_TRUE(running.is_running());
  callbacks_.at(0)(1);
  world_.run_for(sim::kMs);
  EXPECT_EQ(values_, (std::vector{2, 1}));
  EXPECT_TRUE(result_);
}

TEST_F(AsyncTest, CancelsTheOtherCoroutinesAfterAnError) {
  Async<Status> running = record_two_at_once();
  running.start();
  callbacks_.at(0)(-1);
  world_.run_for(2 * sim::kSecond);
  EXPECT_EQ(values_, std::vector{-1});
  EXPECT_EQ(result_.error().message, "negative");
}

TEST(Join, EndsAfterThenAndTheLastCallback) {
  const Join<int> join;
  const auto first = join.expect(), second = join.expect();
  join.expect()(1);
  std::vector<int> results;
  join.then([&](std::vector<int> all) { results = std::move(all); });
  second(2);
  EXPECT_TRUE(results.empty());
  first();
  EXPECT_EQ(results, (std::vector{1, 2}));
}

TEST(Join, IgnoresCallbacksAfterItsCoroutineIsCancelled) {
  const Join<int> join;
  const auto late = join.expect();
  Async<std::vector<int>> waiting = join.all();
  waiting.start();
  EXPECT_TRUE(waiting.is_running());
  waiting = {};
  late(1);
}

}  // namespace
}  // namespace quorate::runtime
