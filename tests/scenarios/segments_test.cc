// Large collections on a lone node: what checkpoints write, and backlogs that exceed the memory.
#include <cstddef>
#include <cstdint>
#include <gtest/gtest.h>
#include <string>

#include "scenarios/segment_history.h"
#include "simulator/driven_node.h"
#include "simulator/seeds.h"
#include "storage/store/checkpoints/segment_rows.h"

namespace quorate::sim {
namespace {

TEST(SegmentHistory, CollectionsAreWhatWasAcknowledged) {
  const Seeds seeds = Seeds::from_environment(12);
  SegmentEvents events;
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
    ASSERT_EQ(cut_power_between_segments(seed, events), "") << "seed " << seed;
  }
  if (seeds.count < 10) return;
  EXPECT_GT(events.cuts_amid_checkpoint, seeds.count);
  EXPECT_GT(events.segments_loaded, seeds.count);
}

class Segments : public testing::Test {
 protected:
  static constexpr size_t kMemoryBytes = 2U << 20, kBatch = 50;

  void start(uint64_t memory_bytes_max) {
    node_.options().store.large_collection_bytes = 64U << 10;
    node_.options().store.memory_bytes_max = memory_bytes_max;
    node_.start();
  }
  static std::string job(size_t number) { return std::to_string(number) + std::string(1000, 'j'); }
  void push(size_t jobs) {
    for (; jobs > 0; jobs -= kBatch) {
      redis::Words request{"RPUSH", "queue"};
      for (size_t i = 0; i < kBatch; ++i) request.push_back(job(pushed_++));
      ASSERT_EQ(node_.run(0, request), redis::integer(static_cast<int64_t>(pushed_ - popped_)));
      ASSERT_LT(node_.store().memory_bytes(), kMemoryBytes * 5 / 4);
    }
  }
  void pop(size_t jobs) {
    for (; jobs > 0; jobs -= 10) {
      std::string expected = "*10\r\n";
      for (size_t i = 0; i < 10; ++i) expected += redis::bulk(job(popped_++));
      ASSERT_EQ(node_.run(0, {"LPOP", "queue", "10"}), expected);
      ASSERT_LT(node_.store().memory_bytes(), kMemoryBytes * 5 / 4);
    }
  }
  void restart() {
    node_.checkpoint();
    node_.stop();
    node_.start();
  }
  // The data row of a segment in the middle of the queue.
  storage::RowKey middle_row() {
    node_.run(0, {"LLEN", "queue"});
    const storage::SegmentDirectory& directory = *node_.find("queue")->collection()->segments();
    const auto middle = std::next(directory.segments.begin(), std::ssize(directory.segments) / 2);
    return storage::segment_data_key(directory, middle->second.number.value_or(0));
  }

  DrivenNode node_{1};
  size_t pushed_ = 0, popped_ = 0;
};

TEST_F(Segments, OneChangedFieldRewritesOneSegment) {
  start(0);
  for (size_t batch = 0; batch < 40; ++batch) {
    redis::Words request{"HSET", "hash"};
    for (size_t i = 0; i < kBatch; ++i) request.insert(request.end(), {job(pushed_++), "value"});
    node_.run(0, request);
  }
  restart();
  ASSERT_GT(node_.rows().statistics().rows, 200U);
  ASSERT_EQ(node_.run(0, {"HSET", "hash", job(7), "changed"}), redis::integer(0));
  node_.checkpoint();
  // The head, and the segment's two rows, which are erased and written.
  EXPECT_EQ(node_.store().statistics().checkpoint_rows_last, 5U);
  restart();
  EXPECT_EQ(node_.run(0, {"HGET", "hash", job(7)}), redis::bulk("changed"));
}

TEST_F(Segments, AQueueOfFourTimesTheMemoryIsDrainedInOrder) {
  start(kMemoryBytes);
  ASSERT_NO_FATAL_FAILURE(push(8000));
  ASSERT_NO_FATAL_FAILURE(pop(2000));
  node_.crash();
  node_.start();
  node_.pass(kSecond);
  const uint64_t in_recovery = node_.store().statistics().segments_waited_for;
  ASSERT_NO_FATAL_FAILURE(pop(6000));
  const storage::StoreStatistics& statistics = node_.store().statistics();
  EXPECT_GT(statistics.segments_loaded, 200U);
  EXPECT_LT(statistics.segments_waited_for - in_recovery, 10U) << "the others are read ahead";
  node_.checkpoint();
  EXPECT_EQ(node_.rows().statistics().rows, 0U);
}

TEST_F(Segments, AKeyThatIsFlushedAndWrittenAgainAsACheckpointReachesItIsSaved) {
  start(0);
  const std::string large(100'000, 'v');
  for (uint64_t delay_us = 0; delay_us < 400; delay_us += 10) {
    node_.run(1, {"RPUSH", "queue", large, large});
    node_.begin_checkpoint([] {});
    node_.pass(delay_us);
    node_.run(1, {"EVAL", "redis.call('FLUSHDB') redis.call('RPUSH', 'queue', 'job')", "0"});
    restart();
    ASSERT_EQ(node_.run(1, {"LRANGE", "queue", "0", "-1"}), "*1\r\n" + redis::bulk("job"));
  }
}

TEST_F(Segments, ASearchLeavesTheBacklogOnDisk) {
  start(kMemoryBytes);
  ASSERT_NO_FATAL_FAILURE(push(6000));
  EXPECT_EQ(node_.run(0, {"LPOS", "queue", job(5990)}), redis::integer(5990));
  EXPECT_EQ(node_.run(0, {"LPOS", "queue", job(3), "RANK", "-1"}), redis::integer(3));
  EXPECT_EQ(node_.store().statistics().segments_loaded, 0U);
}

TEST_F(Segments, ADamagedSegmentFailsOnlyTheCommandsThatNeedIt) {
  start(kMemoryBytes);
  ASSERT_NO_FATAL_FAILURE(push(3000));
  restart();
  node_.rows().faults().damaged.insert(middle_row());
  EXPECT_TRUE(node_.run(0, {"LRANGE", "queue", "0", "-1"})
                  .starts_with("-ERR the key could not be read from disk"));
  ASSERT_NO_FATAL_FAILURE(push(kBatch));
  ASSERT_NO_FATAL_FAILURE(pop(10));
  ASSERT_NO_FATAL_FAILURE(node_.checkpoint());
  EXPECT_EQ(node_.run(0, {"DEL", "queue"}), redis::integer(1));
  node_.checkpoint();
  EXPECT_EQ(node_.rows().statistics().rows, 0U);
}

TEST_F(Segments, AQueueOnDiskIsRenamedAndCopiedWhole) {
  start(kMemoryBytes);
  ASSERT_NO_FATAL_FAILURE(push(1000));
  restart();
  ASSERT_EQ(node_.run(0, {"RENAME", "queue", "other"}), redis::kOk);
  restart();
  ASSERT_EQ(node_.run(0, {"COPY", "other", "queue"}), redis::integer(1));
  ASSERT_EQ(node_.run(0, {"DEL", "other"}), redis::integer(1));
  restart();
  pop(1000);
}

}  // namespace
}  // namespace quorate::sim
