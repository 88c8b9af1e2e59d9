#include "storage/store/removal/evictor.h"

#include <algorithm>
#include <functional>
#include <string>
#include <utility>

#include "quorate/storage/store/removal/cache_budget.h"
#include "quorate/storage/value/stored_object.h"

namespace quorate::storage {
namespace {

constexpr uint64_t kEvictionUs = 4000;
constexpr size_t kEvictedPerTimeCheck = 16;
constexpr size_t kCellsPerSearch = 2048;
// After this many entries one candidate is enough, because few keys may have an expiry.
constexpr size_t kCellsPerVictim = 512;
// The best of a common sample are better victims than the best of several small ones.
constexpr uint64_t kVictimsPerSampleMax = 16, kAdaptiveSamplesMin = 8, kSecondSampleFactor = 4;
// A pass over all slots is slow. After one that found nothing, the next waits this many times as
// long as it took, so that such passes use at most a tenth of the time.
constexpr uint64_t kPausePerBarrenPass = 9;
// A compressor is behind if more than this part of the keys wait for it.
constexpr uint64_t kWaitingValuesDivisor = 64;

// A replica that compresses later than the leader is full of values that will fit.
bool awaits_compression(const ShardStore& store, const KeyPool& pool) {
  return !CacheBudget(store, pool).is_exhausted() &&
         store.compression_statistics().waiting_values >
             store.table().size() / kWaitingValuesDivisor;
}

}  // namespace

Evictor::Evictor(ShardStore& store, const KeyPool& pool)
    : store_(store),
      core_(store.core()),
      pool_(pool),
      usage_(pool.usage()),
      share_(store, pool),
      strata_(store, pool),
      balance_(store, pool) {}

bool Evictor::is_allowed() const {
  return store_.write_refusal().empty() && !store_.removals().is_suspended();
}

bool Evictor::may_evict(const object::Key& key, const Entry* entry) const {
  const EvictionSettings& eviction = pool_.eviction();
  if (!is_visible(entry) || eviction.policy == EvictionPolicy::noeviction) return false;
  if (eviction.volatile_only() && entry->expiry_ms() == 0) return false;
  return pool_.contains(key.db) && is_allowed() && store_.removals().may_evict(key.slot) &&
         !store_.pins().in_use(key.slot);
}

void Evictor::evict(const object::Key& key, Entry* entry, uint64_t cache_bytes) {
  store_.log().feed().will_lose(key, Loss::evicted);
  // This node sees only the evictions of the keys that it leads.
  const double own_bytes = static_cast<double>(cache_bytes) * share_.key_fraction();
  usage_.note_evicted(key, *entry, static_cast<uint64_t>(own_bytes));
  ++core_.statistics().evicted_keys;
  ++core_.statistics().evicted_by_database[key.db];
  store_.remove(key, entry);
}

// The policy is this node's consent. It need not have a limit itself.
EvictionResponse Evictor::evict_on_request(const object::Key& key, const KeyUse& use) {
  Entry* const entry = store_.find(key);
  if (!may_evict(key, entry)) return {};
  const KeyUse known = usage_.use_of(*entry);
  if (known.is_hotter_than(use)) return {EvictionOutcome::vetoed, known};
  const uint64_t cache_bytes =
      pool_.is_cache() ? pool_.bytes_max() : pool_.candidates() * entry->memory_bytes();
  evict(key, entry, cache_bytes);
  return {EvictionOutcome::evicted};
}

bool Evictor::has_too_much(bool may_wait) const {
  const CacheBudget budget(store_, pool_);
  return may_wait ? budget.is_overfull() : budget.is_full();
}

// This may exceed its time limit in order to evict as many keys as the turn has created. Otherwise
// it would fall behind.
bool Evictor::end_turn() {
  const uint64_t all_created = usage_.created_keys();
  const uint64_t created = all_created - std::exchange(created_keys_, all_created);
  if (balance_.is_outdated()) publish_coldness();
  if (!CacheBudget(store_, pool_).is_full()) return true;
  // Other leaders, or the end of a transaction, will soon give better victims.
  const bool may_wait = share_.key_fraction() == 0 || strata_.has_pinned_victims();
  if (may_wait && (!has_too_much(may_wait) || awaits_compression(store_, pool_))) return true;
  const PlaceOrder order(core_, &pool_);
  const uint64_t until_us = core_.loop().turn_us() + kEvictionUs;
  victims_.clear();
  for (uint64_t i = 1; i == 1 || has_too_much(may_wait); ++i) {
    const Evicted evicted = evict_one(order, i <= created ? created - i + 1 : i);
    if (evicted != Evicted::one) {
      if (evicted == Evicted::later) core_.loop().post([] {});
      return (evicted == Evicted::later && !none_left_) || accepts_writes_without_victim();
    }
    if (i >= created && i % kEvictedPerTimeCheck == 0 && core_.loop().turn_us() >= until_us) {
      core_.loop().post([] {});  // Eviction continues in another turn.
      break;
    }
  }
  return true;
}

bool Evictor::accepts_writes_without_victim() const {
  // A transaction can pin all victims for a moment, because a database is a single slot.
  if (!pool_.eviction().volatile_only() && store_.pins().any_in_use() && pool_.candidates() != 0)
    return true;
  // In a cluster the other leaders may still make room.
  const CacheBudget budget(store_, pool_);
  return core_.keeps_tombstones() ? !budget.keys_overflow() : !budget.keys_exceed_limit();
}

void Evictor::remove(const Victim& victim) {
  const object::Key& key = victim.key;
  const uint64_t bytes = victim.entry->memory_bytes();
  strata_.note_victim({key.slot, key.db, 0}, bytes);
  usage_.note_victim();
  if (!store_.removals().may_request_eviction(key.slot))
    return evict(key, victim.entry, pool_.bytes_max());
  const auto reason = pool_.is_common() ? EvictionReason::memory : EvictionReason::database;
  store_.pools().begin_request({std::string(key.name), key.hash, key.slot, key.db, reason,
                                usage_.use_of(*victim.entry), bytes});
}

// `expected` is the number of evictions that the turn will probably need.
Evictor::Evicted Evictor::evict_one(const PlaceOrder& order, uint64_t expected) {
  if (!is_allowed()) return Evicted::none;
  if (victims_.empty()) {
    const Evicted searched = search(order, std::min(expected, kVictimsPerSampleMax));
    if (searched == Evicted::none && balance_.takes_back()) return Evicted::one;
    if (searched != Evicted::one) return searched;
  }
  const Victim& victim = victims_.back();
  if (!balance_.spares(*victim.entry, victim.rank)) remove(victim);
  victims_.pop_back();
  return Evicted::one;
}

Evictor::Evicted Evictor::search(const PlaceOrder& order, uint64_t count) {
  const uint64_t now_us = core_.loop().clock().monotonic_us();
  if (now_us < barren_until_us_ && pool_.candidates() == barren_candidates_) return Evicted::none;
  const uint64_t began_us = core_.loop().turn_us();
  const size_t visited = sample(order, count, Census::yes);
  if (!victims_.empty()) {
    barren_ = barren_us_ = 0;
    none_left_ = false;
    keep_best(count);
    replace_unlucky_sample(order, count);
    return Evicted::one;
  }
  barren_ += visited;
  barren_us_ += core_.loop().turn_us() - began_us;
  if (visited >= kCellsPerSearch && barren_ < core_.table().size()) return Evicted::later;
  barren_until_us_ = now_us + kPausePerBarrenPass * std::exchange(barren_us_, 0);
  barren_ = 0;
  barren_candidates_ = pool_.candidates();
  none_left_ = true;
  return Evicted::none;
}

// A small sample now and then has only hot keys. The sign of that is a victim with more uses than
// the one before.
void Evictor::replace_unlucky_sample(const PlaceOrder& order, uint64_t count) {
  const auto worst_uses = [this] { return usage_.use_of(*victims_.front().entry).count; };
  if (count == kVictimsPerSampleMax) return;
  if (worst_uses() > victim_uses_) {
    auto unlucky = std::exchange(victims_, {});
    sample(order, std::min(kSecondSampleFactor * count, kVictimsPerSampleMax), Census::no);
    if (victims_.empty()) victims_ = std::move(unlucky);
    keep_best(count);
  }
  victim_uses_ = worst_uses();
}

// Keeps up to `count` victims. A key that was just written is kept only if there is no other.
void Evictor::keep_best(size_t count) {
  count = std::clamp<size_t>(victims_.size() / pool_.eviction().samples, 1, count);
  const auto end = victims_.begin() + static_cast<ptrdiff_t>(count);
  if (count == 1) {
    victims_.front() = *std::ranges::max_element(victims_, {}, &Victim::rank);
  } else {
    std::ranges::nth_element(victims_, end - 1, std::greater(), &Victim::rank);
    std::ranges::sort(victims_.begin(), end, std::greater(), &Victim::rank);
  }
  victims_.erase(end, victims_.end());
  while (victims_.size() > 1 && !victims_.back().rank.is_eligible) victims_.pop_back();
  std::ranges::reverse(victims_);
}

void Evictor::publish_coldness() {
  victims_.clear();
  if (is_allowed() && pool_.candidates() != 0)
    sample(PlaceOrder(core_, &pool_), kVictimsPerSampleMax, Census::no);
  if (!victims_.empty()) keep_best(kVictimsPerSampleMax);
  for (const Victim& victim : victims_) balance_.note_victim(*victim.entry, victim.rank);
  balance_.publish();
}

// Adds the candidates for `count` victims to `victims_`. If there are none, it returns the number
// of entries that a walk through the whole table has visited.
size_t Evictor::sample(const PlaceOrder& order, uint64_t count, Census census) {
  const EvictionSettings& eviction = pool_.eviction();
  const auto wanted = static_cast<uint32_t>(
      std::max(count * eviction.samples, eviction.is_adaptive() ? kAdaptiveSamplesMin : 2));
  strata_.update(pool_.even_bytes());
  for (const Strata::Part& part : strata_.divide(wanted)) {
    const size_t visited = sample_part(order, part, census);
    if (Strata::is_whole_table(part)) return visited;
  }
  return victims_.empty() ? sample_part(order, Strata::whole_table(wanted), census) : 0;
}

// Keys are in the order of their hashes, so the next ones of a stratum are as good as a random
// sample of it, and no key is ever missed.
size_t Evictor::sample_part(const PlaceOrder& order, const Strata::Part& part, Census census) {
  const bool volatile_only = pool_.eviction().volatile_only();
  const uint64_t now_ms = store_.now_ms();
  const uint32_t counted = census == Census::yes ? part.representative_keys : 0;
  const KeyPools& pools = store_.pools();
  RowKey& cursor = strata_.cursor(part);
  const Entry* first = nullptr;
  uint32_t taken = 0;
  size_t visited = 0;
  bool has_eligible = false;
  const auto consider = [&](uint64_t hash, Entry* entry) {
    if (entry == first || taken == part.keys ||
        visited >= (has_eligible ? kCellsPerVictim : kCellsPerSearch)) {
      cursor.hash = hash;
      return false;
    }
    ++visited;
    if (entry->form() == Form::tombstone || (volatile_only && entry->expiry_ms() == 0)) return true;
    const object::Key key{entry->key(), hash, cursor.slot, cursor.db};
    if (pools.is_requested(key)) return true;
    if (taken == 0) first = entry;
    const EvictionRank rank = usage_.rank(*entry, now_ms, Census{taken++ < counted});
    has_eligible = has_eligible || rank.is_eligible;
    victims_.push_back({entry, key, rank});
    return true;
  };
  // The first place is visited twice: its keys before the cursor come last.
  for (unsigned left = strata_.places(part, order) + 1; left > 0; --left) {
    const bool has_victims = strata_.has_victims(part, cursor);
    if (has_victims && !core_.table().visit_slot(cursor.db, cursor.slot, cursor.hash, consider))
      break;
    cursor = strata_.after(part, order, cursor);
  }
  return visited;
}

}  // namespace quorate::storage
