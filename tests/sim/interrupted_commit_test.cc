// A distributed transaction takes effect once and as a whole, whichever node fails during its
// commit.
#include "sim/interrupted_commit.h"

#include <gtest/gtest.h>
#include <string>

#include "redis/reply_text.h"
#include "sim/cluster_setup_fixture.h"
#include "sim/sim_client.h"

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

// The large value cannot be prepared, so the commands before it commit first.
TEST_F(InterruptedCommits, AreNotCausedByALargeRenameBehindASlowStep) {
  SimCluster cluster(1, 3, {}, {.delay = {5 * kMs, 5 * kMs}});
  cluster.options().store.large_collection_bytes = 2048;
  cluster.start();
  cluster.world().run_for(3 * kSecond);
  const auto key_at = [&](unsigned node) {
    int i = 0;
    while (cluster.coordinator_of(0, key_of(i)) != node) ++i;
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
