#include "scenarios/pull_history.h"

#include <gtest/gtest.h>
#include <string>

#include "quorate/runtime/mutants.h"

#include "simulator/seeds.h"

namespace quorate::sim {
namespace {

TEST(PullHistoryTest, ReplicasEndWithTheVersionsOfAllChanges) {
  const Seeds seeds = Seeds::from_environment(4);
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
    EXPECT_EQ(pull_at_random(seed), "") << "seed " << seed;
  }
}

TEST(PullHistoryTest, ReplicasThatPullRangesEndWithTheVersionsOfAllChanges) {
  const Seeds seeds = Seeds::from_environment(4);
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
    EXPECT_EQ(pull_ranges_at_random(seed), "") << "seed " << seed;
  }
}

TEST(PullHistoryTest, ARangeThatChangesAfterItWasComparedIsComparedAgain) {
  EXPECT_EQ(add_field_during_transfer(1), "");
}
TEST(PullHistoryTest, ARemovalThatOvertookItsFieldIsTransferred) {
  EXPECT_EQ(remove_field_before_transfer(1), "");
}
TEST(PullHistoryTest, RangesAfterTheSavedClockAreReplayed) {
  EXPECT_EQ(crash_after_transfer(1), "");
}
TEST(PullHistoryTest, RangesBeforeTheSavedClockAreNotReplayed) {
  EXPECT_EQ(crash_after_saved_transfer(1), "");
}
TEST(PullHistoryTest, AKeyThatChangesAfterItWasFoundEqualIsFetched) {
  EXPECT_EQ(add_field_during_pull(1), "");
}
TEST(PullHistoryTest, ARemovalThatOvertookItsFieldIsFetched) {
  EXPECT_EQ(remove_field_before_it_arrives(1), "");
}
TEST(PullHistoryTest, AResetThatNoClientSeesIsFetched) { EXPECT_EQ(miss_reset_of_field(1), ""); }

#ifdef QUORATE_MUTANTS

class PullMutants : public testing::Test {
 protected:
  void TearDown() override { runtime::selected_mutant = runtime::Mutant::none; }
};

TEST_F(PullMutants, IgnoredLateChangesAreCaught) {
  runtime::selected_mutant = runtime::Mutant::late_changes_ignored;
  EXPECT_NE(add_field_during_pull(1).find("instead of"), std::string::npos);
}
TEST_F(PullMutants, DigestsOfASlotThatHasSeenAheadAreCaught) {
  runtime::selected_mutant = runtime::Mutant::digests_despite_ahead;
  EXPECT_NE(remove_field_before_it_arrives(1).find("instead of"), std::string::npos);
}
TEST_F(PullMutants, APassThatIsNotRepeatedIsCaught) {
  runtime::selected_mutant = runtime::Mutant::changed_ranges_not_resent;
  EXPECT_NE(add_field_during_transfer(1).find("instead of"), std::string::npos);
}
TEST_F(PullMutants, AContextThatIsNotRememberedIsCaught) {
  runtime::selected_mutant = runtime::Mutant::ranges_not_remembered;
  EXPECT_NE(remove_field_before_transfer(1).find("instead of"), std::string::npos);
}
TEST_F(PullMutants, AReplayOfOldRangesIsCaught) {
  runtime::selected_mutant = runtime::Mutant::old_ranges_replayed;
  EXPECT_NE(crash_after_saved_transfer(1).find("instead of"), std::string::npos);
}
TEST_F(PullMutants, AReplayThatTrustsTheSavedContextIsCaught) {
  runtime::selected_mutant = runtime::Mutant::ranges_replayed_as_new;
  EXPECT_NE(crash_after_transfer(1).find("instead of"), std::string::npos);
}

#endif

}  // namespace
}  // namespace quorate::sim
