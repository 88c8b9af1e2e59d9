#include "quorate/storage/store/damaged_slots.h"

#include <utility>

#include "quorate/runtime/log.h"

namespace quorate::storage {

void DamagedSlots::note_damaged_row(uint16_t slot) {
  ++core_.statistics().damaged_rows;
  const bool is_first = damaged_.empty();
  if (damaged_.try_emplace(slot, false).second && is_first) {
    spdlog::error("Slot {} has a damaged row on disk, whose keys cannot be read here", slot);
  }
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
