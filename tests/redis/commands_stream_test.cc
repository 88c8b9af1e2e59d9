// Streams beyond what redis-compat/replies compares with Redis: ids of the server, long streams,
// restarts, clients that wait, groups whose consumers share the work.
#include <gtest/gtest.h>
#include <string>

#include "redis/command_harness.h"
#include "redis/reply_text.h"

namespace quorate::redis {
namespace {

std::string entry(const std::string& id, const std::string& field, const std::string& value) {
  return array({bulk(id), array({bulk(field), bulk(value)})});
}
std::string of_stream(const std::string& key, const std::string& one_entry) {
  return array({array({bulk(key), array({one_entry})})});
}

// Parameter: shards.
class StreamCommands : public testing::TestWithParam<unsigned> {
 protected:
  std::string run(const Words& words) { return harness_.run(words); }
  void add(const std::string& id) { ASSERT_EQ(run({"XADD", "s", id, "f", id}), bulk(id)); }

  CommandHarness harness_{{.shards = GetParam()}};
  std::unique_ptr<TestClient> other_ = harness_.connect(GetParam() - 1);
  std::unique_ptr<TestClient> third_ = harness_.connect(0);
};
INSTANTIATE_TEST_SUITE_P(Shards, StreamCommands, testing::Values(1U, 3U));

TEST_P(StreamCommands, IdsOfTheServerGrow) {
  const std::string now = std::to_string(harness_.now_ms());
  EXPECT_EQ(run({"XADD", "s", "*", "f", "v"}), bulk(now + "-0"));
  EXPECT_EQ(run({"XADD", "s", "*", "f", "v"}), bulk(now + "-1"));
  add("99999999999999-5");  // the clock is behind from now on
  EXPECT_EQ(run({"XADD", "s", "*", "f", "v"}), bulk("99999999999999-6"));
}

TEST_P(StreamCommands, AreWhatTheyWereAfterARestart) {
  for (int i = 1; i <= 2000; ++i) add(std::to_string(i) + "-0");
  ASSERT_EQ(run({"XDEL", "s", "1000-0", "2000-0"}), integer(2));
  ASSERT_EQ(run({"XGROUP", "CREATE", "s", "g", "1998"}), kOk);
  const std::string read = of_stream("s", entry("1999-0", "f", "1999-0"));
  ASSERT_EQ(run({"XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">"}), read);
  harness_.restart();
  EXPECT_EQ(run({"XLEN", "s"}), integer(1998));
  EXPECT_EQ(run({"XRANGE", "s", "999", "1001"}),
            array({entry("999-0", "f", "999-0"), entry("1001-0", "f", "1001-0")}));
  EXPECT_EQ(run({"XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", "0"}), read);
  EXPECT_EQ(
      run({"XADD", "s", "2000-0", "f", "v"}),
      error("ERR The ID specified in XADD is equal or smaller than the target stream top item"))
      << "although the last entry was removed";
  EXPECT_EQ(run({"XTRIM", "s", "MAXLEN", "1"}), integer(1997));
  EXPECT_EQ(run({"XRANGE", "s", "-", "+"}), array({entry("1999-0", "f", "1999-0")}));
}

TEST_P(StreamCommands, WhoWaitsIsToldOfWhatComes) {
  add("1-1");
  other_->send(Words{"XREAD", "BLOCK", "0", "STREAMS", "t", "s", "$", "$"});
  third_->send(Words{"XREAD", "BLOCK", "0", "STREAMS", "s", "1-1"});
  harness_.settle();
  EXPECT_EQ(other_->received() + third_->received(), "");
  add("2-2");
  harness_.settle();
  const std::string read = of_stream("s", entry("2-2", "f", "2-2"));
  EXPECT_EQ(other_->received(), read);
  EXPECT_EQ(third_->received(), read);
  add("3-3");
  harness_.settle();
  EXPECT_EQ(other_->received(), read) << "nobody waits any more";
}

TEST_P(StreamCommands, PlusReadsTheLastEntryOrWaitsForOne) {
  other_->send(Words{"XREAD", "BLOCK", "0", "STREAMS", "t", "s", "+", "+"});
  harness_.settle();
  EXPECT_EQ(other_->received(), "");
  add("0-1");
  EXPECT_EQ(other_->reply(), of_stream("s", entry("0-1", "f", "0-1")));
  add("2-0");
  add("3-0");
  const Words read{"XREAD", "COUNT", "5", "BLOCK", "0", "STREAMS", "s", "+"};
  EXPECT_EQ(other_->run(read), of_stream("s", entry("3-0", "f", "3-0")));
  run({"XDEL", "s", "3-0"});
  EXPECT_EQ(other_->run(read), of_stream("s", entry("2-0", "f", "2-0")));
}

TEST_P(StreamCommands, WaitingEndsWithItsTime) {
  ASSERT_EQ(run({"XGROUP", "CREATE", "s", "g", "$", "MKSTREAM"}), kOk);
  other_->send(Words{"XREAD", "BLOCK", "50", "STREAMS", "s", "$"});
  third_->send(Words{"XREADGROUP", "GROUP", "g", "c", "BLOCK", "50", "STREAMS", "s", ">"});
  harness_.advance_ms(60);
  EXPECT_EQ(other_->reply(), kNullArray);
  EXPECT_EQ(third_->reply(), kNullArray);
}

TEST_P(StreamCommands, EachEntryGoesToOneOfTheGroup) {
  ASSERT_EQ(run({"XGROUP", "CREATE", "s", "g", "$", "MKSTREAM"}), kOk);
  other_->send(Words{"XREADGROUP", "GROUP", "g", "first", "BLOCK", "0", "STREAMS", "s", ">"});
  third_->send(Words{"XREADGROUP", "GROUP", "g", "second", "BLOCK", "0", "STREAMS", "s", ">"});
  harness_.settle();
  add("1-0");
  harness_.settle();
  const std::string first = of_stream("s", entry("1-0", "f", "1-0"));
  EXPECT_EQ(other_->received() + third_->received(), first);
  add("2-0");
  harness_.settle();
  const std::string second = of_stream("s", entry("2-0", "f", "2-0"));
  EXPECT_EQ(other_->received(), third_->received() == first ? second : first);
  EXPECT_EQ(
      run({"XPENDING", "s", "g"}),
      array({integer(2), bulk("1-0"), bulk("2-0"),
             array({array({bulk("first"), bulk("1")}), array({bulk("second"), bulk("1")})})}));
  EXPECT_EQ(run({"XACK", "s", "g", "1-0", "2-0"}), integer(2));
}

TEST_P(StreamCommands, AcknowledgingWakesNobody) {
  ASSERT_EQ(run({"XGROUP", "CREATE", "s", "g", "0", "MKSTREAM"}), kOk);
  add("1-0");
  ASSERT_NE(run({"XREADGROUP", "GROUP", "g", "busy", "STREAMS", "s", ">"}), kNullArray);
  other_->send(Words{"XREADGROUP", "GROUP", "g", "idle", "BLOCK", "0", "STREAMS", "s", ">"});
  harness_.settle();
  const auto commands = [&] {
    uint64_t all = 0;
    for (unsigned i = 0; i < GetParam(); ++i) all += harness_.engine(i).statistics().commands;
    return all;
  };
  const uint64_t before = commands();
  EXPECT_EQ(run({"XACK", "s", "g", "1-0"}), integer(1));
  harness_.settle();
  EXPECT_EQ(commands(), before + 1);
  other_->close();  // who still waits keeps its session
  harness_.settle();
}

TEST_P(StreamCommands, WhoReadsForAGroupHearsThatItIsGone) {
  const std::vector<Words> ends = {
      {"DEL", "s"}, {"SET", "s", "text"}, {"XGROUP", "DESTROY", "s", "g"}, {"FLUSHALL"}};
  for (const Words& end : ends) {
    run({"DEL", "s"});
    ASSERT_EQ(run({"XGROUP", "CREATE", "s", "g", "$", "MKSTREAM"}), kOk);
    other_->send(Words{"XREADGROUP", "GROUP", "g", "c", "BLOCK", "0", "STREAMS", "s", ">"});
    harness_.settle();
    run(end);
    EXPECT_EQ(other_->reply(), end[0] == "SET" ? kWrongType
                                               : error("NOGROUP No such key 's' or consumer group "
                                                       "'g' in XREADGROUP with GROUP option"));
  }
}

TEST_P(StreamCommands, WaitForNothingWithinATransaction) {
  run({"MULTI"});
  run({"XREAD", "BLOCK", "0", "STREAMS", "s", "$"});
  run({"XADD", "s", "1-0", "f", "v"});
  EXPECT_EQ(run({"EXEC"}), array({kNullArray, bulk("1-0")}));
}

TEST_P(StreamCommands, ClaimingWhatWasNeverDeliveredCountsAsInRedis) {
  run({"XADD", "s", "1-1", "f", "v"});
  run({"XADD", "s", "1-2", "f", "v"});
  run({"XGROUP", "CREATE", "s", "g", "0"});
  run({"XCLAIM", "s", "g", "alice", "0", "1-1", "FORCE"});
  run({"XCLAIM", "s", "g", "alice", "0", "1-2", "FORCE", "JUSTID"});
  EXPECT_EQ(run({"XPENDING", "s", "g", "1-1", "1-1", "1"}),
            array({array({bulk("1-1"), bulk("alice"), integer(0), integer(2)})}));
  EXPECT_EQ(run({"XPENDING", "s", "g", "1-2", "1-2", "1"}),
            array({array({bulk("1-2"), bulk("alice"), integer(0), integer(1)})}));
}

}  // namespace
}  // namespace quorate::redis
