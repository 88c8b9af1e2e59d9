// Commands of transactions: what is typed, and what Redis 7.2 answers.
#include <gtest/gtest.h>

#include "redis/command_harness.h"
#include "redis/reply_text.h"

namespace quorate::redis {
namespace {

const std::string kAborted = error("EXECABORT Transaction discarded because of previous errors.");

EngineSettings debug_allowed() {
  EngineSettings settings;
  settings.debug_allowed = true;
  return settings;
}

// On a node of one shard, and on one whose shards share the keys.
class TransactionCommands : public testing::TestWithParam<unsigned> {
 protected:
  std::string run(const Words& words) { return harness_.run(words); }
  std::string run_all(const std::vector<Words>& requests) {
    const auto client = harness_.connect(0);
    std::string bytes;
    for (const Words& request : requests) bytes += encode_request(request);
    client->send(bytes);
    harness_.settle();
    return client->received();
  }

  CommandHarness harness_{coordinator::ShardRigOptions{.shards = GetParam()}, debug_allowed()};
  std::unique_ptr<TestClient> other_ = harness_.connect(GetParam() - 1);
};
INSTANTIATE_TEST_SUITE_P(Shards, TransactionCommands, testing::Values(1U, 3U));

TEST_P(TransactionCommands, AnswerWithAllReplies) {
  EXPECT_EQ(run_all({{"MULTI"},
                     {"SET", "a", "1"},
                     {"INCRBY", "a", "4"},
                     {"MSET", "b", "2", "c", "3"},
                     {"PING"},
                     {"GET", "missing"},
                     {"EXEC"},
                     {"MGET", "a", "b", "c"}}),
            kOk + kQueued + kQueued + kQueued + kQueued + kQueued +
                array({kOk, integer(5), kOk, "+PONG\r\n", kNull}) +
                array({bulk("5"), bulk("2"), bulk("3")}));
  EXPECT_EQ(run_all({{"MULTI"}, {"EXEC"}}), kOk + "*0\r\n");
}

TEST_P(TransactionCommands, AreNotSeenBeforeTheyAreExecuted) {
  ASSERT_EQ(run({"MULTI"}), kOk);
  ASSERT_EQ(run({"SET", "k", "v"}), kQueued);
  EXPECT_EQ(other_->run({"GET", "k"}), kNull);
  EXPECT_EQ(run({"EXEC"}), array({kOk}));
  EXPECT_EQ(other_->run({"GET", "k"}), bulk("v"));
}

TEST_P(TransactionCommands, GoOnAfterAnErrorThatOnlyExecutingShows) {
  ASSERT_EQ(run({"SET", "text", "abc"}), kOk);
  EXPECT_EQ(run_all({{"MULTI"}, {"INCR", "text"}, {"SET", "after", "1"}, {"EXEC"}}),
            kOk + kQueued + kQueued + array({kNotAnInteger, kOk}));
  EXPECT_EQ(run({"GET", "after"}), bulk("1"));
}

TEST_P(TransactionCommands, DoNothingIfACommandCouldNotBeQueued) {
  ASSERT_EQ(run({"SET", "k", "before"}), kOk);
  const std::vector<std::pair<Words, std::string>> refused = {
      {{"NOSUCH"}, error("ERR unknown command 'NOSUCH', with args beginning with: ")},
      {{"SET", "k"}, wrong_arity("set")},
      {{"CLIENT", "REPLY", "OFF"}, error("ERR Command not allowed inside a transaction")},
      {{"SHUTDOWN"}, error("ERR Command not allowed inside a transaction")}};
  for (const auto& [words, reply] : refused) {
    EXPECT_EQ(run_all({{"MULTI"}, {"SET", "k", "after"}, words, {"EXEC"}, {"GET", "k"}}),
              kOk + kQueued + reply + kAborted + bulk("before"));
  }
}

TEST_P(TransactionCommands, AreNotNested) {
  EXPECT_EQ(run_all({{"MULTI"}, {"MULTI"}, {"WATCH", "k"}, {"SET", "k", "1"}, {"EXEC"}}),
            kOk + error("ERR MULTI calls can not be nested") +
                error("ERR WATCH inside MULTI is not allowed") + kQueued + array({kOk}));
}

TEST_P(TransactionCommands, EndOnce) {
  EXPECT_EQ(run({"EXEC"}), error("ERR EXEC without MULTI"));
  EXPECT_EQ(run({"DISCARD"}), error("ERR DISCARD without MULTI"));
  for (const auto& [end, reply] :
       {std::pair{"DISCARD", kOk}, {"RESET", std::string("+RESET\r\n")}}) {
    EXPECT_EQ(run_all({{"MULTI"}, {"SET", "k", "v"}, {end}, {"GET", "k"}, {"EXEC"}}),
              kOk + kQueued + reply + kNull + error("ERR EXEC without MULTI"));
  }
}

TEST_P(TransactionCommands, WatchedKeysThatChangedStopIt) {
  for (const char* key : {"a", "b", "c", "d"}) {  // on any shard
    ASSERT_EQ(run({"SET", key, "1"}), kOk);
    ASSERT_EQ(run({"WATCH", key, "untouched"}), kOk);
    ASSERT_EQ(other_->run({"SET", key, "1"}), kOk) << "the same value is a change, too";
    ASSERT_EQ(run({"MULTI"}), kOk);
    ASSERT_EQ(run({"SET", key, "2"}), kQueued);
    EXPECT_EQ(run({"EXEC"}), kNullArray) << key;
    EXPECT_EQ(run({"GET", key}), bulk("1"));
    // It watches no more.
    EXPECT_EQ(run_all({{"MULTI"}, {"SET", key, "2"}, {"EXEC"}}), kOk + kQueued + array({kOk}));
  }
}

TEST_P(TransactionCommands, MayGiveSeveralLargeCollectionsToOtherKeys) {
  for (const std::string from : {"a", "b"}) {
    Words add{"SADD", from};
    for (int i = 0; i < 100'000; ++i) add.push_back(std::to_string(i));
    ASSERT_EQ(run(add), integer(100'000));
  }
  for (const Words& words : {Words{"MULTI"}, {"RENAME", "a", "x"}, {"RENAME", "b", "y"}})
    run(words);
  EXPECT_EQ(run({"EXEC"}), array({kOk, kOk}));
  EXPECT_EQ(run({"SUNIONSTORE", "z", "x", "y"}), integer(100'000));
  EXPECT_EQ(run({"EXISTS", "a", "b", "x", "y"}), integer(2));
}

TEST_P(TransactionCommands, WatchSeesARenamedHash) {
  run({"HSET", "k", "f", "v"});
  run({"HSET", "{k}2", "f", "v"});
  ASSERT_EQ(run({"WATCH", "k"}), kOk);
  ASSERT_EQ(other_->run({"RENAME", "{k}2", "k"}), kOk);
  ASSERT_EQ(run({"MULTI"}), kOk);
  EXPECT_EQ(run({"EXEC"}), kNullArray);
  ASSERT_EQ(run({"WATCH", "k"}), kOk);
  ASSERT_EQ(other_->run({"RENAME", "k", "there"}), kOk);
  ASSERT_EQ(other_->run({"RENAME", "there", "k"}), kOk);
  ASSERT_EQ(run({"MULTI"}), kOk);
  EXPECT_EQ(run({"EXEC"}), kNullArray) << "and back";
}

TEST_P(TransactionCommands, WatchSeesEveryKindOfChange) {
  const std::vector<std::pair<Words, bool>> changes = {
      {{"EXPIRE", "k", "100"}, true}, {{"DEL", "k"}, true},        {{"APPEND", "k", "x"}, true},
      {{"GET", "k"}, false},          {{"SET", "k2", "1"}, false}, {{"FLUSHALL"}, true}};
  for (const auto& [change, stops] : changes) {
    ASSERT_EQ(run({"SET", "k", "1"}), kOk);
    ASSERT_EQ(run({"WATCH", "k"}), kOk);
    other_->run(change);
    ASSERT_EQ(run({"MULTI"}), kOk);
    ASSERT_EQ(run({"PING"}), kQueued);
    EXPECT_EQ(run({"EXEC"}), stops ? kNullArray : array({"+PONG\r\n"})) << change[0];
  }
  ASSERT_EQ(run({"WATCH", "absent"}), kOk);
  ASSERT_EQ(run({"UNWATCH"}), kOk);
  ASSERT_EQ(other_->run({"SET", "absent", "1"}), kOk);
  EXPECT_EQ(run_all({{"MULTI"}, {"EXEC"}}), kOk + "*0\r\n");
}

TEST_P(TransactionCommands, TheFirstWatchOfANodeSeesACreatedAndDeletedKey) {
  ASSERT_EQ(run({"WATCH", "k"}), kOk);
  other_->run({"SET", "k", "1"});
  other_->run({"DEL", "k"});
  ASSERT_EQ(run({"MULTI"}), kOk);
  EXPECT_EQ(run({"EXEC"}), kNullArray);
}

TEST_P(TransactionCommands, WatchSeesWhatHasComeAndGone) {
  run({"RPUSH", "q", "b"});
  run({"SADD", "s", "a"});
  run({"HSET", "h", "a", "1"});
  run({"ZADD", "z", "1", "a"});
  for (const auto& [key, adds, removes] : std::vector<std::tuple<std::string, Words, Words>>{
           {"q", {"LPUSH", "q", "x"}, {"LPOP", "q"}},
           {"s", {"SADD", "s", "x"}, {"SREM", "s", "x"}},
           {"h", {"HSET", "h", "x", "1"}, {"HDEL", "h", "x"}},
           {"z", {"ZADD", "z", "1", "x"}, {"ZREM", "z", "x"}}}) {
    run({"WATCH", key});
    run(adds);
    run(removes);
    run({"MULTI"});
    run({"PING"});
    EXPECT_EQ(run({"EXEC"}), reply::kNullArray) << key;
  }
}

TEST_P(TransactionCommands, WatchedKeysBelongToTheirDatabase) {
  ASSERT_EQ(run({"SELECT", "5"}), kOk);
  ASSERT_EQ(run({"SET", "x", "1"}), kOk);
  ASSERT_EQ(run({"WATCH", "x"}), kOk);
  ASSERT_EQ(run({"SELECT", "0"}), kOk);
  ASSERT_EQ(run({"SET", "x", "other"}), kOk);
  ASSERT_EQ(run({"MULTI"}), kOk);
  ASSERT_EQ(run({"GET", "x"}), kQueued);
  EXPECT_EQ(run({"EXEC"}), array({bulk("other")}));
}

TEST_P(TransactionCommands, WorkOnKeysThatAreOnDisk) {
  for (const char* key : {"a", "b", "c"}) ASSERT_EQ(run({"SET", key, "1"}), kOk);
  harness_.restart();
  EXPECT_EQ(
      run_all({{"WATCH", "a"}, {"MULTI"}, {"INCR", "a"}, {"INCR", "b"}, {"INCR", "c"}, {"EXEC"}}),
      kOk + kOk + kQueued + kQueued + kQueued + array({integer(2), integer(2), integer(2)}));
}

// Whatever a client or another node sends in place of EXEC.
// On whatever shards they are.
TEST_P(TransactionCommands, ReadFromAllStreams) {
  std::string all;
  for (const char* const name : {"a", "b", "c"}) {
    EXPECT_EQ(run({"XADD", name, "1-1", "field", name}), bulk("1-1"));
    all += array({bulk(name), array({array({bulk("1-1"), array({bulk("field"), bulk(name)})})})});
  }
  const Words read{"XREAD", "STREAMS", "a", "b", "c", "none", "0", "0", "0", "0"};
  EXPECT_EQ(run(read), "*3\r\n" + all);
  EXPECT_EQ(run({"MULTI"}), kOk);
  run(read);
  run({"XREAD", "STREAMS", "none", "nothing", "0", "0"});
  EXPECT_EQ(run({"EXEC"}), "*2\r\n*3\r\n" + all + reply::kNullArray.data());
  EXPECT_EQ(run({"EVAL", "return #redis.call('XREAD', 'STREAMS', 'a', 'b', 'c', 0, 0, 0)", "0"}),
            integer(3));
}

TEST_P(TransactionCommands, MalformedOnesAreRefused) {
  const std::string refused = error("ERR syntax error");
  EXPECT_EQ(run({"DYN.EXEC", "1", "k", "0", "1", "3", "SET", "k", "v"}), array({kOk}));
  for (const Words& words :
       std::vector<Words>{{"DYN.EXEC", "1", "k", "0", "1", "3", "SET", "other", "v"},
                          {"DYN.EXEC", "1", "k", "0", "1", "4", "SET", "k", "v"},
                          {"DYN.EXEC", "1", "k", "0", "2", "3", "SET", "k", "v"},
                          {"DYN.EXEC", "1", "k", "0", "1", "1", "FLUSHALL"},
                          {"DYN.EXEC", "1", "k", "0", "0"},
                          {"DYN.EXEC", "1", "k", "9", "0"},
                          {"DYN.EXEC", "1", "k", "0", "1", "5", "DYN.EXEC", "1", "k", "0", "0"},
                          {"DYN.EXEC", "0", "x", "y"}}) {
    EXPECT_EQ(run(words), refused) << testing::PrintToString(words);
  }
  EXPECT_EQ(run({"GET", "k"}), bulk("v"));
}

TEST_P(TransactionCommands, HaveAnyNumberOfCommandsAboutAllKeys) {
  constexpr int kCommands = 30'000;
  run({"SET", "key", "1"});
  std::string requests = encode_request({"MULTI"});
  for (int i = 0; i < kCommands; ++i) requests += encode_request({"DBSIZE"});
  TestClient& client = harness_.connection();
  client.send(requests);
  for (int i = 0; i <= kCommands; ++i) client.reply();
  std::string sizes = "*" + std::to_string(kCommands) + "\r\n";
  for (int i = 0; i < kCommands; ++i) sizes += integer(1);
  EXPECT_TRUE(run({"EXEC"}) == sizes);
}

TEST_P(TransactionCommands, HaveScriptsThatUseAnyKeys) {
  const std::string add =
      "local id = redis.call('INCR', KEYS[1]) "
      "for i = 1, 9 do redis.call('SET', 'job:' .. id .. ':' .. i, ARGV[1]) end "
      "return redis.call('RPUSH', KEYS[2], id)";
  const std::string count = "return #redis.call('KEYS', 'job:*')";
  for (int64_t round = 1; round <= 4; round += 3) {
    EXPECT_EQ(run_all({{"MULTI"},
                       {"SET", "id", std::to_string(round)},
                       {"EVAL", add, "2", "id", "queue", "a"},
                       {"EVAL", add, "2", "id", "queue", "b"},
                       {"GET", "id"},
                       {"EVAL", count, "0"},
                       {"EXEC"}}),
              kOk + kQueued + kQueued + kQueued + kQueued + kQueued +
                  array({kOk, integer(1 + round / 3 * 2), integer(2 + round / 3 * 2),
                         bulk(std::to_string(round + 2)), integer(18 + round / 3 * 18)}));
    harness_.restart();  // the second time they are on disk
  }
  EXPECT_EQ(run({"MGET", "job:2:9", "job:6:1"}), array({bulk("a"), bulk("b")}));
}

TEST_P(TransactionCommands, HaveCommandsAboutTheServerAndItsClients) {
  harness_.control().directives.values["maxmemory"] = "0";
  const std::vector<std::pair<Words, std::string>> commands = {
      {{"SET", "a", "1"}, kOk},
      {{"CONFIG", "SET", "maxmemory", "100"}, kOk},
      {{"CONFIG", "GET", "maxmemory"}, array({bulk("maxmemory"), bulk("100")})},
      {{"CONFIG", "SET", "nosuch", "1"},
       error("ERR Unknown option or number of arguments for CONFIG SET - 'nosuch'")},
      {{"CONFIG", "RESETSTAT"}, kOk},
      {{"CLIENT", "SETNAME", "worker"}, kOk},
      {{"CLIENT", "GETNAME"}, bulk("worker")},
      {{"CLIENT", "ID"}, integer(static_cast<int64_t>(harness_.connection().id()))},
      {{"SLOWLOG", "RESET"}, kOk},
      {{"MEMORY", "PURGE"}, kOk},
      {{"LATENCY", "LATEST"}, "*0\r\n"},
      {{"INCR", "a"}, integer(2)},
      {{"DBSIZE"}, integer(1)}};
  run({"MULTI"});
  std::string replies = "*" + std::to_string(commands.size()) + "\r\n";
  for (const auto& [words, reply] : commands) {
    EXPECT_EQ(run(words), kQueued) << words[0];
    replies += reply;
  }
  EXPECT_EQ(run({"EXEC"}), replies);
  EXPECT_EQ(run({"CLIENT", "GETNAME"}), bulk("worker"));
}

TEST_P(TransactionCommands, MayPauseOtherClientsInTheirMiddle) {
  EXPECT_EQ(run_all({{"MULTI"},
                     {"SET", "a", "1"},
                     {"CLIENT", "PAUSE", "60000", "WRITE"},
                     {"SET", "b", "2"},
                     {"EXEC"}}),
            kOk + kQueued + kQueued + kQueued + array({kOk, kOk, kOk}));
  other_->send({"SET", "a", "3"});
  harness_.settle();
  EXPECT_EQ(other_->received(), "");
  EXPECT_EQ(run({"MGET", "a", "b"}), array({bulk("1"), bulk("2")}));
  run({"CLIENT", "UNPAUSE"});
  EXPECT_EQ(other_->reply(), kOk);
}

TEST_P(TransactionCommands, LeaveOutWhatChangesHowTheConnectionIsRead) {
  EXPECT_EQ(run_all({{"MULTI"}, {"MONITOR"}, {"EXEC"}}),
            kOk + kQueued + array({error("ERR MONITOR isn't allowed for DENY BLOCKING client")}));
}

TEST_P(TransactionCommands, MaySelectOtherDatabases) {
  EXPECT_EQ(run_all({{"MULTI"},
                     {"SELECT", "1"},
                     {"SET", "k", "one"},
                     {"SELECT", "99"},
                     {"DBSIZE"},
                     {"SELECT", "2"},
                     {"SET", "k", "two"},
                     {"EXEC"},
                     {"GET", "k"}}),
            kOk + kQueued + kQueued + kQueued + kQueued + kQueued + kQueued +
                array({kOk, kOk, error("ERR DB index is out of range"), integer(1), kOk, kOk}) +
                bulk("two"));
  EXPECT_EQ(run_all({{"SELECT", "1"}, {"MULTI"}, {"SELECT", "2"}, {"DISCARD"}, {"GET", "k"}}),
            kOk + kOk + kQueued + kOk + bulk("one"));
  EXPECT_EQ(
      run_all(
          {{"WATCH", "k"}, {"SET", "k", "1"}, {"MULTI"}, {"SELECT", "2"}, {"EXEC"}, {"GET", "k"}}),
      kOk + kOk + kOk + kQueued + kNullArray + bulk("1"));
}

TEST_P(TransactionCommands, MaySubscribe) {
  run({"MULTI"});
  run({"SUBSCRIBE", "news"});
  EXPECT_EQ(run({"EXEC"}), array({array({bulk("subscribe"), bulk("news"), integer(1)})}));
  EXPECT_EQ(other_->run({"PUBLISH", "news", "x"}), integer(1));
  EXPECT_EQ(harness_.connection().reply(), array({bulk("message"), bulk("news"), bulk("x")}));
}

// Groups come and go, and what they were given; only the entries are watched.
TEST_P(TransactionCommands, WatchTheEntriesOfAStream) {
  run({"XADD", "s", "1-1", "f", "v"});
  run({"XADD", "s", "2-1", "f", "v"});
  run({"XGROUP", "CREATE", "s", "g", "0"});
  const std::vector<std::pair<Words, bool>> changes = {
      {{"XREADGROUP", "GROUP", "g", "c", "COUNT", "1", "STREAMS", "s", ">"}, true},
      {{"XACK", "s", "g", "1-1"}, true},
      {{"XGROUP", "DESTROY", "s", "g"}, true},
      {{"XDEL", "s", "1-1"}, false},
      {{"XADD", "s", "3-1", "f", "v"}, false},
      {{"PEXPIRE", "s", "100000"}, false},
      {{"DEL", "s"}, false}};
  for (const auto& [change, goes_on] : changes) {
    ASSERT_EQ(run({"WATCH", "s"}), kOk);
    other_->run(change);
    run({"MULTI"});
    run({"PING"});
    EXPECT_EQ(run({"EXEC"}), goes_on ? array({"+PONG\r\n"}) : kNullArray) << change[0];
  }
}

TEST_P(TransactionCommands, MayLoseTheirClientWhileTheyRun) {
  const auto client = harness_.connect();
  client->send(encode_request({"MULTI"}) + encode_request({"DEBUG", "SLEEP", "1"}) +
               encode_request({"CLIENT", "INFO"}) + encode_request({"SET", "after", "1"}) +
               encode_request({"EXEC"}));
  harness_.advance_ms(100);
  client->close();
  harness_.advance_ms(2'000);
  EXPECT_EQ(run({"GET", "after"}), bulk("1"));
}

// A client that sends itself what EXEC becomes has no transaction for them to speak of.
TEST_P(TransactionCommands, AreNotMadeUpForCommandsAboutTheClient) {
  EXPECT_EQ(run({"DYN.EXEC", "2", "a", "b", "0", "3", "2", "GET", "a", "2", "GET", "b", "2",
                 "CLIENT", "ID"}),
            kSyntaxError);
}

}  // namespace
}  // namespace quorate::redis
