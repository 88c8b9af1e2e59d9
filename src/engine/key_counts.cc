#include "quorate/engine/key_counts.h"

#include "quorate/engine/own_key.h"
#include "quorate/storage/value/stored_object.h"

namespace quorate::redis {
namespace {

bool counts_own_key(const storage::ShardStore& store, uint16_t db, const object::SlotSet* slots) {
  const object::Key own = object::Key::of(kReplicaOffsetKey, db, store.shape().hash_seed);
  const bool here = store.shape().owns(own.slot) && (slots == nullptr || slots->contains(own.slot));
  return here && storage::is_visible(store.find(own));
}

}  // namespace

KeyCounts count_keys(const storage::ShardStore& store, uint16_t db, const object::SlotSet* slots) {
  const uint64_t own = counts_own_key(store, db, slots) ? 1 : 0;
  if (slots == nullptr) return {store.keys(db) - own, store.core().counters().volatile_keys(db)};
  KeyCounts counts;
  if (store.keys(db) == 0) return counts;
  const auto& shape = store.shape();
  for (const uint16_t slot : object::slots_of_shard(shape.shard, shape.shards)) {
    if (!slots->contains(slot)) continue;
    const storage::SlotCounts& of = store.table().counts(db, slot);
    counts.add({of.live, of.volatile_keys});
  }
  counts.keys -= own;
  return counts;
}

KeyCounts count_and_sample(const storage::ShardStore& store, uint16_t db,
                           const object::SlotSet* slots) {
  constexpr uint64_t kSamples = 64;
  KeyCounts counts = count_keys(store, db, slots);
  const uint64_t now_ms = store.now_ms();
  object::Key key;
  for (uint64_t i = 0; counts.volatile_keys != 0 && i < kSamples; ++i) {
    const storage::Entry* const entry = store.table().sample(db, now_ms + i, &key);
    if (entry == nullptr || entry->expiry_ms() <= now_ms) continue;
    ++counts.sampled_ttls;
    counts.sampled_ttl_ms += entry->expiry_ms() - now_ms;
  }
  return counts;
}

}  // namespace quorate::redis
