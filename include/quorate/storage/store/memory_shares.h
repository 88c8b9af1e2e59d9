// MemoryShares divides a node's memory limit among its shards.
//
// Each shard has a share, which is at first an even part. It may also use what the others leave of
// theirs, because a database other than 0 is a single slot. In a cache the shares move: a shard
// whose victims are hotter than those of another takes memory from it, instead of evicting them.
//
// Thread: any. A shard passes only its own number. Units: bytes. See docs/internals/eviction.md.
#pragma once

#include <atomic>
#include <cstdint>
#include <vector>

namespace quorate::storage {

class MemoryShares {
 public:
  explicit MemoryShares(unsigned shards) : shards_(shards) {}

  // The memory that all shards use together.
  uint64_t node_bytes() const { return node_bytes_.load(std::memory_order_relaxed); }
  void publish_use(unsigned shard, uint64_t bytes);

  // Returns the shard's limit, if an even part of the node's is `even_bytes`.
  uint64_t limit(unsigned shard, uint64_t even_bytes, bool is_cache) const;

  // *Coldness* orders the victims of all shards: the higher it is, the less a key is worth. A shard
  // publishes that of its hotter victims, or 0 if it has none.
  void publish_coldness(unsigned shard, uint64_t coldness);
  // Moves `bytes` to the shard's share from one that is not used, or from a shard whose victims are
  // colder. Returns false if there is none that can give that much.
  bool take(unsigned shard, uint64_t coldness, uint64_t bytes, uint64_t even_bytes);
  bool has_less_than_even(unsigned shard) const { return shards_[shard].share < 1; }

 private:
  struct alignas(64) Shard {
    std::atomic<double> share = 1;  // in even parts
    std::atomic<uint64_t> used_bytes = 0, coldness = 0;
  };

  std::vector<Shard> shards_;
  std::atomic<uint64_t> node_bytes_ = 0;
};

}  // namespace quorate::storage
