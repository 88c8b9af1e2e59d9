// CollectionSnapshot reads a large collection as it was at one instant, in pieces, while clients go
// on changing it.
//
// It reads the live collection, and corrects it with the old state of each element that was written
// before the reader reached it (copy-on-write). If the whole key is replaced or removed, it keeps
// the old collection instead of copying it. Its memory therefore grows only with the changes.
//
// Errors: UnreadableSegment passes through. Thread: the shard's.
#pragma once

#include <cstddef>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "quorate/storage/store/shard_store.h"
#include "quorate/storage/value/collection.h"
#include "quorate/storage/value/element_ranges.h"

namespace quorate::storage {

class CollectionSnapshot {
 public:
  // `elements` is the key's current value. REQUIRES: the key's name outlives this object, and the
  // caller reports every later write to the key with one of the next two methods.
  CollectionSnapshot(ShardStore& store, const object::Key& key, const Collection& elements);

  // Both return false if the snapshot is lost: the old value is partly on disk when it is replaced,
  // or a concurrent string was merged into the collection instead of replacing it.
  [[nodiscard]] bool will_write_element(std::string_view id);
  [[nodiscard]] bool will_replace();

  bool is_replaced() const { return replaced_ != nullptr; }

  // Whether the key has left memory, and must be loaded before read().
  bool needs_load() const;
  bool at_end() const { return unread_.empty(); }
  // Visits the visible elements of the next range, which has about `bytes` bytes. The ranges
  // ascend, but the order within one is unspecified. REQUIRES: !at_end().
  void read(size_t bytes, const std::function<void(const ElementView&)>& visit);

 private:
  struct OldElement {
    EntryState state{Form::tombstone};  // without its payload
    std::string payload;
  };

  std::shared_ptr<const Collection> current() const;
  ElementRange take_range(const ElementTree& tree, size_t bytes);

  ShardStore& store_;
  const object::Key key_;
  const ElementType type_;
  std::deque<ElementRange> unread_;
  std::map<std::string, OldElement> old_;       // by bound; all are within unread_
  std::shared_ptr<const Collection> replaced_;  // null until will_replace()
};

}  // namespace quorate::storage
