// A master's stream takes effect once, and the keys say how far it has come.
#include "psync/replica/stream_applier.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/engine/own_key.h"
#include "quorate/session/session_table.h"

#include "redis/command_harness.h"
#include "redis/reply_text.h"

namespace quorate::redis {
namespace {

using testing::HasSubstr;

constexpr uint64_t kOrder = 4, kApplierFeedId = 1'000'000;
const StreamPosition kBegin{std::string(40, 'a'), 1000, 0};

class StreamApplierTest : public testing::TestWithParam<unsigned> {
 protected:
  // What a feed knows and says, which may be gone.
  struct Heard {
    Heard() = default;
    Heard(const Heard&) = delete;
    ~Heard() {
      if (running != nullptr && failed.empty()) running->stop();
    }

    StreamApplier* running = nullptr;
    bool looked = false;
    std::optional<StreamPosition> found;
    std::unique_ptr<SourceStreams> streams;
    SourceStreams::Master* master = nullptr;
    uint64_t applied = 0;
    bool asked = false;
    std::string refused, failed;
  };

  StreamApplier& open(Heard& heard, uint64_t order = kOrder) {
    StreamApplier::Handler handler;
    handler.found = [&heard](auto position) {
      heard.looked = true;
      if (position) heard.found = position->masters[0].stream;
    };
    handler.applied = [&heard] {
      heard.applied = heard.master->stream.applied().offset;
      heard.asked = heard.master->asks_offset;
    };
    handler.refused = [&heard](const std::string& why) { heard.refused += why; };
    handler.failed = [&heard](const runtime::Error& error, auto) { heard.failed = error.message; };
    auto feed = std::make_unique<StreamApplier>(harness_.engine(), order, std::move(handler));
    StreamApplier& opened = *feed;
    harness_.engine().sessions().open(std::move(feed), kApplierFeedId + ++feeds_,
                                      InternalClient::yes);
    EXPECT_TRUE(harness_.run_until([&] { return heard.looked; }));
    return opened;
  }
  void begin(StreamApplier& feed, Heard& heard) {
    heard.streams = std::make_unique<SourceStreams>(harness_.engine(), nullptr);
    heard.master = &heard.streams->add({kBegin});
    heard.running = &feed;
    feed.begin(*heard.streams);
  }
  static void stop(Heard& heard) { std::exchange(heard.running, nullptr)->stop(); }
  // Gives it these commands, in pieces, and waits until all have taken effect.
  void repeat(StreamApplier& feed, Heard& heard, const std::vector<Words>& commands) {
    std::string stream;
    for (const Words& command : commands) stream += encode_request(command);
    sent_ += stream.size();
    for (size_t at = 0; at < stream.size(); at += 50) {
      EXPECT_TRUE(heard.master->stream.receive(std::string_view(stream).substr(at, 50)));
      feed.go_on();
      harness_.run_until([] { return true; });
    }
    const uint64_t end = kBegin.offset + sent_;
    EXPECT_TRUE(harness_.run_until([&] { return heard.applied == end || !heard.failed.empty(); }));
  }
  std::string run(const Words& words) { return harness_.run(words); }

  CommandHarness harness_{coordinator::ShardRigOptions{.shards = GetParam()}};
  uint64_t feeds_ = 0, sent_ = 0;
};

INSTANTIATE_TEST_SUITE_P(Shards, StreamApplierTest, testing::Values(1u, 3u));

TEST_P(StreamApplierTest, GoesOnBehindWhatTookEffect) {
  Heard first, second, other;
  StreamApplier& feed = open(first);
  EXPECT_EQ(first.found, std::nullopt);
  begin(feed, first);
  repeat(feed, first,
         {{"SELECT", "2"}, {"INCR", "n"}, {"MULTI"}, {"INCR", "n"}, {"RPUSH", "l", "a"}, {"EXEC"}});
  stop(first);
  open(second).stop();
  ASSERT_TRUE(second.found);
  EXPECT_EQ(second.found->offset, kBegin.offset + sent_);
  EXPECT_EQ(second.found->db, 2);
  open(other, kOrder + 1).stop();
  EXPECT_EQ(other.found, std::nullopt) << "of an earlier REPLICAOF";
  run({"SELECT", "2"});
  EXPECT_EQ(run({"GET", "n"}), "$1\r\n2\r\n");
  EXPECT_EQ(run({"DBSIZE"}), ":2\r\n");
}

TEST_P(StreamApplierTest, StopsWhenAnotherNodeHasGoneOn) {
  Heard heard;
  StreamApplier& feed = open(heard);
  begin(feed, heard);
  repeat(feed, heard, {{"INCR", "n"}});
  run({"SET", std::string(kReplicaOffsetKey), "another's"});
  repeat(feed, heard, {{"INCR", "n"}});
  EXPECT_THAT(heard.failed, HasSubstr("another node"));
  EXPECT_EQ(run({"GET", "n"}), "$1\r\n1\r\n");
}

TEST_P(StreamApplierTest, CommandsAboutAllKeysRunAlone) {
  Heard heard, again;
  StreamApplier& feed = open(heard);
  begin(feed, heard);
  repeat(feed, heard,
         {{"SET", "a", "0"},
          {"FLUSHALL"},
          {"SET", "b", "0"},
          {"SWAPDB", "0", "1"},
          {"SET", "c", "0"}});
  EXPECT_EQ(heard.failed + heard.refused, "");
  EXPECT_EQ(run({"KEYS", "*"}), "*1\r\n$1\r\nc\r\n");
  run({"SELECT", "1"});
  EXPECT_EQ(run({"KEYS", "*"}), "*1\r\n$1\r\nb\r\n");
  stop(heard);
  open(again).stop();
  ASSERT_TRUE(again.found);
  EXPECT_EQ(again.found->offset, kBegin.offset + sent_);
}

TEST_P(StreamApplierTest, KeepsTheOrderAroundACommandWithTwoDatabases) {
  Heard heard;
  StreamApplier& feed = open(heard);
  begin(feed, heard);
  repeat(feed, heard,
         {{"MULTI"},
          {"SELECT", "2"},
          {"SET", "n", "5"},
          {"SELECT", "1"},
          {"INCR", "text"},
          {"SELECT", "2"},
          {"MOVE", "n", "1"},
          {"SELECT", "1"},
          {"INCR", "n"},
          {"LPUSH", "n", "x"},
          {"EXEC"}});
  EXPECT_THAT(heard.refused, HasSubstr(R"("LPUSH" "n")"));
  run({"SELECT", "1"});
  EXPECT_EQ(run({"GET", "n"}), "$1\r\n6\r\n");
}

TEST_P(StreamApplierTest, LeavesOutWhatItDoesNotKnow) {
  Heard heard;
  StreamApplier& feed = open(heard);
  begin(feed, heard);
  run({"SET", "text", "x"});
  repeat(feed, heard,
         {{"GRAPH.QUERY", "i\r\n"}, {"INCR", "text"}, {"INCR", "n"}, {"REPLCONF", "GETACK", "*"}});
  EXPECT_THAT(heard.refused, HasSubstr(R"("GRAPH.QUERY")"));
  EXPECT_THAT(heard.refused, HasSubstr(R"("INCR" "text")"));
  EXPECT_TRUE(heard.asked);
  EXPECT_EQ(run({"GET", "n"}), "$1\r\n1\r\n");
}

TEST_P(StreamApplierTest, DoesNotLeaveOutTheSameCommandAgainAfterARestart) {
  Heard heard, again;
  StreamApplier& feed = open(heard);
  begin(feed, heard);
  repeat(feed, heard, {{"GRAPH.QUERY", "t", "1", "1"}});
  EXPECT_THAT(heard.refused, HasSubstr("GRAPH.QUERY"));
  stop(heard);
  open(again).stop();
  ASSERT_TRUE(again.found);
  EXPECT_EQ(again.found->offset, kBegin.offset + sent_);
}

TEST_P(StreamApplierTest, AppliesTrimmingAsAMasterPropagatesIt) {
  Heard heard;
  StreamApplier& feed = open(heard);
  begin(feed, heard);
  repeat(feed, heard,
         {{"XADD", "s", "1-1", "a", "b"},
          {"XADD", "s", "MAXLEN", "=", "2", "LIMIT", "1", "2-1", "a", "b"},
          {"XADD", "s", "MAXLEN", "=", "3", "LIMIT", "1", "3-1", "a", "b"},
          {"XTRIM", "s", "MINID", "=", "3-1", "LIMIT", "1"}});
  EXPECT_EQ(heard.failed + heard.refused, "");
  EXPECT_EQ(run({"XLEN", "s"}), ":1\r\n");
}

}  // namespace
}  // namespace quorate::redis
