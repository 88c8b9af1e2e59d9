// The structures from which a cache chooses its victims, and its division of the disk.
#include <gtest/gtest.h>

#include "quorate/runtime/random.h"
#include "quorate/storage/store/checkpoints/disk_budget.h"

#include "storage/table/ghost_list.h"
#include "storage/table/hit_density.h"
#include "storage/table/lossy_map.h"

namespace quorate::storage {
namespace {

TEST(HitDensity, PrefersRecentKeysUntilItHasEvidence) {
  HitDensity density(0);
  EXPECT_GT(density.sample(0, 0, Census::yes), density.sample(7, 5, Census::yes));
  EXPECT_GT(density.sample(0, 5, Census::yes),
            density.sample(0, access_with_count(1) - 1, Census::yes));
  EXPECT_GT(density.sample(0, access_with_count(1) - 1, Census::yes), 0);
}

TEST(HitDensity, ValuesAKeyByTheHitsThatItWillGetWhenItIsOlder) {
  HitDensity density(0);
  // Keys with the count 2 are read every minute, and those with the count 0 never.
  for (uint64_t i = 1; i <= 1000; ++i) {
    for (const uint32_t idle_s : {1U, 20U, 60U}) {
      density.sample(0, idle_s, Census::yes);
      density.sample(2, idle_s, Census::yes);
    }
    density.note_hit(2, 60);
    density.note_eviction(1000, i * 100'000);
  }
  EXPECT_GT(density.sample(2, 20, Census::yes), 10 * density.sample(0, 1, Census::yes));
}

TEST(AdaptiveAccess, KeepsTheIdleTimeBesideALogarithmicCount) {
  const EvictionSettings adaptive{EvictionPolicy::allkeys_adaptive};
  const auto random = runtime::make_seeded_random(1);
  constexpr uint64_t kNowMs = 1'800'000'000'000;
  uint32_t access = initial_access(adaptive, kNowMs);
  EXPECT_EQ(use_count(access), 0U);
  for (int i = 0; i < 3; ++i) access = next_access(adaptive, access, kNowMs, *random);
  EXPECT_EQ(use_count(access), 3U);
  for (int i = 0; i < 1000; ++i) access = next_access(adaptive, access, kNowMs, *random);
  EXPECT_EQ(use_count(access), 7U);
  EXPECT_EQ(idle_s(adaptive, access, kNowMs + 90'000), 90U);
  EXPECT_EQ(idle_s(adaptive, access_after_idling(adaptive, 1000, kNowMs), kNowMs), 1000U);
}

TEST(LossyMap, RemembersMostKeysAndMistakesFew) {
  LossyMap<uint16_t, 3> map;
  map.put(1, 1);
  EXPECT_EQ(map.find(1), std::nullopt);
  map.resize(4096);
  const auto random = runtime::make_seeded_random(1);
  std::vector<uint64_t> hashes(1000);
  for (uint64_t& hash : hashes) {
    hash = random->next();
    map.put(hash, hash % 8);
  }
  int mistaken = 0, found = 0;
  for (int i = 0; i < 10'000; ++i) mistaken += map.find(random->next()) ? 1 : 0;
  map.resize(5000);
  for (const uint64_t hash : hashes) found += map.take(hash) == hash % 8 ? 1 : 0;
  EXPECT_GT(found, 850);
  EXPECT_LT(mistaken, 5);
  EXPECT_EQ(map.find(hashes.back()), std::nullopt);
}

TEST(GhostList, EstimatesHowManyKeysFitIntoASecondCache) {
  const auto random = runtime::make_seeded_random(1);
  GhostList ghosts;
  std::vector<uint64_t> hashes(400'000);
  for (uint64_t& hash : hashes) {
    hash = random->next();
    ghosts.add(hash, 100, 10'000'000);
  }
  uint64_t old = 0, recent = 0;
  for (size_t i = 0; i < hashes.size(); ++i) (i < 280'000 ? old : recent) += ghosts.take(hashes[i]);
  EXPECT_EQ(old, 0U);
  EXPECT_NEAR(static_cast<double>(recent), 100'000, 1000);
}

TEST(DiskBudget, FollowsTheSmallerOfTheLimitAndTheFileSystem) {
  constexpr uint64_t kMiB = 1 << 20;
  StoreSettings cache;
  cache.disk_bytes_max = 1000 * kMiB;
  cache.eviction.policy = EvictionPolicy::allkeys_lru;
  const auto budget_at = [&](uint64_t used, uint64_t free) {
    return DiskBudget(cache, 2, {0, used * kMiB, used * kMiB, free * kMiB}, 0);
  };
  EXPECT_EQ(budget_at(800, 9000).eviction_ratio(), 0);
  EXPECT_NEAR(budget_at(855, 9000).eviction_ratio(), 1, 0.01);
  EXPECT_EQ(budget_at(855, 9000).excess_bytes(), 0U);
  EXPECT_EQ(budget_at(950, 9000).excess_bytes(), 50 * kMiB);
  EXPECT_EQ(budget_at(900, 9000).journal_bytes(), 50 * kMiB);
  EXPECT_GT(budget_at(190, 10).excess_bytes(), 0U);
  EXPECT_LT(budget_at(0, 200).segment_bytes(), 2 * kMiB);

  cache.eviction.policy = EvictionPolicy::noeviction;
  EXPECT_GT(budget_at(900, 9000).journal_bytes(), 800 * kMiB) << "max-disk limits only its rows";
}

}  // namespace
}  // namespace quorate::storage
