// Sloppy keys stay writeable when the replicas of their slot are gone: other nodes stand in, and
// hand over what they took.
#include <algorithm>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <string>
#include <vector>

#include "redis/reply_text.h"
#include "redis/sibling_reply.h"
#include "simulator/sim_cluster.h"

namespace quorate::sim {
namespace {

using redis::bulk;
using redis::integer;
using redis::kOk;
using testing::HasSubstr;
using testing::StartsWith;
using testing::UnorderedElementsAre;

constexpr unsigned kNodes = 5;

class StandIns : public testing::Test {
 protected:
  void SetUp() override {
    cluster_.options().policy = storage::SyncPolicy::always;
    cluster_.set_conflict_rules({{"cart:", cluster::ConflictPolicy::sloppy}});
    ASSERT_NO_FATAL_FAILURE(cluster_.start());
    const auto& view = *cluster_.node(0).shards()[0].cluster->view();
    for (const auto place : view.preference_list(cluster_.slot_of("{t}"))) {
      for (unsigned i = 0; i < kNodes; ++i) {
        if (cluster_.node(i).identity().node == view.member(place).id) replicas_.push_back(i);
      }
    }
    for (unsigned i = 0; i < kNodes; ++i) {
      if (std::ranges::find(replicas_, i) == replicas_.end()) others_.push_back(i);
    }
    ASSERT_EQ(replicas_.size(), 3U);
  }
  std::string run(unsigned node, const redis::Words& words) { return cluster_.run(node, words); }
  void wait_s(uint64_t s) { cluster_.world().run_for(s * kSecond); }
  void crash(std::initializer_list<unsigned> replicas) {
    for (const unsigned i : replicas) cluster_.crash(replicas_[i]);
    wait_s(2);
  }
  void start(std::initializer_list<unsigned> replicas) {
    for (const unsigned i : replicas) cluster_.start(replicas_[i]);
    wait_s(5);
  }
  void expect_everywhere(const redis::Words& words, const std::string& reply) {
    for (unsigned i = 0; i < kNodes; ++i) EXPECT_EQ(run(i, words), reply) << i;
  }

  SimCluster cluster_{5, kNodes};
  std::vector<unsigned> replicas_, others_;
};

TEST_F(StandIns, HelpAReplicaThatIsLeftAlone) {
  ASSERT_EQ(run(0, {"SET", "cart:{t}", "before"}), kOk);
  wait_s(1);  // The reply has not waited for the third copy.
  crash({0, 2});
  EXPECT_THAT(run(others_[0], {"SET", "other:{t}", "x"}), StartsWith("-NOQUORUM"));
  for (const unsigned node : {others_[0], others_[1], replicas_[1]}) {
    EXPECT_EQ(run(node, {"APPEND", "cart:{t}", "+"}).front(), ':');
  }
  for (const unsigned node : {others_[0], others_[1], replicas_[1]}) {
    EXPECT_EQ(run(node, {"GET", "cart:{t}"}), bulk("before+++")) << node;
  }
  // The one that has led them is gone, and both that come back have never heard of them.
  cluster_.crash(replicas_[1]);
  start({0, 2});
  for (const unsigned node : {others_[0], others_[1], replicas_[0], replicas_[2]}) {
    EXPECT_EQ(run(node, {"GET", "cart:{t}"}), bulk("before+++")) << node;
  }
}

TEST_F(StandIns, TakeAllThatIsAskedWhileNoReplicaIsThere) {
  ASSERT_EQ(run(0, {"SADD", "cart:{t}", "old"}), integer(1));
  ASSERT_EQ(run(0, {"SET", "cart:{t}:n", "of before"}), kOk);
  crash({0, 1, 2});
  EXPECT_EQ(run(others_[0], {"SADD", "cart:{t}", "new"}), integer(1));
  EXPECT_EQ(run(others_[1], {"SADD", "cart:{t}", "newer"}), integer(1));
  EXPECT_EQ(run(others_[1], {"SCARD", "cart:{t}"}), integer(2)) << "what is old is not here";
  EXPECT_EQ(run(others_[0], {"SET", "cart:{t}:n", "of now"}), kOk);
  EXPECT_EQ(run(others_[1], {"GET", "cart:{t}:n"}), bulk("of now"));
  EXPECT_THAT(run(others_[0], {"SET", "other:{t}", "x"}), StartsWith("-"));
  start({0, 1, 2});
  expect_everywhere({"SCARD", "cart:{t}"}, integer(3));
  for (unsigned i = 0; i < kNodes; ++i) {
    EXPECT_THAT(redis::shown_of(run(i, {"DYN.GET", "cart:{t}:n"})).values,
                UnorderedElementsAre("of before", "of now"))
        << i;
  }
}

TEST_F(StandIns, LetKeysExpire) {
  crash({0, 1, 2});
  ASSERT_EQ(run(others_[0], {"SET", "cart:{t}", "5", "PX", "100"}), kOk);
  wait_s(1);
  EXPECT_EQ(run(others_[1], {"INCR", "cart:{t}"}), integer(1));
  EXPECT_EQ(run(others_[0], {"INCR", "cart:{t}"}), integer(2));
  EXPECT_EQ(run(others_[0], {"GET", "cart:{t}"}), bulk("2"));
}

TEST_F(StandIns, CountAsCopies) {
  crash({0, 2});
  EXPECT_THAT(run(others_[0], {"DYN.PUT", "cart:{t}", "", "a", "W", "3"}), StartsWith("$"));
  EXPECT_EQ(cluster_.run(others_[0], {"SET", "cart:{t}", "b"}), kOk);
  EXPECT_EQ(cluster_.run(others_[0], {"WAIT", "2", "500"}), integer(2));
}

TEST_F(StandIns, KeepWhatTheyTookOnDisk) {
  crash({0, 1, 2});
  ASSERT_EQ(run(others_[0], {"SET", "cart:{t}", "here"}), kOk);
  EXPECT_THAT(run(others_[0], {"DYN.HINTS"}), HasSubstr(bulk("keys") + integer(1)));
  for (const unsigned node : others_) cluster_.crash(node);
  start({0, 1, 2});
  EXPECT_EQ(run(replicas_[0], {"EXISTS", "cart:{t}"}), integer(0));
  cluster_.start(others_[1]);
  wait_s(5);
  for (const unsigned node : replicas_) EXPECT_EQ(run(node, {"GET", "cart:{t}"}), bulk("here"));
}

// Both sides of a cut write; who stands in forgets what it has handed over.
TEST_F(StandIns, HandOverWhatBothSidesOfACutTook) {
  ASSERT_EQ(run(0, {"INCRBY", "cart:{t}", "100"}), integer(100));
  cluster_.part({replicas_[0], others_[0]}, {replicas_[1], replicas_[2], others_[1]});
  wait_s(2);
  EXPECT_EQ(run(others_[0], {"INCR", "cart:{t}"}), integer(101));
  EXPECT_EQ(run(others_[1], {"INCR", "cart:{t}"}), integer(101));
  cluster_.heal();
  wait_s(5);
  expect_everywhere({"GET", "cart:{t}"}, bulk("102"));
  wait_s(90);
  for (const unsigned node : others_) {
    for (auto& shard : cluster_.node(node).shards()) {
      EXPECT_FALSE(shard.store->core().has_keys(cluster_.slot_of("{t}"))) << node;
    }
  }
  expect_everywhere({"GET", "cart:{t}"}, bulk("102"));
}

}  // namespace
}  // namespace quorate::sim
