#include "storage/store/residency.h"

#include <algorithm>
#include <cerrno>
#include <numeric>
#include <spdlog/spdlog.h>
#include <utility>

#include "quorate/runtime/mutants.h"
#include "quorate/storage/compression/dictionaries.h"
#include "quorate/storage/store/cache_budget.h"

#include "storage/store/checkpointer.h"
#include "storage/store/expiry_cycle.h"
#include "storage/store/segment_pager.h"
#include "storage/store/segment_rows.h"

namespace quorate::storage {
namespace {

constexpr size_t kDemotedPerTurn = 512;
constexpr size_t kCellsPerTurn = 2048;
// A page of memory that was not used for seconds may take the machine 50 µs to bring back: what
// goes through old entries also stops when it has taken so long, which it asks now and then.
constexpr uint64_t kDemotionUs = 1000;
// To look at all slots takes long. If nothing can leave, not more than a tenth of the time is for
// that.
constexpr uint64_t kRestPerLook = 9;
constexpr uint64_t kArrivalsUs = 2000;
constexpr size_t kCellsPerLook = 32;
constexpr size_t kEvictedPerTurn = 64;  // for the disk, whose use is known only later
constexpr uint64_t kEvictionUs = 4000;
constexpr size_t kEvictedPerLook = 16;
// After so many entries one candidate is enough: few keys may have an expiry.
constexpr size_t kCellsPerVictim = 512;
constexpr size_t kLoadedPerTurn = 256;
constexpr size_t kWarmRows = 512;
constexpr size_t kWarmBytes = 256u << 10;
constexpr uint64_t kWarmAgainUs = 1'000'000;
// LMDB's dirty pages, the checkpoint's batch and the allocator's slack are not the table's: a store
// that is no cache leaves them room.
constexpr uint64_t kReserveDivisor = 8;
constexpr uint64_t kReserveMax = 48ull << 20;
// A backlog that is larger than this part of the limit is loaded without its middle.
constexpr uint64_t kResidentBacklogDivisor = 16;
constexpr uint64_t kDiskReliefDivisor = 20;

runtime::Status unreadable(uint16_t slot, const char* how) {
  return std::unexpected(
      runtime::Error{EIO, "a row of slot " + std::to_string(slot) + " is " + how});
}

}  // namespace

Residency::Residency(ShardStore& store) : store_(store) {
  hand_.slot = victims_from_.slot = warm_from_.slot = static_cast<uint16_t>(store.shape().shard);
}

void Residency::load(const object::Key& key, Done done) {
  const RowKey row{key.slot, key.db, key.hash};
  auto [at, fresh] = loading_.try_emplace(row);
  at->second.push_back(std::move(done));
  if (fresh) wanted_.push_back(row);
}

runtime::Status Residency::load_to_replay(const ColdResult& row) {
  switch (row.kind) {
    case ColdResult::Kind::found:
      return admit(row.key, row.row);
    case ColdResult::Kind::absent:
      return {};
    case ColdResult::Kind::damaged:
      store_.note_damaged_row(row.key.slot);
      spdlog::error("A row of slot {} is damaged; the journal overrides it", row.key.slot);
      return {};
    case ColdResult::Kind::failed:
      break;
  }
  return std::unexpected(row.error);
}

runtime::Status Residency::load_ahead(const RowStore::Row& row) {
  bool wanted = false;
  const bool whole = !row.damaged && visit_row(row.value, [&](const RowEntry& of) {
    wanted = wanted || store_.is_ahead(row.key.slot, of.state);
  });
  if (wanted) return admit(row.key, row.value);
  if (!whole) store_.note_damaged_row(row.key.slot);
  return {};
}

// Puts the keys of a row into memory. Those that are there already are newer.
runtime::Status Residency::admit(const RowKey& at, std::string_view row) {
  if (is_head_row(row)) {  // only in recovery; its segments must be read in the same transaction
    if (store_.table_.has_hash({{}, at.hash, at.slot, at.db})) return {};
    ColdResult whole = store_.cold_reader_.read_here(at, unpacking());
    if (whole.kind != ColdResult::Kind::found) return load_to_replay(whole);
    return take(whole);
  }
  bool readable = true;
  const bool whole = visit_row(row, [&](const RowEntry& of) {
    const object::Key key{of.key, at.hash, at.slot, at.db};
    if (!store_.is_cold(key) || store_.find(key) != nullptr) return;
    const EntryState& state = of.state;
    readable = readable && object::key_hash(of.key, store_.shape().hash_seed) == at.hash &&
               (!state.compressed || store_.dictionaries_->can_expand(state));
    if (!readable) return;
    const bool as_it_is = state.compressed || (state.form == Form::collection &&
                                               PackedCollection::holds(state.payload));
    admit(key,
          OwnedEntry(as_it_is ? Entry::make(of.key, state) : store_.make_entry(of.key, state)));
  });
  if (whole && readable) return {};
  store_.note_damaged_row(at.slot);
  return unreadable(at.slot, "malformed");
}

void Residency::admit(const object::Key& key, OwnedEntry entry) {
  SlotCounts& counts = store_.counts(key);
  const EntryState state = entry->state();
  if (state.collection != nullptr) {
    store_.note_element_expiry(counts, *state.collection);
    store_.pager_->note(*state.collection);
  }
  entry->set_stored(true);
  entry->set_row_expires(state.expiry_ms != 0);
  entry->set_row_tombstone(state.form == Form::tombstone);
  store_.note_context(key, state);
  if (state.expiry_ms != 0) store_.note_expiry(counts, state.expiry_ms);
  entry->set_referenced(true);
  entry->set_access(initial_access(store_.settings_.eviction, store_.now_ms()));
  store_.expanded_.erase(entry.get());  // an entry that is gone may have had its address
  store_.note_stored(key, entry.get());
  store_.table_.insert(key, entry.release());
  --counts.cold;
  --store_.cold_rows_;
  ++store_.statistics_.loaded_keys;
}

void Residency::admit(const RowKey& at, std::vector<OwnedEntry> entries) {
  for (OwnedEntry& entry : entries) {
    const object::Key key{entry->key(), at.hash, at.slot, at.db};
    if (!store_.is_cold(key) || store_.find(key) != nullptr) continue;
    if (Collection* const elements = entry->collection()) {
      elements->set_context(store_.collections_);
    }
    admit(key, std::move(entry));
  }
}

ColdReader::Prepare Residency::unpacking() {
  const uint64_t limit = store_.settings_.memory_bytes_max;
  const RowUnpacker::Limits limits{store_.settings_.large_collection_bytes,
                                   limit == 0 ? UINT64_MAX : limit / kResidentBacklogDivisor};
  if (unpacker_ == nullptr || !unpacker_->is_current(store_.actors_, limits)) {
    unpacker_ = std::make_shared<RowUnpacker>(store_.actors_, store_.shape().hash_seed, limits);
  }
  return [with = unpacker_](ColdResult& result, auto& rows) { with->unpack(result, rows); };
}

void Residency::read_wanted() {
  if (wanted_.empty()) return;
  store_.cold_reader_.read(
      std::exchange(wanted_, {}), store_.loop_,
      [this, flushes = store_.flushes_](std::vector<ColdResult> results) {
        arrived_.push_back({std::move(results), flushes});
        if (arrived_.size() == 1) take_arrived();
      },
      unpacking());
}

// Each result runs the commands that wait for it: so many a turn. Rows that were read before a
// flush, or before load_here(), may speak of keys that are gone or newer: they are read again,
// unless the keys are in memory.
void Residency::take_arrived() {
  const uint64_t until_us = store_.loop_.turn_us() + kArrivalsUs;
  for (size_t budget = kLoadedPerTurn; budget > 0 && !arrived_.empty(); --budget) {
    if (store_.loop_.turn_us() > until_us) break;
    Arrived& front = arrived_.front();
    ColdResult& result = front.results[front.taken];
    const bool newest = front.flushes == store_.flushes_ && read_here_.erase(result.key) == 0;
    const bool in_memory =
        !newest && store_.table_.has_hash({{}, result.key.hash, result.key.slot, result.key.db});
    if (in_memory) result.kind = ColdResult::Kind::absent;
    if (newest || in_memory) {
      loaded(result);
    } else if (loading_.contains(result.key)) {
      wanted_.push_back(result.key);
    }
    if (++front.taken == front.results.size()) arrived_.pop_front();
  }
  if (!arrived_.empty()) store_.loop_.post([this] { take_arrived(); });
}

runtime::Status Residency::take(ColdResult& result) {
  switch (result.kind) {
    case ColdResult::Kind::found:
      if (result.entries.empty()) return admit(result.key, result.row);
      admit(result.key, std::move(result.entries));
      return {};
    case ColdResult::Kind::absent:
      return {};
    case ColdResult::Kind::damaged:
      store_.note_damaged_row(result.key.slot);
      return unreadable(result.key.slot, "damaged");
    case ColdResult::Kind::failed:
      break;
  }
  return std::unexpected(result.error);
}

void Residency::loaded(ColdResult& result) {
  const runtime::Status status = take(result);
  const auto at = loading_.find(result.key);
  if (at == loading_.end()) return;
  std::vector<Done> waiting = std::move(at->second);
  loading_.erase(at);
  for (Done& done : waiting) done(status);
}

// Who waits for the row already gets it when that read comes back.
runtime::Status Residency::load_here(const object::Key& key) {
  ColdResult row = store_.cold_reader_.read_here({key.slot, key.db, key.hash}, unpacking());
  if (loading_.contains(row.key)) read_here_.insert(row.key);
  return take(row);
}

void Residency::end_turn() {
  read_wanted();
  out_of_memory_ = false;
  const uint64_t disk_max = store_.settings_.disk_bytes_max;
  const bool evicts = store_.settings_.eviction.policy != EvictionPolicy::noeviction;
  if (disk_max != 0 && store_.disk_bytes_used_ > disk_max) {
    if (evicts) {
      relieve_disk();
    } else {
      out_of_memory_ = true;
    }
  }
  if (must_demote() && !release_segments()) demote_some();
  const uint64_t created =
      store_.created_keys() - std::exchange(created_keys_, store_.created_keys());
  if (!is_cache(store_.settings_)) return;
  evict_some(created);
  // Every miss in a slot with cold rows would wait for the disk, and cold keys are never evicted.
  if (store_.cold_rows_ != 0 && store_.loop_.clock().monotonic_us() >= warm_again_us_) {
    start_warming();
  }
}

// Disk use is known anew only when a checkpoint has erased rows, so evict what the last figure asks
// for, once.
void Residency::relieve_disk() {
  list_databases();
  const uint64_t checkpoints = store_.statistics_.checkpoints_completed;
  if (relief_checkpoint_ != checkpoints) {
    relief_checkpoint_ = checkpoints;
    relief_bytes_ = (store_.disk_bytes_used_ - store_.settings_.disk_bytes_max +
                     store_.settings_.disk_bytes_max / kDiskReliefDivisor) /
                    store_.shape().shards;
  }
  for (size_t i = 0; i < kEvictedPerTurn && relief_bytes_ > 0; ++i) {
    const uint64_t before = store_.table_.memory_bytes();
    const Evicted evicted = evict_one();
    out_of_memory_ = evicted == Evicted::none || (evicted == Evicted::later && none_left_);
    if (evicted == Evicted::later) return store_.loop_.post([] {});
    if (evicted == Evicted::none) return;
    const uint64_t freed = before - std::min(before, store_.table_.memory_bytes());
    relief_bytes_ -= std::min(relief_bytes_, std::max<uint64_t>(freed, 64));
    if (relief_bytes_ == 0) store_.checkpoint(nullptr);
  }
}

uint64_t Residency::memory_limit() const {
  const uint64_t limit = store_.memory_bytes_max();
  return limit - std::min(kReserveMax / store_.shape().shards, limit / kReserveDivisor);
}

// A lone cache has no use for the disk: it can evict every key, and its tombstones are not saved.
bool Residency::must_demote() const {
  if (is_cache(store_.settings_)) {
    return store_.keeps_tombstones_ && CacheBudget(store_).overflows();
  }
  return store_.memory_bytes_max() != 0 && store_.memory_bytes() > memory_limit();
}

// The middle of a backlog leaves memory before any key does. False if none of it has.
bool Residency::release_segments() {
  return !is_cache(store_.settings_) &&
         store_.pager_->release(store_.memory_bytes() - memory_limit()) != 0;
}

// A cache evicts its keys instead, unless their coordinator is another node that fails to.
bool Residency::demotes_keys(uint16_t slot) const {
  if (!is_cache(store_.settings_)) return true;
  return !store_.may_evict(slot) && CacheBudget(store_).keys_overflow();
}

bool Residency::demotable(const Entry* entry, uint16_t db, uint16_t slot) const {
  const bool clean = !entry->dirty() || runtime::mutant(runtime::Mutant::dirty_entry_demoted);
  const bool row_says_it = entry->form() != Form::tombstone || entry->row_tombstone();
  if (!clean || !entry->stored() || !row_says_it) return false;
  // A flush must not make it forgotten.
  if (store_.sees_ahead(slot, db, entry->state())) return false;
  return store_.checkpointer_->committed(*entry, slot);
}

void Residency::demote_some() {
  list_databases();
  const uint64_t now = store_.loop_.clock().monotonic_us();
  const uint64_t checkpoints = store_.statistics_.checkpoints_completed;
  if (now < nothing_until_us_ && checkpoints == nothing_since_) return;
  size_t budget = kCellsPerTurn;
  const uint64_t began_us = store_.loop_.turn_us();
  hand_until_us_ = began_us + kDemotionUs;
  const size_t before = store_.statistics_.demoted_keys;
  const unsigned places = count_places();
  unsigned place = 0;
  for (may_demote_ = false; place < places && budget > 0; ++place) {
    if (!demote_slot(hand_.db, hand_.slot, budget)) break;
    hand_ = behind(hand_);
    if (hand_.db == 0 && store_.statistics_.demoted_keys - before >= kDemotedPerTurn) break;
  }
  if (place == places && !may_demote_) {
    nothing_since_ = checkpoints;
    nothing_until_us_ = now + kRestPerLook * (store_.loop_.turn_us() - began_us);
  }
  // Go on in another turn, unless all that is left must wait for a checkpoint.
  if (store_.statistics_.demoted_keys != before && must_demote()) store_.loop_.post([] {});
}

// Returns false when the budget ended within the slot.
bool Residency::demote_slot(uint16_t db, uint16_t slot, size_t& budget) {
  if (!store_.table_.has_database(db)) return true;
  SlotCounts& counts = store_.table_.counts(db, slot);
  if (counts.resident == 0 || store_.stays(slot)) return true;
  const bool tombstones_only = !demotes_keys(slot);
  if (tombstones_only && counts.tombstones_on_disk == 0) return true;
  victims_.clear();
  uint64_t group_hash = 0;
  size_t group_begin = 0;
  bool group_stays = false;
  // Keys of one hash share a row: they leave together or not at all.
  const auto end_group = [&] {
    if (group_stays) victims_.resize(group_begin);
    group_begin = victims_.size();
    group_stays = false;
  };
  const bool complete =
      store_.table_.visit_slot(db, slot, hand_.hash, [&](uint64_t hash, Entry* entry) {
        if (hash != group_hash) {
          end_group();
          if (budget == 0) {
            hand_.hash = hash;
            return false;
          }
          group_hash = hash;
        }
        if (budget > 0) --budget;
        if (budget % kCellsPerLook == 0 && store_.loop_.turn_us() > hand_until_us_) budget = 0;
        if (tombstones_only && entry->form() != Form::tombstone) {
          group_stays = true;
        } else if (entry->referenced() || !demotable(entry, db, slot)) {
          may_demote_ = may_demote_ || entry->referenced();
          entry->set_referenced(false);
          group_stays = true;
        } else {
          may_demote_ = true;
          victims_.emplace_back(hash, entry);
        }
        return true;
      });
  end_group();
  for (const auto& [hash, entry] : victims_) {
    const uint64_t expiry_ms = entry->expiry_ms();
    if (expiry_ms != 0) store_.expiry_cycle_->note_demoted(slot, db, expiry_ms);
    if (entry->form() == Form::tombstone) store_.checkpointer_->note_released(*entry);
    store_.table_.erase({entry->key(), hash, slot, db}, entry);
  }
  counts.cold += static_cast<uint32_t>(victims_.size());
  store_.cold_rows_ += victims_.size();
  store_.statistics_.demoted_keys += victims_.size();
  return complete;
}

bool Residency::has_too_much() const {
  const CacheBudget budget(store_);
  return budget.is_full() || (share_.is_exceeded() && budget.is_nearly_full());
}

// It may exceed its time to evict as many keys as the turn has created, or it would fall behind.
void Residency::evict_some(uint64_t created) {
  if (!CacheBudget(store_).is_nearly_full()) return;
  if (store_.keeps_tombstones_) {
    share_.update(store_, store_.loop_.clock().monotonic_us());
    // A search for a victim would pass through all slots, in every turn.
    if (share_.is_empty() && !CacheBudget(store_).keys_overflow()) return;
  }
  list_databases();
  const uint64_t until_us = store_.loop_.turn_us() + kEvictionUs;
  for (size_t i = 1; has_too_much(); ++i) {
    const Evicted evicted = evict_one();
    if (evicted != Evicted::one) {
      // In a cluster the other coordinators may still make room.
      const CacheBudget budget(store_);
      const bool none = evicted == Evicted::none || none_left_;
      out_of_memory_ =
          none && (store_.keeps_tombstones_ ? budget.keys_overflow() : budget.keys_exceed_limit());
      if (evicted == Evicted::later) store_.loop_.post([] {});
      return;
    }
    if (i < created || i % kEvictedPerLook != 0 || store_.loop_.turn_us() < until_us) continue;
    return store_.loop_.post([] {});  // another turn, to go on
  }
}

// Keys that the policy may admit.
uint64_t Residency::candidates() const {
  const auto& counts =
      store_.settings_.eviction.volatile_only() ? store_.volatile_counts_ : store_.key_counts_;
  return std::accumulate(counts.begin(), counts.end(), uint64_t{0});
}

// Of the next keys that the policy admits, as many as its samples, removes the best victim. Keys
// lie in the order of their hashes, so the next ones are as good as drawn, and none is ever missed.
Residency::Evicted Residency::evict_one() {
  if (!store_.write_refusal().empty() || store_.keeps_all()) return Evicted::none;
  const uint64_t now_us = store_.loop_.clock().monotonic_us();
  if (now_us < barren_until_us_ && candidates() == barren_candidates_) return Evicted::none;
  const uint64_t began_us = store_.loop_.turn_us();
  const EvictionSettings& eviction = store_.settings_.eviction;
  const uint64_t now = store_.now_ms();
  Victim best;
  unsigned taken = 0;
  size_t looked = 0;
  const auto consider = [&](uint64_t hash, Entry* entry) {
    const bool enough = taken == eviction.samples || (taken > 0 && looked >= kCellsPerVictim) ||
                        looked >= kCellsPerTurn;
    if (enough) victims_from_.hash = hash;
    if (enough) return false;
    ++looked;
    if (entry->form() == Form::tombstone) return true;
    if (eviction.volatile_only() && entry->expiry_ms() == 0) return true;
    ++taken;
    const uint64_t score = eviction_score(eviction, *entry, now, store_.random_);
    if (best.entry == nullptr || score > best.score) {
      best = {entry, {entry->key(), hash, victims_from_.slot, victims_from_.db}, score};
    }
    return true;
  };
  const unsigned places = count_places();
  // The first place is visited twice: its keys before the hand come last.
  for (unsigned place = 0; place <= places; ++place) {
    const RowKey& at = victims_from_;
    const bool passed =
        !has_victims(at.db, at.slot) || store_.table_.visit_slot(at.db, at.slot, at.hash, consider);
    if (!passed) break;
    victims_from_ = behind(at);
  }
  if (best.entry == nullptr) {
    barren_ += looked;
    barren_us_ += store_.loop_.turn_us() - began_us;
    if (looked >= kCellsPerTurn && barren_ < store_.table_.size()) return Evicted::later;
    // It went round: it rests for a multiple of the time, unless there are others meanwhile.
    barren_until_us_ = now_us + kRestPerLook * std::exchange(barren_us_, 0);
    barren_ = 0;
    barren_candidates_ = candidates();
    none_left_ = true;
    return Evicted::none;
  }
  barren_ = barren_us_ = 0;
  none_left_ = false;
  if (store_.hear_loss_) store_.hear_loss_(best.key, ShardStore::Loss::evicted);
  share_.note_evicted(best.entry->memory_bytes());
  store_.remove(best.key, best.entry);
  ++store_.statistics_.evicted_keys;
  return Evicted::one;
}

// Whether the policy may admit a key of the place, without a look at any.
bool Residency::has_victims(uint16_t db, uint16_t slot) const {
  if (!store_.table_.has_database(db) || !store_.may_evict(slot)) return false;
  if (store_.stays(slot)) return false;
  const SlotCounts& counts = store_.table_.counts(db, slot);
  const bool volatile_only = store_.settings_.eviction.volatile_only();
  return counts.resident != 0 && (volatile_only ? counts.volatile_keys : counts.live) != 0;
}

// Database 0 and those that have been used, in each slot.
unsigned Residency::count_places() const {
  return store_.shape().slots() * (1 + static_cast<unsigned>(databases_.size()));
}

// The beginning of the slot's next database in use or, behind the last one, of the next slot.
RowKey Residency::behind(const RowKey& place) const {
  const auto& shape = store_.shape();
  const auto next = std::ranges::upper_bound(databases_, place.db);
  if (next != databases_.end()) return {place.slot, *next, 0};
  const unsigned slot = place.slot + shape.shards;
  return {static_cast<uint16_t>(slot < object::kSlots ? slot : shape.shard), 0, 0};
}

void Residency::list_databases() {
  databases_.clear();
  for (unsigned number = 1; number < store_.shape().databases; ++number) {
    const auto db = static_cast<uint16_t>(number);
    if (store_.table_.has_database(db)) databases_.push_back(db);
  }
}

void Residency::start_warming() {
  if (warming_) return;
  warming_ = true;
  warm();
}

void Residency::end_warming() {
  warming_ = false;
  warm_again_us_ = store_.loop_.clock().monotonic_us() + kWarmAgainUs;
}

bool Residency::has_free_memory() const {
  return store_.memory_bytes_max() == 0 || store_.memory_bytes() <= memory_limit() / 10 * 9;
}

// A store with many times more on disk than in memory was filled under other settings. It must not
// lose all that because a cache policy is set before `max-disk` is.
bool Residency::evicts_to_warm() const {
  constexpr uint64_t kColdPerResidentMax = 2;
  return is_cache(store_.settings_) && !CacheBudget(store_).is_too_full_to_warm() &&
         store_.cold_rows_ <= kColdPerResidentMax * store_.table_.size();
}

// Without free memory only keys are loaded that eviction can make room for.
bool Residency::is_to_be_warmed(uint16_t db, uint16_t slot, bool free_memory) const {
  const SlotCounts& counts = std::as_const(store_.table_).counts(db, slot);
  if (counts.cold == 0 || (warmed_once_ && store_.is_damaged(slot))) return false;
  return free_memory || !store_.settings_.eviction.volatile_only() ||
         counts.volatile_keys == counts.live;
}

// Reads one stretch of a slot after the other while memory has room for it.
void Residency::warm() {
  const auto& shape = store_.shape();
  const bool free_memory = has_free_memory();
  if (store_.cold_rows_ == 0 || (!free_memory && !evicts_to_warm())) return end_warming();
  while (warm_from_.slot < object::kSlots &&
         !is_to_be_warmed(warm_from_.db, warm_from_.slot, free_memory)) {
    warm_from_.hash = 0;
    if (++warm_from_.db < shape.databases) continue;
    warm_from_.db = 0;
    warm_from_.slot = static_cast<uint16_t>(warm_from_.slot + shape.shards);
  }
  if (warm_from_.slot >= object::kSlots) {
    warm_from_ = {static_cast<uint16_t>(shape.shard), 0, 0};
    warmed_once_ = true;
    return end_warming();
  }
  store_.cold_reader_.scan(
      warm_from_, kWarmRows, kWarmBytes, store_.loop_,
      [this, commits = store_.commits_](const std::vector<ColdResult>& rows, bool more) {
        // A row that has changed since it was read must not come back.
        if (commits != store_.commits_) return warm();
        for (const ColdResult& row : rows) {
          if (row.kind != ColdResult::Kind::found || loading_.contains(row.key)) continue;
          if (row.row.size() >= store_.settings_.large_collection_bytes || is_head_row(row.row)) {
            const object::Key key{{}, row.key.hash, row.key.slot, row.key.db};
            // Else it may be removed, and the row with it, before this read of it comes back.
            if (!store_.table_.has_hash(key)) load(key, [](const runtime::Status&) {});
          } else if (auto status = admit(row.key, row.row); !status) {
            spdlog::warn("{}", status.error().message);
          }
        }
        if (more && !rows.empty()) {
          warm_from_.hash = rows.back().key.hash + 1;
        } else if (++warm_from_.db == store_.shape().databases) {
          warm_from_ = {static_cast<uint16_t>(warm_from_.slot + store_.shape().shards), 0, 0};
        } else {
          warm_from_.hash = 0;
        }
        warm();
      });
}

}  // namespace quorate::storage
