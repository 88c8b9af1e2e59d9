// These functions implement the eviction policies, which decide which key a cache drops first.
//
// The meaning of Entry::access depends on the current policy. Under LFU it is 16 bits of minutes
// and an 8-bit logarithmic counter that decays over time, as in Redis 4.0. Under an adaptive policy
// it is a 3-bit logarithmic use count and 21 bits of seconds. Otherwise it is the time of the last
// access in seconds. Thread: the shard's. Source: Redis 7.2 evict.c, redis.conf "maxmemory-policy".
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "quorate/object/key.h"
#include "quorate/runtime/random.h"
#include "quorate/storage/value/entry.h"

namespace quorate::storage {

enum class EvictionPolicy : uint8_t {
  noeviction,
  allkeys_lru,
  allkeys_lfu,
  allkeys_random,
  allkeys_adaptive,
  volatile_lru,
  volatile_lfu,
  volatile_random,
  volatile_ttl,
  volatile_adaptive,
};

std::optional<EvictionPolicy> eviction_policy_of(std::string_view redis_name);
std::string_view name_of(EvictionPolicy policy);

struct EvictionSettings {
  EvictionPolicy policy = EvictionPolicy::noeviction;
  unsigned samples = 5;
  unsigned lfu_log_factor = 10;
  unsigned lfu_decay_minutes = 1;

  bool uses_lru() const {
    return policy == EvictionPolicy::allkeys_lru || policy == EvictionPolicy::volatile_lru;
  }
  bool uses_lfu() const {
    return policy == EvictionPolicy::allkeys_lfu || policy == EvictionPolicy::volatile_lfu;
  }
  bool is_adaptive() const {
    return policy == EvictionPolicy::allkeys_adaptive ||
           policy == EvictionPolicy::volatile_adaptive;
  }
  bool volatile_only() const { return policy >= EvictionPolicy::volatile_lru; }
  bool operator==(const EvictionSettings&) const = default;
};

// Is notified whenever a command on this node uses a key, with Entry::access before and after.
class UseObserver {
 public:
  virtual ~UseObserver() = default;
  virtual void used(const object::Key& key, uint32_t access_before, uint32_t access_after) = 0;
};

// What the policies know about a candidate for eviction, which may be in memory or on disk.
struct EvictionSample {
  uint32_t access = 0;
  bool reused = false, referenced = false;  // as in Entry
  uint64_t expiry_ms = 0;
};

// What a node knows about the use of a key, in a form that does not depend on the node's clock.
struct KeyUse {
  uint32_t count = 0;  // the LFU counter, the adaptive use count or, under LRU, 1 if it was reused
  uint32_t idle_s = 0;

  // Whether this includes a use that `other` lacks.
  bool is_hotter_than(const KeyUse& other) const {
    return count > other.count || (count != 0 && idle_s < other.idle_s);
  }
};

inline constexpr unsigned kUseCountBits = 3, kAdaptiveTimeBits = 21;
// The use count in Entry::access under an adaptive policy.
constexpr unsigned use_count(uint32_t access) { return access >> kAdaptiveTimeBits; }
constexpr uint32_t access_with_count(unsigned count) { return count << kAdaptiveTimeBits; }

// Returns Entry::access for a new key.
uint32_t initial_access(const EvictionSettings& settings, uint64_t now_ms);
// Returns the new Entry::access for a key that is accessed now.
uint32_t next_access(const EvictionSettings& settings, uint32_t access, uint64_t now_ms,
                     runtime::Random& random);
// Estimates how many accesses one call of next_access() represents under LFU: 0 if the counter did
// not grow, and otherwise the average number that an increment takes.
uint64_t lfu_uses_between(const EvictionSettings& settings, uint32_t before, uint32_t after,
                          uint64_t now_ms);
// Returns the new Entry::access after accesses on another node. `uses` is a sum of
// lfu_uses_between() results.
uint32_t reported_access(const EvictionSettings& settings, uint32_t access, uint64_t uses,
                         uint64_t now_ms, runtime::Random& random);
// Under LRU this clears Entry::referenced, so that the next sample of the entry shows whether it
// was used in between.
EvictionSample take_sample(const EvictionSettings& settings, Entry& entry);
// Keys with higher scores are evicted first. REQUIRES: the policy is not adaptive (hit_density.h).
uint64_t eviction_score(const EvictionSettings& settings, const EvictionSample& sample,
                        uint64_t now_ms, runtime::Random& random);
// Returns the seconds since the last access, for OBJECT IDLETIME. As in Redis, the value wraps
// around after 194 days. Under an adaptive policy it does so after 24 days.
uint32_t idle_s(const EvictionSettings& settings, uint32_t access, uint64_t now_ms);
// Returns Entry::access for a key that has been idle for that long, but for no more than half of
// the time at which idle_s() wraps around. REQUIRES: the policy is not LFU.
uint32_t access_after_idling(const EvictionSettings& settings, uint64_t seconds, uint64_t now_ms);
// These convert between Entry::access and KeyUse. The random and TTL policies know of no use.
KeyUse key_use(const EvictionSettings& settings, uint32_t access, bool reused, uint64_t now_ms);
uint32_t access_after(const EvictionSettings& settings, const KeyUse& use, uint64_t now_ms);
// The LFU counter with its decay applied, as OBJECT FREQ shows it.
uint8_t lfu_counter(const EvictionSettings& settings, uint32_t access, uint64_t now_ms);

}  // namespace quorate::storage
