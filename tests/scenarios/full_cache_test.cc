// A full cache in its steady state: what it holds, what it writes to disk and what it reads back.
#include <algorithm>
#include <cstdint>
#include <functional>
#include <gtest/gtest.h>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "quorate/runtime/random.h"

#include "redis/reply_text.h"
#include "simulator/seeds.h"
#include "simulator/sim_cluster.h"

namespace quorate::sim {
namespace {

constexpr uint64_t kCacheBytes = 8 << 20;
constexpr uint64_t kOneSecondUs = 1'000'000;

// A cluster of caches and one client, which writes each key once.
class CacheCluster {
 public:
  static constexpr int kKeysPerStep = 50;
  static constexpr uint64_t kStepUs = 25'000;

  struct Shape {
    unsigned nodes = 3;
    uint64_t memory_bytes = kCacheBytes;
    size_t key_bytes = 16;
    size_t entry_bytes = 2048;  // a size class of the allocator
    storage::SyncPolicy policy = storage::SyncPolicy::everysec;
  };

  CacheCluster(uint64_t seed, Shape shape) : shape_(shape), cluster_(seed, shape.nodes) {
    SimNode::Options& options = cluster_.options();
    options.policy = shape.policy;
    options.segment_bytes = 1 << 20;
    options.store.memory_bytes_max = shape.memory_bytes;
    options.store.checkpoint_bytes_min = shape.memory_bytes / 2;
    options.store.eviction.policy = storage::EvictionPolicy::allkeys_lru;
    cluster_.start();
    cluster_.world().run_for(2 * kOneSecondUs);
  }

  SimCluster& cluster() { return cluster_; }
  storage::ShardStore& store(unsigned node) { return *cluster_.node(node).shards()[0].store; }
  int written() const { return written_; }
  // How many keys the limit has room for, beside 1.3 MiB that the table needs for its slots.
  int capacity() const {
    return static_cast<int>((shape_.memory_bytes - 1'400'000) / shape_.entry_bytes);
  }
  uint64_t tombstones(unsigned node) {
    return store(node).table().size() + store(node).cold_rows() - store(node).keys(0);
  }

  std::string name(int key) const {
    std::string text = std::to_string(key);
    text.resize(shape_.key_bytes, '.');
    return text;
  }
  // The replies to a pipeline.
  std::vector<std::string> run(unsigned node, const std::vector<redis::Words>& commands) {
    std::string requests;
    for (const redis::Words& words : commands) requests += redis::encode_request(words);
    const auto wire = cluster_.connect(node);
    SimNode::send(*wire, requests);
    std::vector<std::string> replies;
    const auto complete = [&] {
      while (const size_t bytes = redis::reply_bytes(wire->to_client)) {
        replies.push_back(wire->to_client.substr(0, bytes));
        wire->to_client.erase(0, bytes);
      }
      return replies.size() == commands.size();
    };
    cluster_.world().run_until(complete, cluster_.world().now_us() + 20 * kOneSecondUs);
    replies.resize(commands.size());
    return replies;
  }
  // Of `command` for each of the keys.
  std::vector<std::string> run_each(unsigned node, const char* command, int first, int end) {
    std::vector<redis::Words> commands;
    for (int key = first; key < end; ++key) commands.push_back({command, name(key)});
    return run(node, commands);
  }
  std::vector<std::string> set_new_keys(unsigned node) {
    const std::string value(shape_.entry_bytes - shape_.key_bytes - 32, 'v');
    std::vector<redis::Words> commands;
    commands.reserve(kKeysPerStep);
    for (int i = 0; i < kKeysPerStep; ++i) {
      commands.push_back({"SET", name(written_++), value});
    }
    return run(node, commands);
  }
  // Writes 2,000 new keys a second through node 0, and calls `check` after each step.
  void churn(int keys, const std::function<void()>& check = [] {}) {
    for (const int end = written_ + keys; written_ < end && !testing::Test::HasFailure();) {
      ASSERT_EQ(std::ranges::count(set_new_keys(0), redis::kOk), kKeysPerStep) << written_;
      cluster_.world().run_for(kStepUs);
      check();
    }
  }
  bool wait_until(const std::function<bool()>& holds) {
    return cluster_.world().run_until(holds, cluster_.world().now_us() + 120 * kOneSecondUs);
  }
  void checkpoint(unsigned node) {
    const auto done = std::make_shared<bool>(false);
    cluster_.node(node).shards()[0].loop->post(
        [of = &store(node), done] { of->checkpoint([done] { *done = true; }); });
    ASSERT_TRUE(wait_until([&] { return *done; }));
  }
  // Until the node has all keys in memory and no tombstone, in memory or on disk.
  void expect_clean(unsigned node) {
    for (int round = 0; round < 12 && tombstones(node) + store(node).cold_rows() != 0; ++round) {
      cluster_.world().run_for(5 * kOneSecondUs);
      checkpoint(node);
    }
    EXPECT_EQ(tombstones(node), 0U) << "node " << node;
    EXPECT_EQ(store(node).cold_rows(), 0U) << "node " << node;
  }

 private:
  const Shape shape_;
  SimCluster cluster_;
  int written_ = 0;
};

class SteadyCache : public testing::TestWithParam<unsigned> {};

TEST_P(SteadyCache, StaysFullAndInMemoryAndSavesItselfOncePerTurnover) {
  const unsigned nodes = GetParam();
  CacheCluster cache(1, {.nodes = nodes});
  cache.churn(cache.capacity() * 11 / 10);
  const uint64_t checkpoints = cache.store(0).statistics().checkpoints_completed;
  constexpr unsigned kTurnovers = 3;
  cache.churn(static_cast<int>(kTurnovers) * cache.capacity(), [&] {
    for (unsigned node = 0; node < nodes; ++node) {
      EXPECT_EQ(cache.store(node).cold_rows(), 0U) << "a miss would read the disk";
      EXPECT_GE(cache.store(node).keys(0), static_cast<uint64_t>(cache.capacity() * 95 / 100));
      EXPECT_LE(cache.store(node).table().memory_bytes(), kCacheBytes * 11 / 10);
    }
  });
  EXPECT_LE(cache.store(0).statistics().checkpoints_completed - checkpoints, kTurnovers + 1);
  const auto evicted = static_cast<double>(cache.written()) - static_cast<double>(cache.capacity());
  for (unsigned node = 0; node < nodes; ++node) {
    EXPECT_NEAR(static_cast<double>(cache.store(node).statistics().evicted_keys), evicted / nodes,
                evicted / nodes / 10)
        << "node " << node;
    cache.expect_clean(node);
    EXPECT_EQ(cache.cluster().node(node).rows().statistics().rows, cache.store(node).keys(0));
  }
}

TEST_P(SteadyCache, WritesNoRowForAKeyThatCameAndWentBetweenTwoCheckpoints) {
  CacheCluster cache(2, {.nodes = GetParam()});
  cache.cluster().options().store.checkpoint_bytes_min = 100 * kCacheBytes;
  for (unsigned node = 0; node < GetParam(); ++node) {
    cache.cluster().node(node).apply(cache.cluster().options().store);
  }
  const uint64_t checkpoints = cache.store(0).statistics().checkpoints_completed;
  cache.churn(2 * cache.capacity());
  ASSERT_TRUE(cache.wait_until([&] { return cache.tombstones(0) == 0; }));
  ASSERT_EQ(cache.store(0).statistics().checkpoints_completed, checkpoints);
  cache.checkpoint(0);
  EXPECT_EQ(cache.store(0).statistics().checkpoint_rows_last, cache.store(0).keys(0));
}

TEST_P(SteadyCache, LoadsAllOfItsKeysAfterARestart) {
  CacheCluster cache(3, {.nodes = GetParam()});
  cache.churn(cache.capacity() * 11 / 10);
  cache.checkpoint(0);
  cache.cluster().crash(0);
  cache.cluster().start(0);
  EXPECT_TRUE(cache.wait_until([&] { return cache.store(0).cold_rows() == 0; }));
  EXPECT_GE(cache.store(0).keys(0), static_cast<uint64_t>(cache.capacity() * 95 / 100));
}

INSTANTIATE_TEST_SUITE_P(Nodes, SteadyCache, testing::Values(1U, 3U));

TEST(CachePolicy, DoesNotEvictWhatWasStoredOnDiskUnderAnotherPolicy) {
  CacheCluster cache(7, {.nodes = 1, .memory_bytes = 4 << 20});
  const storage::StoreSettings as_cache = cache.cluster().options().store;
  storage::StoreSettings as_store = as_cache;
  as_store.eviction.policy = storage::EvictionPolicy::noeviction;
  cache.cluster().node(0).apply(as_store);
  cache.churn(5 * cache.capacity());
  cache.checkpoint(0);
  cache.cluster().node(0).apply(as_cache);
  cache.cluster().world().run_for(10 * kOneSecondUs);
  EXPECT_EQ(cache.store(0).keys(0), static_cast<uint64_t>(cache.written()));
}

// The node that is full first must not do all the evicting, and lose the keys that it leads.
TEST(UnevenCache, EvictsEvenlyThoughOneNodeHasLessRoom) {
  CacheCluster cache(4, {});
  storage::StoreSettings less = cache.cluster().options().store;
  less.memory_bytes_max = kCacheBytes * 97 / 100;
  cache.cluster().node(1).apply(less);
  cache.churn(3 * cache.capacity());
  const auto evicted = [&](unsigned node) {
    return static_cast<double>(cache.store(node).statistics().evicted_keys);
  };
  EXPECT_NEAR(evicted(1), evicted(0), evicted(0) / 5);
  EXPECT_EQ(cache.store(1).statistics().demoted_keys, 0U);
}

// Long keys make large tombstones, so a short absence stands for a long one.
constexpr CacheCluster::Shape kLongKeys{
    .memory_bytes = 4 << 20, .key_bytes = 200, .entry_bytes = 1024};

void expect_same_keys_after_return(CacheCluster& cache, int deleted_end) {
  cache.cluster().start(2);
  cache.cluster().world().run_for(2 * SimCluster::kDetectionUs);
  cache.churn(cache.capacity() / 2);
  for (unsigned node = 0; node < 3; ++node) cache.expect_clean(node);
  EXPECT_EQ(cache.store(2).keys(0), cache.store(0).keys(0));
  EXPECT_EQ(std::ranges::count(cache.run_each(2, "EXISTS", 0, deleted_end), ":0\r\n"), deleted_end);
}

TEST(CacheWithANodeAway, GivesUpKeysToKeepItsTombstonesInMemory) {
  CacheCluster cache(5, kLongKeys);
  cache.churn(cache.capacity());
  cache.cluster().crash(2);
  cache.cluster().world().run_for(2 * SimCluster::kDetectionUs);
  constexpr int kDeleted = 100;
  cache.run_each(0, "DEL", 0, kDeleted);
  cache.churn(cache.capacity() * 5 / 4, [&] {
    EXPECT_EQ(cache.store(0).cold_rows(), 0U);
    EXPECT_LE(cache.store(0).table().memory_bytes(), kLongKeys.memory_bytes * 9 / 8);
  });
  EXPECT_GT(cache.store(0).table().tally().tombstone_bytes, kLongKeys.memory_bytes / 6);
  expect_same_keys_after_return(cache, kDeleted);
}

TEST(CacheWithANodeAway, DemotesTombstonesInTheEndAndRecovers) {
  CacheCluster cache(6, kLongKeys);
  cache.churn(cache.capacity());
  cache.cluster().crash(2);
  cache.cluster().world().run_for(2 * SimCluster::kDetectionUs);
  constexpr int kDeleted = 100;
  cache.run_each(0, "DEL", 0, kDeleted);
  cache.churn(3 * cache.capacity(), [&] {
    EXPECT_LE(cache.store(0).table().memory_bytes(), kLongKeys.memory_bytes * 6 / 5);
    EXPECT_GE(cache.store(0).keys(0), static_cast<uint64_t>(cache.capacity() / 2));
  });
  EXPECT_GT(cache.store(0).cold_rows(), 0U);
  expect_same_keys_after_return(cache, kDeleted);
}

// Each key is written once. So once a client has seen it deleted or evicted, it must stay absent.
class RemovedKeysHistory {
 public:
  explicit RemovedKeysHistory(uint64_t seed)
      : random_(runtime::make_seeded_random(seed)),
        cache_(seed, {.memory_bytes = 2 << 20, .policy = storage::SyncPolicy::always}) {}

  void run() {
    for (int phase = 0; phase < 4; ++phase) {
      const auto faulty = static_cast<unsigned>(random_->below(3));
      work_without(faulty);
      const uint64_t fault = random_->below(3);
      begin_fault(faulty, fault);
      work_without(faulty);
      fault == 0 ? cache_.cluster().heal() : cache_.cluster().start(faulty);
      expect_absent(faulty);
      cache_.cluster().world().run_for(random_->below(4 * kOneSecondUs));
    }
    for (unsigned node = 0; node < 3; ++node) cache_.expect_clean(node);
    for (unsigned node = 0; node < 3; ++node) expect_absent(node);
    EXPECT_GT(absent_.size(), 100U);
  }

 private:
  void begin_fault(unsigned node, uint64_t fault) {
    if (fault == 0) {
      cache_.cluster().part({node}, {(node + 1) % 3, (node + 2) % 3});
    } else {
      if (fault == 1) cache_.cluster().node(node).lose_power();
      cache_.cluster().crash(node);
    }
    cache_.cluster().world().run_for(2 * SimCluster::kDetectionUs);
  }

  void work_without(unsigned node) {
    for (int step = 0; step < 3; ++step) {
      const unsigned through = (node + 1 + static_cast<unsigned>(random_->below(2))) % 3;
      int key = cache_.written();
      for (const std::string& reply : cache_.set_new_keys(through)) {
        if (reply == redis::kOk) present_.push_back(key);
        ++key;
      }
      remove_some(through);
      cache_.cluster().world().run_for(random_->below(kOneSecondUs / 2));
    }
  }

  void remove_some(unsigned through) {
    std::vector<redis::Words> commands;
    commands.reserve(present_.size());
    for (const int key : present_) {
      commands.push_back({random_->below(50) == 0 ? "DEL" : "EXISTS", cache_.name(key)});
    }
    const std::vector<std::string> replies = cache_.run(through, commands);
    const std::vector<int> keys = std::exchange(present_, {});
    for (size_t i = 0; i < keys.size(); ++i) {
      const bool deleted = commands[i][0] == "DEL" && replies[i] == ":1\r\n";
      (deleted || replies[i] == ":0\r\n" ? absent_ : present_).push_back(keys[i]);
    }
  }

  // A node that has just come back may answer with errors.
  void expect_absent(unsigned node) {
    std::vector<redis::Words> commands;
    commands.reserve(absent_.size());
    for (const int key : absent_) commands.push_back({"EXISTS", cache_.name(key)});
    EXPECT_EQ(std::ranges::count(cache_.run(node, commands), ":1\r\n"), 0) << "node " << node;
  }

  std::unique_ptr<runtime::Random> random_;
  CacheCluster cache_;
  std::vector<int> present_, absent_;
};

TEST(RemovedKeysOfACache, NeverComeBack) {
  const auto [first, count] = Seeds::from_environment(2);
  for (uint64_t seed = first; seed < first + count; ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    RemovedKeysHistory(seed).run();
  }
}

}  // namespace
}  // namespace quorate::sim
