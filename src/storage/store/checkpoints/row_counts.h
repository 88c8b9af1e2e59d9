// These functions keep a slot's counts of its rows in step with what a checkpoint writes for an
// entry. Thread: the shard's.
#pragma once

#include <algorithm>
#include <cstdint>

#include "quorate/runtime/mutants.h"
#include "quorate/storage/table/table.h"
#include "quorate/storage/value/entry.h"

namespace quorate::storage {

inline void note_row_expiry(SlotCounts& counts, Entry* entry, bool expires) {
  if (entry->row_expires() == expires) return;
  counts.volatile_on_disk += expires ? 1 : UINT32_MAX;  // one more or, modulo 2^32, one less
  entry->set_row_expires(expires);
}

inline uint32_t expiring_rows(const SlotCounts& counts) {
  const bool counts_dirty = runtime::mutant(runtime::Mutant::dirty_expiries_saved);
  return std::min(counts_dirty ? counts.volatile_keys : counts.volatile_on_disk, counts.on_disk);
}

inline void note_row_tombstone(SlotCounts& counts, Entry* entry, bool tombstone) {
  if (entry->row_tombstone() == tombstone) return;
  counts.tombstones_on_disk += tombstone ? 1 : UINT32_MAX;  // as above
  entry->set_row_tombstone(tombstone);
}

// Counts the row that the batch has for the entry.
inline void note_row(SlotCounts& counts, Entry* entry) {
  if (!entry->stored()) {
    ++counts.on_disk;
    entry->set_stored(true);
  }
  note_row_expiry(counts, entry, entry->expiry_ms() != 0);
  note_row_tombstone(counts, entry, entry->form() == Form::tombstone);
}

}  // namespace quorate::storage
