// The streams of a Redis Cluster's masters are merged so that a migrating key ends up as it is at
// its new master, in whichever order the streams arrive.
#include "psync/replica/source_streams.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <string>
#include <vector>

#include "psync/replica/redis_node_report.h"
#include "redis/command_harness.h"
#include "redis/reply_text.h"

namespace quorate::redis {
namespace {

using testing::HasSubstr;

// The keys {b}… are in slot 3300, and the keys {a}… in slot 15495.
constexpr const char *kLowSlots = "0-8191", *kHighSlots = "8192-16383";

class SourceStreamsTest : public testing::Test {
 protected:
  using Master = SourceStreams::Master;
  struct Reported {
    Master& master;
    const char* slots;
    const char* migrating = "";
    uint64_t unreceived_bytes = 0;
  };

  Master& add(uint16_t port, const char* slots) {
    return streams_.add({{std::string(40, 'a'), 100, 0}, {"host", port}, slots});
  }
  static void receive(Master& master, const std::vector<Words>& commands) {
    for (const Words& command : commands)
      EXPECT_TRUE(master.stream.receive(encode_request(command)));
  }
  static Words restore(const std::string& key) { return {"RESTORE-ASKING", key, "0", "payload"}; }
  void survey(const std::vector<Reported>& reports) {
    StreamOrder::Marks marks;
    for (const auto& [master, slots, migrating, unreceived_bytes] : reports) {
      marks[&master.stream] = {master.stream.complete_offset(),
                               master.stream.received_offset() + unreceived_bytes,
                               *parse_slots(slots), *parse_slots(migrating)};
    }
    streams_.order()->add_survey(marks);
  }
  // Returns the names and keys of the next batch, or its error.
  std::string apply() {
    const auto batch = streams_.take_batch();
    if (!batch) return batch.error().message;
    std::string text;
    for (const auto& [stream, command] : batch->items) {
      RequestParser parser;
      const Args words = stream->arguments_of(*command, parser);
      text += std::string(words[0].substr(0, 3)) + " " + std::string(words[1]) + "; ";
    }
    streams_.mark_applied();
    return text;
  }

  CommandHarness harness_;
  unsigned surveys_wanted_ = 0;
  SourceStreams streams_{harness_.engine(), [this] { ++surveys_wanted_; }};
  Master& high_ = add(2, kHighSlots);
  Master& low_ = add(1, kLowSlots);
};

TEST_F(SourceStreamsTest, CommandsOnAMastersOwnSlotsNeedNoSurvey) {
  receive(low_, {{"SET", "{b}", "1"}, {"CLUSTER", "SETSLOT", "1", "STABLE"}, {"PING"}});
  receive(high_, {{"MULTI"}, {"SET", "{a}", "1"}});
  EXPECT_EQ(apply(), "SET {b}; ");
  receive(high_, {{"EXEC"}});
  EXPECT_EQ(apply(), "SET {a}; ");
  EXPECT_EQ(surveys_wanted_, 0);
}

TEST_F(SourceStreamsTest, AnImportedKeyWaitsForTheOwnersRemoval) {
  receive(high_, {restore("{b}"), {"INCR", "{b}"}});
  EXPECT_EQ(apply(), "");
  EXPECT_GT(surveys_wanted_, 0);
  const std::vector<Words> late{{"SET", "{b}", "1"}, {"DEL", "{b}"}};
  const size_t bytes = encode_request(late[0]).size() + encode_request(late[1]).size();
  survey({{low_, kLowSlots, "3300", bytes}, {high_, kHighSlots, "3300"}});
  EXPECT_EQ(apply(), "");
  receive(low_, late);
  EXPECT_EQ(apply(), "SET {b}; DEL {b}; RES {b}; INC {b}; ");
}

TEST_F(SourceStreamsTest, ASurveyFromBeforeTheCommandIsNoBound) {
  survey({{low_, kLowSlots, "3300"}, {high_, kHighSlots, "3300"}});
  receive(high_, {restore("{b}")});
  EXPECT_EQ(apply(), "");
}

TEST_F(SourceStreamsTest, SlotsThatMoveInBothDirectionsDoNotDeadlock) {
  receive(high_, {restore("{b}1"), {"DEL", "{a}1"}, restore("{b}2")});
  receive(low_, {{"DEL", "{b}1"}, restore("{a}1"), {"DEL", "{b}2"}});
  survey({{low_, kLowSlots, "3300 15495"}, {high_, kHighSlots, "3300 15495"}});
  EXPECT_EQ(apply(), "DEL {b}1; RES {b}1; DEL {a}1; RES {a}1; DEL {b}2; RES {b}2; ");
}

TEST_F(SourceStreamsTest, ASlotChangesItsOwnerOnceTheOldOwnersStreamIsApplied) {
  const size_t bytes = encode_request({"DEL", "{b}"}).size();
  survey({{low_, "0-3299 3301-8191", "", bytes}, {high_, "3300 8192-16383"}});
  apply();
  EXPECT_EQ(streams_.position().masters[0].slots, kHighSlots);
  streams_.take_change();
  receive(low_, {{"DEL", "{b}"}});
  apply();
  EXPECT_TRUE(streams_.take_change());
  const SourcePosition position = streams_.position();
  EXPECT_EQ(position.masters[0].slots, "3300 8192-16383");
  EXPECT_EQ(decode_position(encode_position(position, 7), 7), position);
  receive(high_, {{"SET", "{b}", "1"}});
  EXPECT_EQ(apply(), "SET {b}; ");
}

TEST_F(SourceStreamsTest, ASlotThatHasComeBackIsAmbiguous) {
  receive(high_, {{"SET", "{b}", "1"}, {"DEL", "{b}"}});
  receive(low_, {{"SET", "{b}", "2"}});
  survey({{low_, kLowSlots}, {high_, kHighSlots}});
  EXPECT_THAT(apply(), HasSubstr("slot 3300 has moved again"));
}

TEST_F(SourceStreamsTest, AFlushOfOneMasterIsNotApplied) {
  receive(low_, {{"FLUSHALL"}});
  EXPECT_THAT(apply(), HasSubstr("only some of the slots"));
}

TEST(RedisNodeReportTest, TrustsOnlyTheNodesOwnLine) {
  const auto report = parse_redis_node_report(
      "1 10.0.0.2:7001@17001,two master - 0 0 2 connected 100-200\n"
      "2 :7000@17000 myself,master - 0 0 5 connected 0-9 50 [3->-1] [100-<-1]\n"
      "3 10.0.0.3:7002@17002 master,fail - 0 0 1 disconnected\n"
      "4 ::1:7003@17003,,shard-id=9 slave 2 0 0 5 connected\n",
      "# Replication\r\nmaster_replid:new\r\nmaster_replid2:old\r\nmaster_repl_offset:42\r\n",
      {"asked", 7000}, true);
  ASSERT_TRUE(report);
  EXPECT_EQ(report->address.text(), "asked:7000");
  EXPECT_EQ(format_slots(report->slots), "0-9 50");
  EXPECT_EQ(format_slots(report->migrating), "3 100");
  EXPECT_EQ(report->epoch, 5);
  EXPECT_EQ(report->offset, 42);
  EXPECT_TRUE(report->continues("old"));
  ASSERT_EQ(report->peers.size(), 2);
  EXPECT_EQ(report->peers[0].address.text(), "two:7001");
  EXPECT_EQ(report->peers[1].address.text(), "::1:7003");
  EXPECT_FALSE(parse_redis_node_report("2 :7000@1 myself,master - 0 0 5 connected 9-16384\n",
                                       "master_replid:a\nmaster_repl_offset:1", {}, false));
}

TEST(SourcePositionTest, ReadsWhatEarlierReleasesHaveStored) {
  const SourcePosition position{.masters = {{{"abc", 1000, 3}}}};
  EXPECT_EQ(decode_position("4 3 1000 abc", 4), position);
  EXPECT_EQ(encode_position(position, 4), "4 3 1000 abc");
}

}  // namespace
}  // namespace quorate::redis
