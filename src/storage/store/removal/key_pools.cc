#include "quorate/storage/store/removal/key_pools.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "quorate/runtime/assert.h"
#include "quorate/storage/store/removal/cache_budget.h"
#include "quorate/storage/store/removal/memory_shares.h"
#include "quorate/storage/store/shard_store.h"

#include "storage/store/memory/residency.h"
#include "storage/store/removal/disk_evictor.h"
#include "storage/store/removal/evictor.h"
#include "storage/store/removal/key_usage.h"

namespace quorate::storage {
namespace {

// A key's cell in the table, with its part of the empty ones. A constant gives all replicas the
// same figure, although their tombstones differ.
constexpr uint64_t kBytesPerCell = 11;

}  // namespace

// ---- KeyPool

KeyPool::KeyPool(ShardStore& store, const KeyPools& pools, std::optional<DatabaseLimit> limit)
    : store_(store),
      pools_(pools),
      limit_(limit),
      eviction_(limit_ ? limit_->eviction : store.settings().eviction),
      usage_(std::make_unique<KeyUsage>(store.core(), *this)),
      evictor_(std::make_unique<Evictor>(store, *this)) {}

KeyPool::~KeyPool() = default;

bool KeyPool::evicts() const { return limit_ ? is_cache() : storage::evicts(store_.settings()); }

bool KeyPool::is_cache() const {
  if (!limit_) return storage::is_cache(store_.settings());
  return eviction_.policy != EvictionPolicy::noeviction && !store_.settings().replicates_master;
}

uint64_t KeyPool::candidates() const {
  const KeyCounters& counters = store_.core().counters();
  const bool volatile_only = eviction_.volatile_only();
  const auto keys_in = [&](const DatabaseLimit& limit) {
    return volatile_only ? counters.volatile_keys(limit.db) : counters.keys(limit.db);
  };
  if (limit_) return keys_in(*limit_);
  uint64_t keys = volatile_only ? counters.all_volatile_keys() : counters.all_keys();
  for (const DatabaseLimit& limit : pools_.limits_) keys -= keys_in(limit);
  return keys;
}

uint64_t KeyPool::used_bytes() const {
  if (limit_) return pools_.database_bytes(limit_->db) + usage_->memory_bytes();
  const KeyPools::Limited limited = pools_.limited();
  return excess_over(store_.memory_bytes(), limited.used_bytes + limited.tombstone_bytes);
}

uint64_t KeyPool::node_bytes_max() const {
  return limit_ ? limit_->bytes_max : even_bytes() * store_.shape().shards;
}

uint64_t KeyPool::bytes_max() const {
  const StoreShape& shape = store_.shape();
  if (limit_ && limit_->db != 0)
    return shape.owns(object::key_slot({}, limit_->db)) ? limit_->bytes_max : 0;
  const PoolShares* const divided = shares();
  return divided == nullptr ? even_bytes() : divided->limit(shape.shard, even_bytes(), is_cache());
}

PoolShares* KeyPool::shares() const {
  MemoryShares* const shares = store_.memory_shares();
  if (shares == nullptr || store_.shape().shards == 1) return nullptr;
  if (!limit_) return &shares->common();
  return limit_->db == 0 ? &shares->database_zero() : nullptr;
}

// A limit is never rounded down to 0, which would mean that there is none.
uint64_t KeyPool::even_bytes() const {
  const unsigned shards = store_.shape().shards;
  if (limit_) return std::max<uint64_t>(limit_->bytes_max / shards, 1);
  const uint64_t part = store_.settings().resident_bytes_max();
  if (part == 0 || !pools_.has_limits()) return part;
  return std::max<uint64_t>(excess_over(part, pools_.reserved_bytes_ / shards), 1);
}

uint64_t KeyPool::requested_bytes() const {
  if (limit_) return pools_.requested_bytes_[limit_->db];
  uint64_t bytes = pools_.all_requested_bytes_;
  for (const DatabaseLimit& limit : pools_.limits_) bytes -= pools_.requested_bytes_[limit.db];
  return bytes;
}

void KeyPool::make_room() {
  usage_->end_turn();
  if (is_cache()) {
    has_reached_limit_ = !evictor_->end_turn();
  } else if (limit_) {
    PoolShares* const divided = shares();
    const uint64_t elsewhere =
        divided == nullptr ? 0 : divided->used().sum() - divided->used().of(store_.shape().shard);
    has_reached_limit_ =
        used_bytes() + elsewhere > limit_->bytes_max && !store_.settings().replicates_master;
  } else {
    has_reached_limit_ = store_.workers().residency->is_out_of_memory();
  }
}

// ---- KeyPools

KeyPools::KeyPools(ShardStore& store)
    : store_(store),
      index_bytes_(store.shape().databases),
      requested_bytes_(store.shape().databases) {
  all_.push_back(std::make_unique<KeyPool>(store, *this, std::nullopt));
  apply_limits();
}

// A database that keeps a limit keeps its pool, and with it the statistics of its policy.
void KeyPools::apply_limits() {
  limits_ = store_.settings().database_limits;
  auto before = std::exchange(all_, {});
  all_.push_back(std::move(before.front()));
  by_database_.assign(store_.shape().databases, &common());
  reserved_bytes_ = 0;
  for (const DatabaseLimit& limit : limits_) {
    QUORATE_ASSERT(limit.db < by_database_.size() && of(limit.db).is_common());
    const auto known = std::ranges::find_if(before, [&limit](const auto& pool) {
      return pool != nullptr && pool->limit_ && pool->limit_->db == limit.db;
    });
    all_.push_back(known != before.end() ? std::move(*known)
                                         : std::make_unique<KeyPool>(store_, *this, limit));
    all_.back()->limit_ = limit;
    by_database_[limit.db] = all_.back().get();
    reserved_bytes_ += limit.bytes_max;
  }
}

KeyPools::Limited KeyPools::sum_limited() const {
  const Table& table = store_.table();
  Limited sum;
  for (const DatabaseLimit& limit : limits_) {
    sum.bytes_max += of(limit.db).bytes_max();
    if (!table.has_database(limit.db)) continue;
    sum.used_bytes += of(limit.db).used_bytes() + table.bytes_per_database();
    sum.tombstone_bytes += table.tombstone_bytes(limit.db);
    sum.index_bytes += index_bytes_[limit.db];
  }
  return sum;
}

double KeyPools::largest_fill() const {
  double largest = 0;
  for (const auto& pool : all_) {
    const auto limit = static_cast<double>(pool->bytes_max());
    if (limit == 0 || (pool->is_common() && store_.settings().memory_bytes_max == 0)) continue;
    largest = std::max(largest, static_cast<double>(pool->used_bytes()) / limit);
  }
  return largest;
}

uint64_t KeyPools::database_bytes(uint16_t db) const {
  const Table& table = store_.table();
  const uint64_t cells = std::min<uint64_t>(store_.keys(db), table.size(db));
  return table.entry_bytes(db) - table.tombstone_bytes(db) + cells * kBytesPerCell +
         index_bytes_[db];
}

void KeyPools::set_index_bytes(std::vector<uint64_t> by_database) {
  QUORATE_ASSERT(by_database.size() == index_bytes_.size());
  index_bytes_ = std::move(by_database);
  all_index_bytes_ = std::accumulate(index_bytes_.begin(), index_bytes_.end(), uint64_t{0});
}

uint64_t KeyPools::usage_bytes() const {
  uint64_t bytes = 0;
  for (const auto& pool : all_) bytes += pool->usage().memory_bytes();
  return bytes;
}

void KeyPools::set_returning(bool is_returning) {
  constexpr uint64_t kRefillUsMax = 300'000'000;
  if (std::exchange(is_returning_, is_returning) == is_returning) return;
  const uint64_t now_us = store_.core().loop().clock().monotonic_us();
  catch_up_us_ = std::clamp<uint64_t>(now_us - std::exchange(changed_us_, now_us), 1, kRefillUsMax);
  catch_up_reserve_ = 1;
}

void KeyPools::update() {
  if (catch_up_reserve_ != 0 && !is_returning_) [[unlikely]] {
    const uint64_t since_us = store_.core().loop().clock().monotonic_us() - changed_us_;
    catch_up_reserve_ = static_cast<double>(excess_over(catch_up_us_, since_us)) /
                        static_cast<double>(catch_up_us_);
  }
  if (limits_ != store_.settings().database_limits) apply_limits();
  for (const auto& pool : all_) {
    if (PoolShares* const shares = pool->shares())
      shares->used().publish(store_.shape().shard, pool->used_bytes());
  }
}

void KeyPools::make_room() {
  store_.workers().residency->end_turn();
  for (const auto& pool : all_) pool->make_room();
  reached_limit_ = common().has_reached_limit() ? ReachedLimit::memory : ReachedLimit::none;
  if (!store_.workers().disk_evictor->end_turn()) reached_limit_ = ReachedLimit::disk;
}

void KeyPools::begin_request(EvictionRequest request) {
  if (request.reason != EvictionReason::disk) {
    requested_bytes_[request.db] += request.bytes;
    all_requested_bytes_ += request.bytes;
  }
  requested_keys_.insert(request.key().id());
  ++store_.core().statistics().eviction_requests;
  store_.removals().requester()->request(std::move(request));
}

// A node that has just started may not know of a database's limit yet.
EvictionResponse KeyPools::serve_request(const object::Key& key, EvictionReason reason,
                                         KeyUse use) const {
  const KeyPool& pool = of(key.db);
  if (pool.is_common() == (reason == EvictionReason::database)) return {};
  return pool.evictor().evict_on_request(key, use);
}

void KeyPools::end_request(const EvictionRequest& request, const EvictionResponse& response) {
  if (request.reason != EvictionReason::disk) {
    requested_bytes_[request.db] -= request.bytes;
    all_requested_bytes_ -= request.bytes;
  } else if (response.outcome != EvictionOutcome::evicted) {
    store_.workers().disk_evictor->add_debt(request.bytes);
  }
  requested_keys_.erase(request.key().id());
  if (requested_keys_.empty()) requested_keys_ = {};  // A lower limit may have made it large.
  if (response.outcome != EvictionOutcome::vetoed) return;
  ++store_.core().statistics().eviction_requests_vetoed;
  of(request.db).usage().adopt(request.key(), response.use);
}

}  // namespace quorate::storage
