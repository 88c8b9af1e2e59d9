// Replicas answer reads from their own memory, and still as one Redis would.
#include <gtest/gtest.h>
#include <string>
#include <vector>

#include "history/linearizability.h"
#include "scenarios/cluster_history.h"
#include "scenarios/lease_histories.h"
#include "simulator/seeds.h"
#include "simulator/sim_client.h"

namespace quorate::sim {
namespace {

class ReadLeases : public ::testing::Test {
 protected:
  static constexpr unsigned kLeader = LeasedRegister::kLeader;
  static constexpr unsigned kHolder = LeasedRegister::kHolder;

  void SetUp() override {
    history_.add_reader(kHolder);
    history_.await_leases(kHolder);
  }
  void TearDown() override { EXPECT_EQ(history_.violation(), ""); }

  std::string run(unsigned node, const redis::Words& words) {
    return history_.cluster().run(node, words);
  }
  // A name in the slot of the register.
  std::string key(const std::string& name) { return "{" + history_.key() + "}" + name; }
  size_t held_slots() { return history_.shard(kHolder).stats().read_lease_slots; }

  LeasedRegister history_{1};
};

TEST_F(ReadLeases, LetAReplicaAnswerForEveryTypeWithoutOtherNodes) {
  const std::vector<redis::Words> writes = {
      {"SET", key("string"), "v", "EX", "100"}, {"HSET", key("hash"), "f", "v"},
      {"RPUSH", key("list"), "a", "b"},         {"SADD", key("set"), "a"},
      {"ZADD", key("zset"), "1", "a"},          {"XADD", key("stream"), "1-1", "f", "v"}};
  for (const redis::Words& write : writes) ASSERT_NE(run(kLeader, write).front(), '-');
  const std::vector<redis::Words> reads = {{"GET", key("string")},
                                           {"HGETALL", key("hash")},
                                           {"LRANGE", key("list"), "0", "-1"},
                                           {"SISMEMBER", key("set"), "a"},
                                           {"ZSCORE", key("zset"), "a"},
                                           {"XRANGE", key("stream"), "-", "+"},
                                           {"MGET", key("string"), key("absent")},
                                           {"EXISTS", key("hash"), key("list")}};
  std::vector<std::string> expected;
  expected.reserve(reads.size());
  for (const redis::Words& read : reads) expected.push_back(run(kLeader, read));
  history_.run_for(10 * kMs);
  history_.cluster().part({kHolder}, {kLeader, LeasedRegister::kThird});
  for (size_t i = 0; i < reads.size(); ++i) EXPECT_EQ(run(kHolder, reads[i]), expected[i]);
}

TEST_F(ReadLeases, SurviveWritesToOtherKeysOfTheSlot) {
  const uint64_t quorum_reads = history_.shard(kHolder).stats().reads;
  history_.add_writer(kLeader);
  history_.run_for(kSecond);
  const std::string before = run(kHolder, {"INFO", "stats"});
  const auto forwarded = [](const std::string& info) {
    const size_t at = info.find("forwarded_commands:");
    return info.substr(at, info.find('\r', at) - at);
  };
  EXPECT_EQ(run(kHolder, {"GET", key("other")}), "$-1\r\n");
  EXPECT_EQ(forwarded(run(kHolder, {"INFO", "stats"})), forwarded(before));
  EXPECT_EQ(history_.shard(kHolder).stats().reads, quorum_reads);
  EXPECT_EQ(history_.shard(kLeader).stats().read_lease_revocations, 0U);
}

TEST_F(ReadLeases, DelayWritesOnceWhenAHolderIsPaused) {
  history_.add_writer(kLeader);
  history_.cluster().node(kHolder).shards()[0].loop->stand_still_until(
      history_.cluster().world().now_us() + kSecond);
  history_.run_for(2 * kSecond);
  EXPECT_GT(history_.write_delay_us(), 0U);
  EXPECT_LT(history_.write_delay_us(), 500 * kMs);
}

TEST_F(ReadLeases, AreRefusedToASlowReplicaUntilItRecovers) {
  history_.add_writer(kLeader);
  history_.cluster().set_delay(kHolder, {25 * kMs, 25 * kMs});
  history_.run_for(4 * kSecond);
  EXPECT_GT(history_.write_delay_us(), 0U);
  EXPECT_LT(history_.write_delay_us(), 500 * kMs);
  EXPECT_EQ(held_slots(), 0U);
  history_.cluster().set_delay(kHolder, {100, 600});
  history_.await_leases(kHolder);
}

// The third node's quorum read repairs one key of a write that the holder has missed.
TEST_F(ReadLeases, ShowNoHalfOfAWriteAfterAReadRepair) {
  SimCluster& cluster = history_.cluster();
  const std::string first = key("first");
  int number = 100;  // The register's key has a lower number, and the first key's slot.
  while (cluster.leader_of(0, key_of(number)) != kLeader) ++number;
  const std::string second = key_of(number);
  cluster.block(kLeader, kHolder);
  SimClient(cluster, kLeader).send({{"MSET", first, "new", second, "new"}});
  cluster.world().run_for(20 * kMs);
  cluster.block(LeasedRegister::kThird, kLeader);
  ASSERT_EQ(run(LeasedRegister::kThird, {"GET", first}), redis::bulk("new"));
  SimClient reader(cluster, kHolder);
  reader.send({{"GET", second}});
  cluster.world().run_for(20 * kMs);
  cluster.unblock(kLeader, kHolder);
  EXPECT_EQ(reader.replies().at(0), redis::bulk("new"));
}

TEST_F(ReadLeases, AreGivenBackWhenDisabled) {
  history_.shard(kHolder).replica_reads().set_enabled(false);
  history_.run_for(150 * kMs);
  EXPECT_EQ(held_slots(), 0U);
  EXPECT_EQ(history_.shard(kLeader).replica_reads().grants().holders(), 0U);
}

TEST_F(ReadLeases, AreNotGrantedByADisabledLeader) {
  history_.shard(kLeader).replica_reads().set_enabled(false);
  history_.run_for(300 * kMs);
  EXPECT_EQ(held_slots(), 0U);
}

TEST_F(ReadLeases, EndWhenAReplicaServesNoReads) {
  history_.cluster().world().run_for(6 * kSecond);
  EXPECT_EQ(history_.shard(kLeader).replica_reads().grants().holders(), 0U);
}

TEST_F(ReadLeases, ShowAWriteWithALowerQuorum) {
  history_.cluster().set_delay(kHolder, {5 * kMs, 5 * kMs});
  ASSERT_EQ(run(kLeader, {"DYN.QUORUM", "W", "1"}), redis::kOk);
  ASSERT_EQ(run(kLeader, {"SET", key("a"), "v"}), redis::kOk);
  EXPECT_EQ(run(kHolder, {"GET", key("a")}), redis::bulk("v"));
}

TEST_F(ReadLeases, ShowAFlush) {
  ASSERT_EQ(run(kLeader, {"SET", key("a"), "v"}), redis::kOk);
  ASSERT_EQ(run(kLeader, {"FLUSHALL"}), redis::kOk);
  EXPECT_EQ(run(kHolder, {"GET", key("a")}), "$-1\r\n");
  history_.await_leases(kHolder);
}

TEST_F(ReadLeases, LeaveExpiryToTheClockOfTheLeader) {
  ASSERT_EQ(run(kLeader, {"SET", key("a"), "v", "PX", "2000"}), redis::kOk);
  ASSERT_NE(run(kLeader, {"HSET", key("h"), "f", "v"}).front(), '-');
  ASSERT_NE(run(kLeader, {"HPEXPIRE", key("h"), "2000", "FIELDS", "1", "f"}).front(), '-');
  history_.run_for(10 * kMs);
  history_.cluster().world().set_wall_offset_ms(history_.cluster().node(kHolder).number(), 5000);
  EXPECT_EQ(run(kHolder, {"GET", key("a")}), redis::bulk("v"));
  EXPECT_EQ(run(kHolder, {"HGET", key("h"), "f"}), redis::bulk("v"));
}

// Each node orders the fields of a large hash by its own hash seed.
TEST_F(ReadLeases, LeaveCursorsAndTheOrderOfFieldsToTheLeader) {
  redis::Words fill = {"HSET", key("h")};
  for (int i = 0; i < 300; ++i)
    fill.insert(fill.end(), {key_of(i), std::string(100, 'v') + key_of(i)});
  ASSERT_EQ(run(kLeader, fill), redis::integer(300));
  history_.run_for(10 * kMs);
  for (const redis::Words& read :
       {redis::Words{"HSCAN", key("h"), "0"}, {"HKEYS", key("h")}, {"HVALS", key("h")}}) {
    EXPECT_EQ(run(kHolder, read), run(kLeader, read)) << read[0];
  }
}

void expect_no_violation(std::string (*history)(uint64_t seed)) {
  const auto [first, count] = Seeds::from_environment(3);
  for (uint64_t seed = first; seed < first + count; ++seed) {
    EXPECT_EQ(history(seed), "") << "seed " << seed;
  }
}

TEST(ReadLeaseRules, WritesWaitForHolders) { expect_no_violation(write_past_a_distant_holder); }
TEST(ReadLeaseRules, QuorumReadsWaitForHolders) {
  expect_no_violation(read_a_quorum_past_a_distant_holder);
}
TEST(ReadLeaseRules, LeasesExpire) { expect_no_violation(cut_off_a_holder); }
TEST(ReadLeaseRules, ASlowHolderLosesItsLease) { expect_no_violation(slow_down_a_holder); }
TEST(ReadLeaseRules, AMergeAtTheLeaderRevokesLeases) {
  expect_no_violation(repair_only_the_leader);
}
TEST(ReadLeaseRules, AMergeAtAHolderEndsItsLeaseOnTheSlot) {
  expect_no_violation(repair_only_the_holder);
}
TEST(ReadLeaseRules, AStaleReplicaCatchesUpBeforeItReads) {
  expect_no_violation(lease_to_a_stale_replica);
}
TEST(ReadLeaseRules, LeasesOutliveARestartOfTheLeader) {
  expect_no_violation(restart_the_leader_beyond_its_holder);
}
TEST(ReadLeaseRules, ALeadersLeaseOutlivesARestartOfItsVoter) {
  expect_no_violation(restart_the_voter_of_a_leader_lease);
}
TEST(ReadLeaseRules, TransactionsAreWholeAtHolders) {
  expect_no_violation(commit_transactions_past_holders);
}

void expect_linearizable_reads(ClusterHistoryOptions options) {
  options.mostly_reads = true;
  const auto [first, count] = Seeds::from_environment(4);
  for (uint64_t seed = first; seed < first + count; ++seed) {
    options.hashes = seed % 2 == 0;
    ClusterHistory history(seed, options);
    ASSERT_NO_FATAL_FAILURE(history.run()) << "seed " << seed;
    const history::Report report = history::check_linearizability(history.history());
    ASSERT_TRUE(report.linearizable()) << "seed " << seed << "\n" << report.text();
    EXPECT_EQ(history.unequal_keys(), "") << "seed " << seed;
  }
}

TEST(ReadLeaseHistory, IsLinearizableWhileNodesPauseAndStop) {
  expect_linearizable_reads({.operations = 12000, .pauses = true, .stops = true});
}

TEST(ReadLeaseHistory, IsLinearizableThroughCrashesAndPartitions) {
  expect_linearizable_reads({.operations = 15000, .crashes = true, .partitions = true});
}

TEST(ReadLeaseHistory, IsLinearizableWhileNodesJoin) {
  expect_linearizable_reads({.keys = 20, .operations = 15000, .joins = 2});
}

}  // namespace
}  // namespace quorate::sim
