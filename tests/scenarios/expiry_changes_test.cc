// A new expiry of a string is journaled and replicated without the value.
#include <gtest/gtest.h>
#include <string>
#include <vector>

#include "quorate/runtime/random.h"
#include "quorate/storage/value/stored_object.h"

#include "redis/reply_text.h"
#include "scenarios/cluster_setup_fixture.h"
#include "simulator/driven_node.h"
#include "simulator/seeds.h"
#include "simulator/sim_client.h"
#include "simulator/sim_cluster.h"

namespace quorate::sim {
namespace {

constexpr uint64_t kFarExpiryMs = 4'000'000'000'000;
constexpr size_t kSessionBytes = 5000, kExpiryRecordBytesMax = 100;

redis::Words expire_at(const std::string& key, uint64_t offset_ms) {
  return {"PEXPIREAT", key, std::to_string(kFarExpiryMs + offset_ms)};
}

redis::Words random_session_write(runtime::Random& random, unsigned step) {
  const std::string key = key_of(static_cast<int>(random.below(5)));
  switch (random.below(12)) {
    case 0:
      return {"DEL", key};
    case 1:
    case 2: {
      const size_t bytes = random.below(random.below(3) == 0 ? 2 * kSessionBytes : 200);
      return {"SET", key, std::to_string(step) + std::string(bytes, 'v')};
    }
    case 3:
    case 4:
      return {"PERSIST", key};
    case 5:
      return {"GETEX", key, "PXAT", std::to_string(kFarExpiryMs + step)};
    default:
      return expire_at(key, step);
  }
}

TEST(ExpiryRecords, RestoreWhatANodeWithoutCrashesHas) {
  const Seeds seeds = Seeds::from_environment(10);
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
    DrivenNode node(seed), twin(seed);
    node.options().compress_in_some(seed);
    node.start();
    twin.start();
    const auto expect_same = [&](const redis::Words& request) {
      EXPECT_EQ(node.run(0, request), twin.run(0, request)) << request[0];
    };
    const auto random = runtime::make_seeded_random(seed);
    for (unsigned step = 0; step < 400 && !HasFailure(); ++step) {
      expect_same(random_session_write(*random, step));
      if (random->below(10) == 0) node.begin_checkpoint([] {});
      if (random->below(25) != 0) continue;
      node.crash();
      node.start();
      expect_same({"DBSIZE"});
      for (int key = 0; key < 5; ++key) {
        expect_same({"GET", key_of(key)});
        expect_same({"PEXPIRETIME", key_of(key)});
      }
    }
    ASSERT_FALSE(HasFailure()) << "seed " << seed;
  }
}

TEST(ExpiryRecords, KeepACompressedValueWhoseRowHasExpired) {
  DrivenNode node(1);
  node.options().store.compression = {.on = true, .delay_ms = 1, .everything = true};
  node.start();
  const std::string value(kSessionBytes, 'v');
  ASSERT_EQ(node.run(0, {"SET", "session", value, "EX", "10"}), redis::kOk);
  node.pass(kSecond);
  node.checkpoint();
  const uint64_t bytes = node.store().log().mark();
  ASSERT_EQ(node.run(0, {"PERSIST", "session"}), redis::integer(1));
  EXPECT_LT(node.store().log().mark() - bytes, kExpiryRecordBytesMax);
  EXPECT_TRUE(node.find("session")->compressed());
  node.crash();
  node.pass(20 * kSecond);
  node.start();
  EXPECT_EQ(node.run(0, {"GET", "session"}), redis::bulk(value));
}

class ExpiryChanges : public ClusterSetupFixture {
 protected:
  void start(ClusterSetup setup = {.coordinators = cluster::Coordinators::single}) {
    cluster_.set_up(setup);
    ASSERT_NO_FATAL_FAILURE(cluster_.start());
    cluster_.world().run_for(5 * kSecond);
    leader_ = cluster_.leader_of(0, "session");
    ASSERT_EQ(cluster_.run(leader_, {"SET", "session", value_}), redis::kOk);
    cluster_.world().run_for(kSecond);
  }
  unsigned follower(unsigned i) const { return (leader_ + 1 + i) % 3; }
  storage::ShardStore& store(unsigned node) { return *cluster_.node(node).shards()[0].store; }
  // Returns how much the journal of each node grows through the requests.
  std::vector<uint64_t> journaled_by(const std::vector<redis::Words>& requests) {
    std::vector<uint64_t> bytes(3);
    for (unsigned node = 0; node < 3; ++node) bytes[node] = store(node).log().mark();
    for (const std::string& reply : SimClient(cluster_, leader_).pipeline(requests)) {
      EXPECT_FALSE(reply.starts_with('-')) << reply;
    }
    cluster_.world().run_for(kSecond);
    for (unsigned node = 0; node < 3; ++node) bytes[node] = store(node).log().mark() - bytes[node];
    return bytes;
  }
  // Removes the key from the node's memory without a change, so that the node lacks the base.
  void forget_session(unsigned node) {
    storage::StoreCore& core = store(node).core();
    const object::Key key = cluster_.node(node).key("session");
    core.drop(key, core.find(key), core.find(key)->state());
  }
  void expect_everywhere(uint64_t expiry_ms) {
    for (unsigned node = 0; node < 3; ++node) {
      const storage::Entry* const entry = cluster_.node(node).find("session");
      ASSERT_NE(entry, nullptr) << node;
      EXPECT_EQ(entry->expiry_ms(), expiry_ms) << node;
      EXPECT_EQ(cluster_.run(node, {"GET", "session"}), redis::bulk(value_)) << node;
    }
  }

  const std::string value_ = std::string(kSessionBytes, 'v');
  SimCluster cluster_{7, 3};
  unsigned leader_ = 0;
};

TEST_F(ExpiryChanges, CostNoReplicaTheValue) {
  ASSERT_NO_FATAL_FAILURE(start());
  const std::vector<redis::Words> requests{{"GETEX", "session", "EX", "100"},
                                           {"PERSIST", "session"},
                                           {"MULTI"},
                                           expire_at("session", 1),
                                           {"EXEC"}};
  for (const uint64_t bytes : journaled_by(requests)) EXPECT_LT(bytes, 3 * kExpiryRecordBytesMax);
  expect_everywhere(kFarExpiryMs + 1);
  for (unsigned node = 0; node < 3; ++node) cluster_.crash(node);
  for (unsigned node = 0; node < 3; ++node) cluster_.start(node);
  cluster_.world().run_for(10 * kSecond);
  expect_everywhere(kFarExpiryMs + 1);
}

TEST_F(ExpiryChanges, MayFollowTheirBaseInOneTurn) {
  ASSERT_NO_FATAL_FAILURE(start());
  for (const uint64_t bytes : journaled_by({{"SET", "session", value_}, expire_at("session", 1)})) {
    EXPECT_LT(bytes, kSessionBytes + 2 * kExpiryRecordBytesMax);
  }
  expect_everywhere(kFarExpiryMs + 1);
}

TEST_F(ExpiryChanges, CostADistributedTransactionTheValueOnce) {
  ASSERT_NO_FATAL_FAILURE(start({}));
  std::vector<redis::Words> requests{{"MULTI"}};
  for (int i = 1; i <= 20; ++i) {
    requests.push_back({"SET", key_of(i), "v"});
    requests.push_back(expire_at("session", static_cast<uint64_t>(i)));
  }
  requests.push_back({"EXEC"});
  for (const uint64_t bytes : journaled_by(requests)) EXPECT_LT(bytes, 3 * kSessionBytes);
  expect_everywhere(kFarExpiryMs + 20);
}

TEST_F(ExpiryChanges, HaveTheValueWhileAMemberHasAnOlderFormat) {
  ASSERT_NO_FATAL_FAILURE(start({.holds_data_format = true}));
  for (const uint64_t bytes : journaled_by({expire_at("session", 1)})) {
    EXPECT_GT(bytes, kSessionBytes);
  }
  expect_everywhere(kFarExpiryMs + 1);
}

TEST_F(ExpiryChanges, ReachAFollowerThatLacksTheBase) {
  ASSERT_NO_FATAL_FAILURE(start());
  forget_session(follower(0));
  EXPECT_EQ(cluster_.run(leader_, expire_at("session", 1)), redis::integer(1));
  cluster_.world().run_for(10 * kSecond);
  expect_everywhere(kFarExpiryMs + 1);
  for (const uint64_t bytes : journaled_by({expire_at("session", 2)})) {
    EXPECT_LT(bytes, kExpiryRecordBytesMax);
  }
}

TEST_F(ExpiryChanges, AreNotAcknowledgedWithoutTheBase) {
  ASSERT_NO_FATAL_FAILURE(start());
  forget_session(follower(0));
  forget_session(follower(1));
  SimClient client(cluster_, leader_);
  client.send({{"MULTI"}, {"SET", "{session}other", "v"}, expire_at("session", 1), {"EXEC"}});
  const SimClient::Replies replies = client.replies();
  ASSERT_EQ(replies.size(), 4U);
  EXPECT_TRUE(replies.back().starts_with("-UNCERTAIN")) << replies.back();
  EXPECT_EQ(cluster_.node(follower(0)).find("{session}other"), nullptr) << "half of a turn";
  cluster_.world().run_for(10 * kSecond);
  EXPECT_EQ(cluster_.run(leader_, expire_at("session", 2)), redis::integer(1));
  cluster_.world().run_for(kSecond);
  expect_everywhere(kFarExpiryMs + 2);
}

TEST_F(ExpiryChanges, AreUndoneIfTheyDoNotCommit) {
  ASSERT_NO_FATAL_FAILURE(start());
  cluster_.part({leader_}, {follower(0), follower(1)});
  SimClient(cluster_, leader_).send({expire_at("session", 1)});
  cluster_.world().run_for(100 * kMs);
  ASSERT_EQ(cluster_.node(leader_).find("session")->expiry_ms(), kFarExpiryMs + 1);
  cluster_.cut(leader_, follower(0));
  cluster_.cut(leader_, follower(1));
  cluster_.world().run_for(10 * kSecond);
  ASSERT_EQ(cluster_.run(follower(0), {"SET", "other", "v"}), redis::kOk);
  cluster_.heal();
  cluster_.world().run_for(10 * kSecond);
  expect_everywhere(0);
}

// Followers lose power and forget bases, and leaders change.
TEST(ExpiryHistories, LeaveAllReplicasEqual) {
  const Seeds seeds = Seeds::from_environment(4);
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
    SimCluster cluster(seed, 3);
    cluster.set_up({.coordinators = cluster::Coordinators::single});
    cluster.options().compress_in_some(seed);
    ASSERT_NO_FATAL_FAILURE(cluster.start());
    DrivenNode twin(seed);
    twin.start();
    const auto random = runtime::make_seeded_random(seed);
    for (unsigned step = 0; step < 200; ++step) {
      const auto node = static_cast<unsigned>(random->below(3));
      const redis::Words request = random_session_write(*random, step);
      ASSERT_EQ(cluster.run(node, request), twin.run(0, request)) << seed << ", step " << step;
      if (step % 50 != 25) continue;
      if (random->below(2) == 0) cluster.node(node).lose_power();
      cluster.crash(node);
      cluster.world().run_for(3 * kSecond);
      for (unsigned missed = 0; missed < 10; ++missed) {
        const redis::Words other = random_session_write(*random, step + 1000 * missed);
        ASSERT_EQ(cluster.run((node + 1) % 3, other), twin.run(0, other)) << seed;
      }
      cluster.start(node);
      cluster.world().run_for(10 * kSecond);
    }
    cluster.world().run_for(kSecond);
    for (int key = 0; key < 5; ++key) {
      const storage::Entry* const expected = twin.find(key_of(key));
      if (!storage::is_visible(expected)) continue;
      for (unsigned node = 0; node < 3; ++node) {
        EXPECT_EQ(cluster.run(node, {"GET", key_of(key)}), twin.run(0, {"GET", key_of(key)}));
        const storage::Entry* const entry = cluster.node(node).find(key_of(key));
        ASSERT_NE(entry, nullptr) << seed;
        EXPECT_EQ(entry->expiry_ms(), expected->expiry_ms()) << seed;
      }
    }
  }
}

}  // namespace
}  // namespace quorate::sim
