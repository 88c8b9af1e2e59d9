// ShardBalance compares the victims of a pool on this shard with those on the node's other shards,
// and moves memory to this shard while its victims are the hotter ones (memory_shares.h).
//
// Thread: the shard's.
#pragma once

#include <boost/container/static_vector.hpp>
#include <cstddef>
#include <cstdint>
#include <span>

#include "quorate/storage/store/shard_store.h"

#include "storage/store/removal/key_usage.h"

namespace quorate::storage {

// Returns what a shard with victims of these coldnesses publishes. It reorders them.
uint64_t published_coldness(std::span<uint64_t> coldnesses);
// Whether the ranks of that policy say anything about the keys.
bool has_comparable_ranks(EvictionPolicy policy);

class ShardBalance {
 public:
  ShardBalance(const ShardStore& store, const KeyPool& pool)
      : store_(store), pool_(pool), shares_(pool.shares()) {}

  // Whether there are other shards, and the policy gives ranks that can be compared.
  bool is_active() const;
  // Returns true if the victim may stay, because its bytes were taken from another shard.
  bool spares(const Entry& victim, const EvictionRank& rank);
  // Takes back a little of what other shards have taken, for a shard that has no victim.
  bool takes_back();

  // Once the pool is half full, a shard that has needed no victim for a while must still publish
  // how cold its keys are. It then passes some to note_victim(), and calls publish().
  bool is_outdated() const;
  void note_victim(const Entry& victim, const EvictionRank& rank);
  void publish();

 private:
  static constexpr size_t kVictimsPerPublication = 32;

  uint64_t coldness_of(const Entry& victim, const EvictionRank& rank) const;
  bool take(uint64_t coldness, uint64_t bytes);

  const ShardStore& store_;
  const KeyPool& pool_;
  PoolShares* const shares_;  // may be null
  boost::container::static_vector<uint64_t, kVictimsPerPublication> coldnesses_;
  uint64_t outdated_us_ = 0;
};

}  // namespace quorate::storage
