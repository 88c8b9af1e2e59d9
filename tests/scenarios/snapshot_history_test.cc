// A dump of a cluster is a point-in-time snapshot.
#include "scenarios/snapshot_history.h"

#include <gtest/gtest.h>

#include "simulator/seeds.h"

namespace quorate::sim {
namespace {

TEST(ClusterSnapshot, HasWholeTransactionsAndAPrefixOfEachClientsWrites) {
  const Seeds seeds = Seeds::from_environment(32);
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
    EXPECT_EQ(dump_under_load(seed), "") << "seed " << seed;
  }
}

}  // namespace
}  // namespace quorate::sim
