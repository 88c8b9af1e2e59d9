// Commands and scripts over keys of several nodes, through any node.
#include <gtest/gtest.h>

#include "quorate/scripts/script_library.h"

#include "redis/reply_text.h"
#include "simulator/sim_cluster.h"

namespace quorate::sim {
namespace {

using redis::array;
using redis::bulk;
using redis::integer;
using redis::kOk;

class ClusterOperations : public testing::Test {
 protected:
  void SetUp() override {
    cluster_.start();
    cluster_.world().run_for(5'000'000);
    // Led by three nodes, which is what the tests are about.
    for (unsigned node = 0; node < 3; ++node) {
      int i = 0;
      while (cluster_.leader_of(0, key_of(i)) != node) ++i;
      keys_[node] = key_of(i);
    }
  }
  std::string run(unsigned node, const redis::Words& words) { return cluster_.run(node, words); }
  void expect(unsigned node, const redis::Words& words, const std::string& reply) {
    EXPECT_EQ(run(node, words), reply) << words[0] << " through node " << node;
  }

  SimCluster cluster_{1, 3};
  std::string keys_[3];
};

TEST_F(ClusterOperations, MoveElementsBetweenNodes) {
  const auto& [a, b, c] = keys_;
  for (unsigned node = 0; node < 3; ++node) {
    expect(node, {"RPUSH", a, "1", "2", "3"}, integer(3));
    expect(node, {"LMOVE", a, b, "LEFT", "RIGHT"}, bulk("1"));
    expect(node, {"RPOPLPUSH", a, b}, bulk("3"));
    expect(node, {"LRANGE", b, "0", "-1"}, array({bulk("3"), bulk("1")}));
    expect(node, {"BRPOPLPUSH", b, c, "1"}, bulk("1"));
    expect(node, {"RENAME", b, c}, kOk);
    expect(node, {"LRANGE", c, "0", "-1"}, array({bulk("3")}));
    expect(node, {"EXISTS", a, b, c}, integer(2));
    expect(node, {"COPY", a, b}, integer(1));
    expect(node, {"LRANGE", b, "0", "-1"}, array({bulk("2")}));
    expect(node, {"DEL", a, b, c}, integer(3));
  }
}

// Who leads what is agreed upon in the first second. A script that has changed nothing yet waits
// for that, whichever keys it uses.
TEST(ClusterBeginnings, ScriptsAreNotRefused) {
  for (uint64_t seed = 1; seed <= 6; ++seed) {
    SimCluster cluster(seed, 3);
    cluster.start();
    for (int i = 0; i < 60; ++i) {
      const std::string add = "return redis.call('SADD', ARGV[1], 'x')";
      const auto node = static_cast<unsigned>(i % 3);
      EXPECT_EQ(cluster.run(node, {"EVAL", add, "0", key_of(i)}), integer(1)) << seed << ": " << i;
    }
  }
}

// They are written again, for who has not seen them, but nothing has become of the key.
TEST_F(ClusterOperations, TellOfMembersOnlyWhenTheyAreNew) {
  for (unsigned node = 0; node < 3; ++node) {
    redis::ShardEngine& engine = *cluster_.node(node).shards()[0].engine;
    redis::EngineSettings settings = engine.settings();
    settings.key_event_classes = "KA";
    cluster_.node(node).shards()[0].assembly->apply(settings);
  }
  const auto listener = cluster_.connect(0);
  SimNode::send(*listener, redis::encode_request({"PSUBSCRIBE", "__key*"}));
  for (const redis::Words& add : {redis::Words{"SADD", "s", "m"}, {"ZADD", "z", "1", "m"}}) {
    for (unsigned node = 0; node < 3; ++node) expect(node, add, integer(node == 0 ? 1 : 0));
  }
  cluster_.world().run_for(1'000'000);
  for (const std::string& event : {bulk("sadd"), bulk("zadd")}) {
    const size_t first = listener->to_client.find(event);
    ASSERT_NE(first, std::string::npos) << event;
    EXPECT_EQ(listener->to_client.find(event, first + 1), std::string::npos) << event;
  }
}

TEST_F(ClusterOperations, FlushAllNodesInAScriptOnce) {
  const std::string script =
      "if redis.call('EXISTS', ARGV[1]) == 0 then return 'empty' end redis.call('FLUSHALL') "
      "for i = 1, 12 do redis.call('SET', 'new' .. i, i) end return redis.call('DBSIZE')";
  for (unsigned node = 0; node < 3; ++node) {
    for (const std::string& key : keys_) expect(node, {"SET", key, "v"}, kOk);
    expect(node, {"EVAL", script, "0", keys_[0]}, integer(12));
    expect(node, {"DBSIZE"}, integer(12));
  }
}

TEST_F(ClusterOperations, GiveLargeCollectionsToOtherKeysInParts) {
  for (unsigned node = 0; node < 3; ++node) {
    cluster_.node(node).shards()[0].store->settings().large_collection_bytes = 1000;
  }
  redis::Words add{"ZADD", keys_[0]};
  for (int i = 0; i < 2000; ++i) {
    add.insert(add.end(), {std::to_string(i), "member" + std::to_string(i)});
  }
  const std::string beside = "{" + keys_[0] + "}beside";  // of the same slot
  expect(0, add, integer(2000));
  for (unsigned node = 0; node < 3; ++node) {
    expect(node, {"COPY", keys_[0], keys_[1]}, integer(1));
    expect(node, {"RENAME", keys_[1], keys_[2]}, kOk);
    expect(node, {"RENAMENX", keys_[0], keys_[2]}, integer(0));
    expect(node, {"RENAME", keys_[2], beside}, kOk);
    expect(node, {"EXISTS", keys_[0], keys_[1], keys_[2], beside}, integer(2));
    for (unsigned other = 0; other < 3; ++other) {
      expect(other, {"ZCARD", beside}, integer(2000));
      expect(other, {"ZRANK", beside, "member1999"}, integer(1999));
    }
  }
}

TEST_F(ClusterOperations, BringCollectionsOfSeveralNodesTogether) {
  const auto& [a, b, c] = keys_;
  for (unsigned node = 0; node < 3; ++node) {
    expect(node, {"SADD", a, "1", "2", "3"}, integer(3));
    expect(node, {"SADD", b, "2", "3", "4"}, integer(3));
    expect(node, {"SINTERCARD", "2", a, b}, integer(2));
    expect(node, {"SDIFF", a, b}, array({bulk("1")}));
    expect(node, {"SUNIONSTORE", c, a, b}, integer(4));
    expect(node, {"SMOVE", a, b, "1"}, integer(1));
    expect(node, {"SCARD", b}, integer(4));
    expect(node, {"ZUNIONSTORE", c, "2", a, b, "WEIGHTS", "2", "3"}, integer(4));
    expect(node, {"ZRANGE", c, "0", "-1", "WITHSCORES"},
           array({bulk("1"), bulk("3"), bulk("4"), bulk("3"), bulk("2"), bulk("5"), bulk("3"),
                  bulk("5")}));
    expect(node, {"ZINCRBY", c, "1", "4"}, bulk("4"));
    expect(node, {"ZRANGESTORE", a, c, "0", "0"}, integer(1));
    expect(node, {"ZRANGE", a, "0", "-1", "WITHSCORES"}, array({bulk("1"), bulk("3")}));
    expect(node, {"SORT", b, "STORE", c}, integer(4));
    expect(node, {"LRANGE", c, "0", "1"}, array({bulk("1"), bulk("2")}));
    expect(node, {"DEL", a, b, c}, integer(3));
  }
}

// As Redis has them, where the next sum starts from the rounded one.
TEST_F(ClusterOperations, RoundLargeScores) {
  const std::string& key = keys_[0];
  expect(0, {"ZADD", key, "1e16", "a"}, integer(1));
  expect(0, {"ZINCRBY", key, "7", "a"}, bulk("10000000000000008"));
  expect(1, {"ZINCRBY", key, "7", "a"}, bulk("10000000000000016"));
  expect(2, {"ZSCORE", key, "a"}, bulk("10000000000000016"));
  expect(2, {"ZINCRBY", key, "-1e16", "a"}, bulk("16"));
}

TEST_F(ClusterOperations, BringStringsOfSeveralNodesTogether) {
  const auto& [a, b, c] = keys_;
  for (unsigned node = 0; node < 3; ++node) {
    expect(node, {"MSETNX", a, "abc", b, "abd"}, integer(1));
    expect(node, {"MSETNX", b, "x", c, "y"}, integer(0));
    expect(node, {"EXISTS", c}, integer(0));
    expect(node, {"LCS", a, b}, bulk("ab"));
    expect(node, {"BITOP", "XOR", c, a, b}, integer(3));
    expect(node, {"GET", c}, bulk(std::string("\0\0\x07", 3)));
    expect(node, {"PFADD", c + "{" + c + "}", "1"}, integer(1));
    expect(node, {"SET", b, "text", "EX", "100"}, kOk);
    expect(node, {"RENAMENX", b, a}, integer(0));
    expect(node, {"DEL", a, b, c, c + "{" + c + "}"}, integer(4));
  }
}

TEST_F(ClusterOperations, AnswerErrorsAsOneNodeDoes) {
  const auto& [a, b, c] = keys_;
  expect(0, {"SET", a, "text"}, kOk);
  expect(0, {"RPUSH", b, "1"}, integer(1));
  for (unsigned node = 0; node < 3; ++node) {
    const std::string wrong =
        redis::error("WRONGTYPE Operation against a key holding the wrong kind of value");
    expect(node, {"LMOVE", b, a, "LEFT", "LEFT"}, wrong);
    expect(node, {"SINTERSTORE", c, a, b}, wrong);
    expect(node, {"RENAME", c, a}, redis::error("ERR no such key"));
    expect(node, {"LLEN", b}, integer(1));
  }
}

TEST_F(ClusterOperations, RunScriptsThatDeclareTheirKeys) {
  const auto& [a, b, c] = keys_;
  const std::string script =
      "for i, key in ipairs(KEYS) do redis.call('INCRBY', key, ARGV[1]) end "
      "return redis.call('MGET', unpack(KEYS))";
  for (unsigned node = 0; node < 3; ++node) {
    const std::string value = bulk(std::to_string(5 * (node + 1)));
    expect(node, {"EVAL", script, "3", a, b, c, "5"}, array({value, value, value}));
  }
}

TEST_F(ClusterOperations, RunScriptsThatANodeHasForgotten) {
  const std::string script = "return redis.call('INCR', KEYS[1])";
  const std::string digest = run(0, {"SCRIPT", "LOAD", script}).substr(5, 40);
  cluster_.crash(1);
  cluster_.start(1);
  cluster_.world().run_for(10'000'000);
  expect(0, {"SCRIPT", "EXISTS", digest}, array({integer(1)}));
  expect(0, {"EVALSHA", digest, "1", keys_[1]}, integer(1));
  expect(1, {"EVALSHA", digest, "1", keys_[2]}, integer(1));
  expect(1, {"EVALSHA", std::string(40, 'f'), "0"},
         redis::error("NOSCRIPT No matching script. Please use EVAL."));
}

TEST_F(ClusterOperations, EvictScriptsOfEvalOnAllNodes) {
  const auto client = cluster_.connect(0);
  SimNode::send(*client, redis::encode_request({"CLIENT", "NO-TOUCH", "ON"}) +
                             redis::encode_request({"SCRIPT", "LOAD", "return 'loaded'"}));
  cluster_.world().run_for(1'000'000);
  const auto digest = [](const char* text) { return redis::ScriptLibrary::digest_of(text); };
  expect(1, {"EVAL", "return 'old'", "0"}, bulk("old"));
  expect(1, {"EVAL", "return 'hot'", "0"}, bulk("hot"));
  for (int i = 0; i < 520; ++i) {
    expect(0, {"EVAL", "return " + std::to_string(i), "0"}, integer(i));
    if (i % 100 == 0) expect(2, {"EVALSHA", digest("return 'hot'"), "0"}, bulk("hot"));
  }
  cluster_.world().run_for(1'000'000);
  for (unsigned node = 0; node < 3; ++node) {
    expect(node,
           {"SCRIPT", "EXISTS", digest("return 'old'"), digest("return 'hot'"),
            digest("return 'loaded'"), digest("return 519")},
           array({integer(0), integer(1), integer(1), integer(1)}));
  }
}

TEST_F(ClusterOperations, RunScriptsThatDeclareNoneOfTheirKeys) {
  const auto& [a, b, c] = keys_;
  const std::string script =
      "redis.call('SET', KEYS[1], 'x') local moved = redis.call('LMOVE', ARGV[1], ARGV[2], 'LEFT', "
      "'LEFT') redis.call('APPEND', KEYS[1], moved) return redis.call('GET', KEYS[1])";
  const std::string no_keys = "redis.call('DEL', ARGV[1]) return redis.call('LLEN', ARGV[2])";
  for (unsigned node = 0; node < 3; ++node) {
    expect(node, {"RPUSH", b, "1"}, integer(1));
    expect(node, {"EVAL", script, "1", a, b, c}, bulk("x1"));
    expect(node, {"EXISTS", b}, integer(0));
    expect(node, {"EVAL", no_keys, "0", a, c}, integer(1));
    expect(node, {"DEL", c}, integer(1));
  }
}

TEST_F(ClusterOperations, LetScriptsWithinTransactionsUseKeysOfOtherNodes) {
  const std::string script =
      "redis.call('SET', KEYS[1], '1') return redis.call('SET', KEYS[2], '1')";
  for (unsigned node = 0; node < 3; ++node) {
    const auto wire = cluster_.connect(node);
    for (const redis::Words& words : std::vector<redis::Words>{
             {"MULTI"}, {"EVAL", script, "2", keys_[0], keys_[1]}, {"EXEC"}}) {
      SimNode::send(*wire, redis::encode_request(words));
    }
    cluster_.world().run_for(1'000'000);
    EXPECT_EQ(wire->to_client, kOk + "+QUEUED\r\n*1\r\n" + kOk);
    expect(node, {"DEL", keys_[0], keys_[1]}, integer(2));
  }
}

TEST_F(ClusterOperations, RunScriptsThatUseAnotherDatabase) {
  const std::string script =
      "redis.call('SET', ARGV[1], '1') redis.call('SELECT', '0') redis.call('SET', ARGV[2], '2') "
      "return redis.call('GET', ARGV[2])";
  for (unsigned node = 0; node < 3; ++node) {
    const auto wire = cluster_.connect(node);
    SimNode::send(*wire, redis::encode_request({"SELECT", "1"}));
    SimNode::send(*wire, redis::encode_request({"EVAL", script, "0", keys_[0], keys_[1]}));
    cluster_.world().run_for(1'000'000);
    EXPECT_EQ(wire->to_client, kOk + bulk("2"));
    expect(node, {"EXISTS", keys_[0], keys_[1]}, integer(1));
    expect(node, {"DEL", keys_[1]}, integer(1));
  }
}

// Each takes from one counter and gives to another, which it finds out only while it runs.
TEST_F(ClusterOperations, OfManyClientsAreOneAfterTheOther) {
  const std::string script =
      "local from, to = ARGV[1], ARGV[2] local had = tonumber(redis.call('GET', from) or 0) "
      "redis.call('SET', from, had - 1) "
      "redis.call('SET', to, tonumber(redis.call('GET', to) or 0) + 1) return had";
  std::vector<std::shared_ptr<redis::Wire>> clients;
  for (unsigned i = 0; i < 9; ++i) clients.push_back(cluster_.connect(i % 3));
  for (unsigned round = 0; round < 20; ++round) {
    for (unsigned i = 0; i < clients.size(); ++i) {
      const std::string &from = keys_[(round + i) % 3], &to = keys_[(round + i / 3) % 3];
      SimNode::send(*clients[i], redis::encode_request({"EVAL", script, "0", from, to}));
      SimNode::send(*clients[i], redis::encode_request({"MULTI"}));
      SimNode::send(*clients[i], redis::encode_request({"DECR", from}));
      SimNode::send(*clients[i], redis::encode_request({"INCR", to}));
      SimNode::send(*clients[i], redis::encode_request({"EXEC"}));
    }
    cluster_.world().run_for(1'000'000);
  }
  cluster_.world().run_for(5'000'000);
  for (const auto& client : clients) {
    EXPECT_EQ(("\n" + client->to_client).find("\n-"), std::string::npos) << client->to_client;
  }
  const std::string sum =
      "local sum = 0 for _, key in ipairs(KEYS) do sum = sum + redis.call('GET', key) end return "
      "sum";
  expect(0, {"EVAL", sum, "3", keys_[0], keys_[1], keys_[2]}, integer(0));
}

// The node that holds keys of others dies: they go on after some seconds.
TEST_F(ClusterOperations, OfANodeThatDiesLetTheirKeysGo) {
  const auto wire = cluster_.connect(0);
  for (int i = 0; i < 50; ++i) {
    SimNode::send(*wire, redis::encode_request({"RENAME", keys_[1], keys_[2]}));
    SimNode::send(*wire, redis::encode_request({"LMOVE", keys_[1], keys_[2], "LEFT", "LEFT"}));
  }
  cluster_.world().run_for(700);
  cluster_.crash(0);
  cluster_.world().run_for(5'000'000);
  expect(1, {"SET", keys_[1], "1"}, kOk);
  expect(1, {"SET", keys_[2], "2"}, kOk);
  expect(2, {"RENAME", keys_[1], keys_[2]}, kOk);
  expect(2, {"GET", keys_[2]}, bulk("1"));
}

TEST_F(ClusterOperations, OfANodeThatDiesStopNoOtherKeysOfTheSlots) {
  constexpr uint64_t kNoticedUs = 100'000;
  const auto wire = cluster_.connect(0);
  for (int i = 0; i < 50; ++i) {
    SimNode::send(*wire, redis::encode_request({"RENAMENX", keys_[1], keys_[2]}));
  }
  cluster_.world().run_for(700);
  cluster_.crash(0);
  const uint64_t crashed_us = cluster_.world().now_us();
  expect(1, {"INCR", "{" + keys_[1] + "}beside"}, integer(1));
  expect(2, {"INCR", "{" + keys_[2] + "}beside"}, integer(1));
  EXPECT_LT(cluster_.world().now_us(), crashed_us + kNoticedUs);
  expect(1, {"INCR", keys_[1]}, integer(1));
  EXPECT_GT(cluster_.world().now_us(), crashed_us + kNoticedUs) << "it was not held";
}

TEST_F(ClusterOperations, ALargeValueOnItsWayStopsOnlyWhoWantsIt) {
  constexpr int kElements = 20'000;
  const auto& [a, from, to] = keys_;
  redis::Words push{"RPUSH", from};
  for (int i = 0; i < kElements; ++i) push.push_back(std::to_string(i));
  expect(0, push, integer(kElements));
  const auto wire = cluster_.connect(0);
  SimNode::send(*wire, redis::encode_request({"RENAME", from, to}));
  int others = 0;
  while (wire->to_client.empty() && !HasFailure()) {
    ++others;
    expect(1, {"INCR", "{" + from + "}beside"}, integer(others));
    expect(2, {"MSETNX", "{" + to + "}" + std::to_string(others), "1", a, "1"},
           integer(others == 1 ? 1 : 0));
  }
  EXPECT_EQ(wire->to_client, kOk);
  EXPECT_GT(others, 10);
  expect(1, {"LLEN", to}, integer(kElements));

  SimNode::send(*wire, redis::encode_request({"RENAME", to, from}));
  cluster_.world().run_for(20'000);
  cluster_.crash(0);
  cluster_.world().run_for(5'000'000);
  expect(1, {"LLEN", to}, integer(kElements));
  expect(1, {"EXISTS", from}, integer(0));
}

}  // namespace
}  // namespace quorate::sim
