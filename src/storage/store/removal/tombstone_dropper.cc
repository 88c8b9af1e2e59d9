#include "storage/store/removal/tombstone_dropper.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "storage/store/removal/place_order.h"

namespace quorate::storage {
namespace {

// A pass is due when tombstones have grown by this part of the table.
constexpr uint64_t kDroppedDivisor = 32;
constexpr size_t kDropStepsPerTurn = 4096;

}  // namespace

void TombstoneDropper::end_turn() {
  if (core_.shape().is_persistent || core_.keeps_tombstones()) return;
  const Table& table = core_.table();
  kept_bytes_ = std::min<uint64_t>(kept_bytes_, table.tally().tombstone_bytes);
  const uint64_t new_bytes = table.tally().tombstone_bytes - kept_bytes_;
  if (places_left_ == 0 && new_bytes <= table.memory_bytes() / kDroppedDivisor) return;
  const PlaceOrder order(core_);
  if (places_left_ == 0) {
    places_left_ = order.size();
    hand_ = PlaceOrder::first(core_.shape());
  }
  for (size_t budget = kDropStepsPerTurn; places_left_ > 0; --places_left_) {
    if (budget == 0 || !drop_in_slot(--budget)) return core_.loop().post([] {});
    hand_ = order.after(hand_);
  }
  kept_bytes_ = table.tally().tombstone_bytes;
}

// Returns false if the budget has ended within the slot.
bool TombstoneDropper::drop_in_slot(size_t& budget) {
  if (!core_.table().has_database(hand_.db)) return true;
  SlotCounts& counts = core_.table().counts(hand_.db, hand_.slot);
  if (counts.resident == counts.live || store_.pins().in_use(hand_.slot)) return true;
  std::vector<std::pair<uint64_t, Entry*>> tombstones;
  const bool is_complete =
      core_.table().visit_slot(hand_.db, hand_.slot, hand_.hash, [&](uint64_t hash, Entry* entry) {
        if (budget == 0) {
          hand_.hash = hash;
          return false;
        }
        --budget;
        if (entry->form() == Form::tombstone) tombstones.emplace_back(hash, entry);
        return true;
      });
  for (const auto& [hash, entry] : tombstones) {
    if (entry->dirty()) core_.counters().unmark_dirty(counts, entry);
    core_.table().erase({entry->key(), hash, hand_.slot, hand_.db}, entry);
  }
  return is_complete;
}

}  // namespace quorate::storage
