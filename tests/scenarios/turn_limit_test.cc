// Short requests that write long records are spread over several turns.
#include "quorate/session/connection/turn_limit.h"

#include <gtest/gtest.h>
#include <memory>
#include <string>
#include <vector>

#include "redis/command_harness.h"
#include "redis/reply_text.h"

namespace quorate::redis {
namespace {

// The parameter is the shard of the keys. Clients connect to shard 0.
class FullTurns : public testing::TestWithParam<unsigned> {
 protected:
  CommandHarness harness_{coordinator::ShardRigOptions{.shards = 2}};
};

INSTANTIATE_TEST_SUITE_P(Shards, FullTurns, testing::Values(0U, 1U));

TEST_P(FullTurns, StartNoFurtherWriteAndKeepTheOrder) {
  constexpr unsigned kClients = 40, kAppends = 200;
  constexpr int64_t kValueBytes = 3000;
  std::vector<std::unique_ptr<TestClient>> clients;
  for (unsigned i = 0; i < kClients; ++i) {
    const std::string key = harness_.rig().name_on(GetParam(), i);
    ASSERT_EQ(harness_.run({"SET", key, std::string(kValueBytes, 'v')}), kOk);
    clients.push_back(harness_.connect());
  }
  const storage::Journal& journal = harness_.engine(GetParam()).store().journal();
  const storage::Journal::Statistics before = journal.statistics();
  for (unsigned i = 0; i < kClients; ++i) {
    const std::string append =
        encode_request({"APPEND", harness_.rig().name_on(GetParam(), i), "x"});
    std::string pipeline;
    for (unsigned request = 0; request < kAppends; ++request) pipeline += append;
    clients[i]->send(pipeline);
  }
  uint64_t written = before.bytes;
  harness_.run_until([&] {
    const uint64_t batch = journal.statistics().bytes - written;
    written += batch;
    EXPECT_LT(batch, TurnLimit::kBytes * 5 / 4);
    return written - before.bytes > uint64_t{kClients} * kAppends * kValueBytes;
  });
  EXPECT_GT(written - before.bytes, 5 * TurnLimit::kBytes);
  for (const auto& client : clients) {
    for (unsigned i = 1; i <= kAppends; ++i) ASSERT_EQ(client->reply(), integer(kValueBytes + i));
  }
}

}  // namespace
}  // namespace quorate::redis
