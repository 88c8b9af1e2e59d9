// Both sides of a partition write with quorums of 1. Afterwards every replica must show the result
// that docs/using/conflicts.md states, also after a restart.
#include <cstdint>
#include <gtest/gtest.h>
#include <sstream>
#include <string>
#include <string_view>

#include "simulator/sim_cluster.h"

namespace quorate::sim {
namespace {

// Commands are separated by semicolons, and K is the key. The second side writes later.
struct WriteConflict {
  std::string_view before, first_side, second_side;
  std::string_view reads, expected;  // The expected replies are flattened into words.
};

constexpr std::string_view kNewGroup = "XGROUP CREATE K g $ MKSTREAM";
constexpr WriteConflict kWriteConflicts[] = {
    // Fractional increments
    {"SET K 10", "INCRBYFLOAT K 0.1", "INCRBYFLOAT K 0.2", "GET K", "10.3"},
    {"", "INCRBYFLOAT K -1.5", "INCRBYFLOAT K 0.25", "GET K", "-1.25"},
    {"SET K 10", "INCRBY K 5", "INCRBYFLOAT K 0.5; EXPIREAT K 4000000000", "GET K; EXPIRETIME K",
     "15.5 4000000000"},
    {"", "INCRBYFLOAT K 0.5", "INCRBYFLOAT K 0.5", "GET K; INCR K", "1 2"},
    {"INCRBYFLOAT K 1.5", "DEL K", "INCRBYFLOAT K 0.25", "GET K", "0.25"},
    {"SET K 1", "SET K 1.10", "INCR K", "GET K", "1.10"},
    {"HSET K n 10", "MULTI; HINCRBYFLOAT K n 1.5; EXEC", "MULTI; HINCRBYFLOAT K n 2.25; EXEC",
     "HGET K n", "13.75"},
    // In database 0, the first call of a script takes a lock, which needs the cluster's quorum.
    {"", "SELECT 1; EVAL redis.call('INCRBYFLOAT',KEYS[1],1.5) 1 K; SELECT 0",
     "SELECT 1; EVAL redis.call('INCRBYFLOAT',KEYS[1],2.25) 1 K; SELECT 0",
     "SELECT 1; GET K; SELECT 0", "OK 3.75 OK"},
    {"ZADD K 1.5 x 3 y", "ZINCRBY K 1 x", "ZINCRBY K 1 x", "ZRANGE K 0 -1 WITHSCORES", "y 3 x 3.5"},
    {"ZADD K 1 x", "ZINCRBY K 5 x", "ZINCRBY K 0.5 x", "ZSCORE K x", "6.5"},
    {"ZADD K 1 x", "ZINCRBY K inf x", "ZINCRBY K 0.5 x", "ZSCORE K x", "inf"},
    // HyperLogLog
    {"PFADD K a", "PFADD K b c", "PFADD K c d", "PFCOUNT K; EXPIRE K 999; PFADD K e; PFCOUNT K",
     "4 1 1 5"},
    {"PFADD K a", "PFADD K b", "SET K text", "GET K", "text"},
    // EXPIRE does not undo a write.
    {"SET K old", "SET K new", "EXPIRE K 1000", "GET K; TTL K", "new -1"},
    {"SET K 0", "SET K 100", "INCR K; EXPIRE K 1000", "GET K", "101"},
    {"INCR K", "SET K 100", "EXPIRE K 1000", "GET K", "100"},
    {"HSET K f old", "HSET K f new", "HEXPIRE K 1000 FIELDS 1 f", "HGET K f", "new"},
    {"SET K v", "EXPIREAT K 4000000009", "EXPIREAT K 4000000000", "EXPIRETIME K", "4000000009"},
    // LSET and HEXPIRE do not undo a removal.
    {"RPUSH K a b", "LPOP K", "LSET K 0 x; LSET K 0 y", "LRANGE K 0 -1", "b"},
    {"RPUSH K a b", "LSET K 0 x", "DEL K", "EXISTS K", "0"},
    {"RPUSH K a b; LSET K 0 x", "LSET K 0 y", "LPOP K", "LRANGE K 0 -1", "b"},
    {"RPUSH K a b", "LSET K 0 x", "LSET K 0 y", "LRANGE K 0 -1; LPOP K; LLEN K", "y b y 1"},
    {"HSET K f v g w", "HDEL K f", "HEXPIRE K 999 FIELDS 1 f", "HGETALL K", "g w"},
    {"HSET K f v", "HGETEX K EX 999 FIELDS 1 f", "DEL K", "EXISTS K", "0"},
    {"HSETEX K EX 999 FIELDS 1 f v", "DEL K", "HPERSIST K FIELDS 1 f", "EXISTS K", "0"},
    {"HINCRBY K f 5; HSET K g w", "HDEL K f", "HEXPIRE K 999 FIELDS 1 f",
     "HGETALL K; HINCRBY K f 1; HTTL K FIELDS 1 f", "g w 1 -1"},
    {"HINCRBY K f 5", "HINCRBY K f 1", "HEXPIREAT K 4000000000 FIELDS 1 f; HINCRBY K f 1",
     "HGET K f; HEXPIRETIME K FIELDS 1 f", "7 4000000000"},
    {"HSET K f 5", "HEXPIREAT K 4000000009 FIELDS 1 f", "HEXPIREAT K 4000000000 FIELDS 1 f",
     "HEXPIRETIME K FIELDS 1 f; HINCRBY K f 1", "4000000009 6"},
    // A key expires on one side only.
    {"HSET K f v; HEXPIRE K 15 FIELDS 1 f", "", "HEXPIRE K 999 FIELDS 1 f", "HGET K f", "v"},
    {"HSET K f v g w; HEXPIRE K 15 FIELDS 1 f", "", "", "HLEN K; HGETALL K", "1 g w"},
    {"HSET K user 7 seen 1; EXPIRE K 15", "", "HSET K seen 2; EXPIRE K 999", "HMGET K user seen",
     "7 2"},
    {"RPUSH K a b; EXPIRE K 15", "PERSIST K", "", "LRANGE K 0 -1; TTL K", "a b -1"},
    {"INCR K; EXPIRE K 15", "", "INCR K", "EXISTS K", "0"},
    // What survives a DEL keeps its expiry, which a new key does not inherit.
    {"INCR K; EXPIREAT K 4000000000", "DEL K", "INCR K", "INCR K; EXPIRETIME K", "2 4000000000"},
    {"INCR K; EXPIREAT K 4000000000", "DEL K; INCR K", "INCR K", "GET K; TTL K", "2 -1"},
    {"HSET K f v; EXPIREAT K 4000000000", "DEL K", "HSET K g w", "HGETALL K; EXPIRETIME K",
     "g w 4000000000"},
    {"ZADD K 1 x; EXPIREAT K 4000000000", "ZINCRBY K 0.5 y", "DEL K",
     "EXPIRETIME K; PERSIST K; TTL K", "4000000000 1 -1"},
    {"SADD K a; EXPIRE K 999", "DEL K; SADD K b", "SADD K c", "SCARD K; TTL K", "2 -1"},
    {"SADD K a; EXPIRE K 999", "DEL K", "EXPIRE K 999", "EXISTS K; SADD K b; TTL K", "0 1 -1"},
    {"SADD K a; EXPIREAT K 4000000009", "EXPIREAT K 4000000000", "SADD K b", "EXPIRETIME K",
     "4000000000"},
    // Streams
    {"XADD K 1 v 0", "XADD K 8 v a; XADD K 9 v a; XDEL K 8", "XADD K 5 v b", "XINFO STREAM K",
     "length 3 radix-tree-keys 1 radix-tree-nodes 2 last-generated-id 9-0 max-deleted-entry-id 8-0 "
     "entries-added 4 recorded-first-entry-id 1-0 idmp-duration 100 idmp-maxsize 100 pids-tracked "
     "0 iids-tracked 0 iids-added 0 iids-duplicates 0 groups 0 first-entry 1-0 v 0 last-entry 9-0 "
     "v a"},
    {kNewGroup, "XADD K 1 v a; XADD K 2 v a; XADD K 4 v a",
     "XADD K 3 v b; XREADGROUP GROUP g c STREAMS K >",
     "XREADGROUP GROUP g c COUNT 1 STREAMS K >; XINFO GROUPS K; XREADGROUP GROUP g c STREAMS K >; "
     "XREADGROUP GROUP g c STREAMS K >",
     "K 1-0 v a name g consumers 1 pending 2 last-delivered-id 3-0 entries-read 2 lag 2 K 2-0 v a "
     "4-0 v a"},
    {kNewGroup, "XADD K 2 v a; XREADGROUP GROUP g c STREAMS K >",
     "XADD K 1 v b; XREADGROUP GROUP g c STREAMS K >",
     "XREADGROUP GROUP g c STREAMS K >; XPENDING K g", "2 1-0 2-0 c 2"},
    {kNewGroup, "XADD K 1 v a", "XADD K 2 v b; XREADGROUP GROUP g c STREAMS K >",
     "XGROUP SETID K g $; XREADGROUP GROUP g c STREAMS K >", "OK"},
    {kNewGroup, "XADD K 1 v a", "XGROUP DESTROY K g", "XLEN K; XINFO GROUPS K", "1"},
    {"XADD K 1 v a; XADD K 2 v a; XADD K 3 v a; XGROUP CREATE K g 2",
     "XGROUP SETID K g 0; XREADGROUP GROUP g c COUNT 1 STREAMS K >",
     "XREADGROUP GROUP g c STREAMS K >", "XREADGROUP GROUP g c COUNT 1 STREAMS K >", "K 2-0 v a"},
};

// The parameter is the cluster's R and W. Connections always choose 1.
class WriteConflicts : public testing::TestWithParam<unsigned> {
 protected:
  static constexpr uint64_t kSecondUs = 1'000'000;

  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(cluster_.start());
    choose_quorums();
  }

  void choose_quorums() {
    cluster_.world().run_for(3 * kSecondUs);
    for (unsigned node = 0; node < cluster_.size(); ++node) run(node, "DYN.QUORUM R 1 W 1");
  }

  std::string run(unsigned node, std::string_view commands, const std::string& key = "key") {
    std::string replies;
    std::istringstream all{std::string(commands)};
    for (std::string command; std::getline(all, command, ';');) {
      redis::Words words;
      std::istringstream one(command);
      for (std::string word; one >> word;) words.push_back(word == "K" ? key : word);
      std::istringstream reply(cluster_.run(node, words));
      EXPECT_NE(reply.peek(), '-') << command << ": " << reply.str();
      for (std::string word; reply >> word;) {
        if (word[0] == '*' || word[0] == '$') continue;
        if (word[0] == ':' || word[0] == '+') word.erase(0, 1);
        replies.append(replies.empty() ? "" : " ").append(word == key ? "K" : word);
      }
    }
    return replies;
  }

  void run_all(unsigned node, std::string_view WriteConflict::* commands) {
    int number = 0;
    for (const WriteConflict& each : kWriteConflicts) run(node, each.*commands, key_of(number++));
    cluster_.world().run_for(kSecondUs);
  }

  void isolate(unsigned node) {
    cluster_.part({node}, {(node + 1) % 3, (node + 2) % 3});
    cluster_.world().run_for(4 * kSecondUs);
  }

  SimCluster cluster_{1, 3, {3, GetParam(), GetParam()}};
};
INSTANTIATE_TEST_SUITE_P(Quorums, WriteConflicts, testing::Values(1U, 2U));

TEST_P(WriteConflicts, MergeAsDocumented) {
  run_all(2, &WriteConflict::before);
  isolate(0);
  run_all(0, &WriteConflict::first_side);
  run_all(1, &WriteConflict::second_side);
  cluster_.world().run_for(15 * kSecondUs);
  cluster_.heal();
  cluster_.world().run_for(15 * kSecondUs);
  cluster_.crash(1);
  cluster_.start(1);
  choose_quorums();
  isolate(0);
  isolate(1);
  for (unsigned node = 0; node < cluster_.size(); ++node) {
    int number = 0;
    for (const WriteConflict& each : kWriteConflicts) {
      EXPECT_EQ(run(node, each.reads, key_of(number++)), each.expected)
          << "node " << node << ": " << each.first_side << " / " << each.second_side;
    }
  }
}

TEST_P(WriteConflicts, ACopiedOrMovedStreamKeepsTheLastIdOfBothSides) {
  isolate(0);
  run(0, "XADD K 9 v older");
  cluster_.world().run_for(kSecondUs);
  run(1, "XADD K 5 v newer");
  cluster_.heal();
  cluster_.world().run_for(15 * kSecondUs);
  EXPECT_EQ(run(1, "COPY K {key}2; XADD {key}2 9-* v c"), "1 9-1");
  EXPECT_EQ(run(1, "DYN.COLOCATE ADD tag=key; XADD K 9-* v c"), "OK 9-1");
}

TEST_P(WriteConflicts, AnExpiredCollectionIsRemovedOnceAllReplicasAreBack) {
  run(1, "HSET K f v; EXPIRE K 6; SET string v EX 6; WAIT 2 1000");
  isolate(0);
  cluster_.world().run_for(5 * kSecondUs);
  EXPECT_EQ(run(1, "EXISTS K"), "0");
  EXPECT_TRUE(storage::is_visible(cluster_.node(1).find("key")));
  EXPECT_FALSE(storage::is_visible(cluster_.node(1).find("string")));
  cluster_.heal();
  cluster_.world().run_for(15 * kSecondUs);
  EXPECT_FALSE(storage::is_visible(cluster_.node(1).find("key")));
}

TEST_P(WriteConflicts, DelRemovesAnExpiredCollectionThatTheOtherSideHasProlonged) {
  run(0, "HSET K user 7; EXPIRE K 8; WAIT 2 1000");
  isolate(0);
  EXPECT_EQ(run(0, "EXPIRE K 999"), "1");
  cluster_.world().run_for(5 * kSecondUs);
  EXPECT_EQ(run(1, "DEL K"), "0");
  cluster_.heal();
  cluster_.world().run_for(15 * kSecondUs);
  EXPECT_EQ(run(0, "EXISTS K"), "0");
}

TEST_P(WriteConflicts, AGroupWithoutReadersDoesNotMakeATrimmedStreamGrow) {
  run(0, kNewGroup);
  for (int i = 0; i < 100; ++i) run(0, "XADD K MAXLEN 5 * v 1");
  const storage::Entry* const entry = cluster_.node(cluster_.leader_of(0, "key")).find("key");
  EXPECT_LT(entry->collection()->size(), 15U);
}

}  // namespace
}  // namespace quorate::sim
