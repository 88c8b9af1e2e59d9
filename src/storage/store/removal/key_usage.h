// KeyUsage is what a shard knows about the use of a pool's keys, beyond the fields of their
// entries. It ranks the candidates for eviction, in memory and on disk.
//
// It keeps the access data of cold keys, the use counts of evicted keys, the statistics of the
// adaptive policies, and the ghosts from which INFO estimates the hit rate of a larger cache. All
// that is lost at a restart, and takes no memory before it is needed. KeyPool owns it. Thread:
// the shard's. See docs/internals/eviction.md.
#pragma once

#include <algorithm>
#include <compare>
#include <cstdint>
#include <memory>

#include "quorate/storage/store/removal/key_pools.h"
#include "quorate/storage/store/store_core.h"

#include "storage/table/ghost_list.h"
#include "storage/table/hit_density.h"
#include "storage/table/lossy_map.h"

namespace quorate::storage {

// Of several candidates, the one with the highest rank is evicted.
struct EvictionRank {
  bool is_eligible = false;  // A key that was just written is not, and its score is its age.
  uint64_t score = 0;
  // This only breaks ties, because a burst of dirty keys can push hot ones out of memory.
  bool is_cold = false;

  auto operator<=>(const EvictionRank&) const = default;
  // The rank as one number for other shards (memory_shares.h).
  uint64_t coldness() const { return is_eligible ? std::max(score, score + 1) : 0; }
};

class KeyUsage {
 public:
  KeyUsage(StoreCore& core, const KeyPool& pool)
      : core_(core), pool_(pool), eviction_(pool.eviction()) {}

  // Returns Entry::access for a key that is being created.
  uint32_t note_created(const object::Key& key);
  uint64_t created_keys() const { return created_keys_; }
  // Counts a use of a key whose Entry::access was `access` until now.
  void note_hit(uint32_t access) {
    if (density_ == nullptr) return;
    density_->note_hit(use_count(access), idle_s(eviction_, access, core_.now_ms()));
  }
  // Records uses on another node. The key need not be in memory.
  void note_reported(const object::Key& key, uint64_t uses);
  // These are for eviction requests. The key need not be in memory.
  KeyUse use_of(const Entry& entry) const;
  KeyUse use_of_cold(const object::Key& key, object::Hlc written) const;
  void adopt(const object::Key& key, const KeyUse& use);
  void note_demoted(const object::Key& key, const Entry& entry);
  // Sets the access data of an entry that was read from disk.
  void note_loaded(const object::Key& key, Entry& entry);
  // Counts a victim of this node's samples, whichever node evicts it.
  void note_victim();
  // `cache_bytes` is the size of the shard's cache, measured like the entry's memory.
  void note_evicted(const object::Key& key, const Entry& entry, uint64_t cache_bytes);
  void end_turn();

  // These take a sample for the adaptive policies, so each candidate is ranked only once.
  EvictionRank rank(Entry& entry, uint64_t now_ms, Census census);
  EvictionRank rank_cold(const object::Key& key, const EntryState& state, uint64_t bytes,
                         uint64_t now_ms, Census census);

  uint64_t memory_bytes() const { return cold_.memory_bytes() + evicted_.memory_bytes(); }

 private:
  static constexpr unsigned kAccessBits = 24;

  EvictionRank rank(const EvictionSample& sample, object::Hlc written, uint64_t bytes,
                    uint64_t now_ms, Census census);
  EvictionSample sample_of_cold(const object::Key& key, object::Hlc written, uint64_t now_ms) const;
  void resize_maps();

  StoreCore& core_;
  const KeyPool& pool_;
  const EvictionSettings& eviction_;
  LossyMap<uint32_t, kAccessBits> cold_;       // Entry::access of cold keys that were reused
  LossyMap<uint16_t, kUseCountBits> evicted_;  // use counts, under an adaptive policy
  std::unique_ptr<HitDensity> density_;        // null until an adaptive policy evicts
  std::unique_ptr<GhostList> ghosts_;          // null until a key is evicted

  // Keys count as just written if their time is after `protected_after_`. That moves up to `mark_`
  // whenever a small part of the keys has been created.
  object::Hlc protected_after_ = 0, mark_ = 0;
  uint64_t created_keys_ = 0, created_at_mark_ = 0;
  uint64_t keys_ = 0;  // those that the policy may evict, at the end of the last turn
};

}  // namespace quorate::storage
