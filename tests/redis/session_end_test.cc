// How connections end: by the client, half or whole, and when the node stops.
#include <gtest/gtest.h>
#include <memory>
#include <string>

#include "quorate/session/session_table.h"

#include "redis/command_harness.h"
#include "redis/reply_text.h"

namespace quorate::redis {
namespace {

class SessionEnd : public testing::Test {
 protected:
  TestClient& client() { return harness_.connection(); }
  std::string name_on(unsigned shard) { return harness_.rig().name_on(shard, 0); }

  CommandHarness harness_{{.shards = 2}};
};

TEST_F(SessionEnd, EveryShardClosesItsConnectionsAtTheEnd) {
  const auto other = harness_.connect(1);
  harness_.engine(0).sessions().close_all();
  harness_.engine(1).sessions().close_all();
  harness_.settle();
  EXPECT_TRUE(client().ended());
  EXPECT_TRUE(other->ended());
  EXPECT_EQ(harness_.control().closed_connections, 2);
}

// As `printf … | nc -N host 6379` does.
TEST_F(SessionEnd, WhoEndsTheInputIsStillAnswered) {
  const std::string here = name_on(0), there = name_on(1);
  client().send(encode_request({"SET", there, "1"}) + encode_request({"GET", there}) +
                encode_request({"DEL", here, there}) + encode_request({"DBSIZE"}) +
                encode_request({"INCR", here}) + "*2\r\n$3\r\nGET");
  client().end_input();
  harness_.settle();
  EXPECT_EQ(client().received(), kOk + bulk("1") + integer(1) + integer(0) + integer(1));
  EXPECT_TRUE(client().ended());
  EXPECT_EQ(harness_.connect(0)->run({"GET", here}), bulk("1"));
}

TEST_F(SessionEnd, WhoEndsTheInputTakesNoElementAnyMore) {
  const std::string queue = name_on(1);
  client().send({"BLPOP", queue, "0"});
  const auto late = harness_.connect(0);
  late->send(encode_request({"PING"}) + encode_request({"BLPOP", queue, "0"}));
  late->end_input();
  harness_.settle();
  EXPECT_FALSE(client().ended());
  client().end_input();
  harness_.settle();
  EXPECT_TRUE(client().ended());
  EXPECT_TRUE(late->ended());
  const auto other = harness_.connect(1);
  EXPECT_EQ(other->run({"RPUSH", queue, "job"}), integer(1));
  EXPECT_EQ(other->run({"LLEN", queue}), integer(1));
}

// As LMPOP does in a cluster, it looks for an element where its keys are.
TEST_F(SessionEnd, WhoEndsTheInputWhileItTakesGetsTheElement) {
  const std::string queue = name_on(1);
  client().send(encode_request({"RPUSH", queue, "job"}) + encode_request({"LPOP", "none"}) +
                encode_request({"BLPOP", queue, "0"}) + encode_request({"BLPOP", queue, "0"}) +
                encode_request({"LLEN", queue}));
  client().end_input();
  harness_.settle();
  EXPECT_EQ(client().received(),
            integer(1) + kNull + array({bulk(queue), bulk("job")}) + "*-1\r\n");
  EXPECT_TRUE(client().ended());
}

// Or one that connects again and sends it again would count twice.
TEST_F(SessionEnd, WhatIsBehindACommandThatWaitsGoesWithTheClient) {
  const std::string queue = name_on(1), counter = name_on(0);
  const auto popping = harness_.connect(0), waiting = harness_.connect(0);
  popping->send(encode_request({"BLPOP", queue, "0"}) + encode_request({"INCR", counter}));
  waiting->send(encode_request({"WAIT", "1", "0"}) + encode_request({"INCR", counter}));
  harness_.settle();
  for (TestClient* const one : {popping.get(), waiting.get()}) {
    one->end_input();
    harness_.settle();
    EXPECT_TRUE(one->ended());
  }
  EXPECT_EQ(client().run({"EXISTS", counter}), integer(0));
}

TEST_F(SessionEnd, ClientUnblockEndsWait) {
  const auto waiting = harness_.connect(0);
  const std::string id = std::to_string(waiting->id());
  waiting->send({"WAIT", "1", "0"});
  harness_.settle();
  EXPECT_EQ(client().run({"CLIENT", "UNBLOCK", id}), integer(1));
  EXPECT_EQ(waiting->reply(), integer(0));
  EXPECT_EQ(client().run({"CLIENT", "UNBLOCK", id}), integer(0));
  waiting->send(encode_request({"WAIT", "1", "0"}) + encode_request({"PING"}));
  harness_.settle();
  EXPECT_EQ(client().run({"CLIENT", "UNBLOCK", id, "ERROR"}), integer(1));
  EXPECT_EQ(waiting->reply(), error("UNBLOCKED client unblocked via CLIENT UNBLOCK"));
  EXPECT_EQ(waiting->reply(), "+PONG\r\n");
}

TEST_F(SessionEnd, WhoEndsTheInputWhileItTakesGetsWhatAnyKeyHas) {
  const std::string empty = name_on(1), queue = name_on(0);
  ASSERT_EQ(harness_.connect(0)->run({"RPUSH", queue, "job"}), integer(1));
  client().send({"BLMPOP", "0", "2", empty, queue, "LEFT"});
  client().end_input();
  harness_.settle();
  EXPECT_EQ(client().received(), array({bulk(queue), array({bulk("job")})}));
  EXPECT_TRUE(client().ended());
}

// Nobody is left to wait for what may never come.
TEST_F(SessionEnd, WhoEndsTheInputWaitsForNothing) {
  const auto paused = harness_.connect(0);
  client().send({"WAIT", "1", "0"});
  harness_.settle();
  EXPECT_FALSE(client().ended());
  client().end_input();
  harness_.advance_ms(3000);
  EXPECT_EQ(client().received(), integer(0));
  EXPECT_TRUE(client().ended());
  const auto other = harness_.connect(0);
  EXPECT_EQ(other->run({"CLIENT", "PAUSE", "5000", "WRITE"}), kOk);
  paused->send({"INCR", name_on(0)});
  harness_.advance_ms(10);
  paused->end_input();
  harness_.advance_ms(10);
  EXPECT_TRUE(paused->ended());
  EXPECT_EQ(other->run({"CLIENT", "UNPAUSE"}), kOk);
  EXPECT_EQ(other->run({"EXISTS", name_on(0)}), integer(0));
}

TEST_F(SessionEnd, AShardThatFinishesAnswersWhatHasCome) {
  const std::string here = name_on(0), there = name_on(1);
  const auto idle = harness_.connect(0), waiting = harness_.connect(0);
  waiting->send({"BLPOP", here, "0"});
  harness_.settle();
  client().send(encode_request({"RENAME", here, there}) +
                encode_request({"MSET", here, "1", there, "2"}));
  harness_.rig().shards[0].loop->post([this] { harness_.engine(0).sessions().drain([] {}); });
  harness_.settle();
  EXPECT_EQ(client().received(), error("ERR no such key") + kOk);
  EXPECT_TRUE(client().ended());
  EXPECT_TRUE(idle->ended());
  EXPECT_TRUE(waiting->ended());
}

}  // namespace
}  // namespace quorate::redis
