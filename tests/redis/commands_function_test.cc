// Functions beyond what redis-compat/replies compares with Redis: keys of several shards,
// transactions, restarts, and what ends one that runs for long.
#include <gtest/gtest.h>

#include "redis/command_harness.h"
#include "redis/reply_text.h"

namespace quorate::redis {
namespace {

constexpr std::string_view kNotFound = "ERR Function not found";

std::string library(const std::string& name, const std::string& body,
                    const std::string& flags = "") {
  return "#!lua name=" + name + "\nredis.register_function{function_name='" + name +
         "', callback=function(keys, args) " + body + " end, flags={" + flags + "}}";
}

// Parameter: shards.
class FunctionCommands : public testing::TestWithParam<unsigned> {
 protected:
  std::string run(const Words& words) { return harness_.run(words); }

  CommandHarness harness_{{.shards = GetParam()}};
  std::unique_ptr<TestClient> other_ = harness_.connect(GetParam() - 1);
};
INSTANTIATE_TEST_SUITE_P(Shards, FunctionCommands, testing::Values(1U, 3U));

TEST_P(FunctionCommands, AreKnownToAllShardsUntilTheyAreDeleted) {
  ASSERT_EQ(run({"FUNCTION", "LOAD", library("f", "return 1")}), bulk("f"));
  EXPECT_EQ(other_->run({"FCALL", "f", "0"}), integer(1));
  ASSERT_EQ(other_->run({"FUNCTION", "LOAD", "REPLACE", library("f", "return 2")}), bulk("f"));
  EXPECT_EQ(run({"FCALL", "F", "0"}), integer(2));
  harness_.restart();
  other_ = harness_.connect(GetParam() - 1);
  EXPECT_EQ(other_->run({"FCALL", "f", "0"}), integer(2));
  EXPECT_EQ(run({"FUNCTION", "DELETE", "f"}), kOk);
  EXPECT_EQ(other_->run({"FCALL", "f", "0"}), error(kNotFound));
  EXPECT_EQ(other_->run({"FUNCTION", "DELETE", "f"}), error("ERR Library not found"));
}

TEST_P(FunctionCommands, AreNoKeys) {
  ASSERT_EQ(run({"FUNCTION", "LOAD", library("f", "return 1")}), bulk("f"));
  EXPECT_EQ(run({"DBSIZE"}), integer(0));
  EXPECT_EQ(run({"KEYS", "*"}), array({}));
  EXPECT_EQ(run({"FLUSHALL"}), kOk);
  EXPECT_EQ(run({"FCALL", "f", "0"}), integer(1));
}

TEST_P(FunctionCommands, UseKeysWhereverTheyAre) {
  ASSERT_EQ(run({"MSET", "a", "1", "b", "2", "c", "3"}), kOk);
  const std::string sum =
      "local sum = args[1] for _, key in ipairs(keys) do sum = sum + redis.call('GET', key) end "
      "redis.call('SET', 'sum', sum) return sum";
  ASSERT_EQ(run({"FUNCTION", "LOAD", library("sum", sum)}), bulk("sum"));
  for (int i = 0; i < 2; ++i) {  // the second time it is known to roam
    EXPECT_EQ(run({"FCALL", "sum", "3", "a", "b", "c", "10"}), integer(16));
    EXPECT_EQ(run({"GETDEL", "sum"}), bulk("16"));
  }
}

TEST_P(FunctionCommands, ArePartOfTransactions) {
  ASSERT_EQ(run({"FUNCTION", "LOAD", library("f", "return redis.call('INCR', keys[1])")}),
            bulk("f"));
  EXPECT_EQ(run({"MULTI"}), kOk);
  run({"SET", "k", "5"});
  run({"FCALL", "f", "1", "k"});
  EXPECT_EQ(run({"EXEC"}), array({kOk, integer(6)}));
}

TEST_P(FunctionCommands, LetNothingOfAFailedLoadStay) {
  const std::string before = run({"FUNCTION", "LOAD", library("f", "return 1")});
  const std::string failing = library("f", "return 2") + " redis.register_function('g', 1)";
  EXPECT_EQ(run({"FUNCTION", "LOAD", "REPLACE", failing}),
            error("ERR Error registering functions: ERR second argument to "
                  "redis.register_function must be a function"));
  EXPECT_EQ(run({"FCALL", "f", "0"}), integer(1));
  EXPECT_EQ(run({"FCALL", "g", "0"}), error(kNotFound));
  EXPECT_EQ(run({"FUNCTION", "LOAD", "#!lua name=slow\nwhile true do end"}),
            error("ERR Error registering functions: ERR FUNCTION LOAD timeout"));
  EXPECT_EQ(run({"FCALL", "f", "0"}), integer(1));
}

TEST_P(FunctionCommands, GoOnWhileTheyAreReplaced) {
  ASSERT_EQ(run({"FUNCTION", "LOAD",
                 library("f",
                         "local n = 0 for i = 1, 20 do n = n + redis.call('DBSIZE') end "
                         "return 'old'")}),
            bulk("f"));
  other_->send(Words{"FCALL", "f", "0"});
  ASSERT_EQ(run({"FUNCTION", "LOAD", "REPLACE", library("f", "return 'new'")}), bulk("f"));
  EXPECT_EQ(other_->reply(), bulk("old"));
  EXPECT_EQ(other_->run({"FCALL", "f", "0"}), bulk("new"));
}

TEST_P(FunctionCommands, AreEndedByFunctionKill) {
  EngineSettings settings;
  settings.busy_reply_threshold_ms = 10;
  harness_.apply(settings);
  ASSERT_EQ(run({"FUNCTION", "LOAD", library("f", "while true do end")}), bulk("f"));
  other_->send(Words{"FCALL", "f", "1", "k"});
  const std::string busy =
      "BUSY Redis is busy running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE.";
  std::string reply = run({"PING"});
  while (reply == "+PONG\r\n") reply = run({"PING"});
  EXPECT_EQ(reply, error(busy));
  EXPECT_EQ(run({"SCRIPT", "KILL"}), error(busy));
  const std::string running = bulk("running_script") + "*6\r\n" + bulk("name") + bulk("f") +
                              bulk("command") +
                              array({bulk("FCALL"), bulk("f"), bulk("1"), bulk("k")});
  EXPECT_EQ(run({"FUNCTION", "STATS"}).substr(0, 4 + running.size()), "*4\r\n" + running);
  EXPECT_EQ(run({"FUNCTION", "KILL"}), kOk);
  EXPECT_TRUE(other_->reply().starts_with("-ERR Script killed by user with SCRIPT KILL... "));
  EXPECT_EQ(run({"PING"}), "+PONG\r\n");
  // One that catches its end, in a text of its own that names itself after ours.
  other_->send(Words{"EVAL",
                     "loadstring('while true do pcall(function() while true do end end) end', "
                     "'=sandbox')()",
                     "0"});
  while (run({"PING"}) == "+PONG\r\n") continue;
  EXPECT_TRUE(run({"FUNCTION", "KILL"}).starts_with("-BUSY ")) << "it is no function";
  EXPECT_TRUE(run({"FUNCTION", "STATS"}).starts_with("-BUSY "));
  EXPECT_EQ(run({"SCRIPT", "KILL"}), kOk);
  EXPECT_TRUE(other_->reply().starts_with("-ERR Script killed by user "));
  // One that waits for other shards again and again.
  other_->send(Words{"EVAL", "while true do for i = 1, #KEYS do redis.call('GET', KEYS[i]) end end",
                     "3", "a", "b", "c"});
  while (run({"PING"}) == "+PONG\r\n") continue;
  EXPECT_EQ(run({"SCRIPT", "KILL"}), kOk);
  EXPECT_TRUE(other_->reply().starts_with("-ERR Script killed by user "));
}

TEST_P(FunctionCommands, HaveCodeOfLimitedSize) {
  const std::string code = library("f", "return 1") + " --";
  const size_t most = cluster::kTextBytesMax;
  EXPECT_EQ(run({"FUNCTION", "LOAD", code + std::string(most - code.size(), 'x')}), bulk("f"));
  EXPECT_EQ(run({"FUNCTION", "LOAD", "REPLACE", code + std::string(most, 'x')}),
            error("ERR a library has a name of up to 200 bytes, and 1 MiB of code"));
}

TEST(FunctionsBeyondMemory, RunIfTheyMay) {
  storage::StoreSettings settings;
  settings.memory_bytes_max = 1;
  settings.eviction.policy = storage::EvictionPolicy::volatile_lru;  // and nothing expires
  CommandHarness harness({.store = settings});
  const std::string oom = "-OOM ";
  ASSERT_TRUE(harness.run({"SET", "k", "1"}).starts_with(oom));
  EXPECT_TRUE(
      harness.run({"EVAL", "return redis.call('SET', KEYS[1], 1)", "1", "k"}).starts_with(oom));
  EXPECT_TRUE(harness.run({"EVAL", "#!lua\nreturn 1", "0"}).starts_with(oom));
  EXPECT_EQ(harness.run({"EVAL", "#!lua flags=no-writes\nreturn 1", "0"}), integer(1));
  EXPECT_EQ(harness.run(
                {"EVAL", "#!lua flags=allow-oom\nreturn redis.call('SET', KEYS[1], 1)", "1", "k"}),
            kOk);
}

}  // namespace
}  // namespace quorate::redis
