#include "quorate/storage/table/eviction.h"

#include <gtest/gtest.h>

namespace quorate::storage {
namespace {

OwnedEntry entry_with(uint32_t access, uint64_t expiry_ms = 0) {
  EntryState state;
  state.expiry_ms = expiry_ms;
  OwnedEntry entry(Entry::make("key", state));
  entry->set_access(access);
  return entry;
}

void report_uses(const EvictionSettings& settings, Entry& entry, uint64_t uses, uint64_t now_ms,
                 runtime::Random& random) {
  entry.set_referenced(true);
  entry.set_reused(true);
  entry.set_access(reported_access(settings, entry.access(), uses, now_ms, random));
}

constexpr uint64_t kNow_ms = 1'800'000'000'000;
constexpr uint64_t kMinute_ms = 60'000;

TEST(Eviction, KnowsRedisPolicies) {
  EXPECT_EQ(eviction_policy_of("allkeys-lfu"), EvictionPolicy::allkeys_lfu);
  EXPECT_EQ(eviction_policy_of("volatile-ttl"), EvictionPolicy::volatile_ttl);
  EXPECT_EQ(eviction_policy_of("ALLKEYS-LFU"), std::nullopt);
  EXPECT_EQ(eviction_policy_of("lru"), std::nullopt);
}

TEST(Eviction, LruPrefersTheLongestUnused) {
  const EvictionSettings lru{EvictionPolicy::allkeys_lru, 5, 10, 1};
  const auto random = runtime::make_seeded_random(1);
  const auto old = entry_with(initial_access(lru, kNow_ms - 10 * kMinute_ms));
  const auto fresh = entry_with(initial_access(lru, kNow_ms));
  EXPECT_GT(eviction_score(lru, take_sample(lru, *old), kNow_ms, *random),
            eviction_score(lru, take_sample(lru, *fresh), kNow_ms, *random));
  // Once the clock was set back by an hour, what was used since stays, as in Redis.
  const uint64_t now_ms = kNow_ms - 60 * kMinute_ms;
  const auto used_since = entry_with(initial_access(lru, now_ms));
  EXPECT_GT(eviction_score(lru, take_sample(lru, *fresh), now_ms, *random),
            eviction_score(lru, take_sample(lru, *used_since), now_ms, *random));
  EXPECT_EQ(idle_s(lru, fresh->access(), kNow_ms - 2000), 0U) << "in the same moment";
}

TEST(Eviction, LruAgesAKeyThatWasNeverUsedAgainTwiceAsFast) {
  const EvictionSettings lru{EvictionPolicy::allkeys_lru, 5, 10, 1};
  const auto random = runtime::make_seeded_random(1);
  const auto score = [&](uint64_t idle_minutes, bool reused) {
    const auto entry = entry_with(initial_access(lru, kNow_ms - idle_minutes * kMinute_ms));
    entry->set_reused(reused);
    return eviction_score(lru, take_sample(lru, *entry), kNow_ms, *random);
  };
  EXPECT_GT(score(10, false), score(19, true));
  EXPECT_LT(score(10, false), score(21, true));
}

TEST(Eviction, LruOrdersUsesWithinOneSecond) {
  const EvictionSettings lru{EvictionPolicy::allkeys_lru, 5, 10, 1};
  const auto random = runtime::make_seeded_random(1);
  const auto earlier = entry_with(0);
  const auto later = entry_with(0);
  report_uses(lru, *earlier, 0, kNow_ms, *random);
  eviction_score(lru, take_sample(lru, *earlier), kNow_ms + 100, *random);
  report_uses(lru, *later, 0, kNow_ms + 200, *random);
  EXPECT_GT(eviction_score(lru, take_sample(lru, *earlier), kNow_ms + 300, *random),
            eviction_score(lru, take_sample(lru, *later), kNow_ms + 300, *random));
}

TEST(Eviction, ReportedUsesMoveAnLfuCounterAsLocalOnesDo) {
  const EvictionSettings lfu{EvictionPolicy::allkeys_lfu, 5, 10, 1};
  const auto random = runtime::make_seeded_random(1);
  uint32_t access = initial_access(lfu, kNow_ms);
  const auto replica = entry_with(access);
  for (int batch = 0; batch < 10; ++batch) {
    uint64_t uses = 0;
    for (int i = 0; i < 1000; ++i) {
      const uint32_t before = access;
      access = next_access(lfu, before, kNow_ms, *random);
      uses += lfu_uses_between(lfu, before, access, kNow_ms);
    }
    report_uses(lfu, *replica, uses, kNow_ms, *random);
    EXPECT_EQ(replica->access(), access);
  }
  EXPECT_GT(lfu_counter(lfu, access, kNow_ms), 30);
  report_uses(lfu, *replica, UINT64_MAX, kNow_ms, *random);
  EXPECT_EQ(lfu_counter(lfu, replica->access(), kNow_ms), 255);
}

TEST(Eviction, TtlPrefersTheSoonestExpiry) {
  const EvictionSettings ttl{EvictionPolicy::volatile_ttl, 5, 10, 1};
  const auto random = runtime::make_seeded_random(1);
  const auto soon = entry_with(0, kNow_ms + 1);
  const auto late = entry_with(0, kNow_ms + kMinute_ms);
  EXPECT_GT(eviction_score(ttl, take_sample(ttl, *soon), kNow_ms, *random),
            eviction_score(ttl, take_sample(ttl, *late), kNow_ms, *random));
}

TEST(Eviction, LfuCountsUsesLogarithmicallyAndForgets) {
  const EvictionSettings lfu{EvictionPolicy::allkeys_lfu, 5, 10, 1};
  const auto random = runtime::make_seeded_random(1);
  uint32_t access = initial_access(lfu, kNow_ms);
  EXPECT_EQ(lfu_counter(lfu, access, kNow_ms), 5);
  for (int i = 0; i < 100; ++i) access = next_access(lfu, access, kNow_ms, *random);
  const uint8_t after_hundred = lfu_counter(lfu, access, kNow_ms);
  EXPECT_GT(after_hundred, 5);
  EXPECT_LT(after_hundred, 30) << "Redis's table says about 10 for factor 10";
  for (int i = 0; i < 10'000; ++i) access = next_access(lfu, access, kNow_ms, *random);
  EXPECT_GT(lfu_counter(lfu, access, kNow_ms), after_hundred);
  const uint8_t now = lfu_counter(lfu, access, kNow_ms);
  EXPECT_EQ(lfu_counter(lfu, access, kNow_ms + 3 * kMinute_ms), now - 3);
  EXPECT_EQ(lfu_counter(lfu, access, kNow_ms + 1000 * kMinute_ms), 0);
  const auto used = entry_with(access);
  const auto unused = entry_with(initial_access(lfu, kNow_ms));
  EXPECT_GT(eviction_score(lfu, take_sample(lfu, *unused), kNow_ms, *random),
            eviction_score(lfu, take_sample(lfu, *used), kNow_ms, *random));
}

TEST(Eviction, AFullLfuCounterStays) {
  const EvictionSettings lfu{EvictionPolicy::volatile_lfu, 5, 0, 0};
  const auto random = runtime::make_seeded_random(1);
  uint32_t access = initial_access(lfu, kNow_ms);
  for (int i = 0; i < 1000; ++i) access = next_access(lfu, access, kNow_ms, *random);
  EXPECT_EQ(lfu_counter(lfu, access, kNow_ms), 255);
}

}  // namespace
}  // namespace quorate::storage
