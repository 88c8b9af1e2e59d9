#include "scenarios/restored_member.h"

#include <gtest/gtest.h>

#include "simulator/seeds.h"

namespace quorate::sim {
namespace {

void expect_no_violation(Restored how) {
  const Seeds seeds = Seeds::from_environment(2);
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
    EXPECT_EQ(restore_members(seed, how), "") << "seed " << seed;
  }
}

TEST(RestoredMemberTest, CatchesUpFromACopyTakenAfterAStop) { expect_no_violation(Restored::cold); }
TEST(RestoredMemberTest, CatchesUpFromASnapshot) { expect_no_violation(Restored::hot); }
TEST(RestoredMemberTest, CatchesUpFromASnapshotOlderThanACrash) {
  expect_no_violation(Restored::crashed);
}
TEST(RestoredMemberTest, AllDisksFromDifferentMomentsShowTheNewest) {
  expect_no_violation(Restored::all_disks);
}

}  // namespace
}  // namespace quorate::sim
