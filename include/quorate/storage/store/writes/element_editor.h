// An ElementEditor reads and rewrites several elements of one collection, with one search for each.
// BF.ADD, for example, sets a bit in each of eight pieces.
//
// Without replicas, the edits are one journal record that has only the changed bytes. Otherwise
// each is a change with the element's whole value, because a replica that has missed the previous
// version could not apply a patch.
//
//   patch   = { bytes shared with the previous id, rest of the id, size, offset, bytes } …
//
// Thread: the shard's. The key must not be changed in another way until finish().
#pragma once

#include <boost/container/small_vector.hpp>
#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/storage/store/shard_store.h"

namespace quorate::storage {

class ElementEditor {
 public:
  // REQUIRES: `entry` is the key's, and has a collection of one type whose elements do not expire.
  ElementEditor(ShardStore& store, const object::Key& key, Entry* entry);

  // Returns the element's state, which is valid until write(). `id` must be valid as long.
  const std::optional<EntryState>& read(std::string_view id);
  // Replaces the value of the element that was read last. REQUIRES: it does not view the key.
  void write(std::string_view payload);
  // Returns the key's entry, or null if nothing was written.
  Entry* finish();

  // Applies a record of the type `patch` during recovery. REQUIRES: the key is resident or absent.
  static runtime::Status replay(StoreCore& core, const object::Key& key, const Record& record);

 private:
  void append_patch(std::string_view payload);

  ShardStore& store_;
  StoreCore& core_;
  const object::Key& key_;
  Entry* entry_;
  const bool patches_;
  std::optional<WriteTarget> at_;
  size_t written_ = 0;
  // These apply if patches_ is true.
  EntryState first_;         // the dot and timestamp of the first write
  size_t memory_bytes_ = 0;  // of the entry before that
  std::string previous_id_;
  boost::container::small_vector<char, 512> patch_;
};

}  // namespace quorate::storage
