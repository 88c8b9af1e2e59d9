// The values that a node copies in a catch-up end in the same form as those that it gets at once,
// and do not take much more memory on the way.
#include <algorithm>
#include <gtest/gtest.h>
#include <map>
#include <memory>
#include <string>

#include "quorate/storage/value/key_context.h"

#include "redis/reply_text.h"
#include "simulator/sim_cluster.h"
#include "storage/sample_values.h"

namespace quorate::sim {
namespace {

class CopiedValues : public testing::Test {
 protected:
  static constexpr uint64_t kSecondUs = 1'000'000;
  static constexpr unsigned kCopier = 2;

  // Starts the cluster, and stops the node that will copy.
  void start(storage::CompressionSettings compression, uint64_t memory_bytes = 0) {
    cluster_.options().segment_bytes = 4 << 20;
    cluster_.options().store.compression = compression;
    cluster_.options().store.memory_bytes_max = memory_bytes;
    cluster_.options().store.eviction.policy = storage::EvictionPolicy::allkeys_lru;
    cluster_.start();
    cluster_.crash(kCopier);
    cluster_.world().run_for(5 * kSecondUs);
  }
  // A restart empties the send queue of a leader, so the keys must be pulled.
  void start_copier() {
    for (unsigned node = 0; node < kCopier; ++node) {
      cluster_.crash(node);
      cluster_.start(node);
      cluster_.world().run_for(5 * kSecondUs);
    }
    cluster_.start(kCopier);
  }
  // The hash tags put the keys into so many slots.
  void write_strings(unsigned slots, unsigned keys_per_slot, unsigned sessions_per_value = 1) {
    for (unsigned slot = 0; slot < slots; ++slot) {
      redis::Words words{"MSET"};
      for (unsigned i = 0; i < keys_per_slot; ++i) {
        words.push_back("sess:{" + std::to_string(slot) + "}" + std::to_string(i));
        std::string& value = strings_[words.back()];
        for (unsigned n = 0; n < sessions_per_value; ++n)
          value += storage::sample_session(*random_);
        words.push_back(value);
        if (words.size() < 500 && i + 1 < keys_per_slot) continue;
        ASSERT_EQ(cluster_.run(0, words), redis::kOk);
        words.resize(1);
      }
    }
  }
  void write_collections(unsigned count) {
    for (unsigned i = 0; i < count; ++i) {
      const std::string name = "{0}" + std::to_string(i);
      cluster_.run(0, {"HSET", "user:" + name, "session", storage::sample_session(*random_)});
      cluster_.run(0, {"SADD", "tags:" + name, "a", "b"});
    }
  }
  storage::ShardStore& store(unsigned node) { return *cluster_.node(node).shards()[0].store; }
  template <class Predicate>
  size_t count_entries(uint16_t slot, Predicate holds) {
    size_t count = 0;
    store(kCopier).table().visit_slot(0, slot, 0, [&](uint64_t, const storage::Entry* entry) {
      count += holds(*entry) ? 1 : 0;
      return true;
    });
    return count;
  }
  // Returns the largest size of the copier's table.
  size_t finish_copy() {
    size_t peak = 0;
    const auto has_all = [&] {
      peak = std::max(peak, store(kCopier).table().memory_bytes());
      return store(kCopier).keys(0) == store(0).keys(0);
    };
    EXPECT_TRUE(cluster_.world().run_until(has_all, cluster_.world().now_us() + 60 * kSecondUs));
    cluster_.world().run_for(25 * kSecondUs);
    for (const auto& [name, value] : strings_) {
      const storage::Entry* const entry = cluster_.node(kCopier).find(name);
      const bool is_same =
          entry != nullptr && entry->form() == storage::Form::raw &&
          store(kCopier).read(cluster_.node(kCopier).key(name), *entry).payload == value;
      if (is_same) continue;
      ADD_FAILURE() << name << " is missing, wrong or not a simple entry";
      break;
    }
    return peak;
  }

  SimCluster cluster_{1, 3};
  std::unique_ptr<runtime::Random> random_ = runtime::make_seeded_random(1);
  std::map<std::string, std::string> strings_;
};

TEST_F(CopiedValues, LoseTheirContextsWithoutCompressionToo) {
  start({});
  write_strings(3, 20);
  write_collections(20);
  start_copier();
  finish_copy();
  const auto has_context = [](const storage::Entry& of) {
    return storage::has_context(of.state());
  };
  EXPECT_EQ(count_entries(cluster_.slot_of("{0}"), has_context), 0U);
}

TEST_F(CopiedValues, AreCompressedOrMadeTerse) {
  start({.on = true});
  write_strings(10, 60, 3);
  write_collections(600);
  start_copier();
  finish_copy();
  EXPECT_GT(store(kCopier).compression_statistics().values, 1500U);
  EXPECT_EQ(cluster_.node(kCopier).find("tags:{0}1")->memory_bytes(), 48U);
}

TEST_F(CopiedValues, AreCompressedByAFollowerAsSoonAsByTheLeader) {
  start({.on = true, .automatic = true}, 4 << 20);
  write_strings(40, 100, 3);
  for (unsigned i = 0; i < 2000; ++i) {
    cluster_.run(0, {"HSET", "user:" + std::to_string(i), "session",
                     storage::sample_session(*random_), "visits", "1", "theme", "dark"});
  }
  for (unsigned node = 0; node < kCopier; ++node) {
    EXPECT_LT(store(node).compression_statistics().waiting_values, 600U) << node;
  }
}

// In the simulator a catch-up is many times faster than the compressor.
TEST_F(CopiedValues, WaitForTheCompressor) {
  constexpr uint64_t kLimit = 12 << 20;
  start({.on = true, .automatic = true}, kLimit);
  write_strings(100, 100, 12);  // 25 MiB if they stay plain
  start_copier();
  EXPECT_LT(finish_copy(), kLimit);
}

TEST_F(CopiedValues, AreCompressedBeforeALargeSlotIsCompleteAndSurviveACrashThen) {
  constexpr uint64_t kLimit = 8 << 20;
  start({.on = true, .automatic = true}, kLimit);
  write_strings(1, 6000, 12);
  write_collections(600);
  start_copier();
  const auto is_compressed_ahead = [](storage::Form form) {
    return [form](const storage::Entry& of) {
      return of.form() == form && of.compressed() && storage::has_context(of.state());
    };
  };
  const uint16_t slot = cluster_.slot_of("{0}");
  const auto is_half_done = [&] { return store(kCopier).keys(0) > 5000; };
  ASSERT_TRUE(cluster_.world().run_until(is_half_done, cluster_.world().now_us() + 60 * kSecondUs));
  cluster_.part({kCopier}, {0, 1});
  cluster_.world().run_for(kSecondUs);
  EXPECT_GT(count_entries(slot, is_compressed_ahead(storage::Form::encoded)), 3000U);
  EXPECT_GT(count_entries(slot, is_compressed_ahead(storage::Form::collection)), 0U);
  EXPECT_LT(store(kCopier).table().memory_bytes(), kLimit);
  const auto is_saved = std::make_shared<bool>(false);
  cluster_.node(kCopier).shards()[0].loop->post(
      [of = &store(kCopier), is_saved] { of->checkpoint([is_saved] { *is_saved = true; }); });
  ASSERT_TRUE(cluster_.world().run_until([&] { return *is_saved; },
                                         cluster_.world().now_us() + 60 * kSecondUs));
  cluster_.crash(kCopier);
  cluster_.heal();
  cluster_.start(kCopier);
  finish_copy();
  EXPECT_EQ(store(kCopier).statistics().damaged_rows, 0U);
  EXPECT_LT(store(kCopier).table().memory_bytes(), kLimit);
}

}  // namespace
}  // namespace quorate::sim
