// A disk that does not give back a block of data.mdb, under nodes that store their rows there.
#include <fstream>
#include <gtest/gtest.h>
#include <iterator>
#include <string>

#include "redis/command_harness.h"
#include "redis/reply_text.h"
#include "simulator/sim_cluster.h"
#include "storage/lmdb/lost_pages.h"

namespace quorate::sim {
namespace {

constexpr size_t kPageBytes = 4096;
constexpr int kDamagedKeys = 300;

std::string value_of(int i) { return "the value of " + std::to_string(i) + "."; }

class LostBlocks : public testing::Test {
 protected:
  void start(unsigned nodes) {
    cluster_ = std::make_unique<SimCluster>(5, nodes);
    ASSERT_NO_FATAL_FAILURE(cluster_->start());
    pass(3 * kSecond);
    for (int i = 0; i < kDamagedKeys; ++i) {
      ASSERT_EQ(cluster_->run(0, {"SET", key_of(i), value_of(i)}), redis::kOk);
    }
  }
  void pass(uint64_t us) { cluster_->world().run_for(us); }
  storage::ShardStore& store(unsigned node) { return *cluster_->node(node).shards()[0].store; }

  bool checkpoint(unsigned node) {
    bool done = false;
    store(node).checkpoint([&done] { done = true; });
    return cluster_->world().run_until([&done] { return done; },
                                       cluster_->world().now_us() + kPatienceUs);
  }

  // Starts the node anew, without the blocks where `text` is.
  void lose_blocks_of(unsigned node, const std::string& text) {
    ASSERT_TRUE(checkpoint(node));
    cluster_->crash(node);
    pass(2 * kSecond);
    const std::string path = cluster_->node(node).rows_directory() + "/data.mdb";
    std::ifstream in(path, std::ios::binary);
    std::string bytes{std::istreambuf_iterator<char>(in), std::istreambuf_iterator<char>()};
    for (size_t at = bytes.find(text); at != std::string::npos; at = bytes.find(text, at + 1)) {
      const size_t page = at - at % kPageBytes;
      bytes.replace(page, kPageBytes, storage::LostPages::image(kPageBytes));
    }
    std::ofstream(path, std::ios::binary) << bytes;
    cluster_->options().store.memory_bytes_max = 1;  // what is asked for comes from disk
    ASSERT_NO_FATAL_FAILURE(cluster_->start(node));
    store(node).settings().memory_bytes_max = cluster_->options().store.memory_bytes_max = 0;
  }

  // How many keys the node cannot read. It must know the others.
  int count_unreadable(unsigned node) {
    int unreadable = 0;
    for (int i = 0; i < kDamagedKeys; ++i) {
      const std::string reply = cluster_->run(node, {"GET", key_of(i)});
      if (reply == redis::bulk(value_of(i))) continue;
      EXPECT_TRUE(reply.starts_with("-ERR the key could not be read from disk")) << reply;
      ++unreadable;
    }
    return unreadable;
  }

  std::unique_ptr<SimCluster> cluster_;
};

TEST_F(LostBlocks, DamageTheirKeysAlone) {
  ASSERT_NO_FATAL_FAILURE(start(1));
  ASSERT_NO_FATAL_FAILURE(lose_blocks_of(0, value_of(7)));
  const int unreadable = count_unreadable(0);
  EXPECT_GT(unreadable, 0);
  EXPECT_LT(unreadable, kDamagedKeys / 2);
  // Whatever is written around them gets on disk.
  for (int i = 0; i < kDamagedKeys; ++i) {
    cluster_->run(0, {"SET", key_of(i), value_of(i)});
    cluster_->run(0, {"SET", "new-" + key_of(i), "v"});
  }
  EXPECT_TRUE(checkpoint(0));
  cluster_->crash(0);
  ASSERT_NO_FATAL_FAILURE(cluster_->start(0));
  EXPECT_EQ(count_unreadable(0), unreadable);
}

TEST_F(LostBlocks, AreMendedByTheOtherReplicas) {
  ASSERT_NO_FATAL_FAILURE(start(3));
  for (const unsigned node : {0U, 1U}) {
    ASSERT_NO_FATAL_FAILURE(lose_blocks_of(node, value_of(7)));
    const uint64_t patience_us = cluster_->world().now_us() + 120 * kSecond;
    while (count_unreadable(node) != 0 || !store(node).damage().all().empty()) {
      ASSERT_LT(cluster_->world().now_us(), patience_us);
      pass(kSecond);
    }
    EXPECT_GT(store(node).flusher().dropped_slots(), 0U);
    ASSERT_TRUE(checkpoint(node));
    cluster_->crash(node);
    pass(2 * kSecond);
    ASSERT_NO_FATAL_FAILURE(cluster_->start(node));
    pass(3 * kSecond);
    EXPECT_EQ(count_unreadable(node), 0);
  }
}

}  // namespace
}  // namespace quorate::sim
