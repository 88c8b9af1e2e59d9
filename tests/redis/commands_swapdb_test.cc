// SWAPDB: what is typed, what Redis 7.2 answers, and what clients see that have one of the two
// databases selected.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <string>

#include "redis/command_harness.h"
#include "redis/reply_text.h"

namespace quorate::redis {
namespace {

using testing::HasSubstr;
using testing::Not;

const std::string kOutOfRange = error("ERR DB index is out of range");

class SwapDb : public testing::TestWithParam<unsigned> {
 protected:
  SwapDb() {
    EXPECT_EQ(first_->run({"SELECT", "1"}), kOk);
    for (const char* const key : kKeys) {
      EXPECT_EQ(run({"SET", key, "of 0"}), kOk);
      EXPECT_EQ(first_->run({"SET", key, "of 1"}), kOk);
    }
  }
  std::string run(const Words& words) { return harness_.run(words); }
  // Database 0 of one client and 1 of another one, on another shard, have these values.
  void expect_values(const std::string& zero, const std::string& one) {
    for (const char* const key : kKeys) {
      EXPECT_EQ(run({"GET", key}), bulk(zero));
      EXPECT_EQ(first_->run({"GET", key}), bulk(one));
    }
  }

  static constexpr const char* kKeys[] = {"a", "b", "c", "d"};  // on any shard
  CommandHarness harness_{coordinator::ShardRigOptions{.shards = GetParam()}};
  std::unique_ptr<TestClient> first_ = harness_.connect(GetParam() - 1);
};

INSTANTIATE_TEST_SUITE_P(Shards, SwapDb, testing::Values(1u, 3u));

TEST_P(SwapDb, IsSeenByAllClients) {
  EXPECT_EQ(run({"SWAPDB", "0", "1"}), kOk);
  expect_values("of 1", "of 0");
  EXPECT_EQ(harness_.connect(0)->run({"GET", "a"}), bulk("of 1"));
  EXPECT_EQ(first_->run({"SWAPDB", "2", "1"}), kOk);
  EXPECT_EQ(first_->run({"DBSIZE"}), integer(0));
  EXPECT_EQ(first_->run({"SELECT", "2"}), kOk);
  expect_values("of 1", "of 0");
  EXPECT_EQ(first_->run({"FLUSHDB"}), kOk);
  EXPECT_EQ(first_->run({"DBSIZE"}), integer(0));
  EXPECT_EQ(run({"DBSIZE"}), integer(4));
  EXPECT_EQ(first_->run({"RESET"}), "+RESET\r\n");
  expect_values("of 1", "of 1");
}

TEST_P(SwapDb, IsStillThereAfterARestart) {
  EXPECT_EQ(run({"SWAPDB", "0", "1"}), kOk);
  harness_.restart();
  first_ = harness_.connect(GetParam() - 1);
  EXPECT_EQ(first_->run({"SELECT", "1"}), kOk);
  expect_values("of 1", "of 0");
}

TEST_P(SwapDb, RefusesWhatIsNoDatabase) {
  EXPECT_EQ(run({"SWAPDB", "x", "y"}), error("ERR invalid first DB index"));
  EXPECT_EQ(run({"SWAPDB", "0", "9999999999"}), error("ERR invalid second DB index"));
  EXPECT_EQ(run({"SWAPDB", "0", "16"}), kOutOfRange);
  EXPECT_EQ(run({"SWAPDB", "-1", "0"}), kOutOfRange);
  EXPECT_EQ(run({"SWAPDB", "3", "3"}), kOk);
  EXPECT_EQ(run({"SWAPDB", "0"}), wrong_arity("swapdb"));
  harness_.control().cluster_admin.answer = runtime::fail("No space left on device");
  EXPECT_EQ(run({"SWAPDB", "0", "1"}), error("ERR No space left on device"));
  expect_values("of 0", "of 1");
}

TEST_P(SwapDb, ClientsAreToldTheNumbersThatTheyKnow) {
  EngineSettings settings;
  settings.key_event_classes = "KA";
  harness_.apply(settings);
  EXPECT_EQ(run({"SWAPDB", "1", "5"}), kOk);
  EXPECT_EQ(run({"SET", "only", "v"}), kOk);
  EXPECT_THAT(run({"INFO", "keyspace"}),
              AllOf(HasSubstr("db0:keys=5,"), HasSubstr("db5:keys=4,"), Not(HasSubstr("db1:"))));
  EXPECT_THAT(run({"MEMORY", "STATS"}), AllOf(HasSubstr("db.5"), Not(HasSubstr("db.1"))));
  EXPECT_THAT(first_->run({"CLIENT", "INFO"}), HasSubstr(" db=1 "));
  const auto listener = harness_.connect();
  listener->run({"PSUBSCRIBE", "__key*"});
  const auto monitor = harness_.connect();
  monitor->run({"MONITOR"});
  EXPECT_EQ(first_->run({"SET", "k", "v"}), kOk);
  EXPECT_EQ(first_->run({"MOVE", "k", "1"}),
            error("ERR source and destination objects are the same"));
  EXPECT_EQ(first_->run({"MOVE", "k", "5"}), integer(1));
  EXPECT_EQ(first_->run({"COPY", "k", "k", "DB", "5"}), integer(0));
  harness_.settle();
  EXPECT_THAT(monitor->received(), HasSubstr(" [1 "));
  for (const char* const channel :
       {"__keyspace@1__:k\r\n$3\r\nset", "__keyspace@1__:k\r\n$9\r\nmove_from",
        "__keyspace@5__:k\r\n$7\r\nmove_to"}) {
    EXPECT_THAT(listener->received(), HasSubstr(channel));
  }
  EXPECT_EQ(first_->run({"SELECT", "5"}), kOk);
  EXPECT_EQ(first_->run({"MGET", "a", "k"}), array({bulk("of 1"), bulk("v")}));
}

TEST_P(SwapDb, WatchedKeysOfBothCountAsChanged) {
  EXPECT_EQ(run({"SET", "only", "v"}), kOk);
  for (const auto& [key, stops] : {std::pair("a", true), {"only", true}, {"none", false}}) {
    for (TestClient* const client : {&harness_.connection(), first_.get()}) {
      ASSERT_EQ(client->run({"WATCH", key}), kOk);
      ASSERT_EQ(run({"SWAPDB", "0", "1"}), kOk);
      ASSERT_EQ(client->run({"MULTI"}), kOk);
      ASSERT_EQ(client->run({"PING"}), kQueued);
      EXPECT_EQ(client->run({"EXEC"}), stops ? kNullArray : array({"+PONG\r\n"})) << key;
    }
  }
}

TEST_P(SwapDb, TransactionsSeeWhatIsShownWhenTheyRun) {
  ASSERT_EQ(run({"MULTI"}), kOk);
  for (const char* const key : kKeys) ASSERT_EQ(run({"GET", key}), kQueued);
  ASSERT_EQ(first_->run({"SWAPDB", "0", "1"}), kOk);
  ASSERT_EQ(run({"SWAPDB", "0", "1"}), kQueued);
  for (const char* const key : kKeys) ASSERT_EQ(run({"GET", key}), kQueued);
  ASSERT_EQ(run({"SWAPDB", "1", "2"}), kQueued);
  ASSERT_EQ(run({"MOVE", "a", "1"}), kQueued);
  const std::string one = bulk("of 1"), zero = bulk("of 0");
  EXPECT_EQ(run({"EXEC"}),
            array({one, one, one, one, kOk, zero, zero, zero, zero, kOk, integer(1)}));
  EXPECT_EQ(first_->run({"GET", "a"}), zero);
  EXPECT_EQ(first_->run({"DBSIZE"}), integer(1));
}

TEST_P(SwapDb, HappensBeforeOrAfterATransactionOfAnotherClient) {
  ASSERT_EQ(run({"SET", "only", "v"}), kOk);
  const std::string zero = array({integer(5), bulk("of 0"), integer(5)});
  const std::string one = array({integer(4), bulk("of 1"), integer(4)});
  for (int i = 0; i < 20; ++i) {
    for (const Words& words : {Words{"MULTI"}, {"DBSIZE"}, {"GET", "a"}, {"DBSIZE"}, {"EXEC"}}) {
      harness_.connection().send(words);
    }
    first_->send(Words{"SWAPDB", "0", "1"});
    for (int queued = 0; queued < 4; ++queued) harness_.connection().reply();
    EXPECT_THAT(harness_.connection().reply(), testing::AnyOf(zero, one));
    EXPECT_EQ(first_->reply(), kOk);
  }
}

TEST_P(SwapDb, WakesClientsThatWait) {
  const auto waiter = harness_.connect(), other = harness_.connect(GetParam() - 1);
  ASSERT_EQ(first_->run({"RPUSH", "q", "x", "y"}), integer(2));
  waiter->send(Words{"BLPOP", "none", "q", "0"});
  ASSERT_EQ(other->run({"SELECT", "2"}), kOk);
  other->send(Words{"BLPOP", "q", "0"});
  harness_.settle();
  ASSERT_EQ(run({"SWAPDB", "1", "0"}), kOk);
  EXPECT_EQ(waiter->reply(), array({bulk("q"), bulk("x")}));
  EXPECT_EQ(other->received(), "");
  ASSERT_EQ(run({"SWAPDB", "2", "3"}), kOk);
  harness_.settle();
  ASSERT_EQ(run({"SELECT", "3"}), kOk);
  ASSERT_EQ(run({"RPUSH", "q", "not for it"}), integer(1));
  ASSERT_EQ(run({"SELECT", "2"}), kOk);
  ASSERT_EQ(run({"RPUSH", "q", "z"}), integer(1));
  EXPECT_EQ(other->reply(), array({bulk("q"), bulk("z")}));
}

TEST_P(SwapDb, WorksFromScripts) {
  constexpr const char* kScript =
      "redis.call('SET', KEYS[1], 'changed') redis.call('SWAPDB', 0, 1) "
      "local shown = redis.call('GET', KEYS[1]) redis.call('SELECT', 1) "
      "return {shown, redis.call('GET', KEYS[1])}";
  for (const char* const key : kKeys) {
    EXPECT_EQ(run({"EVAL", kScript, "1", key}), array({bulk("of 1"), bulk("changed")}));
    EXPECT_EQ(run({"GET", key}), bulk("of 1"));
    ASSERT_EQ(run({"SWAPDB", "0", "1"}), kOk);
  }
}

TEST_P(SwapDb, IsRefusedByWhatIsACluster) {
  harness_.control().server.cluster_enabled = true;
  EXPECT_EQ(run({"SWAPDB", "0", "1"}), error("ERR SWAPDB is not allowed in cluster mode"));
}

}  // namespace
}  // namespace quorate::redis
