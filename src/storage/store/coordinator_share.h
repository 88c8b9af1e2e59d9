// CoordinatorShare measures whether the keys that a node coordinates take more than their fair
// share of its memory, judged by its number of slots.
//
// Each node of a cache evicts only the keys that it coordinates. The first node to be full would
// thus lose all of its own, unless nodes above their share begin to evict earlier. Thread: the
// shard's.
#pragma once

#include <algorithm>
#include <cstdint>

#include "quorate/storage/store/shard_store.h"

namespace quorate::storage {

class CoordinatorShare {
 public:
  // Walks all slots, at most ten times a second and only if the store has changed.
  void update(ShardStore& store, uint64_t now_us);
  void note_evicted(uint64_t bytes) { excess_bytes_ -= std::min(excess_bytes_, bytes); }
  bool is_exceeded() const { return excess_bytes_ != 0; }
  bool is_empty() const { return empty_; }
  // The part of the shard's keys, in memory and on disk, that this node may evict.
  double key_fraction() const { return key_fraction_; }

 private:
  uint64_t excess_bytes_ = 0;
  bool empty_ = false;
  double key_fraction_ = 1;
  uint64_t updated_us_ = 0;
  uint64_t changes_ = 0;  // of the store, at the last update
};

}  // namespace quorate::storage
