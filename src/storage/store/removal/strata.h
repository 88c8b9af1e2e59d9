// Strata divides a pool's keys so that every part of the table contributes to each sample of an
// evictor (stratified sampling).
//
// An evictor takes the next keys in storage order. A database other than 0, a hash tag and a
// colocation rule each put many keys into one slot, and such a sample would compare those keys only
// with each other. So each of these places is a *stratum* with its own cursor, and the other slots
// form the common stratum. Thread: the shard's. See docs/internals/eviction.md.
#pragma once

#include <boost/container/static_vector.hpp>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "quorate/storage/store/shard_store.h"

#include "storage/store/removal/place_order.h"

namespace quorate::storage {

class Strata {
 public:
  // A stratum's part of one sample. It is valid until the next update().
  struct Part {
    uint32_t stratum = 0;
    uint32_t keys = 0;
    // So many of them are due by the stratum's size. The others would distort a census.
    uint32_t representative_keys = 0;
  };

  Strata(ShardStore& store, const KeyPool& pool);

  // Whether the place may have a victim, judged by its counts alone. Its leader may be another
  // node.
  bool may_have_victims(const RowKey& place) const;

  // Counts the strata again if a second has passed, or if a small part of a cache of that size has
  // been evicted.
  void update(uint64_t cache_bytes);
  void note_victim(const RowKey& place, uint64_t bytes);
  // Whether a command has pinned a stratum that gave recent victims. A sample would lack it.
  bool has_pinned_victims() const;

  // Divides a sample of that many keys. The parts may add up to twice as many. The result is valid
  // until the next call.
  std::span<const Part> divide(uint32_t keys);
  // Returns a part that walks through the whole table, for when the others have found nothing.
  static Part whole_table(uint32_t keys) { return {kWholeTable, keys, keys}; }
  static bool is_whole_table(const Part& part) { return part.stratum == kWholeTable; }

  // These walk through the places of a stratum, in a circle.
  RowKey& cursor(const Part& part) { return strata_[part.stratum].cursor; }
  unsigned places(const Part& part, const PlaceOrder& order) const {
    if (is_whole_table(part)) return order.size();
    return part.stratum == kCommon ? store_.shape().slots() : 1;
  }
  RowKey after(const Part& part, const PlaceOrder& order, const RowKey& place) const {
    if (is_whole_table(part)) return order.after(place);
    return part.stratum == kCommon ? order.next_slot(place) : RowKey{place.slot, place.db, 0};
  }
  // The walk of the common stratum passes the crowded slots, which do not belong to it.
  bool has_victims(const Part& part, const RowKey& place) const {
    return (part.stratum != kCommon || !is_crowded_[place.slot]) && may_have_victims(place);
  }

 private:
  static constexpr uint32_t kWholeTable = 0, kCommon = 1, kFirstPlace = 2;
  static constexpr size_t kRecentVictims = 32;

  struct Stratum {
    RowKey cursor;
    uint64_t keys = 0;
    uint64_t cumulative_keys = 0;  // the sum of `keys` up to and including this stratum
    uint32_t recent_victims = 0;
    uint32_t by_keys = 0, by_victims = 0;  // its draws for the current sample
  };

  uint64_t evictable_keys(const SlotCounts& counts) const;
  bool can_evict_in(uint16_t slot) const;
  std::span<const SlotCounts> counts_of_database_zero() const;
  std::vector<Stratum> find_places() const;
  uint64_t common_keys() const;
  uint32_t stratum_of(const RowKey& place) const;
  bool gives_many_victims(const Stratum& stratum) const;
  Stratum& draw(uint32_t stratum);

  ShardStore& store_;
  const KeyPool& pool_;
  std::vector<Stratum> strata_;   // From kFirstPlace on they are sorted by database and slot.
  std::vector<bool> is_crowded_;  // by slot of database 0
  boost::container::static_vector<uint32_t, kRecentVictims> recent_;  // the victims' strata
  size_t next_written_ = 0, next_read_ = 0;                           // in recent_
  uint32_t step_ = 0;
  std::vector<Part> parts_;
  uint64_t earliest_update_us_ = 0, latest_update_us_ = 0;
  uint64_t victim_bytes_ = 0;  // since the last update
};

}  // namespace quorate::storage
