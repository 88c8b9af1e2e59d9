// How empty nodes agree on the cluster key.
#include <algorithm>
#include <gtest/gtest.h>
#include <utility>
#include <vector>

#include "server/control_cluster.h"

namespace quorate::server {
namespace {

class ClusterKeyTest : public ClusterControlTest {};
INSTANTIATE_TEST_SUITE_P(Seeds, ClusterKeyTest, ControlCluster::seeds());
// With these seeds, the rumor of the winning key misses a member.
INSTANTIATE_TEST_SUITE_P(LostRumor, ClusterKeyTest, testing::Values(453, 462, 485));

// A member that got data under another key than the others would have to leave the cluster.
TEST_P(ClusterKeyTest, EmptyNodesHaveOneKeyAsSoonAsTheyKnowEachOther) {
  runtime::Random& random = cluster_.world.random();
  std::vector<unsigned> others{1, 2, 3, 4};
  start({1, 2, 3, 4, 5});
  while (!others.empty()) {
    std::swap(others[random.below(others.size())], others.back());
    cluster_.meet(5, others.back());
    others.pop_back();
    cluster_.world.run_for(random.below(500));
  }
  const auto knows_all = [this](unsigned node) {
    return cluster_.view(node).members().size() == 5;
  };
  const auto nodes = {1U, 2U, 3U, 4U, 5U};
  ASSERT_TRUE(cluster_.world.run_until([&] { return std::ranges::all_of(nodes, knows_all); },
                                       cluster_.world.now_us() + 30 * kSecond));
  cluster_.world.run_for(kSecond / 20);
  for (const unsigned node : nodes) {
    EXPECT_EQ(cluster_.node(node).host.cluster_key, cluster_.node(5).host.cluster_key) << node;
  }
}

}  // namespace
}  // namespace quorate::server
