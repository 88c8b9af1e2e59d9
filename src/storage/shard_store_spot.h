// What a change of a ShardStore is about: the value of a key, or an element of its collection. An
// element is like a key of its own, with the clock of its key.
#pragma once

#include <memory>
#include <optional>
#include <string_view>

#include "quorate/storage/shard_store.h"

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

}  // namespace quorate::storage
