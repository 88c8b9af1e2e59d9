// Limits on the memory that clients take, on one shard and across two.
#include <algorithm>
#include <cstddef>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/protocol/resp/reply_budget.h"

#include "redis/command_harness.h"
#include "redis/reply_text.h"

namespace quorate::redis {
namespace {

// The parameter is the shard of the keys. Clients connect to shard 0.
class ClientLimits : public testing::TestWithParam<unsigned> {
 protected:
  static constexpr size_t kValueBytes = 100'000, kLimitBytes = 1'000'000;

  void SetUp() override { ASSERT_EQ(harness_.run({"SET", key_, value_}), kOk); }
  void apply() { harness_.apply(settings_); }
  std::string other_key(unsigned i) { return harness_.rig().name_on(GetParam(), i); }
  static Words repeating(Words words, const std::string& word, size_t times) {
    words.insert(words.end(), times, word);
    return words;
  }
  static std::string pipeline_of(const Words& request, size_t times) {
    std::string bytes;
    for (size_t i = 0; i < times; ++i) bytes += encode_request(request);
    return bytes;
  }
  // Returns a client that has sent the bytes and reads nothing.
  std::unique_ptr<TestClient> stalled_after(const std::string& bytes) {
    auto client = harness_.connect();
    client->set_room(0);
    client->send(bytes);
    harness_.advance_ms(50);
    return client;
  }
  // Returns the size of the largest reply that was built for a command, from COMMANDLOG.
  size_t largest_reply() {
    const std::string log = harness_.run({"COMMANDLOG", "GET", "-1", "large-reply"});
    size_t largest = 0;
    for (size_t at = log.find("\n*6"); at != std::string::npos; at = log.find("\n*6", at + 1)) {
      ReplyReader entry(std::string_view(log).substr(at + 1));
      entry.number('*');
      entry.number(':');
      entry.number(':');
      largest = std::max<size_t>(largest, entry.number(':'));
    }
    return largest;
  }
  bool has_evicted(size_t clients) {
    return harness_.run({"INFO", "stats"})
        .contains("evicted_clients:" + std::to_string(clients) + "\r\n");
  }

  CommandHarness harness_{coordinator::ShardRigOptions{.shards = 2}};
  EngineSettings settings_;
  const std::string key_ = harness_.rig().name_on(GetParam(), 0);
  const std::string value_ = std::string(kValueBytes, 'v');
};

INSTANTIATE_TEST_SUITE_P(Shards, ClientLimits, testing::Values(0U, 1U));

TEST_P(ClientLimits, APipelineStopsAtTheOutputLimit) {
  settings_.output.hard_bytes = kLimitBytes;
  settings_.large_reply_bytes = kValueBytes;
  apply();
  EXPECT_FALSE(stalled_after(pipeline_of({"GET", key_}, 9))->ended());
  EXPECT_EQ(harness_.run({"COMMANDLOG", "LEN", "large-reply"}), integer(9));
  EXPECT_TRUE(stalled_after(pipeline_of({"GET", key_}, 100))->ended());
  const std::string built = harness_.run({"COMMANDLOG", "LEN", "large-reply"});
  EXPECT_LE(ReplyReader(built).number(':'), 9 + 11U);
  EXPECT_TRUE(has_evicted(0));
  EXPECT_TRUE(harness_.run({"INFO"}).contains("client_output_buffer_limit_disconnections:1\r\n"));
}

TEST_P(ClientLimits, OneReplyStopsGrowingAtTheOutputLimit) {
  settings_.output.hard_bytes = kLimitBytes;
  settings_.large_reply_bytes = kValueBytes;
  apply();
  const std::string transaction =
      encode_request({"MULTI"}) + encode_request(repeating({"MGET"}, key_, 100)) +
      encode_request({"SET", other_key(1), "done"}) + encode_request({"EXEC"});
  EXPECT_TRUE(stalled_after(encode_request(repeating({"MGET"}, key_, 100)))->ended());
  EXPECT_TRUE(stalled_after(transaction)->ended());
  EXPECT_THAT(largest_reply(),
              testing::AllOf(testing::Ge(kValueBytes), testing::Le(2 * kLimitBytes)));
  EXPECT_EQ(harness_.run({"GET", other_key(1)}), bulk("done")) << "a transaction runs to its end";
}

TEST_P(ClientLimits, ABlockedMoveEndsWhenItsReplyExceedsTheOutputLimit) {
  settings_.output.hard_bytes = kValueBytes / 2;
  apply();
  const std::string list = other_key(1);
  const auto client = stalled_after(encode_request(Words{"BRPOPLPUSH", list, list, "0"}));
  EXPECT_EQ(harness_.run({"LPUSH", list, value_}), integer(1));
  harness_.advance_ms(50);
  EXPECT_TRUE(client->ended());
  EXPECT_EQ(harness_.run({"LLEN", list}), integer(1));
}

TEST_P(ClientLimits, AClientThatReadsMayGetAnyAmountOverTime) {
  settings_.output.hard_bytes = kLimitBytes;
  settings_.client_memory_bytes_max = 2 * kLimitBytes;
  apply();
  for (int round = 0; round < 10; ++round) {
    harness_.connection().send(pipeline_of({"GET", key_}, 8));
    for (int i = 0; i < 8; ++i) ASSERT_TRUE(harness_.connection().reply() == bulk(value_));
  }
}

TEST_P(ClientLimits, TheLargestClientIsEvictedUnlessItIsProtected) {
  settings_.client_memory_bytes_max = 2 * kLimitBytes;  // for two shards
  apply();
  const auto guarded =
      stalled_after(encode_request({"CLIENT", "NO-EVICT", "ON"}) + pipeline_of({"GET", key_}, 20));
  const auto large = stalled_after(pipeline_of({"GET", key_}, 7));
  const auto small = stalled_after(pipeline_of({"GET", key_}, 2));
  EXPECT_TRUE(has_evicted(0));
  const auto last = stalled_after(pipeline_of({"GET", key_}, 3));
  EXPECT_TRUE(large->ended());
  EXPECT_FALSE(guarded->ended() || small->ended() || last->ended());
  EXPECT_TRUE(has_evicted(1));
  EXPECT_TRUE(stalled_after(pipeline_of({"GET", key_}, 100))->ended());
}

TEST_P(ClientLimits, ALoweredMemoryLimitEvictsIdleClients) {
  const auto large = stalled_after(pipeline_of({"GET", key_}, 20));
  settings_.client_memory_bytes_max = 2 * kLimitBytes;
  apply();
  harness_.settle();
  EXPECT_TRUE(large->ended());
  EXPECT_TRUE(has_evicted(1));
}

TEST_P(ClientLimits, QueuedCommandsAndUnfinishedRequestsCount) {
  const std::string queued = encode_request({"MULTI"}) + pipeline_of({"SET", key_, value_}, 12);
  settings_.query_buffer_bytes_max = kLimitBytes;
  apply();
  EXPECT_TRUE(stalled_after(queued)->ended());
  EXPECT_FALSE(stalled_after(pipeline_of({"SET", key_, value_}, 12))->ended());
  EXPECT_TRUE(harness_.run({"INFO"}).contains("client_query_buffer_limit_disconnections:1\r\n"));
  settings_ = {};
  settings_.client_memory_bytes_max = 2 * kLimitBytes;
  apply();
  EXPECT_TRUE(stalled_after(queued)->ended());
  std::string unfinished = "*1000000\r\n";
  for (int i = 0; i < 50'000; ++i) unfinished += bulk("");
  EXPECT_TRUE(stalled_after(unfinished)->ended());
  EXPECT_TRUE(has_evicted(2));
}

TEST_P(ClientLimits, TooManyArgumentsAreRefusedAtOnce) {
  EXPECT_FALSE(stalled_after("*8388608\r\n")->ended());
  const auto client = harness_.connect();
  client->send("*8388609\r\n");
  EXPECT_EQ(client->reply(), error("ERR Protocol error: invalid multibulk length"));
}

TEST_P(ClientLimits, RepliesThatRepeatValuesAreRefusedAboveTheBulkLimit) {
  const std::string set = other_key(1), hash = other_key(2), sorted = other_key(3);
  const std::string stream = other_key(4);
  harness_.run({"SADD", set, value_});
  harness_.run({"HSET", hash, "f", value_});
  harness_.run({"ZADD", sorted, "1", value_});
  harness_.run({"XADD", stream, "*", "f", value_});
  settings_.bulk_bytes_max = kLimitBytes;
  apply();
  const auto requests = [&](size_t times) {
    const std::string count = "-" + std::to_string(times);
    Words sort{"SORT_RO", set, "ALPHA"};
    for (size_t i = 0; i < times; ++i) sort.insert(sort.end(), {"GET", "#"});
    return std::vector<Words>{{"SRANDMEMBER", set, count},
                              {"HRANDFIELD", hash, count, "WITHVALUES"},
                              {"ZRANDMEMBER", sorted, count},
                              repeating({"MGET"}, key_, times),
                              repeating({"HMGET", hash}, "f", times),
                              repeating(repeating({"XREAD", "STREAMS"}, stream, times), "0", times),
                              sort};
  };
  for (const Words& request : requests(9)) {
    EXPECT_GT(harness_.run(request).size(), 9 * kValueBytes) << request[0];
  }
  for (const Words& request : requests(12)) {
    EXPECT_EQ(harness_.run(request).substr(0, 100), error(kReplyTooLarge)) << request[0];
  }
  EXPECT_TRUE(harness_.run({"HRANDFIELD", hash, "-12"}).starts_with("*12\r\n"));
}

TEST_P(ClientLimits, ARemoteKeyIsNotCopiedWithoutBound) {
  const std::string local = harness_.rig().name_on(1 - GetParam(), 0), remote = other_key(1);
  harness_.run({"SADD", local, "member"});
  harness_.run({"SADD", remote, value_, "member"});
  settings_.bulk_bytes_max = kLimitBytes;
  apply();
  EXPECT_EQ(harness_.run(repeating({"SINTER", local}, remote, 5)), "*1\r\n" + bulk("member"));
  EXPECT_THAT(harness_.run(repeating({"SINTER", local}, remote, 50)),
              testing::StartsWith("-ERR the keys that the command repeats"));
}

TEST_P(ClientLimits, ATransactionRefusesReadsAboveTheBulkLimitAndStillWrites) {
  settings_.bulk_bytes_max = kLimitBytes;
  apply();
  harness_.run({"MULTI"});
  for (int i = 0; i < 30; ++i) harness_.run({"GET", key_});
  harness_.run({"INCR", other_key(1)});
  const std::string reply = harness_.run({"EXEC"});
  EXPECT_LT(reply.size(), kLimitBytes + 2 * kValueBytes);
  EXPECT_TRUE(reply.starts_with("*31\r\n" + bulk(value_)));
  EXPECT_TRUE(reply.ends_with(error(kReplyTooLarge) + integer(1)));
}

}  // namespace
}  // namespace quorate::redis
