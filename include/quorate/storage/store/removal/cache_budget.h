// CacheBudget is a snapshot of how a pool of keys (key_pools.h) uses its memory limit on a shard.
//
// The keys of a cache may take the whole limit, as in Redis. Only the table and search indexes
// count, because buffers differ from node to node and replicas must agree on when the cache is
// full. Tombstones have an allowance on top of the limit, since only a sweep or a checkpoint frees
// them. Nothing is demoted to disk until the table overflows, so no command of a cache that keeps
// up waits for the disk. Thread: the shard's. Units: bytes. See docs/internals/eviction.md.
#pragma once

#include <algorithm>
#include <cstdint>

#include "quorate/storage/store/store_settings.h"

namespace quorate::storage {

class KeyPool;
class ShardStore;

// Whether keys of the common pool are evicted at `maxmemory` or at `max-disk`.
inline bool evicts(const StoreSettings& settings) {
  return (settings.memory_bytes_max != 0 || settings.disk_bytes_max != 0) &&
         settings.eviction.policy != EvictionPolicy::noeviction && !settings.replicates_master;
}

// Whether they are evicted at `maxmemory`, instead of being demoted to disk.
inline bool is_cache(const StoreSettings& settings) {
  return evicts(settings) && settings.disk_bytes_max == 0;
}

// Whether the keys of any pool are evicted.
bool any_pool_evicts(const StoreSettings& settings);

// Returns by how much `bytes` exceeds `other`, or 0.
inline uint64_t excess_over(uint64_t bytes, uint64_t other) {
  return bytes - std::min(bytes, other);
}

class CacheBudget {
 public:
  // This is the budget of the common pool, and of the whole shard's tombstones. REQUIRES: the shard
  // has a memory limit.
  explicit CacheBudget(const ShardStore& store);
  CacheBudget(const ShardStore& store, const KeyPool& pool);

  // The thresholds, in ascending order. The node evicts, or asks other leaders to.
  bool is_full() const { return charged_ > limit_; }
  // A lone node that has nothing to evict refuses writes.
  bool keys_exceed_limit() const { return keys_ > limit_; }
  // A node that leads none of the keys asks too. Until then it leaves the choice to the leaders,
  // which are usually as full and need no message.
  bool is_overfull() const { return charged_ > limit_ + size_ / 32; }
  // Cold keys are not loaded in the background.
  bool is_too_full_to_warm() const {
    return keys_ > limit_ + size_ / 32 || all_ > size_ + size_ / 16;
  }
  // The leaders do not evict enough, so their keys are demoted here.
  bool keys_overflow() const { return keys_ > limit_ + size_ / 16; }
  // Tombstones are demoted.
  bool overflows() const { return keys_overflow() || all_ > size_ + size_ / 8; }
  // Writers wait for checkpoints or, without a disk, for the removal of a failed member.
  bool is_exhausted() const { return all_ > size_ + size_ / 5; }

  // A checkpoint is due when tombstones have grown by this much.
  uint64_t tombstones_per_checkpoint() const { return size_ / 16; }
  // Tombstones beyond this size count against the limit, and so displace keys.
  uint64_t tombstone_allowance() const { return size_ / 12; }

 private:
  uint64_t limit_;
  uint64_t keys_ = 0;     // the table without tombstones, the search indexes and the policy's data
  uint64_t charged_ = 0;  // against the limit
  // For the common pool, these include the databases that have a limit of their own.
  uint64_t size_;     // the limit, of which the allowances are fractions
  uint64_t all_ = 0;  // keys and tombstones
};

}  // namespace quorate::storage
