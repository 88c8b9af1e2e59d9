// CacheBudget is a snapshot of how a shard in cache mode uses its memory limit.
//
// The keys of a cache may take the whole limit, as in Redis. Only the table and search indexes
// count, because buffers differ from node to node and replicas must agree on when the cache is
// full. Tombstones have an allowance on top of the limit, since only a sweep or a checkpoint frees
// them. Nothing is demoted to disk until the table overflows, so no command of a cache that keeps
// up waits for the disk. Thread: the shard's. Units: bytes. See docs/internals/eviction.md.
#pragma once

#include <cstdint>

#include "quorate/storage/store/store_settings.h"

namespace quorate::storage {

class ShardStore;

// Whether keys are evicted at `maxmemory` or at `max-disk`.
inline bool evicts(const StoreSettings& settings) {
  return (settings.memory_bytes_max != 0 || settings.disk_bytes_max != 0) &&
         settings.eviction.policy != EvictionPolicy::noeviction && !settings.replicates_master;
}

// Whether keys are evicted at `maxmemory`, instead of being demoted to disk.
inline bool is_cache(const StoreSettings& settings) {
  return evicts(settings) && settings.disk_bytes_max == 0;
}

class CacheBudget {
 public:
  // REQUIRES: is_cache(store.settings()).
  explicit CacheBudget(const ShardStore& store);

  // The thresholds, in ascending order. A node with more than its share of the keys evicts.
  bool is_nearly_full() const { return charged_ > limit_ - limit_ / 16; }
  // Every node evicts.
  bool is_full() const { return charged_ > limit_; }
  // A lone node that has nothing to evict refuses writes.
  bool keys_exceed_limit() const { return keys_ > limit_; }
  // Cold keys are not loaded in the background.
  bool is_too_full_to_warm() const {
    return keys_ > limit_ + limit_ / 32 || all() > limit_ + limit_ / 10;
  }
  // The coordinators do not evict enough, so their keys are demoted here.
  bool keys_overflow() const { return keys_ > limit_ + limit_ / 16; }
  // Tombstones are demoted.
  bool overflows() const { return keys_overflow() || all() > limit_ + limit_ / 8; }
  // Writers wait for checkpoints or, without a disk, for the removal of a failed member.
  bool is_exhausted() const { return all() > limit_ + limit_ / 5; }

  // A checkpoint is due when tombstones have grown by this much.
  uint64_t tombstones_per_checkpoint() const { return limit_ / 16; }
  // Tombstones beyond this size count against the limit, and so displace keys.
  uint64_t tombstone_allowance() const { return limit_ / 12; }

 private:
  uint64_t all() const { return keys_ + tombstones_; }

  uint64_t limit_;
  uint64_t tombstones_;
  uint64_t keys_;     // the rest of the table, the search indexes and the policy's data
  uint64_t charged_;  // against the limit
};

}  // namespace quorate::storage
