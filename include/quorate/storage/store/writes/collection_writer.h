// CollectionWriter makes the local changes that concern many elements of a collection at once:
// copying it, renaming it, and removing expired or hidden elements. ShardStore writes single
// elements.
//
// REQUIRES: the preconditions of ShardStore::put(). Each method returns the key's entry, or null if
// none is left. The store owns it. Thread: the shard's.
#pragma once

#include <cstdint>

#include "quorate/storage/store/store_core.h"

namespace quorate::storage {

class ShardStore;

class CollectionWriter {
 public:
  explicit CollectionWriter(ShardStore& store);

  // Sets the key to a copy of the elements, with one journal record. REQUIRES: the store is not
  // replicated, and each element has one version.
  Entry* put_copy(const object::Key& key, Entry* before, const Collection& elements,
                  uint64_t expiry_ms);
  // Sets the key to a packed collection of one element and no expiry, without reading the old
  // value. REQUIRES: the store is not replicated.
  Entry* put_single(const object::Key& key, Entry* before, std::string_view id,
                    std::string_view payload);
  // Moves the collection of `from` to `to` without writing each element again, and removes `from`.
  // `before` is the entry of `to`. Returns null, and changes nothing, if that is not possible.
  // REQUIRES: the store is not replicated, and `to` is not visible.
  Entry* rename(const object::Key& from, Entry* entry, const object::Key& to, Entry* before);

  // ---- for ShardStore. REQUIRES: the entry has an unpacked collection.
  Entry* expire_elements(const object::Key& key, Entry* entry);
  // Removes the hidden elements of other types, which concurrent writes have left in the key.
  Entry* remove_shadows(const object::Key& key, Entry* entry);

 private:
  void log_dots(uint16_t slot, object::Dot first);
  Entry* install(const object::Key& key, Entry* before, Entry* entry);

  ShardStore& store_;
  StoreCore& core_;
  std::string encoded_;  // scratch
};

}  // namespace quorate::storage
