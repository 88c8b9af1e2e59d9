// Evictor keeps a pool of keys (key_pools.h) within its memory limit (cache_budget.h), by removing
// the keys that its eviction policy ranks highest.
//
// The victims are the best of a small sample, to which all parts of the pool contribute (strata.h).
// In a cluster only a key's leader evicts it, so the evictor requests the eviction of the other
// victims (eviction_request.h). The work per turn is bounded. Thread: the shard's. See
// docs/internals/eviction.md.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "quorate/storage/store/shard_store.h"

#include "storage/store/removal/key_usage.h"
#include "storage/store/removal/leader_share.h"
#include "storage/store/removal/place_order.h"
#include "storage/store/removal/shard_balance.h"
#include "storage/store/removal/strata.h"

namespace quorate::storage {

class Evictor {
 public:
  Evictor(ShardStore& store, const KeyPool& pool);

  // Evicts keys if the cache is full. Returns false if it is, and the policy admits no victim.
  // REQUIRES: the pool is a cache.
  bool end_turn();
  // Evicts the victim of another replica, unless the key is hotter than `use`.
  EvictionResponse evict_on_request(const object::Key& key, const KeyUse& use);

  // These are shared with the DiskEvictor.
  // Whether keys may be evicted at present.
  bool is_allowed() const;
  // Whether this node may evict the entry now. REQUIRES: it is what find() returns for the key.
  bool may_evict(const object::Key& key, const Entry* entry) const;
  // Removes the key from a cache of that size.
  void evict(const object::Key& key, Entry* entry, uint64_t cache_bytes);
  // The fraction of the pool's keys that this node leads.
  double own_fraction() { return share_.key_fraction(); }

 private:
  enum class Evicted : uint8_t {
    one,
    none,   // the policy admits none
    later,  // the search continues in another turn
  };
  struct Victim {
    Entry* entry = nullptr;
    object::Key key;
    EvictionRank rank;
  };

  bool has_too_much(bool may_wait) const;
  bool accepts_writes_without_victim() const;
  void remove(const Victim& victim);
  Evicted evict_one(const PlaceOrder& order, uint64_t expected);
  Evicted search(const PlaceOrder& order, uint64_t count);
  void replace_unlucky_sample(const PlaceOrder& order, uint64_t count);
  void keep_best(size_t count);
  void publish_coldness();
  size_t sample(const PlaceOrder& order, uint64_t count, Census census);
  size_t sample_part(const PlaceOrder& order, const Strata::Part& part, Census census);

  ShardStore& store_;
  StoreCore& core_;
  const KeyPool& pool_;
  KeyUsage& usage_;
  LeaderShare share_;
  uint64_t created_keys_ = 0;  // the pool's count at the end of the last turn
  Strata strata_;
  ShardBalance balance_;
  std::vector<Victim> victims_;  // chosen in this turn, the best one last
  size_t barren_ = 0;            // the entries visited since the last victim
  bool none_left_ = false;       // whether the last full round found no victim
  uint64_t barren_us_ = 0;       // the time spent on those entries
  // After a round without a victim, the search pauses until this time, or until the number of
  // candidates changes.
  uint64_t barren_until_us_ = 0, barren_candidates_ = 0;
  uint32_t victim_uses_ = 0;  // KeyUse::count of the last victim of a small sample
};

}  // namespace quorate::storage
