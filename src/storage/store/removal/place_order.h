// PlaceOrder is the circular order in which the hands of demotion and eviction visit a shard's
// *places*, which are the pairs of a slot and a database in use. Thread: the shard's.
#pragma once

#include <algorithm>
#include <cstdint>
#include <vector>

#include "quorate/storage/lmdb/row_store.h"
#include "quorate/storage/store/removal/key_pools.h"
#include "quorate/storage/store/store_core.h"

namespace quorate::storage {

class PlaceOrder {
 public:
  // The order has the databases that are in use now, and always database 0. With a pool, it has
  // only the other databases of that pool.
  explicit PlaceOrder(const StoreCore& core, const KeyPool* pool = nullptr) : shape_(core.shape()) {
    for (unsigned number = 1; number < shape_.databases; ++number) {
      const auto db = static_cast<uint16_t>(number);
      if (core.table().has_database(db) && (pool == nullptr || pool->contains(db)))
        databases_.push_back(db);
    }
  }

  static RowKey first(const StoreShape& shape) {
    return {static_cast<uint16_t>(shape.shard), 0, 0};
  }
  unsigned size() const { return shape_.slots() * (1 + static_cast<unsigned>(databases_.size())); }
  // The beginning of the slot's next database or, after the last one, of the next slot.
  RowKey after(const RowKey& place) const {
    const auto next = std::ranges::upper_bound(databases_, place.db);
    if (next != databases_.end()) return {place.slot, *next, 0};
    return next_slot(place);
  }
  // The beginning of the next slot, in database 0.
  RowKey next_slot(const RowKey& place) const {
    const unsigned slot = place.slot + shape_.shards;
    return slot < object::kSlots ? RowKey{static_cast<uint16_t>(slot), 0, 0} : first(shape_);
  }

 private:
  const StoreShape& shape_;
  std::vector<uint16_t> databases_;
};

}  // namespace quorate::storage
