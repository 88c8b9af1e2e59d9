#include "quorate/dispatch/routing/batch_order.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <vector>

namespace quorate::redis {
namespace {

class BatchOrderTest : public testing::Test {
 protected:
  using Verdict = BatchOrder::Verdict;

  // Enters a batch that must wait, and that leaves as soon as it is resumed.
  void enqueue(const BatchId& id) {
    ASSERT_EQ(order_.enter(id, 1), Verdict::wait);
    order_.wait(id, [this, id](Verdict verdict) {
      resumed_.push_back(verdict);
      order_.leave(id, verdict == Verdict::run);
    });
  }

  BatchOrder order_;
  std::vector<Verdict> resumed_;
};

TEST_F(BatchOrderTest, RunsTheBatchesOfAConnectionOneAfterTheOther) {
  ASSERT_EQ(order_.enter({1, 1, 0}, 1), Verdict::run);
  enqueue({1, 2, 1});
  enqueue({1, 3, 2});
  EXPECT_EQ(order_.enter({2, 1, 0}, 1), Verdict::run);
  EXPECT_THAT(resumed_, testing::IsEmpty());
  order_.leave({1, 1, 0}, true);
  EXPECT_THAT(resumed_, testing::ElementsAre(Verdict::run, Verdict::run));
}

TEST_F(BatchOrderTest, SkipsEveryBatchBehindAnIncompleteOne) {
  ASSERT_EQ(order_.enter({1, 1, 0}, 1), Verdict::run);
  enqueue({1, 2, 1});
  enqueue({1, 3, 2});
  order_.leave({1, 1, 0}, false);
  EXPECT_THAT(resumed_, testing::ElementsAre(Verdict::skip, Verdict::skip));
  EXPECT_EQ(order_.enter({1, 4, 0}, 1),
            Verdict::run);  // The client's node sends the requests again.
}

TEST_F(BatchOrderTest, SkipsABatchWhosePredecessorWasLost) {
  EXPECT_EQ(order_.enter({1, 2, 1}, 1), Verdict::skip);
}

TEST_F(BatchOrderTest, NeverRunsABatchThatWasOvertaken) {
  ASSERT_EQ(order_.enter({1, 2, 0}, 1), Verdict::run);
  order_.leave({1, 2, 0}, true);
  EXPECT_EQ(order_.enter({1, 1, 0}, 1), Verdict::stale);
}

TEST_F(BatchOrderTest, DoesNotForgetAConnectionWhoseBatchRuns) {
  ASSERT_EQ(order_.enter({1, 1, 0}, 1), Verdict::run);
  for (int second = 0; second < 1000; ++second) order_.forget_idle();
  EXPECT_EQ(order_.enter({1, 2, 1}, 1), Verdict::wait);
}

TEST_F(BatchOrderTest, SkipsABatchWhosePredecessorRanInAnEarlierTerm) {
  ASSERT_EQ(order_.enter({1, 1, 0}, 1), Verdict::run);
  order_.leave({1, 1, 0}, true);
  EXPECT_EQ(order_.enter({1, 2, 1}, 2), Verdict::skip);
}

}  // namespace
}  // namespace quorate::redis
