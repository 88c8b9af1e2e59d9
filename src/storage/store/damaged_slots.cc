#include "quorate/storage/store/damaged_slots.h"

#include <utility>

namespace quorate::storage {

void DamagedSlots::note_damaged_row(uint16_t slot) {
  ++core_.statistics().damaged_rows;
  damaged_.try_emplace(slot, false);
}

bool DamagedSlots::note_if_needed(const RowKey& row) {
  const SlotCounts& counts = std::as_const(core_.table()).counts(row.db, row.slot);
  const bool covered =
      !counts.rows_shared && core_.table().has_hash({{}, row.hash, row.slot, row.db});
  if (covered || counts.cold == 0) return false;
  note_damaged_row(row.slot);
  return true;
}

}  // namespace quorate::storage
