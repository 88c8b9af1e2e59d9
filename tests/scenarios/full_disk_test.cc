// A leader whose disk fills up: others take over, and no client is told of the disk.
#include <cerrno>
#include <gtest/gtest.h>
#include <string>

#include "redis/reply_text.h"
#include "simulator/sim_client.h"

namespace quorate::sim {
namespace {

TEST(FullDiskOfALeader, RefusesNoWriteThatComesBeforeTheNewsHasSpread) {
  SimCluster cluster(5, 3);
  ASSERT_NO_FATAL_FAILURE(cluster.start());
  cluster.world().run_for(5 * kSecond);
  const unsigned full = cluster.leader_of(0, "{tag}");
  const storage::ShardStore& store = *cluster.node(full).shards()[0].store;
  cluster.node(full).disk().fail_randomly(FileOperation::allocate, ENOSPC, 1);
  const unsigned other = (full + 1) % 3;
  SimClient filler(cluster, other);
  const auto is_full = [&] { return !store.write_refusal().empty(); };
  for (int i = 0; !is_full(); ++i) {
    ASSERT_LT(i, 1000) << "the journal never needs another segment";
    filler.send({{"SET", "{tag}first", std::string(500, 'v')}});
    cluster.world().run_until([&] { return is_full() || filler.has_all_replies(); },
                              cluster.world().now_us() + kPatienceUs);
  }
  ASSERT_EQ(cluster.leader_of(full, "{tag}"), full);
  EXPECT_EQ(cluster.run(other, {"SET", "{tag}second", "v"}), redis::kOk);
  for (const std::string& reply : filler.replies()) EXPECT_EQ(reply, redis::kOk);
}

TEST(FullDiskOfALeader, LeavesAWriteThatItHasNoRoomForToItsSuccessor) {
  SimCluster cluster(5, 3);
  ASSERT_NO_FATAL_FAILURE(cluster.start());
  cluster.world().run_for(5 * kSecond);
  const unsigned full = cluster.leader_of(0, "key"), other = (full + 1) % 3;
  cluster.node(full).disk().fail_randomly(FileOperation::allocate, ENOSPC, 1);
  EXPECT_EQ(cluster.run(other, {"APPEND", "key", std::string(100'000, 'v')}),
            redis::integer(100'000));
}

}  // namespace
}  // namespace quorate::sim
