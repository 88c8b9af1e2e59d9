// Terms and intents are used with every quorum, and leases belong to terms.
#include <gtest/gtest.h>
#include <memory>
#include <string>
#include <vector>

#include "quorate/coordinator/election/terms.h"

#include "redis/reply_text.h"
#include "scenarios/whole_operations.h"
#include "simulator/seeds.h"
#include "simulator/sim_cluster.h"

namespace quorate::sim {
namespace {

class OneProtocol : public testing::Test {
 protected:
  void start(unsigned nodes, cluster::Quorum quorum, ClusterSetup setup = {}, unsigned spare = 0) {
    cluster_ = std::make_unique<SimCluster>(7, nodes, quorum, SimLink::Options(), spare);
    cluster_->set_up(setup);
    cluster_->start();
    pass(3 * kSecond);
  }
  void pass(uint64_t us) { cluster_->world().run_for(us); }
  coordinator::ShardCluster& shard(unsigned node) {
    return *cluster_->node(node).shards()[0].cluster;
  }
  // The keys lie in the slots of all nodes.
  static redis::Words with_keys(const std::string& command, const std::string& value = {}) {
    redis::Words words{command};
    for (int i = 0; i < kKeys; ++i) {
      words.push_back(key_of(i));
      if (!value.empty()) words.push_back(value);
    }
    return words;
  }
  void expect_all(unsigned node, const std::string& value) {
    std::string expected = "*" + std::to_string(kKeys) + "\r\n";
    for (int i = 0; i < kKeys; ++i) expected += redis::bulk(value);
    EXPECT_EQ(cluster_->run(node, with_keys("MGET")), expected) << "node " << node;
  }
  // Appends to each key through the node, and expects to see all earlier appends.
  void append_to_all(unsigned node) {
    ++appends_;
    for (int i = 0; i < kKeys; ++i) {
      ASSERT_EQ(cluster_->run(node, {"APPEND", key_of(i), "x"}), redis::integer(appends_)) << i;
    }
  }

  static constexpr int kKeys = 12;
  std::unique_ptr<SimCluster> cluster_;
  int appends_ = 0;
};

// A quorum read also asks replicas that count as failed, and one of them may respond.
TEST_F(OneProtocol, ARecoveringReplicaFormsNoReadQuorumWithASuspectedOne) {
  start(3, {});
  const unsigned leader = cluster_->leader_of(0, "key");
  const unsigned recovering = (leader + 1) % 3, suspected = (leader + 2) % 3;
  ASSERT_EQ(cluster_->run(leader, {"SET", "key", "old"}), redis::kOk);
  cluster_->part({suspected}, {leader, recovering});
  pass(3 * kSecond);
  ASSERT_EQ(cluster_->run(leader, {"SET", "key", "new"}), redis::kOk);
  cluster_->crash(leader);
  cluster_->crash(recovering);
  cluster_->node(recovering).lose_power();
  cluster_->start(recovering);
  pass(3 * kSecond);
  cluster_->unblock(recovering, suspected);
  cluster_->unblock(suspected, recovering);
  pass(3 * kSecond);
  EXPECT_EQ(cluster_->run(recovering, {"GET", "key"}).substr(0, 9), "-NOQUORUM");
}

TEST_F(OneProtocol, EveryQuorumHasTerms) {
  for (const cluster::Quorum quorum : {cluster::Quorum{3, 1, 1}, {1, 1, 1}, {2, 2, 1}}) {
    start(3, quorum);
    for (unsigned node = 0; node < 3; ++node) EXPECT_GT(shard(node).stats().term, 0U);
    EXPECT_EQ(cluster_->run(0, with_keys("MSET", "v")), redis::kOk);
    expect_all(1, "v");
  }
}

TEST_F(OneProtocol, ANodeWithoutAMajorityServesLooseWritesTransactionsAndScans) {
  start(3, {3, 1, 1}, {.shards = 2});
  ASSERT_EQ(cluster_->run(0, with_keys("MSET", "before")), redis::kOk);
  pass(kSecond);
  cluster_->part({0}, {1, 2});
  pass(2 * kSecond);
  for (const char* const value : {"first", "second", "third"}) {
    EXPECT_EQ(cluster_->run(0, with_keys("MSET", value)), redis::kOk);
    expect_all(0, value);
    EXPECT_EQ(cluster_->run(0, {"DBSIZE"}), redis::integer(kKeys));
    EXPECT_FALSE(shard(0).terms().has_frozen_tail());
    pass(3 * kSecond);
  }
  expect_all(1, "before");
  cluster_->heal();
  pass(10 * kSecond);
  for (unsigned node = 0; node < 3; ++node) expect_all(node, "third");
}

TEST_F(OneProtocol, LooseWritesKeepTheirOrderWhileNodesRestart) {
  for (const bool holds_data_format : {false, true}) {
    start(3, {3, 1, 1}, {.holds_data_format = holds_data_format});
    appends_ = 0;
    for (unsigned node = 0; node < 3; ++node) {
      cluster_->crash(node);
      pass(2 * kSecond);
      ASSERT_NO_FATAL_FAILURE(append_to_all((node + 1) % 3));
      cluster_->start(node);
      for (unsigned round = 0; round < 30; ++round) {
        pass(kSecond / 10);
        ASSERT_NO_FATAL_FAILURE(append_to_all((node + 1 + round % 2) % 3));
      }
    }
  }
}

TEST_F(OneProtocol, ASingleReplicaHandsItsSlotsOverWithEveryWrite) {
  start(2, {1, 1, 1}, {.membership = MembershipKind::gossip}, 1);
  const auto append_until = [this](auto is_done) {
    for (unsigned round = 0; round < 3000 && !is_done() && !HasFatalFailure(); ++round) {
      append_to_all(1);
      pass(kSecond / 50);
    }
    EXPECT_TRUE(is_done());
  };
  append_to_all(0);
  cluster_->join(2);
  append_until([this] { return cluster_->joined(2); });
  cluster_->leave(0);
  append_until([this] { return cluster_->left(0); });
  append_to_all(2);
}

TEST_F(OneProtocol, TransactionsOnSingleReplicasStayWholeThroughCrashes) {
  const Seeds seeds = Seeds::from_environment(1);
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
    WholeOperations history(seed, WholeOperations::Crashes::all_nodes, {}, {1, 1, 1});
    EXPECT_EQ(history.run(), "") << "seed " << seed;
    EXPECT_GT(history.answered(), 0U);
  }
}

// On these links a lease has run out when its grant arrives.
TEST_F(OneProtocol, WithoutALeaseACommittedTurnConfirmsTheReadOfACollection) {
  start(3, {});
  const unsigned leader = cluster_->leader_of(0, "list");
  ASSERT_EQ(cluster_->run(leader, {"RPUSH", "list", "a"}), redis::integer(1));
  cluster_->set_delay(leader, {220'000, 220'000});
  pass(2 * kSecond);
  const auto& turns = shard(leader).replicator().write_quorum();
  const uint64_t turn = turns.last_turn(), reads = shard(leader).reads().statistics().checks;
  EXPECT_EQ(cluster_->run(leader, {"LLEN", "list"}), redis::integer(1));
  EXPECT_EQ(turns.last_turn(), turn + 1);
  EXPECT_EQ(shard(leader).reads().statistics().checks, reads);

  for (const unsigned other : {1U, 2U}) cluster_->block(leader, (leader + other) % 3);
  EXPECT_TRUE(cluster_->run(leader, {"LLEN", "list"}).starts_with('-'));
}

TEST_F(OneProtocol, ALeaseEndsBeforeAnotherNodeIsElected) {
  start(3, {}, {.membership = MembershipKind::gossip});
  const unsigned first = cluster_->leader_of(0, "key");
  const uint16_t slot = cluster_->slot_of("key");
  const auto is_leased = [&] {
    const uint64_t now_us = cluster_->node(first).shards()[0].loop->clock().latest_us();
    return shard(first).admission().leased_slots(now_us).contains(slot);
  };
  const std::vector<unsigned> others{(first + 1) % 3, (first + 2) % 3};
  ASSERT_TRUE(is_leased());
  cluster_->part({first}, others);
  const auto is_replaced = [&] {
    return shard(others[0]).terms().term_of(slot) || shard(others[1]).terms().term_of(slot);
  };
  cluster_->world().run_until(is_replaced, cluster_->world().now_us() + 5 * kSecond);
  EXPECT_TRUE(is_replaced());
  EXPECT_FALSE(is_leased());
}

}  // namespace
}  // namespace quorate::sim
