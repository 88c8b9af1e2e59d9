// A use of a key at any node counts for eviction, OBJECT IDLETIME and OBJECT FREQ at all replicas.
#include "quorate/coordinator/reads/use_reports.h"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <gtest/gtest.h>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/object/codec.h"

#include "redis/reply_text.h"
#include "simulator/lying_peer.h"
#include "simulator/sim_cluster.h"

namespace quorate::sim {
namespace {

using storage::EvictionPolicy;

class KeyUses : public testing::Test {
 protected:
  static constexpr unsigned kNodes = 3;
  static constexpr int kHotKeys = 300;
  static constexpr uint64_t kRoundUs = 100'000;

  // The cache has room for about 8,000 keys.
  void start(EvictionPolicy policy) {
    storage::StoreSettings& store = cluster_.options().store;
    store.memory_bytes_max = store.checkpoint_bytes_min = 5 << 20;
    store.eviction.policy = policy;
    cluster_.options().segment_bytes = 4 << 20;
    cluster_.start();
    pass(2'000'000);
    for (unsigned i = 0; i < kNodes; ++i) wires_.push_back(cluster_.connect(i));
  }
  void pass(uint64_t us) { cluster_.world().run_for(us); }

  // Returns how many of the requests had the expected reply.
  int pipeline(unsigned node, const std::vector<redis::Words>& requests,
               std::string_view expected) {
    redis::Wire& wire = *wires_[node];
    std::string bytes;
    for (const redis::Words& words : requests) bytes += redis::encode_request(words);
    wire.to_client.clear();
    SimNode::send(wire, bytes);
    size_t replies = 0, offset = 0;
    int as_expected = 0;
    const auto has_all = [&] {
      while (const size_t size =
                 redis::reply_bytes(std::string_view(wire.to_client).substr(offset))) {
        as_expected += wire.to_client.compare(offset, size, expected) == 0 ? 1 : 0;
        offset += size;
        ++replies;
      }
      return replies == requests.size();
    };
    EXPECT_TRUE(cluster_.world().run_until(has_all, cluster_.world().now_us() + 10'000'000));
    return as_expected;
  }

  static std::string hot_key(int i) { return "hot-" + std::to_string(i); }
  void write_hot_keys() {
    for (int i = 0; i < kHotKeys; ++i)
      ASSERT_EQ(cluster_.run(0, {"SET", hot_key(i), "v"}), redis::kOk);
  }
  // Returns how many exist.
  int read_hot_keys(const std::function<unsigned(int key)>& node_of) {
    std::vector<std::vector<redis::Words>> requests(kNodes);
    for (int i = 0; i < kHotKeys; ++i) requests[node_of(i)].push_back({"GET", hot_key(i)});
    int found = 0;
    for (unsigned node = 0; node < kNodes; ++node) {
      if (!requests[node].empty()) found += pipeline(node, requests[node], redis::bulk("v"));
    }
    return found;
  }
  // At this rate the cache turns over in less than two seconds.
  void write_new_keys() {
    constexpr int kKeys = 500;
    std::vector<redis::Words> requests(kKeys, {"SET", "", std::string(400, 'x')});
    for (redis::Words& words : requests) words[1] = key_of(written_++);
    EXPECT_EQ(pipeline(1, requests, redis::kOk), kKeys);
    pass(kRoundUs);
  }
  uint64_t evicted_keys(unsigned node) {
    return cluster_.node(node).shards()[0].store->statistics().evicted_keys;
  }
  void expect_everywhere(const redis::Words& words, int64_t expected) {
    pass(2 * coordinator::UseReports::kBatchUs);
    for (unsigned node = 0; node < kNodes; ++node) {
      EXPECT_EQ(cluster_.run(node, words), redis::integer(expected)) << "through " << node;
    }
  }

  SimCluster cluster_{1, kNodes};
  std::vector<std::shared_ptr<redis::Wire>> wires_;
  int written_ = 0;
};

class HotKeys : public KeyUses, public testing::WithParamInterface<EvictionPolicy> {};

TEST_P(HotKeys, SurviveThroughWhicheverNodeTheyAreRead) {
  start(GetParam());
  write_hot_keys();
  for (int round = 0; round < 44; ++round) {
    ASSERT_EQ(read_hot_keys([](int key) { return static_cast<unsigned>(key) % kNodes; }), kHotKeys)
        << "in round " << round;
    write_new_keys();
  }
  EXPECT_GT(evicted_keys(0) + evicted_keys(1) + evicted_keys(2), 12'000U);
}

TEST_P(HotKeys, SurviveTheNodeThroughWhichTheyWereRead) {
  start(GetParam());
  write_hot_keys();
  pass(60'000'000);
  for (int round = 0; round < 20; ++round) {
    ASSERT_EQ(read_hot_keys([](int) { return 0U; }), kHotKeys);
    write_new_keys();
  }
  cluster_.crash(0);
  pass(2 * SimCluster::kDetectionUs);
  const uint64_t before = evicted_keys(1) + evicted_keys(2);
  for (int round = 0; round < 5; ++round) write_new_keys();
  EXPECT_GT(evicted_keys(1) + evicted_keys(2), before + 2000);
  EXPECT_EQ(read_hot_keys([](int) { return 1U; }), kHotKeys);
}

INSTANTIATE_TEST_SUITE_P(Policies, HotKeys,
                         testing::Values(EvictionPolicy::allkeys_lru, EvictionPolicy::allkeys_lfu),
                         [](const auto& info) {
                           return info.param == EvictionPolicy::allkeys_lru ? "lru" : "lfu";
                         });

TEST_F(KeyUses, IdleTimeCountsReadsAndWritesAtAnyNode) {
  start(EvictionPolicy::noeviction);
  cluster_.run(0, {"SET", "key", "v"});
  for (unsigned node = 0; node < kNodes; ++node) {
    for (const redis::Words& use : {redis::Words{"GET", "key"}, redis::Words{"SET", "key", "w"}}) {
      pass(10'000'000 - cluster_.world().now_us() % 1'000'000);  // to the start of a second
      cluster_.run(node, use);
      expect_everywhere({"OBJECT", "IDLETIME", "key"}, 0);
    }
  }
}

TEST_F(KeyUses, FrequencyAddsUpTheReadsOfAllNodesButNotThoseWithNoTouch) {
  cluster_.options().store.eviction.lfu_log_factor = 0;
  cluster_.options().store.eviction.lfu_decay_minutes = 0;
  start(EvictionPolicy::allkeys_lfu);
  cluster_.run(0, {"SET", "key", "v"});
  const std::vector<redis::Words> reads(20, {"GET", "key"});
  for (unsigned node = 0; node < kNodes; ++node) pipeline(node, reads, {});
  expect_everywhere({"OBJECT", "FREQ", "key"}, 5 + 60);
  for (unsigned node = 0; node < kNodes; ++node) {
    ASSERT_EQ(pipeline(node, {{"CLIENT", "NO-TOUCH", "ON"}}, redis::kOk), 1);
    pipeline(node, reads, {});
  }
  expect_everywhere({"OBJECT", "FREQ", "key"}, 5 + 60);
}

TEST_F(KeyUses, ANewKeyDoesNotInheritTheIdleTimeOfARemovedOne) {
  start(EvictionPolicy::allkeys_lru);
  for (const redis::Words& create : {redis::Words{"SET", "key", "v"}, {"SADD", "key", "a"}}) {
    cluster_.run(0, create);
    cluster_.run(0, {"DEL", "key"});
    pass(3'000'000 - cluster_.world().now_us() % 1'000'000);
    cluster_.run(0, create);
    expect_everywhere({"OBJECT", "IDLETIME", "key"}, 0);
    cluster_.run(0, {"DEL", "key"});
  }
}

// Without eviction, and with more keys than are reported at once.
TEST_F(KeyUses, EveryKeyIsReportedOncePerPeriodUnderLoad) {
  start(EvictionPolicy::noeviction);
  for (int round = 0; round < 9; ++round) write_new_keys();
  std::vector<redis::Words> reads;
  for (int key = 0; key < written_; ++key) {
    if (cluster_.leader_of(0, key_of(key)) == 1) reads.push_back({"GET", key_of(key)});
  }
  pipeline(0, {{"READONLY"}}, {});  // The reads then stay at node 0, even without a lease.
  const auto reported_after = [&](uint64_t idle_us) {
    pass(idle_us);
    pipeline(0, reads, {});
    pass(2 * coordinator::UseReports::kBatchUs);
    size_t reported = 0;
    for (const redis::Words& read : reads) {
      reported +=
          cluster_.node(1).find(read[1])->access() == cluster_.node(0).find(read[1])->access() ? 1
                                                                                               : 0;
    }
    return reported;
  };
  const size_t soon = reported_after(2'000'000);
  EXPECT_GE(soon, coordinator::UseReports::kPromptKeys);
  EXPECT_LT(soon, reads.size() / 2);
  EXPECT_EQ(reported_after(64'000'000), reads.size());
}

TEST(UseReportsOfAPeer, AreIgnoredIfMalformed) {
  LyingPeer peer(1);
  std::string unknown_database;
  object::ByteWriter out(unknown_database);
  out.varint(1'000'000);
  out.sized("key");
  out.varint(1);
  for (const std::string& request :
       {unknown_database, std::string("\0\x7fkey", 5), std::string()}) {
    peer.ask(static_cast<uint8_t>(cluster::PeerService::use_report), request);
    peer.run_for(100'000);
    EXPECT_EQ(peer.run({"PING"}), "+PONG\r\n");
  }
}

}  // namespace
}  // namespace quorate::sim
