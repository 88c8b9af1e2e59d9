// What a replica that was away costs the others: keys, bytes, messages and disk reads.
#include <cstdint>
#include <functional>
#include <gtest/gtest.h>
#include <string>
#include <vector>

#include "redis/reply_text.h"
#include "simulator/sim_cluster.h"

namespace quorate::sim {
namespace {

class CatchUpRig {
 public:
  explicit CatchUpRig(uint64_t seed = 1) : cluster_(seed, 3) {}

  static constexpr unsigned kAway = 2;
  static constexpr size_t kValueBytes = 300;
  using Statistics = repair::SlotSource::Statistics;

  void start() {
    cluster_.options().policy = storage::SyncPolicy::always;
    // Neither the queue for the replica nor the list of recent changes has what it misses.
    cluster_.options().replicator.unacknowledged_bytes_max = 64 << 10;
    cluster_.options().replicator.recent_dots = 4;
    ASSERT_NO_FATAL_FAILURE(cluster_.start());
    cluster_.world().run_for(5 * kSecond);
  }
  storage::ShardStore& store(unsigned node) { return *cluster_.node(node).shards()[0].store; }
  coordinator::ShardCluster& part(unsigned node) {
    return *cluster_.node(node).shards()[0].cluster;
  }
  void wait_until(const std::function<bool()>& done) {
    cluster_.world().run_until(done, cluster_.world().now_us() + kPatienceUs);
    ASSERT_TRUE(done());
  }
  // Sets every `step`-th key.
  void set(const std::vector<std::string>& keys, size_t step, char letter) {
    for (size_t i = 0; i < keys.size(); i += step) {
      ASSERT_EQ(cluster_.run(0, {"SET", keys[i], std::string(kValueBytes, letter)}), redis::kOk);
    }
  }
  void stop_away() {
    cluster_.world().run_for(kSecond);
    cluster_.crash(kAway);
    cluster_.world().run_for(3 * kSecond);
    for (const unsigned node : {0U, 1U}) {
      int key = 0;
      while (cluster_.leader_of(node, "full" + std::to_string(key)) != node) ++key;
      const std::string name = "full" + std::to_string(key);
      for (int i = 0; i < 8; ++i) {
        ASSERT_EQ(cluster_.run(node, {"SET", name, std::string(10'000, 'f')}), redis::kOk);
      }
      ASSERT_EQ(cluster_.run(node, {"DEL", name}), redis::integer(1));
      ASSERT_TRUE(part(node).replicator().behind(cluster_.node(kAway).identity().node));
    }
  }
  void make_cold(unsigned node) {
    bool saved = false;
    SimLoop& loop = *cluster_.node(node).shards()[0].loop;
    loop.post([&] { store(node).checkpoint([&] { saved = true; }); });
    ASSERT_NO_FATAL_FAILURE(wait_until([&] { return saved; }));
    store(node).settings().memory_bytes_max = 1;
    wait_until([&] { return store(node).table().size() == 0; });
    store(node).settings().memory_bytes_max = 0;
    store(node).reset_statistics();
  }
  Statistics of_sources() {
    Statistics sum;
    for (const unsigned node : {0U, 1U}) {
      const Statistics& of = part(node).source().statistics();
      sum.states_sent += of.states_sent;
      sum.requests += of.requests;
      sum.fetch_bytes += of.fetch_bytes;
    }
    return sum;
  }
  // What both other nodes have served until the replica has caught up with them.
  Statistics bring_back() {
    const Statistics before = of_sources();
    cluster_.start(kAway);
    const object::NodeId id = cluster_.node(kAway).identity().node;
    wait_until([&] {
      return !part(0).replicator().behind(id) && !part(1).replicator().behind(id) &&
             !part(kAway).catch_up().behind();
    });
    Statistics cost = of_sources();
    cost.states_sent -= before.states_sent;
    cost.requests -= before.requests;
    cost.fetch_bytes -= before.fetch_bytes;
    testing::Test::RecordProperty("states", std::to_string(cost.states_sent));
    testing::Test::RecordProperty("requests", std::to_string(cost.requests));
    testing::Test::RecordProperty("bytes", std::to_string(cost.fetch_bytes));
    return cost;
  }
  // Every `step`-th key has the letter b, the others a.
  void expect_caught_up(const std::vector<std::string>& keys, size_t step) {
    for (size_t i = 0; i < keys.size(); ++i) {
      const object::Key key = cluster_.node(kAway).key(keys[i]);
      ASSERT_TRUE(store(kAway).load_blocking(key));
      const storage::Entry* const entry = store(kAway).find(key);
      ASSERT_NE(entry, nullptr) << keys[i];
      const object::Object object = store(kAway).core().values().object_of(entry->state());
      ASSERT_EQ(object.elements.at(0).versions.size(), 1U) << keys[i];
      ASSERT_EQ(object.elements[0].versions[0].payload.view(),
                std::string(kValueBytes, i % step == 0 ? 'b' : 'a'));
    }
  }

 protected:
  SimCluster cluster_;
};

class CatchUpCost : public testing::Test, public CatchUpRig {};

TEST_F(CatchUpCost, FewChangesOfManyColdKeysCostThoseAndEightBytesForEachKey) {
  constexpr size_t kKeys = 1500, kStep = 50, kChanged = kKeys / kStep;
  cluster_.options().source.page_keys = 100;
  ASSERT_NO_FATAL_FAILURE(start());
  std::vector<std::string> keys(kKeys);
  for (size_t i = 0; i < kKeys; ++i) keys[i] = (i % 3 == 0 ? "{a}" : "{b}") + std::to_string(i);
  ASSERT_NO_FATAL_FAILURE(set(keys, 1, 'a'));
  ASSERT_NO_FATAL_FAILURE(stop_away());
  ASSERT_NO_FATAL_FAILURE(set(keys, kStep, 'b'));
  for (const unsigned node : {0U, 1U}) ASSERT_NO_FATAL_FAILURE(make_cold(node));
  const Statistics cost = bring_back();
  EXPECT_GE(cost.states_sent, kChanged);
  EXPECT_LE(cost.states_sent, kChanged + 5);
  EXPECT_LE(cost.fetch_bytes, kChanged * (kValueBytes + 200) + kKeys * 8);
  EXPECT_LE(store(0).statistics().loaded_keys + store(1).statistics().loaded_keys, kChanged + 5);
  expect_caught_up(keys, kStep);
}

// The number of messages depends on how the elections and the pulls happen to overlap.
TEST_F(CatchUpCost, ChangesOfManySlotsComeOnceAndInFewMessages) {
  constexpr size_t kKeys = 1200, kSeeds = 6;
  std::vector<std::string> keys(kKeys);
  for (size_t i = 0; i < kKeys; ++i) keys[i] = key_of(static_cast<int>(i));
  uint64_t requests = 0;
  for (uint64_t seed = 1; seed <= kSeeds; ++seed) {
    CatchUpRig rig(seed);
    ASSERT_NO_FATAL_FAILURE(rig.start());
    ASSERT_NO_FATAL_FAILURE(rig.set(keys, 2, 'a'));
    ASSERT_NO_FATAL_FAILURE(rig.stop_away());
    ASSERT_NO_FATAL_FAILURE(rig.set(keys, 1, 'b'));
    ASSERT_NO_FATAL_FAILURE(rig.make_cold(0));
    const Statistics cost = rig.bring_back();
    EXPECT_LE(cost.states_sent, kKeys + 5);
    requests += cost.requests;
    rig.expect_caught_up(keys, 1);
  }
  EXPECT_LE(requests / kSeeds, 225U);
}

TEST_F(CatchUpCost, EqualSlotsAreComparedInSixteenMessages) {
  ASSERT_NO_FATAL_FAILURE(start());
  for (int i = 0; i < 100; ++i) ASSERT_EQ(cluster_.run(0, {"SET", key_of(i), "v"}), redis::kOk);
  cluster_.world().run_for(kSecond);
  const Statistics before = of_sources();
  size_t pulled = 0;
  cluster_.node(kAway).shards()[0].loop->post([&] {
    for (unsigned slot = 0; slot < object::kSlots; ++slot) {
      part(kAway).puller().pull(static_cast<uint16_t>(slot), cluster_.node(0).identity().node,
                                [&](const runtime::Status& status) { pulled += status ? 1 : 0; });
    }
  });
  ASSERT_NO_FATAL_FAILURE(wait_until([&] { return pulled == object::kSlots; }));
  EXPECT_EQ(of_sources().requests - before.requests, 16U);
  EXPECT_EQ(of_sources().fetch_bytes, before.fetch_bytes);
}

}  // namespace
}  // namespace quorate::sim
