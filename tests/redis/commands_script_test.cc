// Scripts beyond what redis-compat/replies compares with Redis: keys of several shards, keys that a
// script does not declare, what others see of it, restarts.
#include <gtest/gtest.h>
#include <set>

#include "quorate/scripts/script_library.h"

#include "redis/command_harness.h"
#include "redis/reply_text.h"

namespace quorate::redis {
namespace {

// Parameter: shards.
class ScriptCommands : public testing::TestWithParam<unsigned> {
 protected:
  std::string run(const Words& words) { return harness_.run(words); }

  CommandHarness harness_{{.shards = GetParam()}};
  std::unique_ptr<TestClient> other_ = harness_.connect(GetParam() - 1);
};
INSTANTIATE_TEST_SUITE_P(Shards, ScriptCommands, testing::Values(1U, 3U));

TEST_P(ScriptCommands, MayNameAKeyTwice) {
  run({"SET", "a", "1"});
  EXPECT_EQ(run({"EVAL", "return redis.call('mget', unpack(KEYS))", "3", "a", "a", "foo"}),
            array({bulk("1"), bulk("1"), kNull}));
}

// Nobody would catch what it does when the error is written.
TEST_P(ScriptCommands, MayEndWithAnyErrorObject) {
  const char* const script = "error(setmetatable({}, {__index = function() error('x') end}))";
  EXPECT_EQ(run({"EVAL", script, "0"}).substr(0, 1), "-");
  EXPECT_EQ(run({"PING"}), "+PONG\r\n");
}

TEST_P(ScriptCommands, UseKeysWhereverTheyAre) {
  ASSERT_EQ(run({"MSET", "a", "1", "b", "2", "c", "3"}), kOk);
  const std::string sum =
      "local sum = 0 for _, key in ipairs(KEYS) do sum = sum + redis.call('GET', key) end "
      "redis.call('SET', 'sum', sum) return sum";
  for (int i = 0; i < 2; ++i) {  // the second time it is known to roam
    EXPECT_EQ(run({"EVAL", sum, "3", "a", "b", "c"}), integer(6));
    EXPECT_EQ(run({"GETDEL", "sum"}), bulk("6"));
  }
}

TEST_P(ScriptCommands, UseKeysThatTheyDoNotDeclare) {
  EXPECT_EQ(run({"EVAL",
                 "for i = 1, 20 do redis.call('SET', 'key:' .. i, i) end "
                 "local sum = 0 for i = 1, 20 do sum = sum + redis.call('GET', 'key:' .. i) end "
                 "return {sum, redis.call('DBSIZE')}",
                 "0"}),
            array({integer(210), integer(20)}));
}

TEST_P(ScriptCommands, AreSeenAsAWhole) {
  const std::string move =
      "local n = redis.call('DECR', 'from') redis.call('INCR', 'to') "
      "return n + redis.call('GET', 'to')";
  ASSERT_EQ(run({"MSET", "from", "100", "to", "0"}), kOk);
  std::string moves, sums;
  for (int i = 0; i < 50; ++i) {
    moves += encode_request({"EVAL", move, "0"});
    sums += encode_request(
        {"EVAL", "return redis.call('GET','from') + redis.call('GET','to')", "2", "to", "from"});
  }
  const auto third = harness_.connect(0);
  third->send(moves);
  other_->send(sums);
  harness_.settle();
  std::string all;
  for (int i = 0; i < 50; ++i) all += integer(100);
  EXPECT_EQ(third->received(), all);
  EXPECT_EQ(other_->received(), all);
  EXPECT_EQ(run({"MGET", "from", "to"}), array({bulk("50"), bulk("50")}));
}

TEST_P(ScriptCommands, AreKnownToAllShardsUntilTheServerEnds) {
  const std::string digest = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db";  // of "return 1"
  EXPECT_EQ(other_->run({"EVALSHA", digest, "0"}),
            error("NOSCRIPT No matching script. Please use EVAL."));
  ASSERT_EQ(run({"EVAL", "return 1", "0"}), integer(1));
  harness_.settle();
  EXPECT_EQ(other_->run({"EVALSHA", digest, "0"}), integer(1));
  EXPECT_EQ(other_->run({"SCRIPT", "FLUSH"}), kOk);
  EXPECT_EQ(run({"SCRIPT", "EXISTS", digest}), array({integer(0)}));
  EXPECT_EQ(run({"SCRIPT", "LOAD", "return 1"}), bulk(digest));
  EXPECT_EQ(other_->run({"SCRIPT", "EXISTS", digest}), array({integer(1)}));
  harness_.restart();
  EXPECT_EQ(run({"SCRIPT", "EXISTS", digest}), array({integer(0)}));
}

TEST_P(ScriptCommands, ReadWhatIsOnlyOnDisk) {
  ASSERT_EQ(run({"HSET", "h", "f", "v"}), integer(1));
  ASSERT_EQ(run({"SET", "k", "v"}), kOk);
  harness_.restart();
  EXPECT_EQ(
      run({"EVAL", "return {redis.call('HGET','h','f'), redis.call('GET',KEYS[1])}", "1", "k"}),
      array({bulk("v"), bulk("v")}));
}

TEST_P(ScriptCommands, KeepWhatTheyChangedBeforeTheyFailed) {
  const std::string reply =
      run({"EVAL", "redis.call('SET', KEYS[1], 'kept') redis.call('INCR', KEYS[1])", "1", "k"});
  EXPECT_TRUE(reply.starts_with("-ERR value is not an integer or out of range script: ")) << reply;
  harness_.restart();
  EXPECT_EQ(run({"GET", "k"}), bulk("kept"));
}

TEST_P(ScriptCommands, LeaveNothingBehindForTheNext) {
  run({"EVAL", "KEYS[1] = 'x' ARGV.more = 1 string.format = nil", "1", "k"});
  EXPECT_EQ(
      run({"EVAL", "return {KEYS[1], ARGV.more or 'none', string.format('%d', 1)}", "1", "k"}),
      array({bulk("k"), bulk("none"), bulk("1")}));
  run({"EVAL", "redis.call('SELECT', 1) redis.setresp(3) return 1", "0"});
  EXPECT_EQ(run({"EVAL", "return redis.call('GET', 'missing') == false", "0"}), integer(1));
}

TEST_P(ScriptCommands, CallWithAsManyArgumentsAsLuaHasPlaces) {
  const std::string push =
      "local values = {} for i = 1, 7900 do values[i] = i end "
      "return redis.call('RPUSH', KEYS[1], unpack(values))";
  EXPECT_EQ(run({"EVAL", push, "1", "k"}), integer(7900));
}

// Each shard and each life has an interpreter of its own. All write a table as Redis's does.
TEST_P(ScriptCommands, WriteTheFieldsOfATableInOneOrder) {
  const std::string encode =
      "local job = {queue='q', id=7, at=1.5, args={{y=1, x=cjson.null}, 'a/\\n', {}}, done=false, "
      "['']=''} local json = cjson.encode(job) "
      "local packed = cmsgpack.unpack(cmsgpack.pack(job)) "
      "return {json, cjson.encode(packed), redis.sha1hex(cmsgpack.pack({b=1, a=2, c={d=3, e=4}}))}";
  const std::string json =
      R"({"at":1.5,"args":[{"y":1,"x":null},"a\/\n",{}],"id":7,"done":false,"":"","queue":"q"})";
  const std::string first = run({"EVAL", encode, "1", "a"});
  EXPECT_TRUE(first.contains(json)) << first;
  for (const char* const key : {"b", "c", "d", "e"}) {
    EXPECT_EQ(run({"EVAL", encode, "1", key}), first);
  }
  harness_.restart();
  EXPECT_EQ(run({"EVAL", encode, "1", "a"}), first);
  const std::string deep =
      "cjson.encode_max_depth(1) local ok = pcall(cjson.encode, {a=1, b={2}}) "
      "cjson.encode_max_depth(1000) return ok and 'written' or 'refused'";
  EXPECT_EQ(run({"EVAL", deep, "0"}), bulk("refused"));
  const std::string mixed = "return cjson.decode(cjson.encode({1, 2, [4]=4, x={b=1, a=2}})).x.a";
  EXPECT_EQ(run({"EVAL", mixed, "0"}), integer(2));
}

TEST_P(ScriptCommands, DrawNumbersOfTheirOwnOnEachShard) {
  std::set<std::string> drawn;
  for (const char* const key : {"a", "b", "c", "d", "e", "f"}) {
    drawn.insert(run({"EVAL", "return math.random(1000000000)", "1", key}));
  }
  EXPECT_EQ(drawn.size(), 6U);
}

// What an operation does to their keys, all of them see, or none.
TEST_P(ScriptCommands, WaitTogetherForAnOperationThatHasTheirKeys) {
  const std::string add = "return redis.call('INCR', KEYS[1]) + redis.call('INCR', KEYS[2])";
  const auto key = object::Key::of("{k}1", 0, harness_.engine().hash_seed());
  auto& lock_table = harness_.engine(key.slot % GetParam()).scheduler().lock_table();
  for (const bool all : {false, true}) {
    run({"DEL", "{k}1", "{k}2"});
    if (all) {
      lock_table.acquire_all([] {});
    } else {
      lock_table.arrive([&] { lock_table.acquire(key.slot, {&key, 1}, [] {}); });
    }
    std::vector<std::unique_ptr<TestClient>> clients;
    for (unsigned i = 0; i < 4; ++i) {
      clients.push_back(harness_.connect(i % GetParam()));
      clients.back()->send(Words{"EVAL", add, "2", "{k}1", "{k}2"});
    }
    harness_.settle();
    for (const auto& client : clients) EXPECT_EQ(client->received(), "");
    if (all) {
      lock_table.release_all();
    } else {
      lock_table.release(key.slot);
      lock_table.depart();
    }
    harness_.settle();
    std::set<std::string> replies;
    for (const auto& client : clients) replies.insert(client->received());
    EXPECT_EQ(replies, (std::set{integer(2), integer(4), integer(6), integer(8)}));
  }
}

// Whichever thread a client is connected to, and whatever holds the slots.
TEST_P(ScriptCommands, SortByKeysOfAnyDatabaseAndThread) {
  for (const char* const db : {"0", "1"}) {
    for (int i = 0; i < 4; ++i) {
      const auto client = harness_.connect(static_cast<unsigned>(i) % GetParam());
      EXPECT_EQ(client->run({"SELECT", db}), kOk);
      EXPECT_EQ(client->run({"DEL", "ids"}), integer(i == 0 ? 0 : 1));
      EXPECT_EQ(client->run({"RPUSH", "ids", "1", "2", "3"}), integer(3));
      EXPECT_EQ(client->run({"MSET", "w_1", "3", "w_2", "1", "w_3", "2"}), kOk);
      EXPECT_EQ(client->run({"SORT", "ids", "BY", "w_*", "STORE", "to"}), integer(3));
      EXPECT_EQ(client->run({"LRANGE", "to", "0", "-1"}), array({bulk("2"), bulk("3"), bulk("1")}));
      EXPECT_EQ(client->run({"MULTI"}), kOk);
      EXPECT_EQ(client->run({"SORT", "ids", "BY", "nosort", "GET", "w_*"}), kQueued);
      EXPECT_EQ(client->run({"EXEC"}), array({array({bulk("3"), bulk("1"), bulk("2")})}));
    }
  }
}

// A text beyond 2 GiB ended the process.
TEST_P(ScriptCommands, EncodeNoJsonWithoutEnd) {
  const std::string encode =
      "local text, all = string.rep('a', 1000000), {} "
      "for i = 1, tonumber(ARGV[1]) do all[i] = text end return #cjson.encode({all = all})";
  EXPECT_EQ(run({"EVAL", encode, "0", "3"}), integer(3000018));
  EXPECT_TRUE(run({"EVAL", encode, "0", "3000"}).contains("text could be too long"));
  const std::string sparse =
      "local json = cjson.new() json.encode_sparse_array(false, 0) "
      "return #json.encode({[tonumber(ARGV[1])] = 1})";
  EXPECT_EQ(run({"EVAL", sparse, "0", "1000"}), integer(4 + 999 * 5 - 1));
  EXPECT_TRUE(run({"EVAL", sparse, "0", "300000000"}).contains("text could be too long"));
}

TEST_P(ScriptCommands, WakeWhoWaitsWhenTheyHaveEnded) {
  for (const char* const queue : {"queue", "foo", "jobs", "a", "b"}) {  // of whatever shard
    other_->send(Words{"BLPOP", queue, "0"});
    harness_.settle();
    EXPECT_EQ(run({"EVAL",
                   "redis.call('RPUSH', KEYS[1], 'a') redis.call('LPUSH', KEYS[1], 'b') "
                   "return redis.call('LLEN', KEYS[1])",
                   "1", queue}),
              integer(2));
    EXPECT_EQ(other_->reply(), array({bulk(queue), bulk("b")}));
  }
}

// Whatever a script gets hold of, others find the library as it was.
TEST_P(ScriptCommands, CannotChangeWhatOthersCall) {
  const std::string changed =
      "for _, t in ipairs({redis, string, table, cjson, _G}) do local _, inner = pairs(t) "
      "pcall(function() inner.call = 1 inner.format = 1 end) end return redis.call('PING')";
  EXPECT_EQ(run({"EVAL", changed, "0"}), "+PONG\r\n");
  EXPECT_EQ(run({"EVAL", "return redis.call('PING')", "0"}), "+PONG\r\n");
  EXPECT_EQ(run({"EVAL", "return string.format('%d', 1)", "0"}), bulk("1"));
  EXPECT_EQ(run({"EVAL", "local n = 0 for _ in pairs(redis) do n = n + 1 end return n > 9", "0"}),
            integer(1));
}

TEST_P(ScriptCommands, EndAtTheMemoryLimit) {
  EXPECT_EQ(run({"EVAL", "return #string.rep('a', 2^30)", "0"}),
            error("ERR the script's memory exceeds the limit of 512 MiB"));
  EXPECT_EQ(run({"EVAL", "return #string.rep('a', 2^20)", "0"}), integer(1 << 20));
}

TEST_P(ScriptCommands, CannotMultiplyAStringBeyondTheLimit) {
  const std::string many =
      "local text, all = string.rep('a', 100000), {} for i = 1, ARGV[1] do all[i] = text end ";
  EXPECT_EQ(run({"EVAL", many + "return all", "0", "6000"}),
            error("ERR the script's reply exceeds the limit of 512 MiB"));
  EXPECT_EQ(run({"EVAL", many + "return all", "0", "200"}).size(),
            6 + 200 * bulk(std::string(100'000, 'a')).size());
  EXPECT_EQ(run({"EVAL", many + "return redis.pcall('RPUSH', 'l', unpack(all))", "0", "6000"}),
            error("ERR the arguments of the command exceed the script's memory limit"));
  EXPECT_EQ(run({"EXISTS", "l"}), integer(0));
}

TEST_P(ScriptCommands, AreEvictedUnlessLoadedOrInUse) {
  const auto digest = [](const std::string& text) { return ScriptLibrary::digest_of(text); };
  for (const char* const text : {"return 'old'", "return 'hot'", "return 'loaded'"}) {
    run({"EVAL", text, "0"});
  }
  run({"SCRIPT", "LOAD", "return 'loaded'"});
  for (int i = 0; i < 600; ++i) {
    ASSERT_EQ(run({"EVAL", "return " + std::to_string(i), "0"}), integer(i));
    if (i % 100 != 0) continue;
    ASSERT_EQ(run({"EVALSHA", digest("return 'hot'"), "0"}), bulk("hot"));
  }
  harness_.settle();
  for (unsigned shard = 0; shard < GetParam(); ++shard) {
    EXPECT_EQ(harness_.connect(shard)->run({"SCRIPT", "EXISTS", digest("return 'old'"),
                                            digest("return 'hot'"), digest("return 'loaded'"),
                                            digest("return 100"), digest("return 101")}),
              array({integer(0), integer(1), integer(1), integer(0), integer(1)}));
  }
  EXPECT_TRUE(run({"INFO", "memory"}).contains("number_of_cached_scripts:501\r\n"));
  EXPECT_TRUE(run({"INFO", "stats"}).contains("evicted_scripts:102\r\n"));
  EXPECT_EQ(run({"CONFIG", "RESETSTAT"}), kOk);
  EXPECT_TRUE(run({"INFO", "stats"}).contains("evicted_scripts:0\r\n"));
}

TEST_P(ScriptCommands, DoNotWaitForReplicas) {
  EXPECT_EQ(run({"EVAL", "return redis.call('WAIT', 1, 0)", "0"}), integer(0));
  EXPECT_EQ(run({"MULTI"}), kOk);
  EXPECT_EQ(run({"EVAL", "return redis.call('WAIT', 1, 0)", "0"}), "+QUEUED\r\n");
  EXPECT_EQ(run({"WAIT", "1", "0"}), "+QUEUED\r\n");
  EXPECT_EQ(run({"EXEC"}), array({integer(0), integer(0)}));
}

}  // namespace
}  // namespace quorate::redis
