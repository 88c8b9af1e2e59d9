// KeyCounters keeps a shard's totals of visible, expiring, cold and dirty keys, and keeps them
// equal to the sums of the SlotCounts in the table.
//
// Each method updates a total together with the SlotCounts that it is given, which must be those of
// the key's slot and database. StoreCore owns it. Thread: the shard's.
#pragma once

#include <algorithm>
#include <cstdint>
#include <vector>

#include "quorate/object/key.h"
#include "quorate/storage/store/checkpoints/saved_slot.h"
#include "quorate/storage/table/table.h"
#include "quorate/storage/value/collection.h"
#include "quorate/storage/value/entry.h"

namespace quorate::storage {

class KeyCounters {
 public:
  explicit KeyCounters(unsigned databases) : key_counts_(databases), volatile_counts_(databases) {}

  // The keys that clients can see, including those that have expired but are not yet removed.
  uint64_t keys(uint16_t db) const { return key_counts_[db]; }
  uint64_t volatile_keys(uint16_t db) const { return volatile_counts_[db]; }
  // The same for all databases together.
  uint64_t all_keys() const;
  uint64_t all_volatile_keys() const;
  // The keys that any node has created here since the process started.
  uint64_t created_keys() const { return created_keys_; }
  uint64_t cold_rows() const { return cold_rows_; }
  uint64_t dirty_bytes() const { return dirty_bytes_; }
  // Whether any element in memory has or had an expiry.
  bool elements_expire() const { return elements_expire_; }
  // The earliest expiry that was set since the last reset. The expiry cycle uses it to learn of
  // keys that changed while it walked a slot.
  uint64_t soonest_expiry_ms() const { return soonest_expiry_ms_; }
  void reset_soonest_expiry() { soonest_expiry_ms_ = UINT64_MAX; }

  // The earliest SlotCounts::next_expiry_ms that was set or noted since the last reset.
  uint64_t first_due_ms() const { return first_due_ms_; }
  void note_due_slot(uint64_t due_ms) { first_due_ms_ = std::min(first_due_ms_, due_ms); }
  void reset_first_due() { first_due_ms_ = UINT64_MAX; }

  // Counts a key that has become visible, or has stopped being so.
  void count_visible(uint16_t db, SlotCounts& slot, bool visible) {
    slot.live += visible ? 1 : UINT32_MAX;  // one more or, modulo 2^32, one less
    key_counts_[db] += visible ? 1 : UINT64_MAX;
  }
  void count_created() { ++created_keys_; }
  // Counts a change of a key's expiry; 0 means none.
  void count_expiry(const object::Key& key, SlotCounts& slot, uint64_t before_ms,
                    uint64_t after_ms);
  // These lower the time at which the expiry cycle must visit the slot.
  void note_expiry(SlotCounts& slot, uint64_t expiry_ms) {
    slot.next_expiry_ms = std::min(slot.next_expiry_ms, expiry_ms);
    soonest_expiry_ms_ = std::min(soonest_expiry_ms_, expiry_ms);
    note_due_slot(expiry_ms);
  }
  void note_element_expiry(SlotCounts& slot, const Collection& elements);
  // Does nothing if the entry is dirty already.
  void mark_dirty(SlotCounts& slot, Entry* entry);
  // REQUIRES: the entry is dirty, and has the size that it had in mark_dirty().
  void unmark_dirty(SlotCounts& slot, Entry* entry);
  void count_loaded(SlotCounts& slot) {
    --slot.cold;
    --cold_rows_;
  }
  void count_demoted(SlotCounts& slot, uint32_t keys) {
    slot.cold += keys;
    cold_rows_ += keys;
  }
  // Resets the counts after a flush, and marks the slot's rows as stale.
  void clear(uint16_t db, SlotCounts& slot);
  // Sets the counts to those that a checkpoint saved. All of these keys are cold.
  void restore(SlotCounts& slot, const SavedCounts& saved);

 private:
  std::vector<uint64_t> key_counts_, volatile_counts_;  // by database
  uint64_t created_keys_ = 0;
  uint64_t dirty_bytes_ = 0;
  uint64_t cold_rows_ = 0;
  uint64_t soonest_expiry_ms_ = UINT64_MAX, first_due_ms_ = 0;
  bool elements_expire_ = false;
};

}  // namespace quorate::storage
