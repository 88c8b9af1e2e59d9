// How many keys a shard has, of a database or of some of its slots, expired but not yet removed
// ones included. Thread: the shard's.
#pragma once

#include <algorithm>
#include <cstdint>

#include "quorate/object/slot_set.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::redis {

struct KeyCounts {
  uint64_t keys = 0, volatile_keys = 0;
  uint64_t sampled_ttls = 0, sampled_ttl_ms = 0;  // how many, and their sum

  void add(const KeyCounts& other) {
    keys += other.keys;
    volatile_keys += other.volatile_keys;
    sampled_ttls += other.sampled_ttls;
    sampled_ttl_ms += other.sampled_ttl_ms;
  }
  uint64_t average_ttl_ms() const { return sampled_ttl_ms / std::max<uint64_t>(sampled_ttls, 1); }
};

// Null: of all slots, which takes no time; else a walk over the slots.
KeyCounts count_keys(const storage::ShardStore& store, uint16_t db, const object::SlotSet* slots);
// The same, with the expiries of some keys in memory.
KeyCounts count_and_sample(const storage::ShardStore& store, uint16_t db,
                           const object::SlotSet* slots);

}  // namespace quorate::redis
