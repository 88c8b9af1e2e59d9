#include "quorate/engine/key_counts.h"

#include "quorate/engine/own_key.h"
#include "quorate/storage/store/consensus/election_store.h"
#include "quorate/storage/store/consensus/intent_kinds.h"
#include "quorate/storage/value/stored_object.h"

namespace quorate::redis {
namespace {

uint64_t count_own_keys(const storage::ShardStore& store, uint16_t db,
                        const object::SlotSet* slots) {
  const auto counts = [&](const object::Key& own) {
    return own.db == db && store.shape().owns(own.slot) &&
           (slots == nullptr || slots->contains(own.slot)) && storage::is_visible(store.find(own));
  };
  const uint64_t seed = store.shape().hash_seed;
  uint64_t own = counts(object::Key::of(kReplicaOffsetKey, db, seed)) ? 1 : 0;
  for (const auto& [id, record] : store.elections().intents().all()) {
    if (storage::role_of(id) != storage::RecordRole::spill_owner) continue;
    const auto owner = storage::Intent::decode(record);
    if (!owner || owner->keys.empty()) continue;
    const auto& [its_db, name] = owner->keys.front();
    if (counts(object::Key::in_slot(id.slot, name, its_db, seed))) ++own;
  }
  return own;
}

}  // namespace

KeyCounts count_keys(const storage::ShardStore& store, uint16_t db, const object::SlotSet* slots) {
  const uint64_t own = count_own_keys(store, db, slots);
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
