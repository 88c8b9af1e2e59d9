// TombstoneDropper erases the tombstones of a lone node without persistence.
//
// Such a node has tombstones from the time when it was in a cluster. No other node needs them, and
// with persistence the next checkpoint would erase them. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>

#include "quorate/storage/store/shard_store.h"

namespace quorate::storage {

class TombstoneDropper {
 public:
  explicit TombstoneDropper(ShardStore& store) : store_(store), core_(store.core()) {}

  // Begins or continues a pass over all slots, once enough tombstones have accumulated.
  void end_turn();

 private:
  bool drop_in_slot(size_t& budget);

  ShardStore& store_;
  StoreCore& core_;
  RowKey hand_;
  unsigned places_left_ = 0;  // in this pass
  uint64_t kept_bytes_ = 0;   // the size of the tombstones that the last pass has left
};

}  // namespace quorate::storage
