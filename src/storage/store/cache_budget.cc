#include "quorate/storage/store/cache_budget.h"

#include <algorithm>

#include "quorate/storage/store/shard_store.h"

#include "storage/store/key_usage.h"

namespace quorate::storage {
namespace {

// The fraction of the limit that tombstones may take from keys, as while a replica is down.
constexpr uint64_t kDisplacedDivisor = 4;
// An empty cache takes some memory, too, so `maxmemory 1` refuses writes as it does in Redis.
constexpr uint64_t kEmptyTableBytes = 1024;
// Evicting a smaller key frees little more than its own tombstone takes.
constexpr uint64_t kDisplacedKeyBytesMin = 256;

uint64_t keys_in_all_databases(const ShardStore& store) {
  uint64_t keys = 0;
  for (unsigned db = 0; db < store.shape().databases; ++db) {
    keys += store.keys(static_cast<uint16_t>(db));
  }
  return keys;
}

}  // namespace

// The tally still has the tombstones that a flush has detached from the table.
CacheBudget::CacheBudget(const ShardStore& store)
    : limit_(store.memory_bytes_max()),
      tombstones_(std::min(store.table().tally().tombstone_bytes, store.table().memory_bytes())),
      keys_(store.table().memory_bytes() - tombstones_ + store.index_bytes() +
            store.core().usage().memory_bytes() + kEmptyTableBytes),
      charged_(keys_) {
  if (tombstones_ <= tombstone_allowance()) return;
  if (keys_ < kDisplacedKeyBytesMin * keys_in_all_databases(store)) return;
  charged_ += std::min(tombstones_ - tombstone_allowance(), limit_ / kDisplacedDivisor);
}

}  // namespace quorate::storage
