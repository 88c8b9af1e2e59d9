// These functions count a shard's keys in one database, or in some of its slots. Keys that have
// expired but are not removed yet are included. Thread: the shard's.
#pragma once

#include <algorithm>
#include <cstdint>

#include "quorate/object/slot_set.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::redis {

struct KeyCounts {
  uint64_t keys = 0, volatile_keys = 0;
  uint64_t sampled_ttls = 0, sampled_ttl_ms = 0;  // the number and the sum of sampled TTLs

  void add(const KeyCounts& other) {
    keys += other.keys;
    volatile_keys += other.volatile_keys;
    sampled_ttls += other.sampled_ttls;
    sampled_ttl_ms += other.sampled_ttl_ms;
  }
  uint64_t average_ttl_ms() const { return sampled_ttl_ms / std::max<uint64_t>(sampled_ttls, 1); }
};

// If `slots` is null, all slots are counted in constant time. Otherwise it iterates over the slots.
KeyCounts count_keys(const storage::ShardStore& store, uint16_t db, const object::SlotSet* slots);
// Also samples the TTLs of some keys in memory.
KeyCounts count_and_sample(const storage::ShardStore& store, uint16_t db,
                           const object::SlotSet* slots);

}  // namespace quorate::redis
