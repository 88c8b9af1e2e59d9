// Requests of different connections that reach a leader in one turn share a run, and still
// end independently of each other.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/dispatch/routing/peer_requests.h"
#include "quorate/dispatch/routing/request_codec.h"

#include "redis/reply_text.h"
#include "simulator/sim_cluster.h"

namespace quorate::sim {
namespace {

// The parameter is the node that the clients connect to. Node 0 leads all their keys.
class SharedRuns : public testing::TestWithParam<unsigned> {
 protected:
  using Client = std::shared_ptr<redis::Wire>;

  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(cluster_.start());
    cluster_.world().run_for(3 * kSecond);
    for (int i = 0; keys_.size() < 3; ++i) {
      if (cluster_.leader_of(0, key_of(i)) == 0) keys_.push_back(key_of(i));
    }
  }

  // Sends each pipeline on a new connection, so that the node reads all of them in one turn.
  std::vector<Client> send_in_one_turn(const std::vector<std::vector<redis::Words>>& pipelines) {
    std::vector<Client> clients(pipelines.size());
    for (Client& client : clients) client = cluster_.connect(GetParam());
    cluster_.world().run_for(10 * kMs);
    for (size_t i = 0; i < clients.size(); ++i) {
      for (const auto& words : pipelines[i]) clients[i]->to_server += redis::encode_request(words);
    }
    shard(GetParam()).loop->post([clients] {
      for (const Client& client : clients) client->stream->deliver();
    });
    cluster_.world().run_for(100 * kMs);
    return clients;
  }

  void lock(const std::string& key, bool locked) {
    const uint64_t id = cluster_.node(0).key(key).id();
    shard(0).loop->post([&lock_table = shard(0).scheduler->lock_table(), id, locked] {
      locked ? lock_table.keep({id}) : lock_table.unlock({id});
    });
    cluster_.world().run_for(100 * kMs);
  }

  SimNode::Shard& shard(unsigned node) { return cluster_.node(node).shards()[0]; }

  SimCluster cluster_{41, 3};
  std::vector<std::string> keys_;
};

INSTANTIATE_TEST_SUITE_P(LeaderAndOtherNode, SharedRuns, testing::Values(0U, 1U));

TEST_P(SharedRuns, ALockedKeyDelaysOnlyTheClientsThatUseIt) {
  lock(keys_[0], true);
  const auto clients = send_in_one_turn({{{"INCR", keys_[1]}},
                                         {{"INCR", keys_[0]}, {"INCR", keys_[2]}},
                                         {{"INCR", keys_[1]}},
                                         {{"INCR", keys_[0]}}});
  EXPECT_EQ(clients[0]->to_client, redis::integer(1));
  EXPECT_EQ(clients[1]->to_client, "");
  EXPECT_EQ(clients[2]->to_client, redis::integer(2));
  EXPECT_EQ(clients[3]->to_client, "");
  lock(keys_[0], false);
  EXPECT_EQ(clients[1]->to_client, redis::integer(1) + redis::integer(1));
  EXPECT_EQ(clients[3]->to_client, redis::integer(2));
}

TEST_P(SharedRuns, AWriteWithALargerQuorumDelaysNoOtherClient) {
  cluster_.set_delay(2, {150 * kMs, 160 * kMs});
  const auto clients =
      send_in_one_turn({{{"DYN.PUT", keys_[0], "", "v", "W", "3"}}, {{"SET", keys_[1], "v"}}});
  EXPECT_EQ(clients[0]->to_client, "");
  EXPECT_EQ(clients[1]->to_client, redis::kOk);
  cluster_.world().run_for(kSecond);
  EXPECT_THAT(clients[0]->to_client, testing::StartsWith("$"));
}

TEST_P(SharedRuns, ManyPipelinesOnOneKeyKeepTheirOrder) {
  constexpr int kClients = 100;  // more than one run takes
  std::vector<std::vector<redis::Words>> pipelines(kClients);
  for (auto& pipeline : pipelines) pipeline = {{"INCR", keys_[0]}, {"INCRBY", keys_[0], "9"}};
  int sum = 0;
  for (const Client& client : send_in_one_turn(pipelines)) {
    EXPECT_EQ(client->to_client, redis::integer(sum + 1) + redis::integer(sum + 10));
    sum += 10;
  }
  EXPECT_EQ(*shard(0).engine->peer_reply_bytes(), 0U);
}

// Otherwise other nodes would be told to try again for as long as the key is locked.
TEST_P(SharedRuns, SentRepliesDoNotCountWhileAnotherClientWaits) {
  const std::string value(10'000, 'v');
  ASSERT_EQ(cluster_.run(0, {"SET", keys_[1], value}), redis::kOk);
  lock(keys_[0], true);
  const auto clients = send_in_one_turn({{{"INCR", keys_[0]}}, {{"GETSET", keys_[1], "w"}}});
  EXPECT_EQ(clients[1]->to_client, redis::bulk(value));
  EXPECT_EQ(*shard(0).engine->peer_reply_bytes(), 0U);
  lock(keys_[0], false);
  EXPECT_EQ(clients[0]->to_client, redis::integer(1));
}

TEST_P(SharedRuns, AMalformedMessageRunsNothingAndHarmsNoOther) {
  const auto increment = [](char connection, const std::string& key) {
    const std::vector<std::string_view> args{"INCR", key};
    redis::Request request;
    request.args = args;
    std::string bytes{connection, 1, 0};  // the BatchId
    redis::encode_request(request, bytes);
    return bytes;
  };
  const std::vector<std::string> messages{increment(1, keys_[0]), increment(2, keys_[1]) + "\xff",
                                          increment(3, keys_[0])};
  std::vector<std::optional<std::string>> responses(messages.size());
  SimNode::Shard& sender = shard(GetParam() + 1);
  const cluster::ClusterView& view = *shard(0).cluster->view();
  sender.loop->post([&, to = view.member(view.self()).id] {
    for (size_t i = 0; i < messages.size(); ++i) {
      sender.cluster->calls().call(to, cluster::PeerService::forward_batch, messages[i], kSecond,
                                   [&responses, i](cluster::PeerCalls::Response answer) {
                                     if (answer) responses[i] = answer->substr(2);
                                   });
    }
  });
  cluster_.world().run_for(2 * kSecond);
  EXPECT_THAT(responses, testing::ElementsAre(redis::integer(1), std::nullopt, redis::integer(2)));
  EXPECT_EQ(cluster_.run(0, {"EXISTS", keys_[1]}), redis::integer(0));
}

}  // namespace
}  // namespace quorate::sim
