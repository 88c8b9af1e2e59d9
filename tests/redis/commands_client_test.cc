// CLIENT PAUSE and CLIENT REPLY, as Redis's documentation describes them.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "quorate/session/session_table.h"

#include "redis/command_harness.h"
#include "redis/reply_text.h"

namespace quorate::redis {
namespace {

using testing::HasSubstr;

class ClientCommands : public testing::TestWithParam<unsigned> {
 protected:
  std::string run(const Words& words) { return harness_.run(words); }
  // On the last shard, whose keys most others are not.
  std::unique_ptr<TestClient> connect() { return harness_.connect(GetParam() - 1); }

  CommandHarness harness_{coordinator::ShardRigOptions{.shards = GetParam()}};
};

INSTANTIATE_TEST_SUITE_P(Shards, ClientCommands, testing::Values(1u, 3u));

// ---- CLIENT PAUSE

TEST_P(ClientCommands, PauseHoldsAllUpForItsTime) {
  const auto other = connect();
  EXPECT_EQ(run({"CLIENT", "PAUSE", "100"}), kOk);
  harness_.advance_ms(10);
  other->send(encode_request({"PING"}));
  harness_.advance_ms(50);
  EXPECT_EQ(other->received(), "");
  harness_.advance_ms(60);
  EXPECT_EQ(other->received(), "+PONG\r\n");
}

TEST_P(ClientCommands, PauseOfWritesLetsOthersRead) {
  const auto writer = connect();
  const auto script = connect();
  run({"SET", "key", "1"});
  EXPECT_EQ(run({"CLIENT", "PAUSE", "60000", "WRITE"}), kOk);
  harness_.advance_ms(10);
  writer->send(encode_request({"INCR", "key"}) + encode_request({"GET", "key"}));
  script->send({"EVAL", "return redis.call('incr', KEYS[1])", "1", "other"});
  harness_.advance_ms(1000);
  EXPECT_EQ(run({"GET", "key"}), bulk("1"));
  EXPECT_EQ(writer->received(), "");
  EXPECT_EQ(script->received(), "");
  EXPECT_EQ(run({"CLIENT", "UNPAUSE"}), kOk);
  harness_.settle();
  EXPECT_EQ(writer->received(), integer(2) + bulk("2"));
  EXPECT_EQ(script->received(), integer(1));
}

TEST_P(ClientCommands, PauseOfWritesKnowsWhatATransactionDoes) {
  const auto reader = connect();
  const auto writer = connect();
  run({"SET", "key", "1"});
  writer->run({"MULTI"});
  writer->run({"SET", "key", "2"});
  writer->run({"DBSIZE"});
  run({"CLIENT", "PAUSE", "60000", "WRITE"});
  reader->run({"MULTI"});
  reader->run({"GET", "key"});
  EXPECT_EQ(reader->run({"EXEC"}), "*1\r\n" + bulk("1"));
  writer->send(encode_request({"EXEC"}));
  harness_.advance_ms(1000);
  EXPECT_EQ(writer->received(), "");
  run({"CLIENT", "UNPAUSE"});
  harness_.settle();
  EXPECT_EQ(writer->received(), "*2\r\n" + kOk + integer(1));
}

TEST_P(ClientCommands, APauseIsNotMadeShorterByAnother) {
  const auto writer = connect();
  run({"CLIENT", "PAUSE", "1000", "WRITE"});
  run({"CLIENT", "PAUSE", "10", "WRITE"});
  harness_.advance_ms(10);
  writer->send({"SET", "key", "1"});
  harness_.advance_ms(500);
  EXPECT_EQ(writer->received(), "");
  harness_.advance_ms(600);
  EXPECT_EQ(writer->received(), kOk);
}

TEST_P(ClientCommands, PauseRefusesWhatMakesNoSense) {
  EXPECT_EQ(run({"CLIENT", "PAUSE", "abc"}),
            error("ERR timeout is not an integer or out of range"));
  EXPECT_EQ(run({"CLIENT", "PAUSE", "-1"}), error("ERR timeout is negative"));
  EXPECT_EQ(run({"CLIENT", "PAUSE", "1", "READ"}),
            error("ERR CLIENT PAUSE mode must be WRITE or ALL"));
  EXPECT_EQ(run({"PING"}), "+PONG\r\n");
}

// ---- CLIENT REPLY

TEST_P(ClientCommands, KillWithMaxageSparesYoungerClients) {
  const auto older = connect();
  older->run({"PING"});
  harness_.advance_ms(10'000);
  const auto younger = connect();
  younger->run({"PING"});
  EXPECT_EQ(run({"CLIENT", "KILL", "MAXAGE", "9223372036854775807"}), integer(0));
  EXPECT_EQ(run({"CLIENT", "KILL", "MAXAGE", "11"}), integer(0));
  EXPECT_EQ(run({"CLIENT", "KILL", "MAXAGE", "10", "TYPE", "pubsub"}), integer(0));
  EXPECT_EQ(run({"CLIENT", "KILL", "MAXAGE", "10"}), integer(1));
  harness_.settle();
  EXPECT_TRUE(older->ended());
  EXPECT_FALSE(younger->ended());
}

TEST_P(ClientCommands, ListShowsWatchedKeys) {
  run({"WATCH", "a", "b"});
  EXPECT_THAT(run({"CLIENT", "LIST"}), HasSubstr(" multi=-1 watch=2 "));
}

TEST_P(ClientCommands, ListShowsTransactions) {
  const auto client = connect();
  client->run({"MULTI"});
  client->run({"GET", "k"});
  const std::string list = run({"CLIENT", "LIST"});
  EXPECT_TRUE(list.contains(" flags=x db=0 sub=0 psub=0 ssub=0 multi=1 ")) << list;
  client->run({"EXEC"});
  EXPECT_FALSE(run({"CLIENT", "LIST"}).contains(" flags=x "));
}

TEST_P(ClientCommands, ReplyOffAnswersNothing) {
  const auto client = connect();
  std::string requests = encode_request({"CLIENT", "REPLY", "OFF"});
  for (int i = 0; i < 9; ++i) requests += encode_request({"SET", "key" + std::to_string(i), "v"});
  requests += encode_request({"MGET", "key1", "key2", "key3"}) + encode_request({"DBSIZE"}) +
              encode_request({"NOSUCH"}) + encode_request({"GET"}) + encode_request({"MULTI"}) +
              encode_request({"INCR", "number"}) + encode_request({"EXEC"});
  client->send(requests);
  harness_.settle();
  EXPECT_EQ(client->received(), "");
  EXPECT_EQ(client->run({"CLIENT", "REPLY", "ON"}), kOk);
  EXPECT_EQ(client->run({"GET", "key8"}), bulk("v"));
  EXPECT_EQ(client->run({"GET", "number"}), bulk("1"));
}

TEST_P(ClientCommands, ResetIsAnsweredAfterReplyOff) {
  const auto client = connect();
  client->send(encode_request({"CLIENT", "REPLY", "OFF"}) + encode_request({"RESET"}) +
               encode_request({"PING"}));
  harness_.settle();
  EXPECT_EQ(client->received(), "+RESET\r\n+PONG\r\n");
}

TEST_P(ClientCommands, ReplySkipIsForOneRequest) {
  const auto client = connect();
  client->send(encode_request({"SET", "key", "1"}) + encode_request({"CLIENT", "REPLY", "SKIP"}) +
               encode_request({"INCR", "key"}) + encode_request({"INCR", "key"}) +
               encode_request({"CLIENT", "REPLY", "SKIP"}) + encode_request({"DBSIZE"}) +
               encode_request({"PING"}));
  harness_.settle();
  EXPECT_EQ(client->received(), kOk + integer(3) + "+PONG\r\n");
}

TEST_P(ClientCommands, MessagesComeAlsoWhereRepliesDoNot) {
  const auto client = connect();
  client->run({"HELLO", "3"});
  client->run({"SUBSCRIBE", "news"});
  client->send({"CLIENT", "REPLY", "OFF"});
  harness_.settle();
  run({"PUBLISH", "news", "one"});
  harness_.settle();
  EXPECT_EQ(client->reply(), ">3\r\n" + bulk("message") + bulk("news") + bulk("one"));
}

// ---- CLIENT MAINT_NOTIFICATIONS

TEST_P(ClientCommands, NotificationsNeedPushMessages) {
  const Words on{"CLIENT", "MAINT_NOTIFICATIONS", "ON", "moving-endpoint-type", "external-ip"};
  EXPECT_THAT(run(on), HasSubstr("RESP3"));
  run({"HELLO", "3"});
  EXPECT_EQ(run(on), kOk);
  EXPECT_EQ(run({"CLIENT", "MAINT_NOTIFICATIONS", "OFF"}), kOk);
  EXPECT_EQ(run({"CLIENT", "MAINT_NOTIFICATIONS", "MAYBE"}), kSyntaxError);
  run(on);
  EXPECT_EQ(harness_.engine(0).sessions().send_clients_away(5), 0u) << "there is no other node";
}

}  // namespace
}  // namespace quorate::redis
