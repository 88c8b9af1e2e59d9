#include "storage/store/coordinator_share.h"

#include <vector>

namespace quorate::storage {
namespace {

// An update visits every slot. It is due after a number of changes, within these two intervals.
constexpr uint64_t kShareUpdateMinUs = 100'000, kShareUpdateMaxUs = 1'000'000;
constexpr uint64_t kEntriesPerShareChange = 16;

}  // namespace

// A slot that eviction has emptied still counts, or the share would shrink with the keys.
void CoordinatorShare::update(ShardStore& store, uint64_t now_us) {
  const uint64_t changes = store.log().changes() - changes_;
  if (changes == 0 || now_us < updated_us_ + kShareUpdateMinUs) return;
  const bool few = changes * kEntriesPerShareChange < store.table().size();
  if (few && now_us < updated_us_ + kShareUpdateMaxUs) return;
  changes_ = store.log().changes();
  updated_us_ = now_us;
  const StoreShape& shape = store.shape();
  std::vector<uint16_t> databases;
  for (unsigned number = 0; number < shape.databases; ++number) {
    const auto db = static_cast<uint16_t>(number);
    if (store.table().has_database(db)) databases.push_back(db);
  }
  uint64_t slots = 0, own_slots = 0, bytes = 0, own_bytes = 0, keys = 0, own_keys = 0;
  for (const uint16_t slot : object::slots_of_shard(shape.shard, shape.shards)) {
    uint64_t slot_bytes = 0, slot_keys = 0;
    for (const uint16_t db : databases) {
      slot_bytes += store.table().counts(db, slot).entry_bytes;
      slot_keys += store.table().counts(db, slot).live;
    }
    if (slot_bytes == 0 && store.clocks().clock(slot).empty()) continue;
    const bool own = store.removals().may_evict(slot);
    ++slots;
    bytes += slot_bytes;
    keys += slot_keys;
    own_keys += own ? slot_keys : 0;
    own_slots += own ? 1 : 0;
    own_bytes += own ? slot_bytes : 0;
  }
  const uint64_t share = slots == 0 ? 0 : (bytes * own_slots + slots - 1) / slots;
  excess_bytes_ = own_bytes - std::min(own_bytes, share);
  empty_ = own_bytes == 0;
  key_fraction_ = keys == 0 ? 1 : static_cast<double>(own_keys) / static_cast<double>(keys);
}

}  // namespace quorate::storage
