// SLOWLOG, LATENCY and MONITOR, as Redis's documentation describes them.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "redis/command_harness.h"
#include "redis/reply_text.h"

namespace quorate::redis {
namespace {

using testing::ContainsRegex;
using testing::EndsWith;
using testing::HasSubstr;
using testing::MatchesRegex;
using testing::Not;

// Every command is slow, and 500 bytes are many.
EngineSettings all_slow() {
  EngineSettings settings;
  settings.large_request_bytes = settings.large_reply_bytes = 500;
  settings.slow_command_us = 0;
  settings.slow_commands_max = 4;
  return settings;
}

class LatencyCommands : public testing::TestWithParam<unsigned> {
 protected:
  std::string run(const Words& words) { return harness_.run(words); }

  CommandHarness harness_{coordinator::ShardRigOptions{.shards = GetParam()}, all_slow()};
};

INSTANTIATE_TEST_SUITE_P(Shards, LatencyCommands, testing::Values(1u, 3u));

TEST_P(LatencyCommands, SlowlogHasWhatTookLong) {
  EXPECT_EQ(run({"SLOWLOG", "RESET"}), kOk);
  run({"SET", "key", "value"});
  const std::string last = run({"SLOWLOG", "GET", "1"});
  EXPECT_THAT(last, MatchesRegex("\\*1\r\n\\*6\r\n:[0-9]+\r\n:[0-9]+\r\n:[0-9]+\r\n\\*3\r\n"
                                 "(.|\r|\n)*"));
  EXPECT_THAT(last, HasSubstr("*3\r\n" + bulk("SET") + bulk("key") + bulk("value")));
  EXPECT_EQ(run({"SLOWLOG", "GET", "0"}), "*0\r\n");
  EXPECT_EQ(run({"SLOWLOG", "GET", "-2"}),
            error("ERR count should be greater than or equal to -1"));
  EXPECT_EQ(run({"SLOWLOG", "GET", "x"}), error("ERR count should be greater than or equal to -1"));
}

TEST_P(LatencyCommands, SlowlogKeepsTheLastOnes) {
  for (int i = 0; i < 9; ++i) run({"SET", "key", std::to_string(i)});
  EXPECT_EQ(run({"SLOWLOG", "LEN"}), integer(4));
  const std::string all = run({"SLOWLOG", "GET", "-1"});
  EXPECT_THAT(all, HasSubstr(bulk("key") + bulk("8")));
  EXPECT_THAT(all, Not(HasSubstr(bulk("key") + bulk("2"))));
}

TEST_P(LatencyCommands, CommandLogHasLargeRequestsAndReplies) {
  run({"SET", "key", std::string(600, 'v')});
  run({"GET", "key"});
  run({"STRLEN", "key"});
  for (const auto& [type, name] : {std::pair("large-request", "SET"), {"large-reply", "GET"}}) {
    EXPECT_EQ(run({"COMMANDLOG", "LEN", type}), integer(1));
    EXPECT_THAT(
        run({"COMMANDLOG", "GET", "-1", type}),
        MatchesRegex("\\*1\r\n\\*6\r\n:[0-9]+\r\n:[0-9]+\r\n:6[0-9][0-9]\r\n\\*[23]\r\n\\$3\r\n" +
                     std::string(name) + "(.|\r|\n)*"));
    EXPECT_EQ(run({"COMMANDLOG", "RESET", type}), kOk);
    EXPECT_EQ(run({"COMMANDLOG", "LEN", type}), integer(0));
  }
}

TEST_P(LatencyCommands, SlowlogShortensLongRequests) {
  Words words{"RPUSH", "list"};
  for (int i = 0; i < 40; ++i) words.emplace_back(i == 0 ? 200 : 1, 'x');
  run(words);
  const std::string last = run({"SLOWLOG", "GET", "1"});
  EXPECT_THAT(last, HasSubstr("*32\r\n" + bulk("RPUSH")));
  EXPECT_THAT(last, HasSubstr(bulk(std::string(128, 'x') + "... (72 more bytes)")));
  EXPECT_THAT(last, HasSubstr(bulk("... (11 more arguments)")));
}

TEST_P(LatencyCommands, SlowlogHasNoPasswords) {
  run({"AUTH", "secret"});
  EXPECT_THAT(run({"SLOWLOG", "GET", "1"}), HasSubstr(bulk("AUTH") + bulk("(redacted)")));
  run({"HELLO", "2", "AUTH", "default", "secret"});
  EXPECT_THAT(run({"SLOWLOG", "GET", "1"}),
              HasSubstr(bulk("AUTH") + bulk("(redacted)") + bulk("(redacted)")));
  run({"CONFIG", "SET", "requirepass", "secret"});
  EXPECT_THAT(run({"SLOWLOG", "GET", "1"}), HasSubstr(bulk("requirepass") + bulk("(redacted)")));
}

TEST_P(LatencyCommands, SlowlogHasWhatATransactionRunsNotWhatAScriptDoes) {
  run({"MULTI"});
  run({"SET", "{t}a", "1"});
  run({"EXEC"});
  EXPECT_THAT(run({"SLOWLOG", "GET", "1"}), HasSubstr("*3\r\n" + bulk("SET") + bulk("{t}a")));
  run({"EVAL", "return redis.call('incr', KEYS[1])", "1", "{t}a"});
  const std::string last = run({"SLOWLOG", "GET", "1"});
  EXPECT_THAT(last, HasSubstr(bulk("EVAL")));
  EXPECT_THAT(last, Not(HasSubstr(bulk("incr"))));
}

TEST_P(LatencyCommands, HistogramCountsCalls) {
  EXPECT_EQ(run({"CONFIG", "RESETSTAT"}), kOk);
  for (int i = 0; i < 20; ++i) run({"SET", "key" + std::to_string(i), "v"});
  run({"CONFIG", "GET", "x"});
  EXPECT_THAT(run({"LATENCY", "HISTOGRAM", "set", "nosuch"}),
              ContainsRegex("^\\*2\r\n\\$3\r\nset\r\n\\*4\r\n\\$5\r\ncalls\r\n:20\r\n\\$14\r\n"
                            "histogram_usec\r\n"));
  EXPECT_THAT(run({"LATENCY", "HISTOGRAM", "set"}), EndsWith(":20\r\n"));  // all, at last
  EXPECT_THAT(run({"LATENCY", "HISTOGRAM", "CONFIG"}), HasSubstr(bulk("config|get")));
  EXPECT_THAT(run({"LATENCY", "HISTOGRAM"}), HasSubstr(bulk("config|resetstat")));
  EXPECT_EQ(run({"LATENCY", "HISTOGRAM", "nosuch"}), "*0\r\n");
}

TEST_P(LatencyCommands, EventsAreNotedFromTheThresholdOn) {
  EXPECT_EQ(run({"LATENCY", "LATEST"}), "*0\r\n");
  EXPECT_EQ(run({"LATENCY", "HISTORY", "command"}), "*0\r\n");
  EXPECT_THAT(run({"LATENCY", "DOCTOR"}), HasSubstr("latency-monitor-threshold"));
  const auto set_threshold_ms = [this](uint64_t threshold_ms) {
    EngineSettings settings = all_slow();
    settings.latency_threshold_ms = threshold_ms;
    for (unsigned i = 0; i < GetParam(); ++i) harness_.assembly(i).apply(settings);
  };
  set_threshold_ms(1);
  const std::string busy = "local sum = 0; for i = 1, 2000000 do sum = sum + i % 7 end return 1";
  EXPECT_EQ(run({"EVAL", busy, "1", "key"}), integer(1));
  set_threshold_ms(3'600'000);  // On a slow machine, the following commands would be recorded too.
  EXPECT_THAT(run({"LATENCY", "LATEST"}),
              MatchesRegex("\\*1\r\n\\*4\r\n\\$7\r\ncommand\r\n:[0-9]+\r\n:[0-9]+\r\n:[0-9]+\r\n"));
  EXPECT_THAT(run({"LATENCY", "HISTORY", "command"}),
              MatchesRegex("\\*1\r\n\\*2\r\n:[0-9]+\r\n:[0-9]+\r\n"));
  EXPECT_THAT(run({"LATENCY", "DOCTOR"}), HasSubstr("command: 1 latency spikes"));
  EXPECT_THAT(run({"LATENCY", "GRAPH", "command"}),
              MatchesRegex("\\$[0-9]+\r\ncommand - high [0-9]+ ms, low [0-9]+ ms \\(all time high "
                           "[0-9]+ ms\\)\n-{80}\n \n \n \n#\n\n[0-9]\ns\n\r\n"));
  EXPECT_EQ(run({"LATENCY", "GRAPH", "nosuch"}),
            error("ERR No samples available for event 'nosuch'"));
  EXPECT_EQ(run({"LATENCY", "RESET", "nosuch"}), integer(0));
  EXPECT_EQ(run({"LATENCY", "RESET"}), integer(1));
  EXPECT_EQ(run({"LATENCY", "LATEST"}), "*0\r\n");
}

// ---- MONITOR

class Monitor : public testing::TestWithParam<unsigned> {
 protected:
  std::string run(const Words& words) { return harness_.run(words); }

  CommandHarness harness_{coordinator::ShardRigOptions{.shards = GetParam()}};
  std::unique_ptr<TestClient> monitor_ = harness_.connect(GetParam() - 1);
};

INSTANTIATE_TEST_SUITE_P(Shards, Monitor, testing::Values(1u, 3u));

TEST_P(Monitor, ShowsEveryRequestOnce) {
  EXPECT_EQ(monitor_->run({"MONITOR"}), kOk);
  harness_.settle();
  for (int i = 0; i < 5; ++i) run({"SET", "key" + std::to_string(i), "a\n\"\x01"});
  for (int i = 0; i < 5; ++i) {
    EXPECT_THAT(monitor_->reply(),
                MatchesRegex("\\+[0-9]+\\.[0-9]{6} \\[0 [^ ]+\\] \"SET\" \"key" +
                             std::to_string(i) + "\" \"a\\\\n\\\\\"\\\\x01\"\r\n"));
  }
  run({"SELECT", "3"});
  monitor_->reply();
  harness_.connection().send(encode_request({"MSET", "a", "1", "b", "2"}) +
                             encode_request({"MGET", "a", "b"}) + encode_request({"PING"}));
  EXPECT_THAT(monitor_->reply(), HasSubstr("[3 "));
  EXPECT_THAT(monitor_->reply(), HasSubstr("\"MGET\" \"a\" \"b\""));
  EXPECT_THAT(monitor_->reply(), HasSubstr("\"PING\""));
  harness_.settle();
  EXPECT_EQ(monitor_->received(), "");
}

TEST_P(Monitor, ShowsWhatScriptsCallAndNoSecrets) {
  monitor_->run({"MONITOR"});
  harness_.settle();
  run({"AUTH", "secret"});
  EXPECT_THAT(monitor_->reply(), HasSubstr("\"AUTH\" \"(redacted)\""));
  run({"CONFIG", "SET", "requirepass", "secret"});  // for administrators
  run({"EVAL", "return redis.call('set', KEYS[1], 1)", "1", "key"});
  EXPECT_THAT(monitor_->reply(), HasSubstr("\"EVAL\""));
  EXPECT_THAT(monitor_->reply(), HasSubstr("[0 lua] \"set\" \"key\" \"1\""));
}

TEST_P(Monitor, EndsWithReset) {
  monitor_->run({"MONITOR"});
  harness_.settle();
  EXPECT_THAT(monitor_->run({"RESET"}), HasSubstr("\"RESET\""));
  EXPECT_EQ(monitor_->reply(), "+RESET\r\n");
  harness_.settle();
  run({"SET", "key", "1"});
  harness_.settle();
  EXPECT_EQ(monitor_->received(), "");
}

}  // namespace
}  // namespace quorate::redis
