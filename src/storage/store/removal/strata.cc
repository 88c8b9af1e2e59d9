#include "storage/store/removal/strata.h"

#include <algorithm>
#include <ranges>
#include <utility>

namespace quorate::storage {
namespace {

// An update reads the counts of all slots.
constexpr uint64_t kStrataUpdateMinUs = 20'000, kStrataUpdateMaxUs = 1'000'000;
constexpr uint64_t kStrataUpdatesPerTurnover = 16;
// A slot is crowded if it has this many keys more than twice the average. Chance alone does that to
// one slot in a million.
constexpr uint64_t kCrowdedKeysMin = 8;
// This is 2^32 divided by the golden ratio. Such steps divide even a small sample evenly, where
// random draws would often miss a stratum.
constexpr uint32_t kGoldenStep = 0x9e3779b9;

std::pair<uint16_t, uint16_t> database_and_slot(const RowKey& place) {
  return {place.db, place.slot};
}

}  // namespace

Strata::Strata(ShardStore& store, const KeyPool& pool)
    : store_(store),
      pool_(pool),
      strata_(kFirstPlace, Stratum{PlaceOrder::first(store.shape())}),
      is_crowded_(object::kSlots) {}

uint64_t Strata::evictable_keys(const SlotCounts& counts) const {
  return pool_.eviction().volatile_only() ? counts.volatile_keys : counts.live;
}

bool Strata::can_evict_in(uint16_t slot) const {
  return store_.removals().may_evict(slot) || store_.removals().may_request_eviction(slot);
}

bool Strata::may_have_victims(const RowKey& place) const {
  if (evictable_keys(store_.table().counts(place.db, place.slot)) == 0) return false;
  if (!pool_.contains(place.db)) return false;
  if (store_.removals().may_evict(place.slot)) return !store_.pins().in_use(place.slot);
  return store_.removals().may_request_eviction(place.slot);
}

// ---- counting

void Strata::update(uint64_t cache_bytes) {
  const uint64_t now_us = store_.core().loop().clock().monotonic_us();
  const bool has_turned_over = victim_bytes_ > cache_bytes / kStrataUpdatesPerTurnover;
  if (now_us < (has_turned_over ? earliest_update_us_ : latest_update_us_)) return;
  earliest_update_us_ = now_us + kStrataUpdateMinUs;
  latest_update_us_ = now_us + kStrataUpdateMaxUs;
  victim_bytes_ = 0;

  const std::vector<Stratum> old = std::exchange(strata_, find_places());
  std::ranges::fill(is_crowded_, false);
  for (const Stratum& stratum : strata_ | std::views::drop(kFirstPlace)) {
    if (stratum.cursor.db == 0) is_crowded_[stratum.cursor.slot] = true;
  }
  if (strata_.size() == kFirstPlace) return recent_.clear();
  strata_[kCommon].keys = common_keys();
  uint64_t keys = 0;
  for (Stratum& stratum : strata_) stratum.cumulative_keys = keys += stratum.keys;
  for (uint32_t& stratum : recent_) {
    if (stratum != kCommon) stratum = stratum_of(old[stratum].cursor);
    ++strata_[stratum].recent_victims;
  }
}

std::span<const SlotCounts> Strata::counts_of_database_zero() const {
  return pool_.contains(0) ? store_.table().counts(0) : std::span<const SlotCounts>();
}

// Returns the new strata, with the cursors of the old ones.
std::vector<Strata::Stratum> Strata::find_places() const {
  std::vector<Stratum> found{{strata_[kWholeTable].cursor}, {strata_[kCommon].cursor}};
  const auto add = [&](const RowKey& place, uint64_t keys) {
    if (keys == 0 || !can_evict_in(place.slot)) return;
    const uint32_t old = stratum_of(place);
    found.push_back({old == kCommon ? place : strata_[old].cursor, keys});
  };
  const StoreShape& shape = store_.shape();
  const uint64_t usual_keys_max = kCrowdedKeysMin + 2 * store_.keys(0) / shape.slots();
  unsigned slot = shape.shard;
  for (const SlotCounts& counts : counts_of_database_zero()) {
    if (counts.live > usual_keys_max) {
      add({static_cast<uint16_t>(slot), 0, 0}, evictable_keys(counts));
    }
    slot += shape.shards;
  }
  for (unsigned number = 1; number < shape.databases; ++number) {
    const auto db = static_cast<uint16_t>(number);
    if (store_.keys(db) == 0 || !pool_.contains(db)) continue;
    const RowKey place{object::key_slot({}, db), db, 0};
    if (!shape.owns(place.slot)) continue;
    add(place, evictable_keys(store_.table().counts(db, place.slot)));
  }
  return found;
}

uint64_t Strata::common_keys() const {
  uint64_t keys = 0;
  unsigned next = store_.shape().shard;
  for (const SlotCounts& counts : counts_of_database_zero()) {
    const auto slot = static_cast<uint16_t>(std::exchange(next, next + store_.shape().shards));
    if (counts.live == 0 || is_crowded_[slot] || !can_evict_in(slot)) continue;
    keys += evictable_keys(counts);
  }
  return keys;
}

uint32_t Strata::stratum_of(const RowKey& place) const {
  const auto place_of = [](const Stratum& stratum) { return database_and_slot(stratum.cursor); };
  const auto at = std::ranges::lower_bound(strata_.begin() + kFirstPlace, strata_.end(),
                                           database_and_slot(place), {}, place_of);
  if (at == strata_.end() || place_of(*at) != database_and_slot(place)) return kCommon;
  return static_cast<uint32_t>(at - strata_.begin());
}

void Strata::note_victim(const RowKey& place, uint64_t bytes) {
  victim_bytes_ += bytes;
  if (strata_.size() == kFirstPlace) return;
  const uint32_t stratum = stratum_of(place);
  ++strata_[stratum].recent_victims;
  if (recent_.size() < kRecentVictims) return recent_.push_back(stratum);
  --strata_[std::exchange(recent_[next_written_++ % kRecentVictims], stratum)].recent_victims;
}

bool Strata::has_pinned_victims() const {
  return store_.pins().any_in_use() && std::ranges::any_of(recent_, [this](uint32_t stratum) {
           const uint16_t slot = strata_[stratum].cursor.slot;
           return stratum != kCommon && store_.pins().in_use(slot) &&
                  store_.removals().may_evict(slot);
         });
}

// ---- dividing a sample

// Large values can take most of the memory and be few of the keys. A sample by keys alone would
// then seldom have one.
bool Strata::gives_many_victims(const Stratum& stratum) const {
  const uint64_t all_keys = strata_.back().cumulative_keys;
  return 2 * all_keys * stratum.recent_victims > 3 * stratum.keys * recent_.size();
}

Strata::Stratum& Strata::draw(uint32_t stratum) {
  Stratum& drawn = strata_[stratum];
  if (drawn.by_keys + drawn.by_victims == 0) parts_.push_back({stratum});
  return drawn;
}

std::span<const Strata::Part> Strata::divide(uint32_t keys) {
  parts_.clear();
  if (strata_.size() == kFirstPlace) return {&parts_.emplace_back(whole_table(keys)), 1};
  const uint64_t all_keys = strata_.back().cumulative_keys;
  if (strata_[kFirstPlace].keys == all_keys)
    return {&parts_.emplace_back(kFirstPlace, keys, keys), 1};
  // Usually no stratum gives many victims. If there are few strata, one check rules that out.
  const bool may_give_many =
      strata_.size() > keys || std::ranges::any_of(strata_, [this](const Stratum& stratum) {
        return gives_many_victims(stratum);
      });
  for (uint32_t i = 0; i < keys; ++i) {
    step_ += kGoldenStep;
    const uint64_t key = step_ * all_keys >> 32;
    const auto at = std::ranges::upper_bound(strata_, key, {}, &Stratum::cumulative_keys);
    ++draw(static_cast<uint32_t>(at - strata_.begin())).by_keys;
    if (!may_give_many) continue;
    const size_t recent = next_read_++ % kRecentVictims;
    if (recent >= recent_.size()) continue;
    const Stratum& source = strata_[recent_[recent]];
    if (source.keys != 0 && gives_many_victims(source)) ++draw(recent_[recent]).by_victims;
  }
  for (Part& part : parts_) {
    Stratum& stratum = strata_[part.stratum];
    part.representative_keys = std::exchange(stratum.by_keys, 0);
    part.keys = std::max(part.representative_keys, std::exchange(stratum.by_victims, 0));
  }
  return parts_;
}

}  // namespace quorate::storage
