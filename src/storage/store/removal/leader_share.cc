#include "storage/store/removal/leader_share.h"

namespace quorate::storage {
namespace {

// An update visits every slot. It is due after a number of changes, within these two intervals.
constexpr uint64_t kShareUpdateMinUs = 100'000, kShareUpdateMaxUs = 1'000'000;
constexpr uint64_t kEntriesPerShareChange = 16;

}  // namespace

double LeaderShare::key_fraction() {
  if (!store_.core().keeps_tombstones()) return 1;
  const uint64_t now_us = store_.core().loop().clock().monotonic_us();
  const uint64_t changes = store_.log().changes() - changes_;
  const bool few = changes * kEntriesPerShareChange < store_.table().size();
  if (changes != 0 && now_us >= updated_us_ + (few ? kShareUpdateMaxUs : kShareUpdateMinUs)) {
    changes_ = store_.log().changes();
    updated_us_ = now_us;
    key_fraction_ = count();
  }
  return key_fraction_;
}

double LeaderShare::count() const {
  const StoreShape& shape = store_.shape();
  uint64_t keys = 0, own_keys = 0;
  const auto add = [&](uint16_t slot, uint64_t live) {
    keys += live;
    if (live != 0 && store_.removals().may_evict(slot)) own_keys += live;
  };
  for (unsigned number = 0; number < shape.databases; ++number) {
    const auto db = static_cast<uint16_t>(number);
    if (store_.keys(db) == 0 || !pool_.contains(db)) continue;
    if (db != 0) {
      add(object::key_slot({}, db), store_.keys(db));
      continue;
    }
    for (const uint16_t slot : object::slots_of_shard(shape.shard, shape.shards))
      add(slot, store_.table().counts(db, slot).live);
  }
  return keys == 0 ? 1 : static_cast<double>(own_keys) / static_cast<double>(keys);
}

}  // namespace quorate::storage
