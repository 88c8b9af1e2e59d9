#include "quorate/storage/store/removal/cache_budget.h"

#include <algorithm>

#include "quorate/storage/store/removal/key_pools.h"
#include "quorate/storage/store/shard_store.h"

#include "storage/store/removal/key_usage.h"

namespace quorate::storage {
namespace {

// The fraction of the limit that tombstones may take from keys, as while a replica is down.
constexpr uint64_t kDisplacedDivisor = 4;
// A catch-up needs this fraction of the limit for its pages, the changes that wait for cold keys,
// and the gaps that it leaves. Keys move to disk to make that room, but none is evicted for it.
constexpr double kCatchUpFraction = 1.0 / 3;
// An empty cache takes some memory, too, so `maxmemory 1` refuses writes as it does in Redis.
constexpr uint64_t kEmptyTableBytes = 1024;
// Evicting a smaller key frees little more than its own tombstone takes.
constexpr uint64_t kDisplacedKeyBytesMin = 256;

}  // namespace

bool any_pool_evicts(const StoreSettings& settings) {
  const auto has_policy = [](const DatabaseLimit& limit) {
    return limit.eviction.policy != EvictionPolicy::noeviction;
  };
  return evicts(settings) ||
         (!settings.replicates_master && std::ranges::any_of(settings.database_limits, has_policy));
}

CacheBudget::CacheBudget(const ShardStore& store) : CacheBudget(store, store.pools().common()) {}

CacheBudget::CacheBudget(const ShardStore& store, const KeyPool& pool)
    : limit_(pool.bytes_max()), size_(limit_) {
  if (!pool.is_common()) {
    all_ = keys_ = pool.used_bytes();
    charged_ = excess_over(keys_, pool.requested_bytes());
    return;
  }
  const KeyPools& pools = store.pools();
  const KeyPools::Limited limited = pools.limited();
  const uint64_t table_bytes = store.table().memory_bytes();
  // The tally still has the tombstones that a flush has detached from the table.
  const uint64_t tombstones = std::min(store.table().tally().tombstone_bytes, table_bytes);
  size_ += limited.bytes_max;
  all_ = table_bytes + pools.index_bytes() + pools.usage_bytes() + kEmptyTableBytes;
  keys_ = excess_over(all_, tombstones + limited.used_bytes);
  charged_ = excess_over(keys_, pool.requested_bytes());
  const uint64_t displaced =
      excess_over(tombstones, limited.tombstone_bytes + tombstone_allowance());
  if (displaced != 0 &&
      all_ - tombstones >= kDisplacedKeyBytesMin * store.core().counters().all_keys()) {
    charged_ += std::min(displaced, limit_ / kDisplacedDivisor);
  }
  if (pools.catch_up_reserve() != 0 && store.shape().is_persistent) {
    const auto reserve = static_cast<uint64_t>(static_cast<double>(limit_) * kCatchUpFraction *
                                               pools.catch_up_reserve());
    keys_ += reserve;
    all_ += reserve;
  }
}

}  // namespace quorate::storage
