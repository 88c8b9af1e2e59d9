#include "quorate/storage/table/eviction.h"

#include <algorithm>
#include <array>
#include <utility>

namespace quorate::storage {
namespace {

constexpr uint8_t kLfuInitial = 5;
constexpr unsigned kCounterBits = 8;
constexpr uint32_t kClockStepS = 60;
constexpr uint32_t kUseCountMax = (1u << kUseCountBits) - 1;

constexpr std::array<std::pair<std::string_view, EvictionPolicy>, 10> kPolicyNames{{
    {"noeviction", EvictionPolicy::noeviction},
    {"allkeys-lru", EvictionPolicy::allkeys_lru},
    {"allkeys-lfu", EvictionPolicy::allkeys_lfu},
    {"allkeys-random", EvictionPolicy::allkeys_random},
    {"allkeys-adaptive", EvictionPolicy::allkeys_adaptive},
    {"volatile-adaptive", EvictionPolicy::volatile_adaptive},
    {"volatile-lru", EvictionPolicy::volatile_lru},
    {"volatile-lfu", EvictionPolicy::volatile_lfu},
    {"volatile-random", EvictionPolicy::volatile_random},
    {"volatile-ttl", EvictionPolicy::volatile_ttl},
}};

uint32_t minutes(uint64_t now_ms) { return static_cast<uint32_t>(now_ms / 60'000) & 0xffffu; }

// How many uses it takes on average to increment the counter.
uint64_t lfu_uses_per_step(const EvictionSettings& settings, uint32_t counter) {
  const uint64_t above = counter > kLfuInitial ? counter - kLfuInitial : 0;
  return above * settings.lfu_log_factor + 1;
}

// A key that was never used after its creation ages twice as fast: most such keys of a cache are
// never read. The reference bit orders keys that were used in the same second, which matters when
// the whole cache turns over in a few.
uint64_t lru_score(const EvictionSettings& settings, const EvictionSample& sample,
                   uint64_t now_ms) {
  const uint64_t idle = idle_s(settings, sample.access, now_ms);
  const uint64_t age = sample.reused ? idle : 2 * idle + 1;
  return 2 * age + (sample.referenced ? 0 : 1);
}

uint32_t time_mask(const EvictionSettings& settings) {
  return settings.is_adaptive() ? access_with_count(1) - 1 : Entry::kAccessMax;
}

// The counts stand for about 1, 2, 3, 4, 6, 10, 18 and 34 uses.
unsigned next_use_count(unsigned count, runtime::Random& random) {
  constexpr unsigned kExactCounts = 3;
  if (count < kExactCounts) return count + 1;
  if (count == kUseCountMax) return count;
  return random.below(uint64_t{2} << (count - kExactCounts)) == 0 ? count + 1 : count;
}

}  // namespace

std::optional<EvictionPolicy> eviction_policy_of(std::string_view redis_name) {
  for (const auto& [name, policy] : kPolicyNames) {
    if (name == redis_name) return policy;
  }
  return std::nullopt;
}

std::string_view name_of(EvictionPolicy policy) {
  return std::ranges::find(kPolicyNames, policy, [](const auto& of) { return of.second; })->first;
}

uint8_t lfu_counter(const EvictionSettings& settings, uint32_t access, uint64_t now_ms) {
  const uint32_t counter = access & 0xffu;
  if (settings.lfu_decay_minutes == 0) return static_cast<uint8_t>(counter);
  const uint32_t elapsed = (minutes(now_ms) - (access >> kCounterBits)) & 0xffffu;
  const uint32_t periods = elapsed / settings.lfu_decay_minutes;
  return static_cast<uint8_t>(counter - std::min(counter, periods));
}

uint32_t idle_s(const EvictionSettings& settings, uint32_t access, uint64_t now_ms) {
  const uint32_t idle = (static_cast<uint32_t>(now_ms / 1000) - access) & time_mask(settings);
  // An access time in the future means that the clock was set back. A small step back counts as no
  // idle time, and a larger one makes the key look very old.
  return idle > time_mask(settings) - kClockStepS ? 0 : idle;
}

uint32_t access_after_idling(const EvictionSettings& settings, uint64_t seconds, uint64_t now_ms) {
  const uint64_t idle = std::min<uint64_t>(seconds, time_mask(settings) / 2);
  return static_cast<uint32_t>(now_ms / 1000 - idle) & time_mask(settings);
}

uint32_t initial_access(const EvictionSettings& settings, uint64_t now_ms) {
  if (settings.uses_lfu()) return minutes(now_ms) << kCounterBits | kLfuInitial;
  return access_after_idling(settings, 0, now_ms);
}

uint32_t next_access(const EvictionSettings& settings, uint32_t access, uint64_t now_ms,
                     runtime::Random& random) {
  if (settings.is_adaptive()) {
    return access_with_count(next_use_count(use_count(access), random)) |
           initial_access(settings, now_ms);
  }
  if (!settings.uses_lfu()) return initial_access(settings, now_ms);
  uint32_t counter = lfu_counter(settings, access, now_ms);
  if (counter < UINT8_MAX && random.below(lfu_uses_per_step(settings, counter)) == 0) ++counter;
  return minutes(now_ms) << kCounterBits | counter;
}

uint64_t lfu_uses_between(const EvictionSettings& settings, uint32_t before, uint32_t after,
                          uint64_t now_ms) {
  const uint8_t counter = lfu_counter(settings, before, now_ms);
  return lfu_counter(settings, after, now_ms) > counter ? lfu_uses_per_step(settings, counter) : 0;
}

uint32_t reported_access(const EvictionSettings& settings, uint32_t access, uint64_t uses,
                         uint64_t now_ms, runtime::Random& random) {
  if (!settings.uses_lfu()) return next_access(settings, access, now_ms, random);
  uint32_t counter = lfu_counter(settings, access, now_ms);
  while (uses != 0 && counter < UINT8_MAX) {
    const uint64_t step = lfu_uses_per_step(settings, counter);
    if (random.below(step) < uses) ++counter;
    uses -= std::min(uses, step);
  }
  return minutes(now_ms) << kCounterBits | counter;
}

KeyUse key_use(const EvictionSettings& settings, uint32_t access, bool reused, uint64_t now_ms) {
  if (settings.uses_lfu()) return {lfu_counter(settings, access, now_ms), 0};
  if (settings.is_adaptive()) return {use_count(access), idle_s(settings, access, now_ms)};
  if (settings.uses_lru()) return {reused ? 1U : 0U, idle_s(settings, access, now_ms)};
  return {};
}

uint32_t access_after(const EvictionSettings& settings, const KeyUse& use, uint64_t now_ms) {
  if (settings.uses_lfu())
    return minutes(now_ms) << kCounterBits | std::min<uint32_t>(use.count, UINT8_MAX);
  const unsigned count = settings.is_adaptive() ? std::min(use.count, kUseCountMax) : 0;
  return access_with_count(count) | access_after_idling(settings, use.idle_s, now_ms);
}

EvictionSample take_sample(const EvictionSettings& settings, Entry& entry) {
  const EvictionSample sample{entry.access(), entry.reused(), entry.referenced(),
                              entry.expiry_ms()};
  if (settings.uses_lru()) entry.set_referenced(false);
  return sample;
}

uint64_t eviction_score(const EvictionSettings& settings, const EvictionSample& sample,
                        uint64_t now_ms, runtime::Random& random) {
  if (settings.uses_lru()) return lru_score(settings, sample, now_ms);
  if (settings.uses_lfu()) return 255u - lfu_counter(settings, sample.access, now_ms);
  if (settings.policy == EvictionPolicy::volatile_ttl) return UINT64_MAX - sample.expiry_ms;
  return random.next() >> 1;
}

}  // namespace quorate::storage
