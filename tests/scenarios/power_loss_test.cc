// Seeded histories of power losses, killed processes and failing disks.
#include <gtest/gtest.h>
#include <spdlog/spdlog.h>

#include "scenarios/power_loss_history.h"
#include "simulator/seeds.h"

namespace quorate::sim {
namespace {

constexpr uint64_t kPowerLossSeeds = 400;

TEST(PowerLoss, LosesNothingThatWasPromised) {
  const auto [first, count] = Seeds::from_environment(kPowerLossSeeds);
  if (count > 1) spdlog::set_level(spdlog::level::off);
  PowerLossHistory::Totals all;
  unsigned failures = 0;
  for (uint64_t seed = first; seed < first + count && failures < 10; ++seed) {
    PowerLossHistory history(seed);
    const std::string violation = history.run();
    if (!violation.empty()) {
      ++failures;
      ADD_FAILURE() << violation << "\nreplay: QUORATE_SEED=" << seed;
    }
    const PowerLossHistory::Totals& totals = history.totals();
    all.lives += totals.lives;
    all.operations += totals.operations;
    all.replies += totals.replies;
    all.refusals += totals.refusals;
    all.changes += totals.changes;
    all.changes_lost += totals.changes_lost;
    all.checkpoints += totals.checkpoints;
    all.demoted += totals.demoted;
    all.loaded += totals.loaded;
  }
  spdlog::set_level(spdlog::level::info);
  std::printf(
      "%llu lives, %llu commands, %llu replies (%llu errors), %llu changes (%llu lost), "
      "%llu checkpoints, %llu demotions, %llu loads\n",
      static_cast<unsigned long long>(all.lives), static_cast<unsigned long long>(all.operations),
      static_cast<unsigned long long>(all.replies), static_cast<unsigned long long>(all.refusals),
      static_cast<unsigned long long>(all.changes),
      static_cast<unsigned long long>(all.changes_lost),
      static_cast<unsigned long long>(all.checkpoints),
      static_cast<unsigned long long>(all.demoted), static_cast<unsigned long long>(all.loaded));
  // The histories must meet what they are about.
  if (count >= kPowerLossSeeds / Seeds::share()) {
    EXPECT_GT(all.changes_lost, 0U);
    EXPECT_GT(all.checkpoints, all.lives);
    EXPECT_GT(all.demoted, 0U);
    EXPECT_GT(all.loaded, 0U);
  }
}

// On a full disk one shard cannot journal the `done` marker of a transaction, while the others
// checkpoint and remove the journal segments that have theirs.
TEST(PowerLoss, KeepsATransactionWhoseMarkerOneShardCannotJournal) {
  EXPECT_EQ(PowerLossHistory(1130).run(), "");
}

// The same happens if that shard has written its marker, and the power cut comes before the sync.
TEST(PowerLoss, KeepsATransactionWhoseMarkerOneShardHasNotSynced) {
  EXPECT_EQ(PowerLossHistory(880172).run(), "");
}

}  // namespace
}  // namespace quorate::sim
