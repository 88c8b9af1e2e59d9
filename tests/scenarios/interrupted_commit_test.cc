// A distributed transaction takes effect once and as a whole, whichever node fails during its
// commit.
#include "scenarios/interrupted_commit.h"

#include <algorithm>
#include <gtest/gtest.h>
#include <string>

#include "quorate/storage/store/consensus/election_store.h"

#include "redis/reply_text.h"
#include "scenarios/cluster_setup_fixture.h"
#include "simulator/sim_client.h"

namespace quorate::sim {
namespace {

class InterruptedCommits : public ClusterSetupFixture {
 protected:
  using Fault = InterruptedCommit::Fault;
  using Victim = InterruptedCommit::Victim;
};

TEST_F(InterruptedCommits, SurviveTheOrigin) {
  EXPECT_EQ(InterruptedCommit(1, Victim::origin, Fault::crash).run(), "");
}

TEST_F(InterruptedCommits, SurviveTheDecidingParticipant) {
  EXPECT_EQ(InterruptedCommit(1, Victim::decider, Fault::crash).run(), "");
  EXPECT_EQ(InterruptedCommit(1, Victim::decider, Fault::restart).run(), "");
}

TEST_F(InterruptedCommits, SurviveAnotherParticipant) {
  EXPECT_EQ(InterruptedCommit(1, Victim::other_participant, Fault::crash).run(), "");
}

// Node 2 decides. Before node 0 hears of it, node 1 takes over intents of node 3 beside its own.
TEST_F(InterruptedCommits, SurviveAParticipantWhoseSuccessorIsAnotherOne) {
  SimCluster cluster(1, 4, {}, {.delay = {kMs, kMs}});
  cluster.start();
  cluster.notice_liveness_after(10 * kMs);
  cluster.world().run_for(3 * kSecond);
  redis::Words write{"MSET"}, count{"EXISTS"};
  for (const unsigned node : {2U, 1U, 3U}) {
    for (int i = 0; i < 100; ++i) {
      if (cluster.leader_of(0, key_of(i)) != node) continue;
      write.insert(write.end(), {key_of(i), "v"});
      count.push_back(key_of(i));
    }
  }
  SimClient client(cluster, 0);
  client.send({write});
  const auto is_decided = [&] {
    return std::ranges::any_of(cluster.node(2).shards()[0].store->elections().intents().all(),
                               [](const auto& of) { return !storage::Intent::decode(of.second); });
  };
  ASSERT_TRUE(cluster.world().run_until(is_decided, cluster.world().now_us() + kSecond));
  cluster.block(2, 0);
  cluster.world().run_for(10 * kMs);
  cluster.crash(3);
  cluster.world().run_for(700 * kMs);
  cluster.unblock(2, 0);
  EXPECT_EQ(client.replies().at(0), redis::kOk);
  EXPECT_EQ(cluster.run(0, count), redis::integer(std::ssize(count) - 1));
}

// The client gets its reply from the receipt, while the other participant still holds its locks.
TEST_F(InterruptedCommits, AreCompleteForCommandsOverAllKeysOnceAcknowledged) {
  for (const redis::Words& count :
       {redis::Words{"DBSIZE"}, {"FT.SEARCH", "index", "*", "LIMIT", "0", "0"}}) {
    SimCluster cluster(1, 3, {}, {.delay = {100, 500}});
    cluster.start();
    cluster.world().run_for(3 * kSecond);
    const auto key_at = [&](unsigned node) {
      int number = 0;
      while (cluster.leader_of(0, key_of(number)) != node) ++number;
      return key_of(number);
    };
    const redis::Words script{"EVAL",
                              "for _, key in ipairs(KEYS) do redis.call('hset', key, 'n', 1) end",
                              "2", key_at(0), key_at(1)};
    SimClient client(cluster, 2);
    client.pipeline(
        {{"FT.CREATE", "index", "SCHEMA", "n", "NUMERIC"}, script, {"DEL", key_at(0), key_at(1)}});
    cluster.world().run_for(kSecond);
    client.send({script});
    const auto is_decided = [&] {
      return std::ranges::any_of(
          cluster.node(2).shards()[0].store->elections().intents().all(), [](const auto& of) {
            return storage::TransactionOutcome::decode(of.second).has_value();
          });
    };
    ASSERT_TRUE(cluster.world().run_until(is_decided, cluster.world().now_us() + kSecond));
    cluster.crash(0);
    cluster.start(0);
    ASSERT_EQ(client.replies().at(0), redis::kNull);
    EXPECT_TRUE(client.run(count).ends_with(redis::integer(2))) << count[0];
  }
}

TEST_F(InterruptedCommits, AreNotCausedByALargeRenameBehindASlowStep) {
  SimCluster cluster(1, 3, {}, {.delay = {5 * kMs, 5 * kMs}});
  cluster.options().store.large_collection_bytes = 2048;
  cluster.start();
  cluster.world().run_for(3 * kSecond);
  const auto key_at = [&](unsigned node) {
    int i = 0;
    while (cluster.leader_of(0, key_of(i)) != node) ++i;
    return key_of(i);
  };
  const std::string near = key_at(0), far = key_at(1), large = "{" + near + "}large";
  const std::string value(20'000, 'v');
  ASSERT_EQ(cluster.run(0, {"SET", large, value}), redis::kOk);
  const SimClient::Replies replies = SimClient(cluster, 0)
                                         .pipeline({{"MULTI"},
                                                    {"SET", far, "1"},
                                                    {"SET", near, "1"},
                                                    {"RENAME", large, key_at(2)},
                                                    {"EXEC"}});
  EXPECT_EQ(replies.back(), "*3\r\n+OK\r\n+OK\r\n+OK\r\n");
  EXPECT_EQ(cluster.run(2, {"EXISTS", far, near, large}), redis::integer(2));
  EXPECT_EQ(cluster.run(1, {"GET", key_at(2)}), redis::bulk(value));
}

}  // namespace
}  // namespace quorate::sim
