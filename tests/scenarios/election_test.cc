// An election adopts or discards the last writes of a leader, whatever they have changed.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <string>
#include <utility>
#include <vector>

#include "quorate/runtime/events.h"

#include "redis/reply_text.h"
#include "scenarios/cluster_setup_fixture.h"
#include "scenarios/deposed_leader.h"
#include "scenarios/leader_loss.h"
#include "simulator/sim_client.h"
#include "simulator/sim_dump.h"

namespace quorate::sim {
namespace {

using redis::bulk;
using redis::integer;
using redis::kOk;
using redis::Words;
using testing::Each;
using testing::HasSubstr;
using testing::Not;
using testing::StartsWith;

// Node 0 has the highest priority and leads at first. Node 1 takes over from it.
class Election : public ClusterSetupFixture {
 protected:
  void start(std::vector<uint32_t> priorities = {3, 2, 1},
             cluster::Coordinators coordinators = cluster::Coordinators::single) {
    cluster_.set_up({MembershipKind::gossip, 1, coordinators});
    cluster_.set_weights(std::move(priorities));
    cluster_.start();
    cluster_.world().run_for(4 * kSecond);
  }
  void write(unsigned node, const std::vector<Words>& requests) {
    EXPECT_THAT(SimClient(cluster_, node).pipeline(requests), Each(Not(StartsWith("-"))));
  }
  // Node 0 runs the requests, and crashes. Only the `reached` node gets their changes.
  void crash_during(const std::vector<Words>& requests, unsigned reached = 0) {
    SimClient client(cluster_, 0);
    for (const unsigned other : {1U, 2U}) {
      other == reached ? cluster_.block(other, 0) : cluster_.block(0, other);
    }
    client.send(requests);
    cluster_.world().run_for(100 * kMs);
    cluster_.crash(0);
    for (const unsigned other : {1U, 2U}) {
      cluster_.cut(0, other);
      cluster_.unblock(0, other);
      cluster_.unblock(other, 0);
    }
    cluster_.world().run_for(3 * kSecond);
  }
  void restart(unsigned node) {
    cluster_.start(node);
    cluster_.world().run_for(6 * kSecond);
  }
  // Returns the replies that the node gives from its own replica.
  SimClient::Replies read_at(unsigned node, const std::vector<Words>& requests) {
    SimClient client(cluster_, node);
    EXPECT_EQ(client.run({"DYN.QUORUM", "R", "1"}), kOk);
    return client.pipeline(requests);
  }
  void expect_everywhere(const std::vector<Words>& requests, const SimClient::Replies& replies) {
    for (unsigned node = 0; node < 3; ++node) EXPECT_EQ(read_at(node, requests), replies) << node;
  }
  uint64_t discarded_keys() { return cluster_.node(0).shards()[0].cluster->stats().discarded_keys; }

  SimCluster cluster_{5, 3, {}, {.delay = {100, 500}}};
};

TEST_F(Election, DiscardsUnreplicatedChangesOfEveryTypeForGood) {
  start();
  write(0, {{"MSET", "string", "old", "counter", "5", "removed", "old", "expiring", "old"},
            {"HSET", "hash", "a", "1", "b", "2"},
            {"RPUSH", "list", "a", "b"},
            {"SADD", "set", "a"},
            {"ZADD", "zset", "1", "a"},
            {"XADD", "stream", "1-1", "a", "1"},
            {"JSON.SET", "json", "$", R"({"a":1})"}});
  const std::vector<Words> reads{
      {"GET", "string"},    {"GET", "counter"},          {"GET", "removed"},
      {"TTL", "expiring"},  {"HMGET", "hash", "a", "b"}, {"LRANGE", "list", "0", "-1"},
      {"SMEMBERS", "set"},  {"ZSCORE", "zset", "a"},     {"XLEN", "stream"},
      {"JSON.GET", "json"}, {"EXISTS", "new"},           {"DBSIZE"}};
  const SimClient::Replies before = read_at(0, reads);
  crash_during({{"APPEND", "string", "er"},
                {"INCR", "counter"},
                {"DEL", "removed"},
                {"EXPIRE", "expiring", "1000"},
                {"HDEL", "hash", "a"},
                {"HINCRBY", "hash", "b", "1"},
                {"LMOVE", "list", "new", "LEFT", "LEFT"},
                {"SADD", "set", "b"},
                {"ZINCRBY", "zset", "1", "a"},
                {"XADD", "stream", "2-1", "a", "1"},
                {"JSON.SET", "json", "$.a", "2"}});
  restart(0);
  EXPECT_EQ(discarded_keys(), 11U);
  expect_everywhere(reads, before);
  cluster_.crash(0);
  restart(0);
  expect_everywhere(reads, before);
  EXPECT_EQ(cluster_.run(0, {"INCR", "counter"}), integer(6));
}

TEST_F(Election, AdoptsAWriteThatOneReplicaHas) {
  start();
  crash_during({{"MSET", "a", "1", "b", "1"}}, 2);
  EXPECT_EQ(cluster_.run(1, {"INCR", "a"}), integer(2));
  restart(0);
  expect_everywhere({{"GET", "a"}, {"GET", "b"}}, {bulk("2"), bulk("1")});
}

TEST_F(Election, ReportsThePredecessorOfATermThatTheWinnerHasMissed) {
  start();
  cluster_.part({0}, {1, 2});
  cluster_.world().run_for(3 * kSecond);
  write(1, {{"SET", "a", "1"}});
  runtime::EventCollector events([] {});
  cluster_.crash(1);
  cluster_.world().run_for(3 * kSecond);
  cluster_.heal();
  cluster_.world().run_for(6 * kSecond);
  std::string last_election;
  for (const runtime::Event& event : events.take()) {
    if (event.kind == runtime::EventKind::election) last_election = event.text;
  }
  EXPECT_THAT(last_election, HasSubstr("in place of node 10.0.0.2:6379, which has stopped"));
}

TEST_F(Election, DiscardsAFlush) {
  start();
  write(0, {{"MSET", "a", "1", "b", "1"}, {"EVAL", "return 1", "0"}});
  crash_during({{"FLUSHALL"}, {"SET", "c", "1"}});
  const std::vector<Words> reads{{"MGET", "a", "b", "c"}, {"DBSIZE"}};
  const SimClient::Replies without_node = SimClient(cluster_, 1).pipeline(reads);
  EXPECT_EQ(without_node.back(), integer(2));
  restart(0);
  expect_everywhere(reads, without_node);
}

TEST_F(Election, ReplacesOnlyWhatDiffersOfALargeKey) {
  cluster_.options().store.large_collection_bytes = 2048;
  start();
  Words fill{"SADD", "large"};
  for (int i = 0; i < 20'000; ++i) fill.push_back(key_of(i));
  write(0, {fill});
  cluster_.world().run_for(kSecond);
  crash_during({{"SREM", "large", key_of(7)}, {"SADD", "large", "discarded"}});
  write(1, {{"SREM", "large", key_of(8)}});
  restart(0);
  expect_everywhere(
      {{"SCARD", "large"}, {"SMISMEMBER", "large", key_of(7), key_of(8), "discarded"}},
      {integer(19'999), "*3\r\n:1\r\n:0\r\n:0\r\n"});
  const uint64_t sent_bytes =
      cluster_.node(1).shards()[0].cluster->range_source().statistics().bytes;
  EXPECT_GT(sent_bytes, 0U);
  EXPECT_LT(sent_bytes, 100'000U);
}

// Recovery replays the drop although a checkpoint covers it, so it must replay what follows, too.
TEST_F(Election, KeepsAKeyThatWasFetchedInRangesAfterItsSlotWasDropped) {
  cluster_.options().store.large_collection_bytes = 2048;
  start();
  Words fields{"HSET", "large"};
  for (int i = 0; i < 100; ++i)
    fields.insert(fields.end(), {std::to_string(i), std::string(40, 'v')});
  write(0, {fields});
  storage::ShardStore& store = *cluster_.node(2).shards()[0].store;
  SimLoop& loop = *cluster_.node(2).shards()[0].loop;
  loop.post([&] { store.damage().note_damaged_row(cluster_.slot_of("large")); });
  cluster_.world().run_for(30 * kSecond);
  ASSERT_GT(store.clocks().ranges(cluster_.slot_of("large")), 0U);
  loop.post([&] { store.checkpoint(nullptr); });
  cluster_.world().run_for(3 * kSecond);
  cluster_.crash(2);
  restart(2);
  EXPECT_EQ(cluster_.node(2).shards()[0].store->keys(0), 1U);
}

TEST_F(Election, UpdatesTheIndexOfADiscardedDocument) {
  start();
  write(0, {{"FT.CREATE", "i", "SCHEMA", "n", "NUMERIC"}, {"HSET", "a", "n", "1"}});
  crash_during({{"HSET", "a", "n", "2"}, {"HSET", "b", "n", "2"}});
  restart(0);
  EXPECT_EQ(discarded_keys(), 2U);
  EXPECT_EQ(cluster_.run(0, {"FT.SEARCH", "i", "@n:[2 2]", "NOCONTENT"}), "*1\r\n:0\r\n");
  EXPECT_THAT(cluster_.run(0, {"FT.SEARCH", "i", "@n:[1 1]", "NOCONTENT"}), HasSubstr(bulk("a")));
}

TEST_F(Election, KeepsWritesThatNeededNoMajority) {
  cluster_.set_conflict_rules({{"cart:", cluster::ConflictPolicy::sloppy}});
  start();
  crash_during({{"DYN.QUORUM", "W", "1"},
                {"SADD", "loose", "a"},
                {"DYN.QUORUM", "W", "2"},
                {"SADD", "cart:1", "milk"}});
  write(1, {{"SADD", "cart:1", "tea"}, {"SADD", "loose", "b"}});
  restart(0);
  expect_everywhere({{"SCARD", "cart:1"}, {"SCARD", "loose"}}, {integer(2), integer(2)});
}

// Node 0 gets the loose write when it replaces the hash, but waits in vain for its other key.
TEST_F(Election, KeepsALooseWriteThatAnInterruptedInstallationHasFetched) {
  start();
  write(0, {{"HSET", "hash", "old", "1"}});
  crash_during({{"HSET", "hash", "discarded", "1"}, {"SET", "other", "1"}});
  cluster_.crash(2);
  write(1, {{"DYN.QUORUM", "W", "1"}, {"HSET", "hash", "loose", "1"}});
  SimClient(cluster_, 1).send({{"SET", "other", "2"}});
  cluster_.start(0);
  cluster_.world().run_for(700 * kMs);
  ASSERT_EQ(discarded_keys(), 1U);
  cluster_.pause(1, 5 * kSecond);
  cluster_.start(2);
  cluster_.world().run_for(20 * kSecond);
  expect_everywhere({{"HEXISTS", "hash", "loose"}, {"HLEN", "hash"}}, {integer(1), integer(2)});
}

// The second connection's write would otherwise keep its key's half of the transfer.
TEST_F(Election, RefusesALooseWriteOfAKeyWhoseStrictChangeDoesNotCommit) {
  start();
  write(0, {{"HSET", "ann", "money", "100"}, {"HSET", "bob", "money", "0"}});
  SimClient strict(cluster_, 0), loose(cluster_, 0);
  ASSERT_EQ(loose.run({"DYN.QUORUM", "R", "1", "W", "1"}), kOk);
  cluster_.part({0}, {1, 2});
  strict.send(
      {{"MULTI"}, {"HINCRBY", "ann", "money", "-10"}, {"HINCRBY", "bob", "money", "10"}, {"EXEC"}});
  cluster_.world().run_for(20 * kMs);
  EXPECT_EQ(loose.run({"INCR", "views"}), integer(1));
  EXPECT_THAT(loose.run({"HINCRBY", "ann", "views", "1"}), StartsWith("-TRYAGAIN"));
  write(1, {{"SET", "elected", "1"}});
  cluster_.heal();
  cluster_.world().run_for(6 * kSecond);
  expect_everywhere({{"HGET", "ann", "money"}, {"HGET", "bob", "money"}, {"GET", "views"}},
                    {bulk("100"), bulk("0"), bulk("1")});
}

TEST_F(Election, RunsNoStrictWriteOfAKeyWhoseLooseChangeAMajorityLacks) {
  start();
  write(0, {{"HSET", "ann", "money", "100"}, {"HSET", "bob", "money", "0"}});
  crash_during(
      {{"DYN.QUORUM", "W", "1"},
       {"HINCRBY", "ann", "views", "1"},
       {"DYN.QUORUM", "W", "2"},
       {"EVAL",
        "redis.call('hincrby', KEYS[1], 'money', -10) redis.call('hincrby', KEYS[2], 'money', 10)",
        "2", "ann", "bob"}});
  write(1, {{"SET", "elected", "1"}});
  restart(0);
  expect_everywhere({{"HGET", "ann", "money"}, {"HGET", "bob", "money"}, {"HGET", "ann", "views"}},
                    {bulk("100"), bulk("0"), bulk("1")});
}

TEST_F(Election, StarvesNoWriteOfAHotKeyWithWritesOfBothKinds) {
  start();
  constexpr int kWrites = 300;
  SimClient loose(cluster_, 0);
  ASSERT_EQ(loose.run({"DYN.QUORUM", "W", "1"}), kOk);
  std::vector<SimClient> strict;
  for (int i = 0; i < kWrites; ++i) {
    strict.emplace_back(cluster_, 0).send({{"INCR", "hot"}});
    if (i == 10) loose.send({{"INCR", "hot"}});
    cluster_.world().run_for(100);
  }
  EXPECT_TRUE(loose.has_all_replies());
  for (SimClient& client : strict) EXPECT_THAT(client.replies(), Each(StartsWith(":")));
  cluster_.world().run_for(5 * kMs);  // The third replica gets its batch.
  expect_everywhere({{"GET", "hot"}}, {bulk(std::to_string(kWrites + 1))});
}

TEST_F(Election, LetsNoNodeEvictWithoutATerm) { EXPECT_EQ(evict_while_cut_off(1), ""); }

TEST_F(Election, LetsNoNodeReadAfterItsLease) { EXPECT_EQ(read_while_cut_off(1), ""); }

TEST_F(Election, KeepsNoHalfOfATransferForALooseWrite) {
  EXPECT_EQ(write_loosely_beside_a_transfer(1), "");
  EXPECT_EQ(write_loosely_beside_a_transfer(2), "");
}

TEST_F(Election, GoesOnWithoutTheSourceOfATailThatWasBeingCopied) {
  EXPECT_EQ(lose_the_source_of_a_tail(1), "");
}

// The link is slow, so a write is always waiting for the only other replica.
TEST_F(Election, CommitsTheWritesInFlightWhenTheLastFollowerLeaves) {
  SimCluster cluster(1, 2, {}, {.delay = {5 * kMs, 15 * kMs}});
  cluster.set_up({MembershipKind::gossip, 1, cluster::Coordinators::single});
  cluster.set_weights({2, 1});
  cluster.start();
  cluster.world().run_for(4 * kSecond);
  SimClient client(cluster, 0);
  ASSERT_EQ(cluster.run(1, {"DYN.LEAVE"}), kOk);
  for (int count = 1; count < 20'000 && !cluster.node(0).view()->alone(); ++count) {
    ASSERT_EQ(client.run({"INCR", "count"}), integer(count));
    cluster.world().run_for(500);
  }
  EXPECT_TRUE(cluster.node(0).view()->alone());
}

TEST_F(Election, SendsNoTurnBeforeItsSyncUnderAlways) {
  EXPECT_EQ(write_while_the_sync_hangs(1), "");
}

TEST_F(Election, ReplacesALeaderWhoseDiskHangs) {
  EXPECT_EQ(hang_the_leaders_disk(1), "");
  EXPECT_EQ(hang_the_leaders_disk(2), "");
}

TEST_F(Election, DiscardsAWriteWhileItsSuccessorIsDown) {
  start();
  write(0, {{"SET", "a", "1"}});
  crash_during({{"INCRBY", "a", "100"}});
  EXPECT_EQ(cluster_.run(1, {"INCR", "a"}), integer(2));
  cluster_.world().run_for(2 * kSecond);
  cluster_.crash(1);
  restart(0);
  EXPECT_EQ(cluster_.run(2, {"INCR", "a"}), integer(3));
  restart(1);
  expect_everywhere({{"GET", "a"}}, {bulk("3")});
}

// Only the lost node had the job before the failover, apart from the key that is discarded.
TEST_F(Election, DiscardsAWriteAfterAVoterOfThatElectionIsLost) {
  start({3, 1, 2});
  cluster_.block(0, 1);
  write(0, {{"RPUSH", "waiting", "job"}});
  cluster_.block(0, 2);
  SimClient(cluster_, 0).send({{"LMOVE", "waiting", "first", "LEFT", "LEFT"}});
  cluster_.world().run_for(10 * kMs);
  cluster_.crash(0);
  for (const unsigned other : {1U, 2U}) {
    cluster_.cut(0, other);
    cluster_.unblock(0, other);
  }
  cluster_.world().run_for(100 * kMs);
  EXPECT_EQ(cluster_.run(2, {"SET", "seen", "yes"}), kOk);
  cluster_.lose(2);
  restart(0);
  EXPECT_EQ(cluster_.run(1, {"LMOVE", "waiting", "second", "LEFT", "LEFT"}), bulk("job"));
  EXPECT_EQ(cluster_.run(0, {"EXISTS", "waiting", "first"}), integer(0));
}

// Two of the three voters of a group have tails of earlier groups. Another group has discarded its
// part of the later tail already.
class ElectionAfterASplit : public Election {
 protected:
  std::string key_at(unsigned node, int first) {
    while (cluster_.leader_of(0, key_of(first)) != node) ++first;
    return key_of(first);
  }
  // Node 0 is cut off with a write of `first`, and its successor with one of `second`.
  void expect_all_discarded(const std::string& first, const std::string& second) {
    const std::string elsewhere = key_at(1, 0);
    write(0, {{"MSET", first, "old", second, "old", elsewhere, "old"}});
    cluster_.world().run_for(kSecond);
    cluster_.part({0}, {1, 2});
    SimClient(cluster_, 0).send({{"SET", first, "stale"}});
    cluster_.change_coordinators(1, cluster::Coordinators::single);
    cluster_.world().run_for(4 * kSecond);
    const unsigned deposed = cluster_.leader_of(1, second), witness = 3 - deposed;
    write(deposed, {{"SET", second, "committed"}});
    cluster_.part({deposed}, {witness});
    SimClient(cluster_, deposed).send({{"MSET", second, "new", elsewhere, "new"}});
    cluster_.change_coordinators(witness, cluster::Coordinators::spread);
    cluster_.world().run_for(100 * kMs);
    cluster_.cut(deposed, witness);
    cluster_.heal();
    cluster_.part({deposed}, {0, witness});
    cluster_.world().run_for(6 * kSecond);
    ASSERT_EQ(cluster_.run(witness, {"GET", elsewhere}), bulk("old"));
    cluster_.heal();
    cluster_.world().run_for(10 * kSecond);
    expect_everywhere(
        {{"GET", first}, {"GET", second}, {"GET", elsewhere}},
        {bulk(first == second ? "committed" : "old"), bulk("committed"), bulk("old")});
  }
};

TEST_F(ElectionAfterASplit, KeepsNoPartOfATurn) {
  start({1, 1, 1}, cluster::Coordinators::spread);
  expect_all_discarded(key_at(0, 0), key_at(0, 100));
}

TEST_F(ElectionAfterASplit, KeepsNoPartOfATurnIfBothTailsHaveOneKey) {
  start({1, 1, 1}, cluster::Coordinators::spread);
  expect_all_discarded(key_at(0, 0), key_at(0, 0));
}

TEST_F(Election, ShowsNoErrorThatResultsFromADiscardedWrite) {
  start();
  cluster_.part({0}, {1, 2});
  EXPECT_THAT(
      SimClient(cluster_, 0).pipeline({{"SET", "a", "x"}, {"LPUSH", "a", "1"}, {"LLEN", "a"}}),
      Each(StartsWith("-UNCERTAIN")));
  cluster_.heal();
  cluster_.world().run_for(6 * kSecond);
  EXPECT_EQ(cluster_.run(0, {"LPUSH", "a", "1"}), integer(1));
}

TEST_F(Election, ShowsNoDiscardedKeyInKeysOrASearch) {
  EXPECT_EQ(list_keys_at_a_deposed_leader(1), "");
}

TEST_F(Election, AbortsATransactionThatHasReadInAnEarlierTerm) {
  EXPECT_EQ(read_across_a_failover(3), "");
}

TEST_F(Election, LeavesADiscardedWriteOutOfADump) {
  start();
  write(0, {{"SET", "committed", "1"}});
  cluster_.part({0}, {1, 2});
  SimClient writer(cluster_, 0);
  writer.send({{"SET", "discarded", "1"}});
  cluster_.world().run_for(10 * kMs);
  SimDump dump(*cluster_.node(0).shards()[0].engine, redis::DumpFor::replica);
  dump.resume();
  cluster_.world().run_for(3 * kSecond);
  cluster_.heal();
  cluster_.world().run_for(10 * kSecond);
  EXPECT_THAT(dump.keys(), testing::ElementsAre(testing::Key("0:committed")));
}

// The others may have elected a successor, and acknowledged writes, before the node suspects them.
TEST_F(Election, RefusesADumpAtALeaderThatHasNotNoticedItsPartition) {
  cluster_.set_up({MembershipKind::oracle, 2, cluster::Coordinators::single});
  cluster_.set_weights({3, 2, 1});
  cluster_.start();
  cluster_.world().run_for(4 * kSecond);
  write(0, {{"SET", "key", "old"}});
  cluster_.world().run_for(kSecond);
  for (const unsigned other : {1U, 2U}) {
    cluster_.block(0, other);
    cluster_.block(other, 0);
  }
  SimDump dump(*cluster_.node(0).shards()[0].engine);
  dump.resume();
  cluster_.world().run_for(5 * kSecond);
  EXPECT_FALSE(dump.ended());
  cluster_.part({0}, {1, 2});  // The failure detectors notice only now.
  cluster_.world().run_for(10 * kSecond);
  EXPECT_TRUE(dump.ended());
  EXPECT_THAT(dump.keys(), testing::ElementsAre(testing::Key("error")));
}

// The node's connections survive the pause, and no write tells it that it has been replaced.
TEST_F(Election, ElectsAPausedLeaderOfIdleGroupsAgainBeforeTheirNextWrite) {
  start({1, 1, 1}, cluster::Coordinators::spread);
  cluster_.pause(0, 1600 * kMs);
  cluster_.world().run_for(8 * kSecond);
  for (int i = 0; i < 30; ++i) EXPECT_EQ(cluster_.run(1, {"INCR", key_of(i)}), integer(1)) << i;
}

TEST_F(Election, LetsStrictWritesGenerateTheStreamIdsOfRedis) {
  start();
  EXPECT_THAT(cluster_.run(1, {"XADD", "strict", "*", "a", "1"}), testing::EndsWith("-0\r\n"));
  EXPECT_THAT(SimClient(cluster_, 1)
                  .pipeline({{"DYN.QUORUM", "W", "1"}, {"XADD", "loose", "*", "a", "1"}})
                  .back(),
              testing::ContainsRegex("-[0-9]{4}"));
}

TEST_F(Election, HandsOverToAHigherPriorityOnlyAfterItsProbation) {
  start();
  crash_during({{"SET", "a", "1"}});
  restart(0);
  cluster_.world().run_for(20 * kSecond);
  for (unsigned node = 0; node < 3; ++node) EXPECT_EQ(cluster_.leader_of(node, "a"), 1U);
  cluster_.world().run_for(6 * kSecond);
  for (unsigned node = 0; node < 3; ++node) EXPECT_EQ(cluster_.leader_of(node, "a"), 0U);
  EXPECT_EQ(cluster_.run(2, {"INCR", "a"}), integer(1));
}

TEST_F(Election, IsNotRepeatedForANodeThatReturnsOrFlaps) {
  start({1, 1, 1});
  const unsigned first = cluster_.leader_of(0, "a"), other = (first + 1) % 3;
  const auto term = [&] { return cluster_.node(other).shards()[0].cluster->stats().term; };
  cluster_.crash(first);
  cluster_.world().run_for(3 * kSecond);
  const uint64_t after_crash = term();
  restart(first);
  for (uint64_t flap = 1; flap <= 8; ++flap) {
    cluster_.part({first}, {other, (first + 2) % 3});
    cluster_.world().run_for(flap * 400 * kMs);
    cluster_.heal();
    cluster_.world().run_for(kSecond);
    EXPECT_EQ(cluster_.run(other, {"INCR", "a"}), integer(static_cast<int64_t>(flap)));
  }
  cluster_.pause(first, 2 * kSecond);
  cluster_.world().run_for(40 * kSecond);
  EXPECT_EQ(cluster_.run(first, {"INCR", "a"}), integer(9));
  EXPECT_EQ(term(), after_crash);
}

TEST_F(Election, ReturnsNoGroupToANodeThatKeepsFailing) {
  start({1, 1, 1}, cluster::Coordinators::spread);
  const unsigned first = cluster_.leader_of(0, "a"), other = (first + 1) % 3;
  const auto flap = [&] {
    cluster_.part({first}, {other, (first + 2) % 3});
    EXPECT_THAT(cluster_.run(other, {"INCR", "a"}), StartsWith(":"));
    cluster_.world().run_for(2 * kSecond);
    cluster_.heal();
    cluster_.world().run_for(6 * kSecond);
  };
  flap();
  EXPECT_EQ(cluster_.leader_of(other, "a"), first);
  for (int i = 0; i < 5; ++i) {
    flap();
    for (unsigned node = 0; node < 3; ++node) EXPECT_NE(cluster_.leader_of(node, "a"), first);
  }
  cluster_.world().run_for(30 * kSecond);
  for (unsigned node = 0; node < 3; ++node) EXPECT_EQ(cluster_.leader_of(node, "a"), first);
  EXPECT_EQ(cluster_.run(first, {"INCR", "a"}), integer(7));
}

TEST_F(Election, DoesNotRepeatTheFirstCallOfAScriptAfterACrash) {
  start();
  const Words known{"EVAL", "return redis.call('incr', KEYS[1])", "1", "known"};
  SimClient client(cluster_, 2);
  EXPECT_EQ(client.run(known), integer(1));
  cluster_.block(2, 0);
  client.send({{"EVAL", "return redis.call('incr', KEYS[1]) + 0", "1", "new"}, known});
  crash_during({});
  EXPECT_THAT(client.replies(), testing::ElementsAre(StartsWith("-UNCERTAIN"), integer(2)));
  EXPECT_EQ(client.run({"EXISTS", "new"}), integer(0));
}

TEST_F(Election, RepeatsNoWriteWhoseReplyWasTooLongForAReceipt) {
  start();
  const std::string large(9 << 20, 'x');
  write(0, {{"RPUSH", "list", large, "next"}, {"SET", "string", large}});
  cluster_.world().run_for(kSecond);
  SimClient client(cluster_, 2);
  cluster_.block(0, 2);
  client.send({{"GET", "string"}, {"LPOP", "list"}, {"INCR", "counter"}, {"GET", "string"}});
  crash_during({}, 1);
  EXPECT_THAT(client.replies(),
              testing::ElementsAre(StartsWith("-TRYAGAIN"), StartsWith("-UNCERTAIN"), integer(1),
                                   bulk(large)));
  EXPECT_EQ(client.run({"LLEN", "list"}), integer(1));
}

// The client's node misses the whole term of the successor, which alone has adopted the receipt.
TEST_F(Election, GetsAReceiptFromASuccessorWhoseTermHasEnded) {
  SimCluster cluster(1, 5);
  cluster.set_up({.membership = MembershipKind::gossip});
  cluster.start();
  cluster.world().run_for(3 * kSecond);
  const unsigned first = cluster.leader_of(0, "a");
  unsigned outsider = 0;
  const auto is_replica = [&](unsigned node) {
    const cluster::ClusterView& view = *cluster.node(node).view();
    return view.slots_of(view.self()).contains(cluster.slot_of("a"));
  };
  while (is_replica(outsider)) ++outsider;
  unsigned writer = 0;
  while (writer == first || writer == outsider) ++writer;

  SimClient client(cluster, outsider);
  ASSERT_EQ(client.run({"INCR", "a"}), integer(1));
  cluster.block(first, outsider);
  client.send({{"INCR", "a"}});
  cluster.world().run_for(50 * kMs);
  cluster.pause(outsider, 6 * kSecond);
  cluster.pause(first, 3 * kSecond);
  cluster.cut(first, outsider);
  cluster.heal();
  ASSERT_EQ(cluster.run(writer, {"INCR", "a"}), integer(3));
  ASSERT_NE(cluster.leader_of(writer, "a"), first);
  EXPECT_THAT(client.replies(), testing::ElementsAre(integer(2)));
  EXPECT_EQ(cluster.leader_of(outsider, "a"), first);
  EXPECT_EQ(client.run({"GET", "a"}), bulk("3"));
}

// The first election pulls all slots from both followers. Some of these pauses begin meanwhile.
TEST_F(Election, DoesNotWaitForThePullFromAVoterThatIsPaused) {
  for (uint64_t delay_us = 0; delay_us < 10 * kMs; delay_us += kMs) {
    SimCluster cluster(1, 3);
    cluster.set_up({MembershipKind::gossip, 1, cluster::Coordinators::single});
    cluster.start();
    cluster.world().run_for(delay_us);
    const unsigned leader = cluster.leader_of(0, "a");
    const uint64_t paused_us = cluster.world().now_us();
    cluster.pause((leader + 1) % 3, 20 * kSecond);
    EXPECT_EQ(cluster.run((leader + 2) % 3, {"INCR", "a"}), integer(1)) << delay_us;
    EXPECT_LT(cluster.world().now_us() - paused_us, 3 * kSecond) << delay_us;
  }
}

TEST_F(Election, RemembersATailAcrossCheckpoints) {
  cluster_.options().store.checkpoint_bytes_min = 1024;
  start();
  std::vector<Words> writes;
  writes.reserve(200);
  for (int i = 0; i < 200; ++i) writes.push_back({"SET", key_of(i), std::string(100, 'x')});
  crash_during(writes);
  // The node restarts twice before it can reach the others.
  cluster_.part({0}, {1, 2});
  restart(0);
  cluster_.crash(0);
  restart(0);
  cluster_.heal();
  cluster_.world().run_for(10 * kSecond);
  EXPECT_EQ(discarded_keys(), 200U);
  expect_everywhere({{"DBSIZE"}}, {integer(0)});
}

}  // namespace
}  // namespace quorate::sim
