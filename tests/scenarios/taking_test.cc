// BLPOP and its like through any node of a cluster.
#include <cstdint>
#include <gtest/gtest.h>
#include <memory>
#include <string>
#include <vector>

#include "redis/reply_text.h"
#include "simulator/sim_cluster.h"

namespace quorate::sim {
namespace {

using redis::array;
using redis::bulk;
using redis::integer;

TEST(ClusterTaking, GetsWhatIsThereHoweverShortItsTime) {
  SimCluster cluster(1, 3);
  ASSERT_NO_FATAL_FAILURE(cluster.start());
  for (int i = 0; i < 9; ++i) {
    const std::string full = key_of(i);
    ASSERT_EQ(cluster.run(0, {"RPUSH", full, "x"}), integer(1));
    EXPECT_EQ(cluster.run(i % 3, {"BLPOP", "none", "neither", full, "0.001"}),
              array({bulk(full), bulk("x")}));
  }
}

TEST(ClusterTaking, ABurstOfJobsWakesOneWaiterForEachInOrder) {
  constexpr int kWaiters = 60, kJobs = 20;
  SimCluster cluster(2, 3);
  ASSERT_NO_FATAL_FAILURE(cluster.start());
  cluster.world().run_for(3 * kSecond);
  for (unsigned through = 0; through < 3; ++through) {
    const std::string queue = key_of(0) + "{" + key_of(0) + "}" + std::to_string(through);
    const unsigned owner = cluster.leader_of(0, queue);
    std::vector<std::shared_ptr<redis::Wire>> waiters;
    for (int i = 0; i < kWaiters; ++i) {
      waiters.push_back(cluster.connect(through));
      SimNode::send(*waiters.back(), redis::encode_request({"BLPOP", queue, "0"}));
      cluster.world().run_for(20 * kMs);
    }
    redis::ShardEngine& engine = *cluster.node(owner).shards()[0].engine;
    engine.reset_statistics();
    std::string jobs;
    for (int i = 0; i < kJobs; ++i) {
      jobs += redis::encode_request({"RPUSH", queue, std::to_string(i)});
    }
    const auto producer = cluster.connect(owner);
    SimNode::send(*producer, jobs);
    cluster.world().run_for(200 * kMs);
    for (int i = 0; i < kWaiters; ++i) {
      const std::string job = array({bulk(queue), bulk(std::to_string(i))});
      EXPECT_EQ(waiters[i]->to_client, i < kJobs ? job : "") << "through node " << through;
    }
    EXPECT_EQ(engine.statistics().commands, uint64_t{2} * kJobs) << "through node " << through;
  }
}

}  // namespace
}  // namespace quorate::sim
