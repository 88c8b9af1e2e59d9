// Large collections in a cluster: what a node that returns is sent, and what it then has.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <gtest/gtest.h>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "quorate/storage/value/key_digest.h"

#include "redis/reply_text.h"
#include "simulator/seeds.h"
#include "simulator/sim_cluster.h"

namespace quorate::sim {
namespace {

class LargeRig {
 public:
  explicit LargeRig(uint64_t seed) : cluster(seed, 3) {
    SimNode::Options& options = cluster.options();
    options.policy = storage::SyncPolicy::always;
    options.store.large_collection_bytes = 16U << 10;
    options.store.checkpoint_batch_bytes = 16U << 10;
    options.ranges.page_bytes = 8U << 10;
    // Neither the queue for a replica nor the list of recent changes has what it misses.
    options.replicator.unacknowledged_bytes_max = 256U << 10;
    options.replicator.recent_dots = 4;
  }

  void start() {
    cluster.start();
    cluster.world().run_for(5 * kSecond);
  }
  storage::ShardStore& store(unsigned node) { return *cluster.node(node).shards()[0].store; }
  coordinator::ShardCluster& part(unsigned node) { return *cluster.node(node).shards()[0].cluster; }
  void crash(unsigned node) {
    cluster.crash(node);
    cluster.world().run_for(3 * kSecond);
  }
  // Makes the other two nodes drop what they have queued for it.
  void overflow_queues(unsigned away) {
    for (const unsigned node : {(away + 1) % 3, (away + 2) % 3}) {
      int key = 0;
      while (cluster.leader_of(node, key_of(key)) != node) ++key;
      for (int i = 0; i < 6; ++i) cluster.run(node, {"SET", key_of(key), std::string(50'000, 'f')});
      cluster.run(node, {"DEL", key_of(key)});
    }
  }
  void wait_until_caught_up(unsigned node) {
    const object::NodeId id = cluster.node(node).identity().node;
    const auto caught_up = [&] {
      return !part((node + 1) % 3).replicator().behind(id) &&
             !part((node + 2) % 3).replicator().behind(id) && !part(node).catch_up().behind();
    };
    cluster.world().run_for(kSecond);
    ASSERT_TRUE(cluster.world().run_until(caught_up, cluster.world().now_us() + 120 * kSecond));
    cluster.world().run_for(kSecond);
  }
  // Of the node's own copy; 0 if it has none.
  uint64_t digest(unsigned node, const std::string& name) {
    const object::Key key = cluster.node(node).key(name);
    uint64_t digest = 0;
    cluster.node(node).shards()[0].loop->post([&] {
      EXPECT_TRUE(store(node).load_blocking(key));
      if (const storage::Entry* const entry = store(node).find(key)) {
        digest = store(node).digest_of(*entry);
      }
    });
    cluster.world().run_for(100'000);
    return digest;
  }
  uint64_t bytes_served_by(unsigned node) {
    return part(node).range_source().statistics().bytes +
           part(node).source().statistics().fetch_bytes;
  }
  // Adds or changes the members from `first` on, every `step`-th. Returns the bytes of the members.
  size_t add_members(unsigned through, size_t first, size_t end, size_t step) {
    size_t bytes = 0;
    while (first < end) {
      redis::Words request{"ZADD", "board"};
      for (; first < end && request.size() < 500; first += step) {
        request.insert(request.end(), {std::to_string(++score), "player:" + std::to_string(first)});
        bytes += request.back().size() + 16;
      }
      EXPECT_TRUE(cluster.run(through, request).starts_with(':'));
    }
    return bytes;
  }
  void push_jobs(unsigned through, size_t jobs) {
    for (; jobs > 0; jobs -= 20) {
      redis::Words request{"RPUSH", "queue"};
      request.resize(22, std::string(1000, 'j'));
      ASSERT_TRUE(cluster.run(through, request).starts_with(':'));
    }
  }

  SimCluster cluster;
  uint64_t score = 0;
};

TEST(LargeReplicas, AReturningNodeIsSentOnlyTheRangesThatDiffer) {
  LargeRig rig(1);
  rig.start();
  const size_t bytes = rig.add_members(0, 0, 20'000, 1);
  rig.crash(2);
  rig.overflow_queues(2);
  rig.add_members(0, 0, 20'000, 5000);
  ASSERT_EQ(rig.cluster.run(0, {"ZREM", "board", "player:7", "player:9"}), redis::integer(2));
  const uint64_t before = rig.bytes_served_by(0) + rig.bytes_served_by(1);
  rig.cluster.start(2);
  ASSERT_NO_FATAL_FAILURE(rig.wait_until_caught_up(2));
  EXPECT_EQ(rig.digest(2, "board"), rig.digest(0, "board"));
  EXPECT_LT(rig.bytes_served_by(0) + rig.bytes_served_by(1) - before, bytes / 10);
}

TEST(LargeReplicas, ANodeThatIsSentACollectionKeepsItsClockShort) {
  LargeRig rig(2);
  rig.start();
  rig.crash(2);
  rig.overflow_queues(2);
  rig.add_members(0, 0, 5000, 1);
  rig.cluster.start(2);
  const uint16_t slot = object::key_slot("board");
  rig.cluster.world().run_until(
      [&] {
        EXPECT_FALSE(rig.store(2).clocks().is_scattered(slot));
        return rig.store(2).clocks().clock(slot) != object::CausalContext();
      },
      rig.cluster.world().now_us() + kPatienceUs);
  EXPECT_EQ(rig.digest(2, "board"), rig.digest(0, "board"));
}

TEST(LargeReplicas, ABacklogReachesANodeThroughItsDiskAndLeavesItUnread) {
  constexpr uint64_t kMemoryBytes = 2U << 20;
  LargeRig rig(3);
  rig.cluster.options().store.memory_bytes_max = kMemoryBytes;
  rig.start();
  rig.crash(2);
  ASSERT_NO_FATAL_FAILURE(rig.push_jobs(0, 5000));
  rig.cluster.start(2);
  ASSERT_NO_FATAL_FAILURE(rig.wait_until_caught_up(2));
  EXPECT_EQ(rig.digest(2, "queue"), rig.digest(0, "queue"));
  EXPECT_LT(rig.store(2).memory_bytes(), kMemoryBytes);

  rig.crash(2);
  ASSERT_EQ(rig.cluster.run(0, {"LTRIM", "queue", "-3", "-1"}), redis::kOk);
  rig.overflow_queues(2);
  rig.cluster.start(2);
  ASSERT_NO_FATAL_FAILURE(rig.wait_until_caught_up(2));
  EXPECT_EQ(rig.digest(2, "queue"), rig.digest(0, "queue"));
  EXPECT_LT(rig.store(2).statistics().segments_waited_for, 10U);
}

TEST(LargeReplicas, ATransferEndsThoughTheQueueGrowsFasterThanItIsSent) {
  LargeRig rig(6);
  rig.start();
  const unsigned through = rig.cluster.leader_of(0, "queue"), away = (through + 1) % 3;
  rig.crash(away);
  ASSERT_NO_FATAL_FAILURE(rig.push_jobs(through, 100));
  rig.overflow_queues(away);
  rig.cluster.start(away);
  const uint16_t slot = object::key_slot("queue");
  const auto& served = rig.part(through).range_source().statistics();
  const auto& also_served = rig.part((away + 1) % 3).range_source().statistics();
  rig.cluster.world().run_until([&] { return served.requests + also_served.requests != 0; },
                                rig.cluster.world().now_us() + kPatienceUs);
  const auto has_caught_up = [&] {
    const object::CausalContext clock = rig.store(away).clocks().clock(slot);
    return !clock.empty() && clock.runs().front().first == 1;
  };
  for (int pushes = 0; pushes < 100 && !has_caught_up(); ++pushes) rig.push_jobs(through, 100);
  EXPECT_TRUE(has_caught_up());
}

TEST(LargeReplicas, CommandsOnACollectionDoNotWaitForItsTransfer) {
  LargeRig rig(7);
  rig.cluster.options().ranges.page_bytes = 1;
  rig.start();
  const unsigned through = rig.cluster.leader_of(0, "queue"), away = (through + 1) % 3;
  rig.crash(away);
  ASSERT_NO_FATAL_FAILURE(rig.push_jobs(through, 1000));
  rig.overflow_queues(away);
  rig.cluster.set_delay(away, {10'000, 10'000});  // the transfer takes 5 s
  rig.cluster.start(away);
  uint64_t slowest_us = 0;
  for (int i = 0; i < 100; ++i) {
    const uint64_t began_us = rig.cluster.world().now_us();
    ASSERT_TRUE(rig.cluster.run(through, {"LPOP", "queue"}).starts_with('$'));
    slowest_us = std::max(slowest_us, rig.cluster.world().now_us() - began_us);
    rig.cluster.world().run_for(20'000);
  }
  EXPECT_LT(slowest_us, 2 * kSecond);
  EXPECT_NE(rig.digest(away, "queue"), rig.digest(through, "queue")) << "it is still under way";
}

TEST(LargeReplicas, AQuorumReadRepairsALargeCollectionInRanges) {
  LargeRig rig(5);
  rig.cluster.options().settles = false;
  rig.cluster.options().replicator.catch_up_us = 3600 * kSecond;
  rig.start();
  rig.add_members(0, 0, 3000, 1);
  const unsigned first = rig.cluster.leader_of(0, "board");
  const unsigned second = (first + 1) % 3, stale = (first + 2) % 3;
  rig.cluster.part({stale}, {first, second});
  rig.cluster.world().run_for(3 * kSecond);
  rig.overflow_queues(stale);
  rig.add_members(first, 3000, 3003, 1);
  rig.cluster.heal();
  rig.cluster.world().run_for(3 * kSecond);
  ASSERT_NE(rig.digest(stale, "board"), rig.digest(first, "board"));
  rig.crash(second);
  EXPECT_EQ(rig.cluster.run(stale, {"ZCARD", "board"}), redis::integer(3003));
  EXPECT_EQ(rig.digest(stale, "board"), rig.digest(first, "board"));
  EXPECT_LT(rig.part(first).range_source().statistics().elements_sent, 1000U);
}

// The collections change while they are transferred, and the node that gets them crashes again.
void change_while_nodes_return(uint64_t seed) {
  LargeRig rig(seed);
  if (seed % 2 == 0) rig.cluster.options().store.memory_bytes_max = 1U << 20;
  rig.start();
  const auto random = runtime::make_seeded_random(seed);
  std::set<uint64_t> members;
  int64_t jobs = 0;
  const auto change = [&](unsigned through, uint64_t times) {
    for (; times > 0; --times) {
      const bool removes = random->below(3) == 0;
      redis::Words request{removes ? "SREM" : "SADD", "set"};
      for (uint64_t left = 1 + random->below(20); left > 0; --left) {
        const uint64_t member = random->below(600);
        members.insert(member);
        if (removes) members.erase(member);
        request.push_back(std::to_string(member) + std::string(100, 'm'));
      }
      ASSERT_TRUE(rig.cluster.run(through, request).starts_with(':'));
      const bool pops = removes && jobs > 20;
      if (pops) rig.cluster.run(through, {"LPOP", "queue", "20"});
      if (!pops) rig.push_jobs(through, 20);
      jobs += pops ? -20 : 20;
    }
  };
  for (int round = 0; round < 3; ++round) {
    const auto away = static_cast<unsigned>(random->below(3));
    const unsigned through = (away + 1) % 3;
    for (uint64_t crashes = 1 + random->below(2); crashes > 0; --crashes) {
      rig.crash(away);
      ASSERT_NO_FATAL_FAILURE(change(through, 20));
      rig.cluster.start(away);
      rig.cluster.world().run_for(random->below(kSecond));
      ASSERT_NO_FATAL_FAILURE(change(through, random->below(20)));
    }
    ASSERT_NO_FATAL_FAILURE(rig.wait_until_caught_up(away));
    for (const char* const key : {"set", "queue"}) {
      ASSERT_EQ(rig.digest(away, key), rig.digest(through, key)) << key;
      ASSERT_EQ(rig.digest((away + 2) % 3, key), rig.digest(through, key)) << key;
    }
    ASSERT_EQ(rig.cluster.run(away, {"SCARD", "set"}), redis::integer(std::ssize(members)));
    ASSERT_EQ(rig.cluster.run(away, {"LLEN", "queue"}), redis::integer(jobs));
  }
}

TEST(LargeReplicas, CollectionsThatChangeDuringTransfersAndCrashesEndEqual) {
  const Seeds seeds = Seeds::from_environment(2);
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
    ASSERT_NO_FATAL_FAILURE(change_while_nodes_return(seed)) << "seed " << seed;
  }
}

}  // namespace
}  // namespace quorate::sim
