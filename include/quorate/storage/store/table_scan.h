// TableScan visits all entries that a shard has in memory, a few in each turn. It sees each key
// that exists throughout the scan. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <utility>

#include "quorate/storage/lmdb/row_store.h"
#include "quorate/storage/store/store_core.h"

namespace quorate::storage {

// Returns the beginning of the slot's next database or, after the last one, of the shard's next
// slot. That may be beyond the last slot.
inline RowKey next_place(const RowKey& at, const StoreShape& shape) {
  if (at.db + 1U < shape.databases) return {at.slot, static_cast<uint16_t>(at.db + 1), 0};
  return {static_cast<uint16_t>(at.slot + shape.shards), 0, 0};
}

class TableScan {
 public:
  explicit TableScan(const StoreCore& core)
      : core_(core), at_{static_cast<uint16_t>(core.shape().shard), 0, 0} {}

  // Calls visit(const RowKey&, Entry*) for the next entries, and returns whether any are left.
  // `visit` may replace its entry, but must not add or remove any.
  template <class Visit>
  bool advance(Visit visit) {
    for (size_t steps = 0; at_.slot < object::kSlots; ++steps) {
      const auto step = [&](uint64_t hash, Entry* entry) {
        if (hash != std::exchange(at_.hash, hash) && steps >= kStepsPerTurn) return false;
        ++steps;
        visit(std::as_const(at_), entry);
        return true;
      };
      if (!core_.table().visit_slot(at_.db, at_.slot, at_.hash, step)) return true;
      at_ = next_place(at_, core_.shape());
    }
    return false;
  }

 private:
  static constexpr size_t kStepsPerTurn = 1024;

  const StoreCore& core_;
  RowKey at_;
};

}  // namespace quorate::storage
