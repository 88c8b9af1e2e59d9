#include "quorate/storage/store/key_counters.h"

#include <numeric>
#include <utility>

namespace quorate::storage {
namespace {

// How much a dirty entry counts towards backpressure. A large collection is capped, because usually
// little of it has changed, and it must not stall writers all the time. What is appended to a
// backlog counts in full, because it can leave memory once it is saved.
size_t dirty_bytes_of(const Entry& entry) {
  constexpr size_t kOfCollectionMax = size_t{4} << 20;
  const size_t bytes = entry.memory_bytes();
  const Collection* const elements = entry.collection();
  if (elements == nullptr) return bytes;
  return std::min(bytes, std::max(kOfCollectionMax, elements->unsaved_bytes()));
}

}  // namespace

uint64_t KeyCounters::all_keys() const {
  return std::accumulate(key_counts_.begin(), key_counts_.end(), uint64_t{0});
}

uint64_t KeyCounters::all_volatile_keys() const {
  return std::accumulate(volatile_counts_.begin(), volatile_counts_.end(), uint64_t{0});
}

void KeyCounters::count_expiry(const object::Key& key, SlotCounts& slot, uint64_t before_ms,
                               uint64_t after_ms) {
  if (before_ms != 0) {
    --slot.volatile_keys;
    --volatile_counts_[key.db];
  }
  if (after_ms != 0) {
    ++slot.volatile_keys;
    ++volatile_counts_[key.db];
    note_expiry(slot, after_ms);
  }
}

void KeyCounters::note_element_expiry(SlotCounts& slot, const Collection& elements) {
  if (elements.next_expiry_ms() == UINT64_MAX) return;
  elements_expire_ = true;
  note_expiry(slot, elements.next_expiry_ms());
}

void KeyCounters::mark_dirty(SlotCounts& slot, Entry* entry) {
  if (entry->dirty()) return;
  entry->set_dirty(true);
  ++slot.dirty;
  const size_t bytes = dirty_bytes_of(*entry);
  slot.dirty_bytes += bytes;
  dirty_bytes_ += bytes;
}

void KeyCounters::unmark_dirty(SlotCounts& slot, Entry* entry) {
  entry->set_dirty(false);
  --slot.dirty;
  const size_t bytes = dirty_bytes_of(*entry);
  slot.dirty_bytes -= bytes;
  dirty_bytes_ -= bytes;
}

void KeyCounters::clear(uint16_t db, SlotCounts& slot) {
  key_counts_[db] -= slot.live;
  volatile_counts_[db] -= slot.volatile_keys;
  cold_rows_ -= slot.cold;
  dirty_bytes_ -= std::exchange(slot.dirty_bytes, 0);
  slot.dirty = 0;
  slot.live = slot.cold = slot.volatile_keys = 0;
  slot.next_expiry_ms = UINT64_MAX;
  // This is set even if no rows are known. A running checkpoint may commit some after this, and a
  // slot that was saved only in part before a crash may still have rows from before an earlier
  // flush.
  slot.rows_stale = true;
  slot.on_disk = slot.volatile_on_disk = slot.tombstones_on_disk = 0;
  slot.rows_shared = false;
}

void KeyCounters::restore(SlotCounts& slot, const SavedCounts& saved) {
  slot.cold = slot.on_disk = saved.keys;
  slot.tombstones_on_disk = saved.tombstones;
  slot.live = saved.keys - saved.tombstones;
  slot.volatile_keys = slot.volatile_on_disk = saved.volatile_keys;
  slot.next_expiry_ms = saved.next_expiry_ms;
  note_due_slot(saved.next_expiry_ms);
  slot.rows_ahead = saved.rows_ahead;
  slot.rows_shared = saved.rows_shared;
  key_counts_[saved.db] += slot.live;
  volatile_counts_[saved.db] += saved.volatile_keys;
  cold_rows_ += saved.keys;
}

}  // namespace quorate::storage
