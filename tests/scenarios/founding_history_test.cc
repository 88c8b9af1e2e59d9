// Nodes with seeds never form a second cluster, and recover whenever a copy of each slot is left.
#include "scenarios/founding_history.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <string>
#include <vector>

#include "simulator/seeds.h"

namespace quorate::sim {
namespace {

// The six kinds make 1,000 histories at full size. A history of seven nodes takes as long as seven
// of three nodes.
uint64_t founding_seeds(unsigned nodes) {
  if (!Seeds::is_full_size()) return 8;
  if (nodes == 3) return 280;
  return nodes == 5 ? 150 : 70;
}

void run_founding_histories(FoundingHistory::Options options) {
  const Seeds seeds = Seeds::from_environment(founding_seeds(options.nodes));
  unsigned wipes = 0;
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
    FoundingHistory history(seed, options);
    EXPECT_EQ(history.run(), "") << "QUORATE_SEED=" << seed;
    EXPECT_GT(history.acknowledged(), 0U) << "QUORATE_SEED=" << seed;
    wipes += history.wipes();
  }
  EXPECT_GE(wipes, seeds.count / 4);
}

// Each is a suite, so that they run side by side.
TEST(ThreeNodesWithDisks, FoundOnlyOneCluster) { run_founding_histories({3, true}); }
TEST(ThreeNodesWithoutDisks, FoundOnlyOneCluster) { run_founding_histories({3, false}); }
TEST(FiveNodesWithDisks, FoundOnlyOneCluster) { run_founding_histories({5, true}); }
TEST(FiveNodesWithoutDisks, FoundOnlyOneCluster) { run_founding_histories({5, false}); }
TEST(SevenNodesWithDisks, FoundOnlyOneCluster) { run_founding_histories({7, true}); }
TEST(SevenNodesWithoutDisks, FoundOnlyOneCluster) { run_founding_histories({7, false}); }

// A partition hides the end of a removal from a minority, which takes the removal over when the
// partition heals. That revives the record of a member whose address belongs to its successor.
TEST(RevivedMember, IsRemovedAgainAndDoesNotReplaceItsSuccessor) {
  EXPECT_EQ(FoundingHistory(601712988, {7, false}).run(), "");
}

// Five nodes, of which several lose their data at once while clients write.
class LostMajorities : public testing::Test {
 protected:
  static constexpr int kKeys = 300;

  void lose(bool is_persistent, const std::vector<unsigned>& nodes) {
    cluster_.set_up({.membership = MembershipKind::gossip, .is_persistent = is_persistent});
    ASSERT_NO_FATAL_FAILURE(cluster_.start());
    for (int i = 0; i < kKeys; ++i) ASSERT_EQ(cluster_.run(0, {"SET", key_of(i), "v"}), "+OK\r\n");
    cluster_.world().run_for(kSecond);
    for (const unsigned node : nodes) {
      lost_.push_back(object::node_id_text(cluster_.node(node).identity().node));
      cluster_.crash(node);
    }
    // These writes find no majority, and stay in the tails of the remaining replicas.
    SimClient writer(cluster_, 0);
    for (int i = 0; i < kKeys; ++i) writer.send({{"SET", "late-" + key_of(i), "v"}});
    cluster_.world().run_for(3 * kSecond);
    for (const unsigned node : nodes) {
      cluster_.wipe(node);
      cluster_.start(node);
    }
  }
  void forget_the_lost() {
    redis::Words request{"CLUSTER", "FORGET"};
    request.append_range(lost_);
    request.emplace_back("FORCE");
    ASSERT_THAT(cluster_.run(0, request),
                testing::MatchesRegex("\\+OK, these slots may have lost writes: [0-9]+-[0-9]+.*"));
  }
  void expect_recovery() {
    const uint64_t deadline_us = cluster_.world().now_us() + 60 * kSecond;
    while (!is_whole(cluster_) && cluster_.world().now_us() < deadline_us) {
      cluster_.world().run_for(kSecond);
    }
    ASSERT_TRUE(is_whole(cluster_)) << members_seen_by(cluster_, 0);
    for (unsigned node = 0; node < 5; ++node) EXPECT_TRUE(serves_all_keys(cluster_, node)) << node;
  }
  int count_keys() {
    int found = 0;
    for (int i = 0; i < kKeys; ++i)
      found += cluster_.run(4, {"GET", key_of(i)}) == "$1\r\nv\r\n" ? 1 : 0;
    return found;
  }

  SimCluster cluster_{Seeds::from_environment(1).first, 5};
  std::vector<std::string> lost_;
};

TEST_F(LostMajorities, WithoutDisksTheRemainingCopyIsUsedAtOnce) {
  ASSERT_NO_FATAL_FAILURE(lose(false, {3, 4}));
  ASSERT_NO_FATAL_FAILURE(expect_recovery());
  EXPECT_EQ(count_keys(), kKeys);
}

TEST_F(LostMajorities, WithoutDisksTheSuccessorsOutliveTheLastMember) {
  ASSERT_NO_FATAL_FAILURE(lose(false, {1, 2, 3, 4}));
  const auto has_met_all = [this] { return cluster_.node(1).view()->members().size() > 5; };
  cluster_.world().run_until(has_met_all, cluster_.world().now_us() + 10 * kSecond);
  ASSERT_TRUE(has_met_all());
  cluster_.crash(0);
  cluster_.wipe(0);
  cluster_.start(0);
  ASSERT_NO_FATAL_FAILURE(expect_recovery());
}

TEST_F(LostMajorities, WithDisksItIsUsedOnlyAfterClusterForget) {
  ASSERT_NO_FATAL_FAILURE(lose(true, {3, 4}));
  cluster_.world().run_for(40 * kSecond);
  EXPECT_EQ(cluster_.node(0).view()->members().size(), 7U);
  EXPECT_FALSE(serves_all_keys(cluster_, 0));
  ASSERT_NO_FATAL_FAILURE(forget_the_lost());
  ASSERT_NO_FATAL_FAILURE(expect_recovery());
  EXPECT_EQ(count_keys(), kKeys);
}

TEST_F(LostMajorities, SlotsWithoutAnyCopyBeginEmpty) {
  ASSERT_NO_FATAL_FAILURE(lose(true, {2, 3, 4}));
  cluster_.world().run_for(40 * kSecond);
  const cluster::ClusterView& view = *cluster_.node(0).view();
  int kept = 0;
  for (int i = 0; i < kKeys; ++i)
    kept += view.healthy_replicas(cluster_.slot_of(key_of(i))) != 0 ? 1 : 0;
  // On the ring of another seed, no slot may have all its replicas on those nodes.
  if (Seeds::from_environment(1).first == 1) {
    ASSERT_LT(kept, kKeys);
  }
  ASSERT_NO_FATAL_FAILURE(forget_the_lost());
  ASSERT_NO_FATAL_FAILURE(expect_recovery());
  EXPECT_EQ(count_keys(), kept);
}

}  // namespace
}  // namespace quorate::sim
