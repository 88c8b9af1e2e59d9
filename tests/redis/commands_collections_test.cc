// Lists, sets and sorted sets beyond what redis-compat/replies compares with Redis: large ones,
// restarts, keys of several shards, clients that wait.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <string>

#include "quorate/session/session_table.h"

#include "redis/command_harness.h"
#include "redis/reply_text.h"

namespace quorate::redis {
namespace {

// Parameter: shards.
class CollectionCommands : public testing::TestWithParam<unsigned> {
 protected:
  std::string run(const Words& words) { return harness_.run(words); }
  // The elements of a flat array of bulks, one after the other.
  std::string joined(const Words& words) {
    std::string reply = run(words), all;
    for (size_t at = reply.find('$'); at != std::string::npos; at = reply.find("\r\n$", at)) {
      at = reply.find('\n', at + 2) + 1;
      all += reply.substr(at, reply.find('\r', at) - at) + " ";
    }
    return all;
  }

  CommandHarness harness_{{.shards = GetParam()}};
  std::unique_ptr<TestClient> other_ = harness_.connect(GetParam() - 1);
  std::unique_ptr<TestClient> third_ = harness_.connect(0);
};
INSTANTIATE_TEST_SUITE_P(Shards, CollectionCommands, testing::Values(1U, 3U));

TEST_P(CollectionCommands, LongListsKeepTheirOrder) {
  Words push{"RPUSH", "l"};
  for (int i = 0; i < 3000; ++i) push.push_back(std::to_string(i));
  ASSERT_EQ(run(push), integer(3000));
  push[0] = "LPUSH";
  ASSERT_EQ(run(push), integer(6000));
  EXPECT_EQ(run({"LINSERT", "l", "BEFORE", "2999", "here"}), integer(6001));
  const std::string middle = "2 1 0 0 1 2 ";
  EXPECT_EQ(joined({"LRANGE", "l", "2998", "3003"}), middle);
  harness_.restart();
  EXPECT_EQ(joined({"LRANGE", "l", "2998", "3003"}), middle);
  EXPECT_EQ(run({"LINDEX", "l", "0"}), bulk("here"));
  EXPECT_EQ(run({"LINDEX", "l", "-1"}), bulk("2999"));
  EXPECT_EQ(run({"LTRIM", "l", "3000", "3004"}), kOk);
  EXPECT_EQ(joined({"LRANGE", "l", "0", "-1"}), "0 0 1 2 3 ");
}

TEST_P(CollectionCommands, LargeSortedSetsAreRankedAfterARestart) {
  Words add{"ZADD", "z"};
  for (int i = 0; i < 5000; ++i) {
    add.insert(add.end(), {std::to_string(i * 7 % 5000), "m" + std::to_string(i)});
  }
  ASSERT_EQ(run(add), integer(5000));
  harness_.restart();
  EXPECT_EQ(run({"ZRANK", "z", "m1"}), integer(7));
  EXPECT_EQ(joined({"ZRANGE", "z", "(6", "8", "BYSCORE", "WITHSCORES"}), "m1 7 m2144 8 ");
  EXPECT_EQ(run({"ZREMRANGEBYRANK", "z", "10", "-1"}), integer(4990));
  EXPECT_EQ(run({"ZCARD", "z"}), integer(10));
}

// What is left is written anew then (KeySpace::keep_elements).
TEST_P(CollectionCommands, KeepWhatBelongsToThemWhenMostIsRemoved) {
  Words push{"RPUSH", "l"}, add{"ZADD", "z"};
  for (int i = 0; i < 3000; ++i) {
    const std::string number = std::to_string(i);
    push.push_back(number);
    add.insert(add.end(), {number, "m" + number});
    run({"XADD", "s", number + "-1", "f", number});
  }
  run(push);
  run(add);
  run({"XGROUP", "CREATE", "s", "g", "0"});
  run({"XREADGROUP", "GROUP", "g", "c", "COUNT", "2", "STREAMS", "s", ">"});
  for (const char* const key : {"l", "z", "s"}) run({"EXPIRE", key, "1000"});
  EXPECT_EQ(run({"LTRIM", "l", "1000", "1002"}), kOk);
  EXPECT_EQ(run({"ZREMRANGEBYRANK", "z", "2", "-2"}), integer(2997));
  EXPECT_EQ(run({"XTRIM", "s", "MAXLEN", "2"}), integer(2998));
  for (int life = 0; life < 2; ++life) {
    EXPECT_EQ(joined({"LRANGE", "l", "0", "-1"}), "1000 1001 1002 ");
    EXPECT_EQ(joined({"ZRANGE", "z", "0", "-1", "WITHSCORES"}), "m0 0 m1 1 m2999 2999 ");
    EXPECT_EQ(run({"XLEN", "s"}), integer(2));
    EXPECT_THAT(run({"XPENDING", "s", "g"}), testing::StartsWith("*4\r\n:2\r\n"));
    for (const char* const key : {"l", "z", "s"}) EXPECT_EQ(run({"TTL", key}), integer(1000));
    harness_.restart();
  }
  EXPECT_EQ(
      run({"XADD", "s", "2999-1", "f", "v"}),
      error("ERR The ID specified in XADD is equal or smaller than the target stream top item"));
  harness_.advance_ms(1'001'000);
  EXPECT_EQ(run({"EXISTS", "l", "z", "s"}), integer(0));
}

TEST_P(CollectionCommands, KeysOfSeveralShardsWorkTogether) {
  run({"SADD", "s1", "a", "b", "c"});
  run({"SADD", "s2", "b", "c", "d"});
  run({"SADD", "s3", "c", "x"});
  EXPECT_EQ(run({"SINTERSTORE", "to", "s1", "s2", "s3"}), integer(1));
  EXPECT_EQ(joined({"SMEMBERS", "to"}), "c ");
  EXPECT_EQ(run({"SINTERCARD", "2", "s1", "s2"}), integer(2));
  EXPECT_EQ(run({"SMOVE", "s3", "s4", "x"}), integer(1));
  EXPECT_EQ(joined({"SMEMBERS", "s4"}), "x ");
  EXPECT_EQ(run({"ZUNIONSTORE", "z", "2", "s1", "s2", "WEIGHTS", "1", "2"}), integer(4));
  EXPECT_EQ(joined({"ZRANGE", "z", "0", "-1", "WITHSCORES"}), "a 1 d 2 b 3 c 3 ");
  run({"RPUSH", "l1", "1", "2"});
  EXPECT_EQ(run({"LMOVE", "l1", "l2", "LEFT", "RIGHT"}), bulk("1"));
  EXPECT_EQ(run({"LMOVE", "l1", "z", "LEFT", "RIGHT"}),
            error("WRONGTYPE Operation against a key holding the wrong kind of value"));
  EXPECT_EQ(run({"LMPOP", "3", "l0", "l2", "l1", "LEFT"}), array({bulk("l2"), array({bulk("1")})}));
  EXPECT_EQ(joined({"LRANGE", "l1", "0", "-1"}), "2 ");
  // The same within a transaction, each command after the other.
  for (const Words& words : {Words{"MULTI"},
                             {"RPOPLPUSH", "l1", "l5"},
                             {"LMPOP", "2", "l1", "l5", "LEFT"},
                             {"SUNION", "s4", "s3"}}) {
    run(words);
  }
  const std::string replies = run({"EXEC"});
  EXPECT_TRUE(replies.starts_with("*3\r\n" + bulk("2") + array({bulk("l5"), array({bulk("2")})})))
      << replies;
}

// Meanwhile others are served, but for those that ask for these keys.
TEST_P(CollectionCommands, LargeOnesGoToAnotherKeyInParts) {
  for (unsigned shard = 0; shard < GetParam(); ++shard) {
    harness_.engine(shard).store().settings().large_collection_bytes = 1000;
  }
  Words hset{"HSET", "k"}, rpush{"RPUSH", "k"}, zadd{"ZADD", "k"};
  for (int i = 0; i < 3000; ++i) {
    const std::string number = std::to_string(i);
    hset.insert(hset.end(), {number, "value"});
    rpush.push_back(number);
    zadd.insert(zadd.end(), {number, number});
  }
  struct Case {
    Words fill, ask;
    std::string answer;
  };
  const std::vector<Case> cases = {{hset, {"HGET", "to", "2999"}, bulk("value")},
                                   {rpush, {"LINDEX", "to", "2999"}, bulk("2999")},
                                   {zadd, {"ZRANK", "to", "2999"}, integer(2999)}};
  for (const auto& [fill, ask, answer] : cases) {
    ASSERT_EQ(run(fill), integer(3000));
    run({"PEXPIRE", "k", "1000000"});
    for (const std::string give : {"COPY", "RENAME"}) {
      harness_.connection().send({give, "k", "to"});
      EXPECT_EQ(other_->run({"PING"}), "+PONG\r\n");
      EXPECT_EQ(harness_.connection().received(), "") << "it takes a while";
      EXPECT_EQ(third_->run(ask), answer);
      EXPECT_EQ(harness_.connection().reply(), give == "COPY" ? integer(1) : kOk);
      EXPECT_EQ(run({"TTL", "to"}), integer(1000));
    }
    EXPECT_EQ(run({"EXISTS", "k"}), integer(0));
    EXPECT_EQ(run({"RENAME", "to", "to"}), kOk);
    run({"SET", "k", "v"});
    EXPECT_EQ(run({"RENAMENX", "to", "k"}), integer(0));
    EXPECT_EQ(run({"GET", "k"}), bulk("v"));
    EXPECT_EQ(run({"DEL", "k", "to"}), integer(2));
  }
}

TEST_P(CollectionCommands, WhatGoesInPartsIsNeitherRefusedHalfwayNorStopsOthers) {
  const auto for_each_store = [&](const auto& change) {
    for (unsigned shard = 0; shard < GetParam(); ++shard) {
      change(harness_.engine(shard).store().settings());
    }
  };
  for_each_store([](auto& settings) { settings.large_collection_bytes = 1000; });
  Words add{"SADD", "k"};
  for (int i = 0; i < 10'000; ++i) add.push_back(std::to_string(i));
  ASSERT_EQ(run(add), integer(10'000));
  for (unsigned shard = 0; shard < GetParam(); ++shard) {
    harness_.engine(shard).store().checkpoint([] {});
  }
  harness_.settle();
  harness_.connection().send({"COPY", "k", "to"});
  for (int i = 0; i < 10; ++i) EXPECT_EQ(other_->run({"PING"}), "+PONG\r\n");  // it has begun
  for_each_store([](auto& settings) { settings.disk_bytes_max = 1; });
  other_->run({"SET", "x", "1"});  // after which the shard looks at what it has
  EXPECT_THAT(other_->run({"SET", "x", "1"}), testing::StartsWith("-OOM"));
  EXPECT_EQ(harness_.connection().received(), "");
  EXPECT_EQ(harness_.connection().reply(), integer(1));
  for_each_store([](auto& settings) { settings.disk_bytes_max = 0; });
  EXPECT_EQ(run({"SCARD", "to"}), integer(10'000));

  harness_.connection().send({"RENAME", "k", "to"});
  EXPECT_EQ(other_->run({"SET", "{k}in its slot", "1"}), kOk);
  EXPECT_EQ(other_->run({"MSETNX", "{k}a", "1", "{to}b", "2"}), integer(1));
  EXPECT_EQ(harness_.connection().received(), "") << "it still goes on";
  third_->send(Words{"FLUSHALL"});  // waits for it
  for (int i = 0; i < 5; ++i) EXPECT_EQ(other_->run({"SET", std::to_string(i), "1"}), kOk);
  EXPECT_EQ(harness_.connection().received() + third_->received(), "");
  EXPECT_EQ(harness_.connection().reply(), kOk);
  EXPECT_EQ(third_->reply(), kOk);
  EXPECT_EQ(run({"DBSIZE"}), integer(0));
}

TEST_P(CollectionCommands, AStreamWithoutAGroupHidesNothingThatWasDelivered) {
  run({"XGROUP", "CREATE", "a", "g", "0", "MKSTREAM"});
  run({"XADD", "a", "1-1", "f", "v"});
  const std::string reply = run({"XREADGROUP", "GROUP", "g", "c", "STREAMS", "a", "foo", ">", ">"});
  const std::string again = run({"XREADGROUP", "GROUP", "g", "c", "STREAMS", "a", ">"});
  EXPECT_NE(reply.find("1-1") != std::string::npos, again.find("1-1") != std::string::npos);
}

TEST_P(CollectionCommands, ManyStreamsAreReadAtOnce) {
  Words read{"XREAD", "STREAMS"};
  for (int i = 0; i < 3000; ++i) read.push_back("s" + std::to_string(i));
  read.insert(read.end(), 3000, "0");
  run({"XADD", "s2999", "1-1", "f", "v"});
  EXPECT_THAT(run(read), testing::StartsWith("*1\r\n"));
}

TEST_P(CollectionCommands, WhoCameFirstIsServedFirst) {
  other_->send(Words{"BLPOP", "q1", "q2", "0"});
  harness_.settle();
  harness_.advance_ms(2);
  third_->send(Words{"BRPOP", "q2", "0"});
  harness_.settle();
  EXPECT_EQ(run({"LPUSH", "q2", "one"}), integer(1));
  harness_.settle();
  EXPECT_EQ(other_->received(), array({bulk("q2"), bulk("one")}));
  EXPECT_EQ(third_->received(), "");
  EXPECT_EQ(run({"RPUSH", "q2", "two", "three"}), integer(2));
  harness_.settle();
  EXPECT_EQ(third_->received(), array({bulk("q2"), bulk("three")}));
  EXPECT_EQ(joined({"LRANGE", "q2", "0", "-1"}), "two ");
}

TEST(WaitingCommands, AreOneCallHoweverOftenTheyAreTried) {
  CommandHarness harness;
  const auto client = harness.connect();
  client->send(Words{"BLPOP", "q", "0"});
  harness.settle();
  harness.run({"RPUSH", "q", "a"});
  EXPECT_EQ(client->reply(), array({bulk("q"), bulk("a")}));
  EXPECT_THAT(harness.run({"INFO", "commandstats"}), testing::HasSubstr("cmdstat_blpop:calls=1,"));
}

TEST_P(CollectionCommands, WaitingEnds) {
  other_->send(Words{"BLPOP", "none", "0.05"});
  harness_.advance_ms(60);
  EXPECT_EQ(other_->reply(), kNullArray);
  other_->send(Words{"BZPOPMIN", "none", "0"});
  harness_.settle();
  const std::string id = std::to_string(other_->id());
  EXPECT_EQ(run({"CLIENT", "UNBLOCK", id, "ERROR"}), integer(1));
  EXPECT_EQ(other_->reply(), error("UNBLOCKED client unblocked via CLIENT UNBLOCK"));
  EXPECT_EQ(run({"CLIENT", "UNBLOCK", id}), integer(0));
  // Who has gone takes nothing with him; a list is nothing to take for who waits for a sorted set.
  other_->send(Words{"BLPOP", "q", "0"});
  third_->send(Words{"BZPOPMAX", "q", "0"});
  harness_.settle();
  other_->close();
  harness_.settle();
  EXPECT_EQ(run({"RPUSH", "q", "kept"}), integer(1));
  EXPECT_EQ(run({"LLEN", "q"}), integer(1));
  run({"DEL", "q"});
  run({"ZADD", "q", "1", "m"});
  harness_.settle();
  EXPECT_EQ(third_->received(), array({bulk("q"), bulk("m"), bulk("1")}));
}

TEST_P(CollectionCommands, WhoWaitsForAListIsNotToldOfAString) {
  other_->send(Words{"BLPOP", "q", "0"});
  harness_.settle();
  for (const Words& words :
       {Words{"MULTI"}, {"LPUSH", "q", "a"}, {"DEL", "q"}, {"SET", "q", "text"}})
    run(words);
  run({"EXEC"});
  harness_.settle();
  EXPECT_EQ(other_->received(), "");
  run({"DEL", "q"});
  run({"RPUSH", "q", "b"});
  harness_.settle();
  EXPECT_EQ(other_->received(), array({bulk("q"), bulk("b")}));
}

TEST_P(CollectionCommands, WhoIsServedFromOneKeyLeavesTheOtherToTheNext) {
  other_->send(Words{"BLPOP", "q1", "q2", "0"});
  harness_.settle();
  harness_.advance_ms(2);
  third_->send(Words{"BLPOP", "q2", "0"});
  harness_.settle();
  for (const Words& words : {Words{"MULTI"}, {"RPUSH", "q1", "a"}, {"RPUSH", "q2", "b"}})
    run(words);
  run({"EXEC"});
  harness_.settle();
  EXPECT_EQ(other_->received(), array({bulk("q1"), bulk("a")}));
  EXPECT_EQ(third_->received(), array({bulk("q2"), bulk("b")}));
}

TEST_P(CollectionCommands, WhoTakesManyElementsWaitsForItsTurn) {
  std::vector<std::unique_ptr<TestClient>> clients;
  for (const char* count : {"1", "10", "10", "1"}) {
    clients.push_back(harness_.connect(static_cast<unsigned>(clients.size()) % GetParam()));
    clients.back()->send({"BLMPOP", "0", "2", "q1", "q2", "LEFT", "COUNT", count});
    harness_.settle();
  }
  run({"MULTI"});
  run({"RPUSH", "q1", "a", "b", "c"});
  run({"RPUSH", "q2", "d", "e"});
  run({"EXEC"});
  harness_.settle();
  EXPECT_EQ(clients[0]->received(), array({bulk("q1"), array({bulk("a")})}));
  EXPECT_EQ(clients[1]->received(), array({bulk("q1"), array({bulk("b"), bulk("c")})}));
  EXPECT_EQ(clients[2]->received(), array({bulk("q2"), array({bulk("d"), bulk("e")})}));
  EXPECT_EQ(clients[3]->received(), "");
  run({"RPUSH", "q2", "f"});
  harness_.settle();
  EXPECT_EQ(clients[3]->received(), array({bulk("q2"), array({bulk("f")})}));
}

TEST_P(CollectionCommands, WhoCannotTakeAnElementLeavesItToTheNext) {
  run({"SET", "text", "v"});
  other_->send(Words{"BRPOPLPUSH", "q", "text", "0"});
  harness_.settle();
  harness_.advance_ms(2);
  third_->send(Words{"BLPOP", "q", "0"});
  harness_.settle();
  run({"RPUSH", "q", "a"});
  harness_.settle();
  EXPECT_EQ(other_->received(), kWrongType);
  EXPECT_EQ(third_->received(), array({bulk("q"), bulk("a")}));
}

TEST_P(CollectionCommands, WhatIsMovedWakesWhoWaitsThere) {
  other_->send(Words{"BLMOVE", "a", "b", "LEFT", "LEFT", "0"});
  third_->send(Words{"BLPOP", "b", "0"});
  harness_.settle();
  EXPECT_EQ(run({"RPUSH", "a", "v"}), integer(1));
  harness_.settle();
  EXPECT_EQ(other_->received(), bulk("v"));
  EXPECT_EQ(third_->received(), array({bulk("b"), bulk("v")}));
}

TEST(BlockedClient, IsNotReportedBeforeAnotherShardHasFoundItsKeyEmpty) {
  CommandHarness harness({.shards = 2});
  const auto client = harness.connect(1 - object::key_slot("list") % 2);
  client->run({"PING"});
  const auto session = harness.engine(client->shard()).sessions().find(client->id());
  client->send(Words{"BLPOP", "list", "0"});
  ASSERT_TRUE(harness.run_until([&] { return session->waits(); }));
  EXPECT_FALSE(session->is_reported_blocked());
  harness.settle();
  EXPECT_THAT(harness.run({"INFO", "clients"}), testing::HasSubstr("blocked_clients:1\r"));
}

}  // namespace
}  // namespace quorate::redis
