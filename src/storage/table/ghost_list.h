// GhostList remembers the evicted keys that a cache of twice the size would still have.
//
// These are the most recently evicted keys that have not returned, up to the size of the cache. The
// list follows only a sample of the keys, chosen by their hashes, and halves that sample whenever
// it gets too long. Thread: the shard's. Source: Waldspurger et al., "Efficient MRC Construction
// with SHARDS", FAST 2015.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <list>

namespace quorate::storage {

class GhostList {
 public:
  void add(uint64_t hash, uint64_t bytes, uint64_t cache_bytes);
  // Removes the key. Returns the number of keys that it stands for, or 0 if it is not listed.
  uint64_t take(uint64_t hash) { return is_sampled(hash) ? remove(hash) : 0; }

 private:
  struct Ghost {
    uint64_t hash = 0, bytes = 0;
  };

  bool is_sampled(uint64_t hash) const { return (hash & (keys_per_sample_ - 1)) == 0; }
  uint64_t remove(uint64_t hash);

  std::list<Ghost> ghosts_;  // oldest first
  boost::unordered_flat_map<uint64_t, std::list<Ghost>::iterator> by_hash_;
  uint64_t bytes_ = 0;
  uint64_t keys_per_sample_ = 16;  // a power of two
};

}  // namespace quorate::storage
