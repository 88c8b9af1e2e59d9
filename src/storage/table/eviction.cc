#include "quorate/storage/table/eviction.h"

#include <algorithm>
#include <array>
#include <utility>

namespace quorate::storage {
namespace {

constexpr uint8_t kLfuInitial = 5;
constexpr unsigned kCounterBits = 8;
constexpr uint32_t kClockStepS = 60;

uint32_t minutes(uint64_t now_ms) { return static_cast<uint32_t>(now_ms / 60'000) & 0xffffu; }

// How many uses it takes on average to increment the counter.
uint64_t lfu_uses_per_step(const EvictionSettings& settings, uint32_t counter) {
  const uint64_t above = counter > kLfuInitial ? counter - kLfuInitial : 0;
  return above * settings.lfu_log_factor + 1;
}

// A key that was never used after its creation ages twice as fast: most such keys of a cache are
// never read. The reference bit orders keys that were used in the same second, which matters when
// the whole cache turns over in a few.
uint64_t lru_score(Entry& entry, uint64_t now_ms) {
  const uint64_t idle = idle_s(entry.access(), now_ms);
  const uint64_t age = entry.reused() ? idle : 2 * idle + 1;
  const bool referenced = entry.referenced();
  entry.set_referenced(false);
  return 2 * age + (referenced ? 0 : 1);
}

}  // namespace

std::optional<EvictionPolicy> eviction_policy_of(std::string_view redis_name) {
  static constexpr std::array<std::pair<std::string_view, EvictionPolicy>, 8> kNames{{
      {"noeviction", EvictionPolicy::noeviction},
      {"allkeys-lru", EvictionPolicy::allkeys_lru},
      {"allkeys-lfu", EvictionPolicy::allkeys_lfu},
      {"allkeys-random", EvictionPolicy::allkeys_random},
      {"volatile-lru", EvictionPolicy::volatile_lru},
      {"volatile-lfu", EvictionPolicy::volatile_lfu},
      {"volatile-random", EvictionPolicy::volatile_random},
      {"volatile-ttl", EvictionPolicy::volatile_ttl},
  }};
  for (const auto& [name, policy] : kNames) {
    if (name == redis_name) return policy;
  }
  return std::nullopt;
}

uint8_t lfu_counter(const EvictionSettings& settings, uint32_t access, uint64_t now_ms) {
  const uint32_t counter = access & 0xffu;
  if (settings.lfu_decay_minutes == 0) return static_cast<uint8_t>(counter);
  const uint32_t elapsed = (minutes(now_ms) - (access >> kCounterBits)) & 0xffffu;
  const uint32_t periods = elapsed / settings.lfu_decay_minutes;
  return static_cast<uint8_t>(counter - std::min(counter, periods));
}

uint32_t idle_s(uint32_t access, uint64_t now_ms) {
  const uint32_t idle = (static_cast<uint32_t>(now_ms / 1000) - access) & Entry::kAccessMax;
  // An access time in the future means that the clock was set back. A small step back counts as no
  // idle time, and a larger one makes the key look very old.
  return idle > Entry::kAccessMax - kClockStepS ? 0 : idle;
}

uint32_t initial_access(const EvictionSettings& settings, uint64_t now_ms) {
  if (settings.uses_lfu()) return minutes(now_ms) << kCounterBits | kLfuInitial;
  return static_cast<uint32_t>(now_ms / 1000);
}

uint32_t next_access(const EvictionSettings& settings, uint32_t access, uint64_t now_ms,
                     runtime::Random& random) {
  if (!settings.uses_lfu()) return static_cast<uint32_t>(now_ms / 1000);
  uint32_t counter = lfu_counter(settings, access, now_ms);
  if (counter < UINT8_MAX && random.below(lfu_uses_per_step(settings, counter)) == 0) ++counter;
  return minutes(now_ms) << kCounterBits | counter;
}

uint64_t lfu_uses_between(const EvictionSettings& settings, uint32_t before, uint32_t after,
                          uint64_t now_ms) {
  const uint8_t counter = lfu_counter(settings, before, now_ms);
  return lfu_counter(settings, after, now_ms) > counter ? lfu_uses_per_step(settings, counter) : 0;
}

void add_reported_uses(const EvictionSettings& settings, Entry& entry, uint64_t uses,
                       uint64_t now_ms, runtime::Random& random) {
  entry.set_referenced(true);
  entry.set_reused(true);
  if (!settings.uses_lfu()) return entry.set_access(initial_access(settings, now_ms));
  uint32_t counter = lfu_counter(settings, entry.access(), now_ms);
  while (uses != 0 && counter < UINT8_MAX) {
    const uint64_t step = lfu_uses_per_step(settings, counter);
    if (random.below(step) < uses) ++counter;
    uses -= std::min(uses, step);
  }
  entry.set_access(minutes(now_ms) << kCounterBits | counter);
}

uint64_t eviction_score(const EvictionSettings& settings, Entry& entry, uint64_t now_ms,
                        runtime::Random& random) {
  switch (settings.policy) {
    case EvictionPolicy::allkeys_lru:
    case EvictionPolicy::volatile_lru:
      return lru_score(entry, now_ms);
    case EvictionPolicy::allkeys_lfu:
    case EvictionPolicy::volatile_lfu:
      return 255u - lfu_counter(settings, entry.access(), now_ms);
    case EvictionPolicy::volatile_ttl:
      return UINT64_MAX - entry.expiry_ms();
    case EvictionPolicy::allkeys_random:
    case EvictionPolicy::volatile_random:
    case EvictionPolicy::noeviction:
      break;
  }
  return random.next() >> 1;
}

}  // namespace quorate::storage
