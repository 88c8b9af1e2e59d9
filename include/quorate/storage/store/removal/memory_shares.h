// MemoryShares is what the shards of a node know of each other's memory and victims, so that they
// share the node's limits.
//
// *Coldness* orders the victims of all shards: the higher it is, the less a key is worth. A shard
// publishes that of its hotter victims, or 0 if it has none.
//
// Thread: any. A shard passes only its own number. Units: bytes. See docs/internals/eviction.md.
#pragma once

#include <atomic>
#include <cstdint>
#include <vector>

namespace quorate::storage {

// An amount of memory for each shard, and their sum.
class PublishedBytes {
 public:
  explicit PublishedBytes(unsigned shards) : shards_(shards) {}

  void publish(unsigned shard, uint64_t bytes);
  uint64_t of(size_t shard) const { return shards_[shard].bytes; }
  uint64_t sum() const { return sum_.load(std::memory_order_relaxed); }

 private:
  struct alignas(64) Shard {
    std::atomic<uint64_t> bytes = 0;
  };

  std::vector<Shard> shards_;
  std::atomic<uint64_t> sum_ = 0;
};

// PoolShares divides the limit of a pool (key_pools.h) that is spread over the shards.
//
// Each shard has a share, which is at first an even part. It may also use what the others leave of
// theirs, because a database other than 0 is a single slot. In a cache the shares move: a shard
// whose victims are hotter than those of another takes memory from it, instead of evicting them.
class PoolShares {
 public:
  explicit PoolShares(unsigned shards) : used_(shards), shards_(shards) {}

  PublishedBytes& used() { return used_; }
  // Returns the shard's limit, if an even part of the pool's is `even_bytes`.
  uint64_t limit(unsigned shard, uint64_t even_bytes, bool is_cache) const;

  void publish_coldness(unsigned shard, uint64_t coldness);
  // Moves `bytes` to the shard's share from one that is not used, or from a shard whose victims are
  // colder. Returns false if there is none that can give that much.
  bool take(unsigned shard, uint64_t coldness, uint64_t bytes, uint64_t even_bytes);
  bool has_less_than_even(unsigned shard) const { return shards_[shard].share < 1; }

 private:
  struct alignas(64) Shard {
    std::atomic<double> share = 1;  // in even parts
    std::atomic<uint64_t> coldness = 0;
  };

  PublishedBytes used_;
  std::vector<Shard> shards_;
};

// With DiskDebts a shard of a cache on disk has a shard with colder victims evict in its place.
class DiskDebts {
 public:
  explicit DiskDebts(unsigned shards) : shards_(shards) {}

  // A shard measures the disk only at its checkpoints, so an idle one learns from the others that
  // the disk is filling. The times are monotonic.
  void note_filling_until(uint64_t until_us) { filling_until_us_ = until_us; }
  uint64_t filling_until_us() const { return filling_until_us_; }

  void publish_coldness(unsigned shard, uint64_t coldness) { shards_[shard].coldness = coldness; }
  enum class Passed : uint8_t {
    yes,
    no,     // No other shard has colder victims.
    later,  // The shard with the coldest victims has yet to collect `bytes_max`.
  };
  // Passes `bytes` to the shard with the coldest victims, if they are colder than `coldness`.
  Passed pass_on(unsigned shard, uint64_t coldness, uint64_t bytes, uint64_t bytes_max);
  // Returns what was passed to the shard since its last call.
  uint64_t collect(unsigned shard) { return shards_[shard].bytes.exchange(0); }

 private:
  struct alignas(64) Shard {
    std::atomic<uint64_t> coldness = 0, bytes = 0;
  };

  std::vector<Shard> shards_;
  std::atomic<uint64_t> filling_until_us_ = 0;
};

class MemoryShares {
 public:
  explicit MemoryShares(unsigned shards)
      : used_(shards), common_(shards), database_zero_(shards), disk_(shards) {}

  // The memory that all shards use together.
  uint64_t node_bytes() const { return used_.sum(); }
  void publish_use(unsigned shard, uint64_t bytes) { used_.publish(shard, bytes); }

  PoolShares& common() { return common_; }
  // This is used while database 0 has a limit of its own.
  PoolShares& database_zero() { return database_zero_; }
  DiskDebts& disk() { return disk_; }

 private:
  PublishedBytes used_;
  PoolShares common_, database_zero_;
  DiskDebts disk_;
};

}  // namespace quorate::storage
