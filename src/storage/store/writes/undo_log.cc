#include "storage/store/writes/undo_log.h"

#include <ranges>
#include <utility>

#include "quorate/runtime/assert.h"
#include "quorate/storage/store/writes/preparer.h"
#include "quorate/storage/value/stored_object.h"

namespace quorate::storage {

void UndoLog::use(const object::Key& key) {
  if (!clocks_.contains(key.slot)) clocks_.emplace(key.slot, core_.clocks().mark(key.slot));
  observer_.used(key);
}

UndoLog::Undo& UndoLog::undo(const object::Key& key) {
  Undo& undo = undo_.emplace_back();
  undo.name = key.name;
  undo.hash = key.hash;
  undo.slot = key.slot;
  undo.db = key.db;
  return undo;
}

UndoLog::Undo& UndoLog::undo_in_place(const object::Key& key, const Entry& entry, Part part) {
  Undo& undo = this->undo(key);
  undo.part = part;
  undo.head.dot = entry.dot();
  undo.head.hlc = entry.hlc();
  undo.head.expiry_ms = entry.expiry_ms();
  return undo;
}

void UndoLog::note_replaced(const object::Key& key, OwnedEntry before, bool was_dirty) {
  if (!replaced_.insert(key.id()).second) {
    // A snapshot may have asked the table to keep the entry's collection.
    if (before != nullptr) core_.table().discard(std::move(before));
    return;
  }
  Undo& undo = this->undo(key);
  undo.entry = std::move(before);
  undo.was_dirty = was_dirty;
}

void UndoLog::note_element(const object::Key& key, const Entry& entry, std::string_view id,
                           const EntryState* before) {
  if (has_replaced(key)) return;
  Undo& undo = undo_in_place(key, entry, Part::element);
  undo.id = id;
  if (before == nullptr) return;
  undo.payload = before->payload;
  undo.state = *before;
}

void UndoLog::note_expiry(const object::Key& key, const Entry& entry) {
  if (!has_replaced(key)) undo_in_place(key, entry, Part::expiry);
}

void UndoLog::roll_back() {
  for (Undo& undo : std::views::reverse(undo_)) roll_back(undo);
  for (const auto& [slot, mark] : clocks_) {
    if (kind_ == Kind::prepare) {
      core_.clocks().roll_back(slot, mark);
    } else {
      core_.clocks().rewind(slot, mark);
    }
  }
  forget();
}

void UndoLog::forget() {
  for (Undo& undo : undo_) {
    if (undo.entry != nullptr) core_.table().discard(std::move(undo.entry));
  }
  undo_.clear();
  replaced_.clear();
  clocks_.clear();
}

void UndoLog::roll_back(Undo& of) {
  const object::Key key{of.name, of.hash, of.slot, of.db};
  if (of.part == Part::entry) {
    roll_back_entry(key, of);
  } else {
    if (of.part == Part::element) roll_back_element(key, of);
    roll_back_head(key, of);
  }
  observer_.restored(key);
}

void UndoLog::roll_back_entry(const object::Key& key, Undo& of) {
  Entry* now = core_.find(key);
  if (now == nullptr) {  // A lone node keeps no tombstone of a key that has no row.
    now = Entry::make(key.name, EntryState{Form::tombstone});
    core_.table().insert(key, now);
  }
  SlotCounts& slot = core_.counts(key);
  const Entry* const before = of.entry.get();
  const bool visible = is_visible(before);
  core_.count_change(key, now, visible, visible ? before->expiry_ms() : 0);
  if (now->dirty()) core_.counters().unmark_dirty(slot, now);
  // The table gives an entry away only in exchange for another.
  Entry* const restored =
      before != nullptr ? of.entry.release() : Entry::make(key.name, EntryState{Form::tombstone});
  observer_.rolled_back(key, core_.table().exchange(key, now, restored));
  if (before == nullptr) return core_.table().erase(key, restored);
  if (of.was_dirty) core_.counters().mark_dirty(slot, restored);
}

void UndoLog::roll_back_element(const object::Key& key, const Undo& of) {
  Entry* const entry = core_.find(key);
  QUORATE_ASSERT(entry != nullptr && entry->collection() != nullptr);
  if (entry->dirty()) core_.counters().unmark_dirty(core_.counts(key), entry);
  const size_t bytes = entry->memory_bytes();
  EntryState state = of.state;
  state.payload = of.payload;
  entry->collection()->set(of.id, state);
  core_.table().resized(key, entry->memory_bytes() - bytes);
}

void UndoLog::roll_back_head(const object::Key& key, const Undo& of) {
  Entry* const entry = core_.find(key);
  QUORATE_ASSERT(entry != nullptr);
  core_.count_change(key, entry, true, of.head.expiry_ms);
  entry->set_expiry(of.head.expiry_ms, of.head.dot, of.head.hlc);
  core_.counters().mark_dirty(core_.counts(key), entry);
}

}  // namespace quorate::storage
