#include "quorate/storage/store/checkpoints/damaged_slots.h"

#include <fmt/format.h>
#include <utility>

#include "quorate/runtime/events.h"

namespace quorate::storage {

void DamagedSlots::note_damaged_row(uint16_t slot) {
  ++core_.statistics().damaged_rows;
  const bool is_first = damaged_.empty();
  if (damaged_.try_emplace(slot, false).second && is_first) {
    runtime::log_event(
        runtime::EventKind::damage, runtime::Severity::critical,
        fmt::format("Slot {} has a damaged row on disk, whose keys cannot be read here", slot));
  }
}

void DamagedSlots::note_repaired(uint16_t slot) {
  if (damaged_.erase(slot) == 0 || !damaged_.empty()) return;
  runtime::log_event(runtime::EventKind::damage, runtime::Severity::notice,
                     "The damaged slots have been repaired from other replicas");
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
