// A coordinator whose disk fills up: others take over, and no client is told of the disk.
#include <cerrno>
#include <gtest/gtest.h>

#include "redis/reply_text.h"
#include "sim/sim_cluster.h"

namespace quorate::sim {
namespace {

TEST(FullDiskOfACoordinator, RefusesNoWriteThatComesBeforeTheNewsHasSpread) {
  SimCluster cluster(5, 3);
  ASSERT_NO_FATAL_FAILURE(cluster.start());
  cluster.world().run_for(5 * kSecond);
  const unsigned full = cluster.coordinator_of(0, "{tag}");
  const storage::ShardStore& store = *cluster.node(full).shards()[0].store;
  cluster.node(full).disk().fail_randomly(FileOperation::write, ENOSPC, 1);
  const auto under_way = cluster.connect(full);
  SimNode::send(*under_way, redis::encode_request({"SET", "{tag}first", "v"}));
  ASSERT_TRUE(cluster.world().run_until([&] { return !store.write_refusal().empty(); },
                                        cluster.world().now_us() + kSecond));
  ASSERT_EQ(cluster.coordinator_of(full, "{tag}"), full);
  EXPECT_EQ(cluster.run((full + 1) % 3, {"SET", "{tag}second", "v"}), redis::kOk);
}

}  // namespace
}  // namespace quorate::sim
