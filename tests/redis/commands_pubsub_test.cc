// Publishing and subscribing, between clients of one shard and of several. Replies to who
// subscribes and has nobody to listen to: redis-compat/replies.
#include <gtest/gtest.h>

#include "redis/command_harness.h"
#include "redis/reply_text.h"

namespace quorate::redis {
namespace {

std::string subscribed(const std::string& how, const std::string& topic, int64_t count) {
  return array({bulk(how), bulk(topic), integer(count)});
}
std::string message(const std::string& channel, const std::string& text) {
  return array({bulk("message"), bulk(channel), bulk(text)});
}

// Parameter: shards.
class PublishingCommands : public testing::TestWithParam<unsigned> {
 protected:
  std::string run(const Words& words) { return harness_.run(words); }
  void subscribe(TestClient& client, const Words& words) {
    client.send(words);
    harness_.settle();
    for (size_t i = 1; i < words.size(); ++i) client.reply();
  }

  CommandHarness harness_{{.shards = GetParam()}};
  std::unique_ptr<TestClient> other_ = harness_.connect(GetParam() - 1);
  std::unique_ptr<TestClient> third_ = harness_.connect(0);
};
INSTANTIATE_TEST_SUITE_P(Shards, PublishingCommands, testing::Values(1U, 3U));

TEST_P(PublishingCommands, ReachWhoSubscribedInOrder) {
  subscribe(*other_, {"SUBSCRIBE", "news", "sport"});
  subscribe(*third_, {"PSUBSCRIBE", "n?ws"});
  EXPECT_EQ(run({"PUBLISH", "news", "1"}), integer(2));
  EXPECT_EQ(run({"PUBLISH", "sport", "2"}), integer(1));
  EXPECT_EQ(run({"PUBLISH", "other", "3"}), integer(0));
  EXPECT_EQ(run({"PUBLISH", "news", "4"}), integer(2));
  harness_.settle();
  EXPECT_EQ(other_->received(),
            message("news", "1") + message("sport", "2") + message("news", "4"));
  EXPECT_EQ(third_->received(),
            array({bulk("pmessage"), bulk("n?ws"), bulk("news"), bulk("1")}) +
                array({bulk("pmessage"), bulk("n?ws"), bulk("news"), bulk("4")}));
}

TEST_P(PublishingCommands, CountWhoSubscribed) {
  subscribe(*other_, {"SUBSCRIBE", "a", "b", "a"});
  subscribe(*third_, {"SUBSCRIBE", "a"});
  subscribe(*third_, {"PSUBSCRIBE", "x*", "y*"});
  EXPECT_EQ(run({"PUBSUB", "NUMSUB", "a", "b", "c"}),
            array({bulk("a"), integer(2), bulk("b"), integer(1), bulk("c"), integer(0)}));
  EXPECT_EQ(run({"PUBSUB", "NUMPAT"}), integer(2));
  EXPECT_EQ(run({"PUBSUB", "CHANNELS", "b*"}), array({bulk("b")}));
  other_->close();
  harness_.settle();
  EXPECT_EQ(run({"PUBSUB", "NUMSUB", "a", "b"}),
            array({bulk("a"), integer(1), bulk("b"), integer(0)}));
  EXPECT_EQ(run({"PUBLISH", "b", "x"}), integer(0));
}

TEST_P(PublishingCommands, LimitWhatASubscriberMayAskUnlessItSpeaksResp3) {
  EXPECT_EQ(other_->run({"SUBSCRIBE", "a"}), subscribed("subscribe", "a", 1));
  EXPECT_EQ(other_->run({"GET", "k"}),
            error("ERR Can't execute 'get': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / "
                  "RESET are allowed in this context"));
  EXPECT_TRUE(other_->run({"SLOWLOG", "RESET"}).starts_with("-ERR Can't execute 'slowlog|reset'"));
  EXPECT_EQ(other_->run({"PING"}), array({bulk("pong"), bulk("")}));
  EXPECT_EQ(other_->run({"UNSUBSCRIBE"}), subscribed("unsubscribe", "a", 0));
  EXPECT_EQ(other_->run({"GET", "k"}), kNull);

  third_->send(Words{"HELLO", "3"});
  ASSERT_FALSE(third_->reply().empty());
  third_->send(Words{"SUBSCRIBE", "a"});
  harness_.settle();
  EXPECT_EQ(third_->received(), ">3\r\n" + bulk("subscribe") + bulk("a") + integer(1));
  third_->send(Words{"PUBLISH", "a", "own"});
  third_->send(Words{"SET", "k", "v"});
  harness_.settle();
  const std::string received = third_->received();
  EXPECT_NE(received.find(">3\r\n" + bulk("message") + bulk("a") + bulk("own")), std::string::npos)
      << received;
  EXPECT_TRUE(received.ends_with(kOk)) << received;
}

TEST_P(PublishingCommands, OfATransactionComeWhenItIsExecuted) {
  subscribe(*other_, {"SUBSCRIBE", "a"});
  run({"MULTI"});
  run({"PUBLISH", "a", "x"});
  run({"SET", "k", "v"});
  harness_.settle();
  EXPECT_EQ(other_->received(), "");
  EXPECT_EQ(run({"EXEC"}), array({integer(1), kOk}));
  harness_.settle();
  EXPECT_EQ(other_->received(), message("a", "x"));
}

TEST_P(PublishingCommands, OfAScriptComeToo) {
  subscribe(*other_, {"SUBSCRIBE", "a"});
  EXPECT_EQ(run({"EVAL", "return redis.call('PUBLISH', 'a', ARGV[1])", "0", "x"}), integer(1));
  harness_.settle();
  EXPECT_EQ(other_->received(), message("a", "x"));
}

TEST_P(PublishingCommands, OfTheServerSayWhatBecomesOfKeys) {
  EngineSettings settings;
  settings.key_event_classes = "AKE";
  harness_.apply(settings);
  subscribe(*other_, {"PSUBSCRIBE", "__key*__:*"});
  const auto hears = [&](const Words& command, const std::vector<std::string>& events) {
    const size_t before = other_->received().size();
    run(command);
    harness_.settle();
    std::string expected;
    for (const std::string& event : events) {
      const size_t colon = event.find(':');
      const std::string key = event.substr(0, colon), name = event.substr(colon + 1);
      expected +=
          array({bulk("pmessage"), bulk("__key*__:*"), bulk("__keyspace@0__:" + key), bulk(name)}) +
          array({bulk("pmessage"), bulk("__key*__:*"), bulk("__keyevent@0__:" + name), bulk(key)});
    }
    EXPECT_EQ(other_->received().substr(before), expected) << command[0];
  };
  hears({"SET", "k", "v"}, {"k:set"});
  hears({"SET", "k", "v", "EX", "100"}, {"k:set", "k:expire"});
  hears({"SET", "k", "v", "NX"}, {});
  hears({"GET", "k"}, {});
  hears({"PERSIST", "k"}, {"k:persist"});
  hears({"GETEX", "k", "EX", "100"}, {"k:expire"});
  hears({"GETEX", "k", "PERSIST"}, {"k:persist"});
  hears({"DEL", "k", "none"}, {"k:del"});
  hears({"INCR", "n"}, {"n:incrby"});
  hears({"RPUSH", "l", "a", "b"}, {"l:rpush"});
  hears({"LPOP", "l"}, {"l:lpop"});
  hears({"LPOP", "l"}, {"l:lpop", "l:del"});
  hears({"HSET", "h", "f", "v"}, {"h:hset"});
  hears({"HDEL", "h", "f"}, {"h:hdel", "h:del"});
  hears({"ZADD", "z", "1", "m"}, {"z:zadd"});
  hears({"SADD", "{k}u", "m"}, {"{k}u:sadd"});
  hears({"SUNIONSTORE", "{k}u", "{k}none"}, {"{k}u:del"});
  hears({"XADD", "x", "1-1", "f", "v"}, {"x:xadd"});
  hears({"PEXPIRE", "n", "20"}, {"n:expire"});
  hears({"GET", "n"}, {"n:expired"});  // a second later

  settings.key_event_classes = "AKEnm";
  harness_.apply(settings);
  hears({"SET", "k", "v"}, {"k:new", "k:set"});
  hears({"SET", "k", "v"}, {"k:set"});
  hears({"GET", "none"}, {"none:keymiss"});
  hears({"OBJECT", "ENCODING", "none"}, {});
  hears({"SETRANGE", "none", "0", ""}, {});
  hears({"SADD", "{k}s", "m"}, {"{k}s:new", "{k}s:sadd"});
  hears({"RENAME", "k", "{k}2"}, {"{k}2:new", "k:rename_from", "{k}2:rename_to"});

  for (const std::string to : {"a", "b", "c", "d"}) {  // on whatever shard
    harness_.connection().run({"SET", "k", "v"});
    const size_t before = other_->received().size();
    harness_.connection().run({"RENAME", "k", to});
    harness_.settle();
    const std::string heard = other_->received().substr(before);
    EXPECT_TRUE(heard.contains("rename_from")) << to;
    EXPECT_FALSE(heard.contains("del")) << to;
  }

  settings.key_event_classes = "Ex";
  harness_.apply(settings);
  hears({"SET", "k", "v"}, {});
  settings.key_event_classes = "";
  harness_.apply(settings);
  hears({"SET", "k", "v"}, {});
}

}  // namespace
}  // namespace quorate::redis
