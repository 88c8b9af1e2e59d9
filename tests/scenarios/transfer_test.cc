// What a join moves is where the ring says when the join is done.
#include <algorithm>
#include <gtest/gtest.h>
#include <string>

#include "quorate/storage/value/stored_object.h"

#include "redis/reply_text.h"
#include "simulator/sim_cluster.h"

namespace quorate::sim {
namespace {

class Transfer : public testing::Test {
 protected:
  static constexpr unsigned kFounders = 6;
  static constexpr int kKeys = 4'000;

  const cluster::ClusterView& view() { return *cluster_.node(0).shards()[0].cluster->view(); }
  bool holds(unsigned node, const std::string& key) {
    return storage::is_visible(cluster_.node(node).find(key));
  }
  // Who holds the key by the view of node 0.
  std::vector<object::NodeId> holders(const std::string& key) {
    std::vector<object::NodeId> nodes;
    for (const auto place : view().preference_list(cluster_.slot_of(key))) {
      nodes.push_back(view().member(place).id);
    }
    return nodes;
  }
  unsigned number_of(const object::NodeId& id) {
    for (unsigned node = 0; node <= kFounders; ++node) {
      if (cluster_.node(node).running() && cluster_.node(node).identity().node == id) return node;
    }
    ADD_FAILURE() << "nobody";
    return 0;
  }

  SimCluster cluster_{41, kFounders, {}, {}, 1};
};

// The ring moves a few slots between those that were there before.
TEST_F(Transfer, WhoWasThereBeforeGetsItsNewSlotsToo) {
  cluster_.set_weights({1, 2, 4, 1, 2, 4, 4});
  ASSERT_NO_FATAL_FAILURE(cluster_.start());
  cluster_.world().run_for(3 * kSecond);
  const auto wire = cluster_.connect(0);
  std::string requests;
  for (int i = 0; i < kKeys; ++i) requests += redis::encode_request({"SET", key_of(i), "v"});
  SimNode::send(*wire, requests);
  cluster_.world().run_until([&] { return wire->to_client.size() >= 5U * kKeys; },
                             cluster_.world().now_us() + kPatienceUs);
  ASSERT_EQ(wire->to_client.size(), 5U * kKeys);
  cluster_.world().run_for(3 * kSecond);
  std::vector<std::vector<object::NodeId>> before;
  for (int i = 0; i < kKeys; ++i) before.push_back(holders(key_of(i)));
  ASSERT_NO_FATAL_FAILURE(cluster_.join(kFounders));
  cluster_.world().run_until([&] { return cluster_.joined(kFounders); },
                             cluster_.world().now_us() + 60 * kSecond);
  ASSERT_TRUE(cluster_.joined(kFounders));
  cluster_.world().run_for(2 * kSecond);  // node 0 has heard of it
  ASSERT_FALSE(view().is_moving());
  int between_old = 0, to_mover = 0;
  for (int i = 0; i < kKeys; ++i) {
    for (const object::NodeId& id : holders(key_of(i))) {
      if (std::ranges::find(before[i], id) != before[i].end()) continue;
      const unsigned node = number_of(id);
      ++(node == kFounders ? to_mover : between_old);
      ASSERT_TRUE(holds(node, key_of(i))) << key_of(i) << " at " << node;
    }
  }
  EXPECT_GT(to_mover, kKeys / 4);
  EXPECT_GT(between_old, 0) << "nothing was tested";
}

// What others hold goes from memory and disk, and comes back if the node gets the slot again.
TEST_F(Transfer, WhatOthersHoldIsDropped) {
  constexpr int kFew = 1'000;
  ASSERT_NO_FATAL_FAILURE(cluster_.start());
  cluster_.world().run_for(3 * kSecond);
  for (int i = 0; i < kFew; ++i) ASSERT_EQ(cluster_.run(0, {"SET", key_of(i), "v"}), redis::kOk);
  const auto have_only_their_own = [&] {
    for (int i = 0; i < kFew; ++i) {
      const auto of = holders(key_of(i));
      for (unsigned node = 0; node <= kFounders; ++node) {
        if (!cluster_.node(node).running()) continue;
        const auto& id = cluster_.node(node).identity().node;
        if (holds(node, key_of(i)) != (std::ranges::find(of, id) != of.end())) return false;
      }
    }
    return true;
  };
  cluster_.world().run_for(kSecond);  // The last SET has not waited for its third copy.
  ASSERT_TRUE(have_only_their_own());
  ASSERT_NO_FATAL_FAILURE(cluster_.join(kFounders));
  cluster_.world().run_until([&] { return cluster_.joined(kFounders); },
                             cluster_.world().now_us() + 60 * kSecond);
  ASSERT_TRUE(cluster_.joined(kFounders));
  EXPECT_FALSE(have_only_their_own()) << "nothing was tested";
  cluster_.world().run_for(400 * kSecond);
  EXPECT_TRUE(have_only_their_own());

  for (unsigned node = 0; node < kFounders; ++node) {
    cluster_.crash(node);
    ASSERT_NO_FATAL_FAILURE(cluster_.start(node));
    cluster_.world().run_for(5 * kSecond);
  }
  cluster_.leave(kFounders);
  cluster_.world().run_until([&] { return cluster_.left(kFounders); },
                             cluster_.world().now_us() + 60 * kSecond);
  ASSERT_TRUE(cluster_.left(kFounders));
  cluster_.world().run_for(2 * kSecond);
  cluster_.crash(kFounders);
  cluster_.world().run_for(2 * kSecond);
  for (int i = 0; i < kFew; ++i) {
    ASSERT_EQ(cluster_.run(i % kFounders, {"GET", key_of(i)}), redis::bulk("v")) << key_of(i);
    for (const object::NodeId& id : holders(key_of(i))) {
      ASSERT_TRUE(holds(number_of(id), key_of(i))) << key_of(i);
    }
  }
}

// Of all changes of a slot each has a dot of its own, also after a RENAME, or the newcomer takes
// some for removed.
TEST(Joining, BringsRenamedKeysToo) {
  constexpr int kOfEach = 40;
  SimCluster cluster{5, 1, {}, {}, 1};
  ASSERT_NO_FATAL_FAILURE(cluster.start());
  const auto name = [](const char* what, int i) { return what + std::to_string(i); };
  for (int i = 0; i < kOfEach; ++i) {
    ASSERT_EQ(cluster.run(0, {"HSET", name("{y}", i), "f", "v"}), redis::integer(1));
    ASSERT_EQ(cluster.run(0, {"HSET", name("{x}", i), "a", "1", "b", "2"}), redis::integer(2));
    ASSERT_EQ(cluster.run(0, {"RENAME", name("{x}", i), name("{y}to", i)}), redis::kOk);
  }
  ASSERT_NO_FATAL_FAILURE(cluster.join(1));
  cluster.world().run_until([&] { return cluster.joined(1); },
                            cluster.world().now_us() + 60 * kSecond);
  cluster.world().run_for(5 * kSecond);
  for (unsigned node = 0; node < 2; ++node) {
    for (int i = 0; i < kOfEach; ++i) {
      EXPECT_EQ(cluster.run(node, {"HLEN", name("{y}", i)}), redis::integer(1)) << node;
      EXPECT_EQ(cluster.run(node, {"HLEN", name("{y}to", i)}), redis::integer(2)) << node;
    }
  }
}

// A node that was left alone numbers what it renames anew, counters too.
TEST(Joining, BringsCountersOfALoneNodeThatHadOthers) {
  SimCluster cluster{5, 1, {}, {}, 2};
  ASSERT_NO_FATAL_FAILURE(cluster.start());
  const auto wait_for = [&](const std::function<bool()>& done) {
    cluster.world().run_until(done, cluster.world().now_us() + 60 * kSecond);
    ASSERT_TRUE(done());
    cluster.world().run_for(3 * kSecond);
  };
  ASSERT_NO_FATAL_FAILURE(cluster.join(1));
  ASSERT_NO_FATAL_FAILURE(wait_for([&] { return cluster.joined(1); }));
  for (int i = 0; i < 9; ++i) ASSERT_EQ(cluster.run(0, {"SET", "{x}", "v"}), redis::kOk);
  ASSERT_EQ(cluster.run(0, {"HINCRBY", "{x}hash", "f", "5"}), redis::integer(5));
  ASSERT_EQ(cluster.run(0, {"INCR", "{x}count"}), redis::integer(1));
  cluster.leave(1);
  ASSERT_NO_FATAL_FAILURE(wait_for([&] { return cluster.left(1); }));
  ASSERT_EQ(cluster.run(0, {"RENAME", "{x}hash", "{y}hash"}), redis::kOk);
  ASSERT_EQ(cluster.run(0, {"RENAME", "{x}count", "{y}count"}), redis::kOk);
  ASSERT_NO_FATAL_FAILURE(cluster.join(2));
  ASSERT_NO_FATAL_FAILURE(wait_for([&] { return cluster.joined(2); }));
  for (const unsigned node : {0U, 2U}) {
    EXPECT_EQ(cluster.run(node, {"HINCRBY", "{y}hash", "f", "1"}),
              redis::integer(node == 0 ? 6 : 7));
    EXPECT_EQ(cluster.run(node, {"INCR", "{y}count"}), redis::integer(node == 0 ? 2 : 3));
  }
}

// While a slot comes, key after key, its clock has as many gaps as it has keys.
TEST(Joining, ManyKeysOfOneSlotTakeNoMoreMemoryThere) {
  constexpr int kKeys = 3'000;
  SimCluster cluster{7, 1, {}, {}, 1};
  ASSERT_NO_FATAL_FAILURE(cluster.start());
  const auto wire = cluster.connect(0);
  std::string requests;
  for (int i = 0; i < kKeys; ++i) {
    requests += redis::encode_request({"SET", std::to_string(i) + "{a}", "v"});
  }
  SimNode::send(*wire, requests);
  cluster.world().run_until([&] { return wire->to_client.size() >= 5U * kKeys; },
                            cluster.world().now_us() + kPatienceUs);
  ASSERT_NO_FATAL_FAILURE(cluster.join(1));
  uint64_t most = 0;
  const auto memory_of = [&](unsigned node) {
    return cluster.node(node).shards()[0].store->memory_bytes();
  };
  for (int i = 0; i < 2000 && !cluster.joined(1); ++i) {
    cluster.world().run_for(1'000);
    most = std::max(most, memory_of(1));
  }
  ASSERT_TRUE(cluster.joined(1));
  cluster.world().run_for(2 * kSecond);
  EXPECT_EQ(cluster.run(1, {"GET", "2999{a}"}), redis::bulk("v"));
  EXPECT_LT(std::max(most, memory_of(1)), 2 * memory_of(0));
}

// It keeps its other slots to itself, with nobody to ask for a promise.
TEST(Joining, AFounderWithSingleCopiesGoesOnWriting) {
  SimCluster cluster{6, 1, {.replicas = 1, .read = 1, .write = 1}, {}, 1};
  ASSERT_NO_FATAL_FAILURE(cluster.start());
  ASSERT_NO_FATAL_FAILURE(cluster.join(1));
  int writes = 0;
  while (!cluster.joined(1) && writes < 10'000) {
    ASSERT_EQ(cluster.run(0, {"SET", key_of(writes % 50), "v"}), redis::kOk) << writes;
    cluster.world().run_for(10'000);
    ++writes;
  }
  EXPECT_GT(writes, 10);
  for (int i = 0; i < 50; ++i) {
    EXPECT_EQ(cluster.run(i % 2 == 0 ? 0 : 1, {"SET", key_of(i), "w"}), redis::kOk) << i;
  }
  EXPECT_EQ(cluster.run(1, {"FLUSHALL"}), redis::kOk);
}

// Whoever goes, and however many stay: what was acknowledged is there, also when the node is gone.
TEST(Leaving, LosesNothing) {
  for (const unsigned nodes : {5U, 4U, 3U, 2U}) {
    SimCluster cluster(nodes, nodes);
    ASSERT_NO_FATAL_FAILURE(cluster.start());
    cluster.world().run_for(3 * kSecond);
    const unsigned leaves = nodes / 2;
    int refused = 0, made = 0;
    const auto write = [&] {
      for (int i = 0; i < 60; ++i) {
        const std::string reply = cluster.run(made % nodes, {"APPEND", key_of(i), "x"});
        if (!reply.starts_with(':')) ++refused;
        ++made;
      }
    };
    for (int i = 0; i < 5; ++i) write();
    cluster.leave(leaves);
    for (int round = 0; !cluster.left(leaves) && round < 100; ++round) write();
    ASSERT_TRUE(cluster.left(leaves)) << nodes;
    cluster.world().run_for(2 * kSecond);
    cluster.crash(leaves);
    cluster.world().run_for(2 * kSecond);
    EXPECT_EQ(refused, 0) << nodes;
    const unsigned other = leaves == 0 ? 1 : 0;
    for (int i = 0; i < 60; ++i) {
      EXPECT_EQ(cluster.run(other, {"STRLEN", key_of(i)}), redis::integer(made / 60)) << key_of(i);
    }
  }
}

}  // namespace
}  // namespace quorate::sim
