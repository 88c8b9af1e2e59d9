// KeyPools divides a shard's keys into *pools*, each of which has a memory limit and an eviction
// policy. A database with a DatabaseLimit is a pool of its own. All other databases form the common
// pool, which gets what those limits leave of `maxmemory`.
//
// A pool evicts only its own keys. The keys of a database with a limit stay in memory, and never
// make room on disk. ShardStore owns this. Thread: the shard's. Units: bytes. See
// docs/internals/eviction.md.
#pragma once

#include <boost/unordered/unordered_flat_set.hpp>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "quorate/storage/store/removal/eviction_request.h"
#include "quorate/storage/store/store_settings.h"

namespace quorate::storage {

class Evictor;
class KeyPools;
class KeyUsage;
class PoolShares;
class ShardStore;

class KeyPool {
 public:
  // Without a limit, it is the common pool.
  KeyPool(ShardStore& store, const KeyPools& pools, std::optional<DatabaseLimit> limit);
  ~KeyPool();
  KeyPool(const KeyPool&) = delete;
  KeyPool& operator=(const KeyPool&) = delete;

  bool is_common() const { return !limit_; }
  bool contains(uint16_t db) const;
  const EvictionSettings& eviction() const { return eviction_; }
  // Whether its keys are evicted at any limit, and whether that is its memory limit.
  bool evicts() const;
  bool is_cache() const;
  // The number of keys that the policy allows to be evicted.
  uint64_t candidates() const;

  // The memory that counts against the limit. That of the common pool includes the shard's buffers.
  uint64_t used_bytes() const;
  // The limit for the whole node, and this shard's current part of it. 0 means that there is none.
  uint64_t node_bytes_max() const;
  uint64_t bytes_max() const;
  // The pool's shares and an even part of its limit. The former are null if it is on one shard.
  PoolShares* shares() const;
  uint64_t even_bytes() const;
  // The keys that other leaders were asked to evict, and have not responded about.
  uint64_t requested_bytes() const;
  // Whether the limit was exceeded at the end of the last turn, and nothing could be evicted.
  bool has_reached_limit() const { return has_reached_limit_; }

  KeyUsage& usage() const { return *usage_; }
  Evictor& evictor() const { return *evictor_; }

 private:
  friend class KeyPools;

  void make_room();

  ShardStore& store_;
  const KeyPools& pools_;
  std::optional<DatabaseLimit> limit_;
  const EvictionSettings& eviction_;
  bool has_reached_limit_ = false;
  const std::unique_ptr<KeyUsage> usage_;
  const std::unique_ptr<Evictor> evictor_;
};

class KeyPools {
 public:
  // These are sums over the shard's databases that have a limit.
  struct Limited {
    uint64_t bytes_max = 0;
    uint64_t used_bytes = 0;  // including the table's per-slot data, which no limit counts
    uint64_t tombstone_bytes = 0, index_bytes = 0;
  };

  explicit KeyPools(ShardStore& store);

  KeyPool& of(uint16_t db) const { return *by_database_[db]; }
  KeyPool& common() const { return *all_.front(); }
  // The common pool is the first.
  std::span<const std::unique_ptr<KeyPool>> all() const { return all_; }
  bool has_limits() const { return all_.size() > 1; }
  Limited limited() const { return has_limits() ? sum_limited() : Limited{}; }

  // The largest fraction of its limit that a pool uses on this shard, or 0 if none has a limit.
  double largest_fill() const;
  // The memory of the database's keys and their indexes, without tombstones.
  uint64_t database_bytes(uint16_t db) const;
  // The memory of search indexes, which shrinks only with their keys.
  uint64_t index_bytes() const { return all_index_bytes_; }
  void set_index_bytes(std::vector<uint64_t> by_database);
  // The memory of the policies' statistics.
  uint64_t usage_bytes() const;

  // While a node catches up after a restart, its caches keep a part of their memory free. They take
  // it back over as long a time again, because tombstones and gaps remain for a while.
  void set_returning(bool is_returning);
  // How much of that part is still kept free, from 0 to 1.
  double catch_up_reserve() const { return catch_up_reserve_; }

  // Follows StoreSettings::database_limits, and publishes the memory of the pools.
  void update();
  // Demotes or evicts keys wherever a limit is exceeded.
  void make_room();
  // The limit of the node that was still exceeded after that.
  ReachedLimit reached_limit() const { return reached_limit_; }
  // The same for the limits that apply to the database. Commands that need memory in it must be
  // refused unless this is `none`.
  ReachedLimit reached_limit(uint16_t db) const {
    const KeyPool& pool = of(db);
    if (pool.is_common() || reached_limit_ == ReachedLimit::disk) return reached_limit_;
    return pool.has_reached_limit() ? ReachedLimit::database : ReachedLimit::none;
  }

  // These three are the steps of an EvictionRequest: on the replica, on the leader, and on the
  // replica again. REQUIRES: the key needs no load on the leader.
  void begin_request(EvictionRequest request);
  EvictionResponse serve_request(const object::Key& key, EvictionReason reason, KeyUse use) const;
  void end_request(const EvictionRequest& request, const EvictionResponse& response);
  // Whether a request for the key has begun and not ended. It must not be chosen again.
  bool is_requested(const object::Key& key) const {
    return !requested_keys_.empty() && requested_keys_.contains(key.id());
  }

 private:
  friend class KeyPool;

  void apply_limits();
  Limited sum_limited() const;

  ShardStore& store_;
  std::vector<DatabaseLimit> limits_;  // those of all_, after the common pool
  uint64_t reserved_bytes_ = 0;        // their sum
  std::vector<std::unique_ptr<KeyPool>> all_;
  std::vector<KeyPool*> by_database_;
  std::vector<uint64_t> index_bytes_, requested_bytes_;  // by database
  uint64_t all_index_bytes_ = 0, all_requested_bytes_ = 0;
  boost::unordered_flat_set<uint64_t> requested_keys_;  // by Key::id()
  ReachedLimit reached_limit_ = ReachedLimit::none;
  bool is_returning_ = false;
  uint64_t changed_us_ = 0,
           catch_up_us_ = 0;  // when is_returning_ last changed, and after how long
  double catch_up_reserve_ = 0;
};

inline bool KeyPool::contains(uint16_t db) const { return &pools_.of(db) == this; }

}  // namespace quorate::storage
