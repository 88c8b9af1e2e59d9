// A checkpoint that nobody waits for takes its time.
#include <gtest/gtest.h>
#include <string>

#include "redis/reply_text.h"
#include "simulator/driven_node.h"

namespace quorate::sim {
namespace {

constexpr uint64_t kGrowthBytes = 64 << 10;  // of the journal, from one checkpoint to the next

class CheckpointPace : public testing::Test {
 protected:
  void SetUp() override {
    node_.options().segment_bytes = 1 << 20;
    node_.options().store.checkpoint_growth_percent = 0;
    node_.options().store.checkpoint_bytes_min = kGrowthBytes;
    node_.options().store.checkpoint_batch_bytes = 1 << 10;
    ASSERT_NO_FATAL_FAILURE(node_.start());
    ASSERT_NO_FATAL_FAILURE(node_.checkpoint());  // that of the start is over
  }
  void write_one() {
    const std::string key = "key:" + std::to_string(written_++);
    ASSERT_EQ(node_.run(0, {"SET", key, std::string(100, 'v')}), redis::kOk);
  }
  void write_until_due() {
    const uint64_t from = position();
    while (!node_.store().checkpoint_state().is_running) {
      ASSERT_NO_FATAL_FAILURE(write_one());
      ASSERT_LE(position() - from, 2 * kGrowthBytes) << "none has begun";
    }
  }
  uint64_t position() { return node_.store().journal().end_position(); }
  uint64_t completed() { return node_.store().statistics().checkpoints_completed; }

  DrivenNode node_{1};
  int written_ = 0;
};

TEST_F(CheckpointPace, IsSpreadOverWhatIsWritten) {
  ASSERT_NO_FATAL_FAILURE(write_until_due());
  const uint64_t from = position(), before = completed();
  const uint64_t begun_us = node_.loop().clock().monotonic_us();
  while (completed() == before) {
    ASSERT_NO_FATAL_FAILURE(write_one());
    ASSERT_LE(position() - from, kGrowthBytes) << "the next one is due";
  }
  EXPECT_GE(position() - from, kGrowthBytes / 2);
  EXPECT_LE(node_.loop().clock().monotonic_us() - begun_us, 9 * kSecond) << "that was by time";
}

TEST_F(CheckpointPace, EndsWhenNothingIsWritten) {
  ASSERT_NO_FATAL_FAILURE(write_until_due());
  const uint64_t before = completed();
  node_.pass(5 * kSecond);
  EXPECT_EQ(completed(), before);
  node_.pass(6 * kSecond);
  EXPECT_EQ(completed(), before + 1);
}

TEST_F(CheckpointPace, DoesNotRestWhileSomebodyWaits) {
  ASSERT_NO_FATAL_FAILURE(write_until_due());
  node_.pass(kSecond);
  const uint64_t before = completed();
  bool done = false;
  node_.begin_checkpoint([&done] { done = true; });
  node_.pass(kSecond);
  EXPECT_TRUE(done);
  EXPECT_EQ(completed(), before + 2) << "the one under way, and one of what it had passed";
}

TEST_F(CheckpointPace, EndsHoweverMuchACollectionGrowsMeanwhile) {
  node_.crash();
  node_.options().store.large_collection_bytes = 1024;
  ASSERT_NO_FATAL_FAILURE(node_.start());
  ASSERT_NO_FATAL_FAILURE(node_.checkpoint());
  for (int i = 0; i < 40; ++i) node_.run(0, {"RPUSH", "list", std::string(100, 'v')});
  const auto key = object::Key::of("list", 0, node_.store().shape().hash_seed);
  const size_t bytes = node_.store().find(key)->collection()->tree().memory_bytes();
  bool done = false;
  node_.begin_checkpoint([&done] { done = true; });
  node_.run(0, {"RPUSH", "list", std::string(58 * bytes, 'v'), "last"});
  ASSERT_FALSE(done);
  node_.pass(5 * kSecond);
  EXPECT_TRUE(done);
}

// Workers who move jobs between shards, all of one queue.
TEST(Checkpoint, EndsThoughOperationsNeverLeaveASlotAlone) {
  constexpr unsigned kWorkers = 12;
  SimWorld world(1);
  SimNode node(world, 1);
  SimNode::Options options;
  options.shards = 2;
  options.segment_bytes = 1 << 20;
  ASSERT_TRUE(node.start(options, [](unsigned, size_t) {}));
  std::vector<std::shared_ptr<redis::Wire>> workers;
  for (unsigned i = 0; i < kWorkers; ++i) {
    workers.push_back(node.connect(i % 2));
    SimNode::send(*workers[i], redis::encode_request({"RPUSH", "queue", "job"}));
  }
  uint64_t moved = 0;
  const auto work = [&] {
    for (unsigned i = 0; i < kWorkers; ++i) {
      if (redis::reply_bytes(workers[i]->to_client) == 0) continue;
      workers[i]->to_client.clear();
      const std::string own = "worker:" + std::to_string(i);
      const bool back = ++moved / kWorkers % 2 == 1;
      SimNode::send(*workers[i], redis::encode_request({"LMOVE", back ? own : "queue",
                                                        back ? "queue" : own, "LEFT", "RIGHT"}));
    }
    world.run_for(10);
  };
  while (moved < 1000) work();
  int missing = 2;
  for (auto& shard : node.shards()) {
    shard.loop->post([&, store = shard.store.get()] { store->checkpoint([&] { --missing; }); });
  }
  const uint64_t until_us = world.now_us() + kSecond;
  while (missing != 0 && world.now_us() < until_us) work();
  EXPECT_EQ(missing, 0) << "after " << moved;
}

TEST_F(CheckpointPace, DoesNotRestWhenMemoryIsShort) {
  node_.crash();
  node_.options().store.checkpoint_bytes_min = 64 << 20;
  node_.options().store.memory_bytes_max = 600 << 10;
  ASSERT_NO_FATAL_FAILURE(node_.start());
  ASSERT_NO_FATAL_FAILURE(node_.checkpoint());
  const uint64_t before = completed();
  // 640,000 bytes of entries.
  for (int i = 0; i < 5000; ++i) ASSERT_NO_FATAL_FAILURE(write_one());
  EXPECT_GE(completed(), before + 2);
  EXPECT_LE(node_.store().statistics().checkpoint_us_last, 2 * kSecond);
}

}  // namespace
}  // namespace quorate::sim
