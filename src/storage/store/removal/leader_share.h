// LeaderShare measures the fraction of a pool's keys, in memory and on disk, that this node leads
// and so evicts itself. Thread: the shard's.
#pragma once

#include <cstdint>

#include "quorate/storage/store/removal/key_pools.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::storage {

class LeaderShare {
 public:
  LeaderShare(ShardStore& store, const KeyPool& pool) : store_(store), pool_(pool) {}

  // This walks all slots, at most ten times a second and only if the store has changed.
  double key_fraction();

 private:
  double count() const;

  ShardStore& store_;
  const KeyPool& pool_;
  double key_fraction_ = 1;
  uint64_t updated_us_ = 0;
  uint64_t changes_ = 0;  // of the store, at the last update
};

}  // namespace quorate::storage
