// What a change of a ShardStore is about: the value of a key, or an element of its collection. An
// element is like a key of its own, with the clock of its key.
#pragma once

#include <memory>
#include <optional>
#include <string_view>

#include "quorate/storage/store/shard_store.h"

namespace quorate::storage {

struct ShardStore::Spot {
  const object::Key& key;
  Entry* entry = nullptr;            // of the key
  std::string_view element = {};     // empty: the key itself
  std::optional<EntryState> before;  // of the key or element; nothing: absent
  std::unique_ptr<Collection> made;  // of an entry that has none yet
  ElementPlace place = {};           // of the element

  const Collection* elements() const {
    if (made != nullptr || entry == nullptr) return made.get();
    return entry->collection();
  }
};

// Keeps the counts of memory right while change() alters the entry's collection in place. REQUIRES:
// it loads no cold segment, which would be counted twice.
template <class Change>
void ShardStore::resize(const object::Key& key, Entry* entry, Change&& change) {
  const bool dirty = entry->dirty();
  if (dirty) unmark_dirty(counts(key), entry);
  const size_t bytes = entry->memory_bytes();
  change();
  table_.resized(key, entry->memory_bytes() - bytes);
  if (dirty) mark_dirty(counts(key), entry);
}

}  // namespace quorate::storage
