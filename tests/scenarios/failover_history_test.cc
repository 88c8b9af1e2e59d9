// With elections, no crash, pause or partition lets a client tell the cluster from one Redis.
#include "scenarios/failover_history.h"

#include <array>
#include <bitset>
#include <gtest/gtest.h>
#include <string>

#include "quorate/runtime/probes.h"

#include "redis/reply_text.h"
#include "scenarios/cluster_setup_fixture.h"
#include "scenarios/leader_loss.h"
#include "simulator/seeds.h"

namespace quorate::sim {
namespace {

class FailoverHistories : public ClusterSetupFixture {
 protected:
  using Operation = FailoverOptions::Operation;
  using enum FailoverOptions::Disks;

  static void expect_strictly_serializable(FailoverOptions options, uint64_t usual_seeds) {
    const Seeds seeds = Seeds::from_environment(usual_seeds);
    constexpr size_t kMeanAcknowledgedMin = 100;
    size_t histories = 0, acknowledged = 0, evictions = 0;
    // The faults of a single history may leave too little time for requests, so a second follows.
    while (histories < seeds.count || (histories == 1 && acknowledged <= kMeanAcknowledgedMin)) {
      const uint64_t seed = seeds.first + histories++;
      FailoverHistory history(seed, options);
      EXPECT_EQ(history.run(), "") << "QUORATE_SEED=" << seed;
      acknowledged += history.acknowledged();
      evictions += history.evictions();
    }
    EXPECT_GT(acknowledged, kMeanAcknowledgedMin * histories)
        << options.quorum.replicas << " replicas";
    // A single history may have too few requests between its faults to fill the cache.
    if (seeds.count > 1) EXPECT_EQ(evictions != 0, options.is_mixed);
  }
};

TEST_F(FailoverHistories, AreStrictlySerializableOnThreeNodes) {
  expect_strictly_serializable({}, 32);
}

TEST_F(FailoverHistories, AreStrictlySerializableWithTwoShards) {
  expect_strictly_serializable({.shards = 2}, 8);
}

TEST_F(FailoverHistories, AreStrictlySerializableWhileConnectionsMoveBetweenThreads) {
  expect_strictly_serializable({.shards = 2, .io_threads = 2}, 4);
}

TEST_F(FailoverHistories, AreStrictlySerializableWithSpreadCoordinators) {
  expect_strictly_serializable({.coordinators = cluster::Coordinators::spread}, 8);
}

TEST_F(FailoverHistories, AreStrictlySerializableWhileRulesChange) {
  expect_strictly_serializable({.changes_rules = true}, 8);
}

TEST_F(FailoverHistories, AreStrictlySerializableWhileRulesChangeOnTwoShards) {
  expect_strictly_serializable({.shards = 2, .disks = failing_in_a_minority, .changes_rules = true},
                               4);
}

TEST_F(FailoverHistories, AreStrictlySerializableWhileRulesAndMembersChange) {
  expect_strictly_serializable({.nodes = 4,
                                .duration_us = 30 * kSecond,
                                .operation = Operation::join_and_leave,
                                .changes_rules = true},
                               4);
}

TEST_F(FailoverHistories, AreStrictlySerializableWithScriptsThatListKeys) {
  expect_strictly_serializable(
      {.coordinators = cluster::Coordinators::spread, .reads_keyspace = true}, 8);
}

TEST_F(FailoverHistories, AreStrictlySerializableWithLargeValues) {
  expect_strictly_serializable({.has_large_values = true}, 4);
  expect_strictly_serializable(
      {.shards = 2, .coordinators = cluster::Coordinators::spread, .has_large_values = true}, 4);
}

TEST_F(FailoverHistories, AreStrictlySerializableWithLargeValuesWhileMembersChange) {
  expect_strictly_serializable({.nodes = 4,
                                .duration_us = 30 * kSecond,
                                .operation = Operation::join_and_leave,
                                .has_large_values = true},
                               2);
}

TEST_F(FailoverHistories, AreStrictlySerializableWithFullDisks) {
  expect_strictly_serializable({.coordinators = cluster::Coordinators::spread, .disks = full}, 8);
}

// Most requests span groups and wait while any of their leaders is down, so a history needs more
// time to complete enough of them.
TEST_F(FailoverHistories, AreStrictlySerializableOnFiveNodes) {
  expect_strictly_serializable({.nodes = 5, .duration_us = 30 * kSecond}, 8);
}

TEST_F(FailoverHistories, AreStrictlySerializableWithinTheGroupsOfFiveNodes) {
  expect_strictly_serializable({.nodes = 5, .shards = 2, .has_tags = true}, 8);
}

TEST_F(FailoverHistories, AreStrictlySerializableWhileGroupsSplitAndMerge) {
  expect_strictly_serializable({.operation = Operation::switch_coordinators}, 8);
  expect_strictly_serializable(
      {.nodes = 5, .quorum = {5, 3, 3}, .operation = Operation::switch_coordinators}, 4);
}

TEST_F(FailoverHistories, AreStrictlySerializableWhileNodesJoinAndLeave) {
  expect_strictly_serializable(
      {.duration_us = 25 * kSecond, .operation = Operation::join_and_leave}, 8);
}

TEST_F(FailoverHistories, AreStrictlySerializableWhileALostDiskIsReplaced) {
  expect_strictly_serializable({.duration_us = 25 * kSecond, .operation = Operation::replace_disk},
                               8);
}

TEST_F(FailoverHistories, AreStrictlySerializableWhileDisksAreRestored) {
  expect_strictly_serializable({.duration_us = 30 * kSecond, .restores_disks = true}, 4);
}

TEST_F(FailoverHistories, AreStrictlySerializableWhileRestoresAndReconfigurationsOverlap) {
  expect_strictly_serializable({.nodes = 4,
                                .duration_us = 30 * kSecond,
                                .operation = Operation::reconfigure,
                                .restores_disks = true},
                               4);
}

TEST_F(FailoverHistories, AreStrictlySerializableWhileReplicasChanges) {
  expect_strictly_serializable(
      {.nodes = 5, .duration_us = 25 * kSecond, .operation = Operation::change_replicas}, 4);
}

TEST_F(FailoverHistories, AreStrictlySerializableWhileReconfigurationsOverlap) {
  expect_strictly_serializable(
      {.nodes = 4, .duration_us = 25 * kSecond, .operation = Operation::reconfigure}, 8);
}

// In the first history a node is forgotten while requests of its clients wait for other nodes. In
// the second a node misses a whole move during a quorum read. In the third a previous replica
// refuses a committed turn until the handover has ended. In the fourth a late acknowledgement
// reaches a closed group whose tail has been divided.
TEST_F(FailoverHistories, AreStrictlySerializableWhenRequestsOutlastAMove) {
  const FailoverOptions options{
      .nodes = 4, .duration_us = 25 * kSecond, .operation = Operation::reconfigure};
  for (const uint64_t seed : {1036, 3134, 1026, 10'004})
    EXPECT_EQ(FailoverHistory(seed, options).run(), "") << seed;
}

TEST_F(FailoverHistories, AreStrictlySerializableInALinkedRegion) {
  expect_strictly_serializable({.operation = Operation::linked_region}, 8);
}

TEST_F(FailoverHistories, AreStrictlySerializableWithFiveReplicas) {
  expect_strictly_serializable({.nodes = 5, .quorum = {5, 3, 3}}, 8);
}

class MixedHistories : public FailoverHistories {};

TEST_F(MixedHistories, AreStrictlySerializableOnThreeNodes) {
  expect_strictly_serializable({.is_mixed = true}, 16);
}

TEST_F(MixedHistories, AreStrictlySerializableOnFiveNodes) {
  expect_strictly_serializable({.nodes = 5, .has_tags = true, .is_mixed = true}, 4);
}

TEST_F(MixedHistories, LoseNothingInBlackoutsUnderAlways) {
  expect_strictly_serializable({.duration_us = 30 * kSecond,
                                .disks = blackouts,
                                .policy = storage::SyncPolicy::always,
                                .is_mixed = true},
                               8);
}

// In this history a candidate discards a strict change of a key, and adopts a loose one.
TEST_F(MixedHistories, DiscardAKeyThatIsLooseInTheAdoptedTail) {
  EXPECT_EQ(FailoverHistory(7'100'282, {.is_mixed = true}).run(), "");
}

// In this history a voter stages a tail, and is interrupted before it has pulled the slots. The
// next winner has a torn tail, so it gets the adopted keys only by comparing slot clocks with that
// voter.
TEST_F(MixedHistories, AdoptAStagedTailWhoseSlotsWereNotPulled) {
  EXPECT_EQ(FailoverHistory(640'803'610, {.is_mixed = true}).run(), "");
}

class DiskFaultHistories : public FailoverHistories {};

TEST_F(DiskFaultHistories, ReplaceATailFromAVoterThatHasLostPower) {
  const FailoverOptions options{.duration_us = 25 * kSecond, .disks = failing_in_a_minority};
  EXPECT_EQ(FailoverHistory(7'100'098, options).run(), "");
}

TEST_F(DiskFaultHistories, LoseNothingWhileTheDiskOfOneOfThreeNodesFails) {
  expect_strictly_serializable({.duration_us = 25 * kSecond, .disks = failing_in_a_minority}, 24);
}

TEST_F(DiskFaultHistories, LoseNothingWhileTheDisksOfAMinorityOfFiveNodesFail) {
  expect_strictly_serializable({.nodes = 5,
                                .quorum = {5, 3, 3},
                                .duration_us = 25 * kSecond,
                                .disks = failing_in_a_minority},
                               8);
  expect_strictly_serializable(
      {.nodes = 5, .shards = 2, .duration_us = 30 * kSecond, .disks = failing_in_a_minority}, 4);
}

TEST_F(DiskFaultHistories, LoseNothingWhileDisksFailAndNodesJoinAndLeave) {
  expect_strictly_serializable({.duration_us = 25 * kSecond,
                                .operation = Operation::join_and_leave,
                                .disks = failing_in_a_minority},
                               8);
}

TEST_F(DiskFaultHistories, LoseNothingWhileDisksFailAndReconfigurationsOverlap) {
  expect_strictly_serializable({.nodes = 4,
                                .duration_us = 25 * kSecond,
                                .operation = Operation::reconfigure,
                                .disks = failing_in_a_minority},
                               4);
}

// In both histories a replica finds a damaged row while its group closes.
TEST_F(DiskFaultHistories, RepairADamagedRowDuringAMove) {
  const FailoverOptions options{.nodes = 4,
                                .duration_us = 25 * kSecond,
                                .operation = Operation::reconfigure,
                                .disks = failing_in_a_minority};
  for (const uint64_t seed : {20'602, 20'605})
    EXPECT_EQ(FailoverHistory(seed, options).run(), "") << seed;
}

TEST_F(DiskFaultHistories, LoseNothingInBlackoutsUnderAlways) {
  constexpr auto kAlways = storage::SyncPolicy::always;
  expect_strictly_serializable({.duration_us = 30 * kSecond, .disks = blackouts, .policy = kAlways},
                               8);
  expect_strictly_serializable(
      {.nodes = 5, .duration_us = 30 * kSecond, .disks = blackouts, .policy = kAlways}, 4);
}

TEST_F(DiskFaultHistories, LoseOnlyASuffixInBlackoutsUnderEverysec) {
  constexpr auto kEverysec = storage::SyncPolicy::everysec;
  expect_strictly_serializable(
      {.duration_us = 30 * kSecond, .disks = blackouts, .policy = kEverysec}, 24);
}

// In this history a replica replaces the keys of its tail just before the blackout, and alone syncs
// the turns that they bring.
TEST_F(DiskFaultHistories, RollBackTheKeysThatHaveReplacedATail) {
  const FailoverOptions options{
      .duration_us = 30 * kSecond, .disks = blackouts, .policy = storage::SyncPolicy::everysec};
  EXPECT_EQ(FailoverHistory(7'200'026, options).run(), "");
}

TEST_F(DiskFaultHistories, LoseOnlyASuffixOfEachGroupInBlackoutsOfFiveNodes) {
  constexpr auto kEverysec = storage::SyncPolicy::everysec;
  expect_strictly_serializable({.nodes = 5,
                                .shards = 2,
                                .has_tags = true,
                                .duration_us = 30 * kSecond,
                                .disks = blackouts,
                                .policy = kEverysec},
                               4);
  expect_strictly_serializable({.nodes = 5,
                                .quorum = {5, 3, 3},
                                .duration_us = 30 * kSecond,
                                .disks = blackouts,
                                .policy = kEverysec},
                               16);
}

TEST_F(DiskFaultHistories, HalveNoTransactionOverSeveralGroupsInBlackouts) {
  constexpr auto kEverysec = storage::SyncPolicy::everysec;
  expect_strictly_serializable(
      {.shards = 2, .duration_us = 30 * kSecond, .disks = blackouts, .policy = kEverysec}, 6);
  expect_strictly_serializable(
      {.nodes = 5, .duration_us = 30 * kSecond, .disks = blackouts, .policy = kEverysec}, 4);
}

class RareBranches : public FailoverHistories {};

// The histories go on until they have reached everything, which usually takes a few dozen.
TEST_F(RareBranches, AreAllReached) {
  constexpr uint64_t kAllProbes = (1U << std::to_underlying(runtime::Probe::count)) - 1;
  constexpr auto kEverysec = storage::SyncPolicy::everysec;
  const std::array<FailoverOptions, 4> kinds{
      {{.duration_us = 25 * kSecond, .disks = failing_in_a_minority},
       {.duration_us = 30 * kSecond, .disks = blackouts, .policy = kEverysec},
       {.operation = Operation::switch_coordinators},
       {.nodes = 5, .quorum = {5, 3, 3}}}};
  if (Seeds::kSanitized) GTEST_SKIP() << "This takes too long with sanitizers.";
  runtime::reached_probes = 0;
  const uint64_t first = Seeds::from_environment(1).first;
  for (uint64_t seed = first; seed < first + 400 && runtime::reached_probes != kAllProbes; ++seed) {
    ASSERT_EQ(FailoverHistory(seed, kinds.at(seed % kinds.size())).run(), "") << "seed " << seed;
  }
  EXPECT_EQ(std::bitset<64>(kAllProbes & ~runtime::reached_probes), 0)
      << "the probes that are left";
}

TEST_F(FailoverHistories, AreSerializableWithOneReplica) {
  const Seeds seeds = Seeds::from_environment(1);
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
    ASSERT_EQ(FailoverHistory(seed, {.quorum = {1, 1, 1}}).run(), "") << "seed " << seed;
  }
}

// The checker finds the anomalies that the manual describes for loose writes.
TEST_F(FailoverHistories, AreNotSerializableWithLooseWrites) {
  std::string violation;
  const uint64_t first = Seeds::from_environment(1).first;
  for (uint64_t seed = first; seed < first + 20 && violation.empty(); ++seed) {
    violation = FailoverHistory(seed, {.quorum = {3, 1, 1}}).run();
  }
  EXPECT_NE(violation, "");
  spdlog::info("With loose writes: {}", violation);
}

class ClientsOfHealthyNodes : public ClusterSetupFixture {
 protected:
  static void expect_exact_replies(LeaderLoss::Options options, uint64_t usual_seeds) {
    const Seeds seeds = Seeds::from_environment(usual_seeds);
    for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
      EXPECT_EQ(LeaderLoss(seed, options).run(), "") << "QUORATE_SEED=" << seed;
    }
  }
};

TEST_F(ClientsOfHealthyNodes, NoticeNoFailoverOnThreeNodes) { expect_exact_replies({}, 24); }

TEST_F(ClientsOfHealthyNodes, HaveADelayedWriteRunOnce) {
  EXPECT_EQ(delay_a_batch_into_the_next_term(1), "");
}

TEST_F(ClientsOfHealthyNodes, HaveTheirFirstWriteRunOnceThroughANodeThatIsNoReplica) {
  EXPECT_EQ(lose_the_first_response_of_a_leader(1), redis::integer(1));
}

TEST_F(ClientsOfHealthyNodes, GetNoErrorForAReadBeforeTheirNodeKnowsTheTerm) {
  EXPECT_EQ(read_behind_a_write_that_times_out(1), redis::bulk("first"));
}

TEST_F(ClientsOfHealthyNodes, NoticeNoFailoverWithTwoShards) {
  expect_exact_replies({.shards = 2}, 8);
}

TEST_F(ClientsOfHealthyNodes, NoticeNoFailoverWithFiveReplicas) {
  expect_exact_replies({.nodes = 5, .replicas = 5}, 8);
}

// The partition ends before the others suspect the leader, which suspects three of them.
TEST_F(ClientsOfHealthyNodes, NoticeNoAccusationsOfANodeThatWasCutOff) {
  EXPECT_EQ(LeaderLoss(66'104'591, {.nodes = 5, .replicas = 5}).run(), "");
}

TEST_F(ClientsOfHealthyNodes, NoticeNoFailoverWithSpreadCoordinators) {
  expect_exact_replies({.coordinators = cluster::Coordinators::spread}, 8);
}

TEST_F(ClientsOfHealthyNodes, NoticeNoFailoverOnFiveNodes) {
  expect_exact_replies({.nodes = 5}, 8);
}

}  // namespace
}  // namespace quorate::sim
