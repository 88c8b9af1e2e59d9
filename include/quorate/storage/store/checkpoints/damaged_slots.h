// DamagedSlots records the slots of which a row on disk could not be read, until anti-entropy has
// repaired them from other replicas. The record is kept only in memory. Thread: the shard's.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>

#include "quorate/storage/lmdb/row_store.h"
#include "quorate/storage/store/store_core.h"

namespace quorate::storage {

class DamagedSlots {
 public:
  explicit DamagedSlots(StoreCore& core) : core_(core) {}

  bool is_damaged(uint16_t slot) const { return damaged_.contains(slot); }
  // Whether a damaged slot has been dropped since, so that all of it must be fetched again.
  bool is_lost(uint16_t slot) const {
    const auto at = damaged_.find(slot);
    return at != damaged_.end() && at->second;
  }
  // All damaged slots, each with its is_lost().
  const boost::unordered_flat_map<uint16_t, bool>& all() const { return damaged_; }

  void note_damaged_row(uint16_t slot);
  // Notes an unreadable row as damage, and returns true, unless newer keys in memory replace it.
  bool note_if_needed(const RowKey& row);
  void note_dropped(uint16_t slot) {
    if (const auto at = damaged_.find(slot); at != damaged_.end()) at->second = true;
  }
  void note_repaired(uint16_t slot);

 private:
  StoreCore& core_;
  boost::unordered_flat_map<uint16_t, bool> damaged_;
};

}  // namespace quorate::storage
