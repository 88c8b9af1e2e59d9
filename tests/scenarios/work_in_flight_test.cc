// Many pipelines take little memory, because a shard starts only so much work at a time.
#include <algorithm>
#include <gtest/gtest.h>
#include <list>
#include <string>
#include <vector>

#include "quorate/session/session_table.h"

#include "redis/reply_text.h"
#include "simulator/sim_client.h"
#include "simulator/sim_cluster.h"

namespace quorate::sim {
namespace {

class WorkInFlight : public testing::Test {
 protected:
  static constexpr int kClients = 40, kRequests = 400;
  static constexpr size_t kBudgetBytes = 1 << 20, kReadBytes = 64 << 10;

  // The replicas are slow, so that requests stay in flight.
  void SetUp() override {
    cluster_.set_up({.coordinators = cluster::Coordinators::single});
    cluster_.options().store.memory_bytes_max = 32 * kBudgetBytes;
    ASSERT_NO_FATAL_FAILURE(cluster_.start());
    cluster_.world().run_for(3 * kSecond);
    leader_ = cluster_.leader_of(0, "key");
    cluster_.set_delay(leader_, {5 * kMs, 5 * kMs});
  }
  redis::SessionTable& sessions(unsigned node) {
    return cluster_.node(node).shards()[0].engine->sessions();
  }
  void send_pipelines(unsigned node, const std::vector<redis::Words>& requests) {
    std::vector<redis::Words> pipeline;
    for (int i = 0; i < kRequests; ++i) pipeline.append_range(requests);
    for (int i = 0; i < kClients; ++i) clients_.emplace_back(cluster_, node).send(pipeline);
  }
  void expect_little_memory(unsigned node) {
    size_t pending_max = 0, input_max = 0;
    const auto is_done = [&] {
      size_t pending = 0;
      for (const auto& [id, session] : sessions(node)) {
        pending += session->replies().pending_count();
        input_max = std::max(input_max, session->input_bytes());
      }
      pending_max = std::max(pending_max, pending);
      return std::ranges::all_of(clients_, &SimClient::has_all_replies);
    };
    ASSERT_TRUE(cluster_.world().run_until(is_done, cluster_.world().now_us() + 60 * kSecond));
    EXPECT_LT(pending_max, kClients * kRequests * 2 / 3);
    EXPECT_LE(input_max, 2 * kReadBytes);
    EXPECT_EQ(sessions(node).flight_budget().bytes(), 0U);
    const auto is_error = [](const std::string& reply) { return reply.starts_with('-'); };
    for (SimClient& client : clients_) {
      EXPECT_EQ(std::ranges::count_if(client.take_replies(), is_error), 0);
    }
  }

  const redis::Words set_ = {"SET", "key", std::string(1000, 'v')};
  SimCluster cluster_{3, 3};
  unsigned leader_ = 0;
  std::list<SimClient> clients_;
};

TEST_F(WorkInFlight, IsBoundedAtAFollower) {
  send_pipelines((leader_ + 1) % 3, {set_});
  expect_little_memory((leader_ + 1) % 3);
}

TEST_F(WorkInFlight, IsBoundedAtTheLeader) {
  send_pipelines(leader_, {set_});
  expect_little_memory(leader_);
}

TEST_F(WorkInFlight, IncludesTransactions) {
  send_pipelines((leader_ + 1) % 3, {{"MULTI"}, set_, {"EXEC"}});
  expect_little_memory((leader_ + 1) % 3);
}

TEST_F(WorkInFlight, OfClosedConnectionsIsForgotten) {
  const unsigned node = (leader_ + 1) % 3;
  send_pipelines(node, {set_});
  cluster_.world().run_for(2 * kMs);
  ASSERT_GT(sessions(node).flight_budget().bytes(), 0U);
  sessions(node).close_all();
  cluster_.world().run_for(kSecond);
  EXPECT_EQ(sessions(node).flight_budget().bytes(), 0U);
  EXPECT_FALSE(sessions(node).flight_budget().is_tight());
  EXPECT_FALSE(sessions(node).pause().applies_to(true));
  EXPECT_EQ(SimClient(cluster_, node).run(set_), redis::kOk);
}

}  // namespace
}  // namespace quorate::sim
