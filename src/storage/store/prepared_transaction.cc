#include "storage/store/prepared_transaction.h"

#include <ranges>
#include <utility>

#include "quorate/storage/store/shard_store.h"
#include "quorate/storage/value/stored_object.h"

namespace quorate::storage {

void PreparedTransaction::use(const object::Key& key) {
  if (!clocks_.contains(key.slot)) clocks_.emplace(key.slot, store_.clocks_.mark(key.slot));
  observer_.used(key);
}

PreparedTransaction::Undo& PreparedTransaction::undo(const object::Key& key) {
  Undo& undo = undo_.emplace_back();
  undo.name = key.name;
  undo.hash = key.hash;
  undo.slot = key.slot;
  undo.db = key.db;
  return undo;
}

void PreparedTransaction::note_replaced(const object::Key& key, OwnedEntry before, bool was_dirty) {
  if (!replaced_.insert(key.hash + key.db).second) return;
  Undo& undo = this->undo(key);
  undo.entry = std::move(before);
  undo.was_dirty = was_dirty;
}

void PreparedTransaction::note_element(const object::Key& key, const Entry& entry,
                                       std::string_view id, const EntryState* before) {
  if (replaced_.contains(key.hash + key.db)) return;
  Undo& undo = this->undo(key);
  undo.of_element = true;
  undo.id = id;
  undo.head.dot = entry.dot();
  undo.head.hlc = entry.hlc();
  undo.head.expiry_ms = entry.expiry_ms();
  if (before == nullptr) return;
  undo.payload = before->payload;
  undo.state = *before;
}

void PreparedTransaction::take_back() {
  replaced_.clear();
  for (Undo& undo : std::views::reverse(undo_)) take_back(undo);
  undo_.clear();
  for (const auto& [slot, mark] : clocks_) store_.clocks_.take_back(slot, mark);
}

void PreparedTransaction::take_back(Undo& of) {
  const object::Key key{of.name, of.hash, of.slot, of.db};
  if (of.of_element) return take_back_element(key, of);
  Entry* const now = store_.find(key);
  SlotCounts& slot = store_.counts(key);
  const Entry* const before = of.entry.get();
  const bool visible = is_visible(before);
  store_.count_change(key, now, visible, visible ? before->expiry_ms() : 0);
  if (now->dirty()) store_.unmark_dirty(slot, now);
  // The table gives an entry away only in exchange for another.
  Entry* const restored =
      before != nullptr ? of.entry.release() : Entry::make(key.name, EntryState{Form::tombstone});
  observer_.given_back(key, store_.table_.exchange(key, now, restored));
  if (before == nullptr) return store_.table_.erase(key, restored);
  if (of.was_dirty) store_.mark_dirty(slot, restored);
}

void PreparedTransaction::take_back_element(const object::Key& key, const Undo& of) {
  Entry* const entry = store_.find(key);
  SlotCounts& slot = store_.counts(key);
  if (entry->dirty()) store_.unmark_dirty(slot, entry);
  const size_t bytes = entry->memory_bytes();
  EntryState state = of.state;
  state.payload = of.payload;
  entry->collection()->set(of.id, state);
  store_.table_.resized(key, entry->memory_bytes() - bytes);
  store_.count_change(key, entry, true, of.head.expiry_ms);
  entry->set_expiry(of.head.expiry_ms, of.head.dot, of.head.hlc);
  store_.mark_dirty(slot, entry);
}

}  // namespace quorate::storage
