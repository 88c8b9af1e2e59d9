// An ElementTrim removes a run of ordered elements, as XTRIM and LTRIM do, with one change and one
// journal record.
//
// The change lists the dots of the elements, so it removes on every replica exactly what it has
// removed here (object::ChangeKind::trim). The record has only the first and the last id, because
// recovery replays all later changes of the range too.
//
// One object serves one trim. Thread: the shard's. Errors: it passes on UnreadableSegment.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "quorate/object/change.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::storage {

class ElementTrim {
 public:
  // REQUIRES: the key is resident or absent.
  ElementTrim(ShardStore& store, const object::Key& key)
      : store_(store), core_(store.core()), key_(key), entry_(store.find(key)) {}

  // Removes `count` elements from the rank `first` on. Returns false, and changes nothing, if they
  // must be removed one by one. REQUIRES: there are that many, and another element remains.
  bool write(size_t first, size_t count);

  enum class Merged : uint8_t {
    yes,
    nothing_in_range,  // Only the change's dots remain to be recorded.
    no,                // The range has other versions, so the general merge rule must decide.
  };
  // Applies another replica's trim. It changes nothing unless it returns `yes`. REQUIRES: the slot
  // clock does not cover the change.
  Merged merge(const object::Change& change);

  runtime::Status replay(const Record& record);

 private:
  struct Run {
    size_t first = 0, count = 0;
  };

  bool is_possible() const;
  static Run run_between(const ElementTree& tree, std::string_view first, std::string_view last);
  bool collect(Run run);
  void remove(Run run, const EntryState& tombstone, std::span<const object::Dot> superseded);

  ShardStore& store_;
  StoreCore& core_;
  const object::Key& key_;
  Entry* const entry_;
  // What collect() has found.
  std::string first_id_, last_id_;
  std::vector<object::Dot> dots_;
};

}  // namespace quorate::storage
