// TableScan visits all entries that a shard has in memory, a few in each turn. It sees each key
// that exists throughout the scan. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <utility>

#include "quorate/storage/lmdb/row_store.h"
#include "quorate/storage/store/store_core.h"

namespace quorate::storage {

class TableScan {
 public:
  explicit TableScan(const StoreCore& core)
      : core_(core), at_{static_cast<uint16_t>(core.shape().shard), 0, 0} {}

  // Calls visit(const RowKey&, Entry*) for the next entries, and returns whether any are left.
  // `visit` may replace its entry, but must not add or remove any.
  template <class Visit>
  bool advance(Visit visit) {
    const StoreShape& shape = core_.shape();
    for (size_t steps = 0; at_.slot < object::kSlots; ++steps) {
      const auto step = [&](uint64_t hash, Entry* entry) {
        if (hash != std::exchange(at_.hash, hash) && steps >= kStepsPerTurn) return false;
        ++steps;
        visit(std::as_const(at_), entry);
        return true;
      };
      if (!core_.table().visit_slot(at_.db, at_.slot, at_.hash, step)) return true;
      at_ = at_.db + 1u < shape.databases
                ? RowKey{at_.slot, static_cast<uint16_t>(at_.db + 1), 0}
                : RowKey{static_cast<uint16_t>(at_.slot + shape.shards), 0, 0};
    }
    return false;
  }

 private:
  static constexpr size_t kStepsPerTurn = 1024;

  const StoreCore& core_;
  RowKey at_;
};

}  // namespace quorate::storage
