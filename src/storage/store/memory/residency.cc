#include "storage/store/memory/residency.h"

#include <algorithm>
#include <cerrno>
#include <utility>

#include "quorate/runtime/log.h"
#include "quorate/runtime/mutants.h"
#include "quorate/storage/compression/dictionaries.h"
#include "quorate/storage/store/removal/cache_budget.h"
#include "quorate/storage/store/table_scan.h"

#include "storage/store/checkpoints/checkpointer.h"
#include "storage/store/checkpoints/segment_rows.h"
#include "storage/store/memory/segment_pager.h"
#include "storage/store/removal/expiry_cycle.h"
#include "storage/store/removal/key_usage.h"
#include "storage/store/removal/place_order.h"

namespace quorate::storage {
namespace {

constexpr size_t kDemotedPerTurn = 512;
constexpr size_t kCellsPerTurn = 2048;
// Touching a page that was not used for seconds may take the machine 50 µs. So a walk over old
// entries also has a time limit, which it checks every few entries.
constexpr uint64_t kDemotionUs = 1000;
// A pass over all slots is slow. After one that found nothing, the next waits this many times as
// long as it took, so that such passes use at most a tenth of the time.
constexpr uint64_t kPausePerPass = 9;
constexpr uint64_t kArrivalsUs = 2000;
constexpr size_t kCellsPerTimeCheck = 32;
constexpr size_t kLoadedPerTurn = 256;
constexpr size_t kWarmRows = 512;
constexpr size_t kWarmBytes = 256u << 10;
constexpr uint64_t kWarmAgainUs = 1'000'000;
// The table's size excludes LMDB's dirty pages, the checkpoint's batch and the allocator's slack. A
// store that is not a cache reserves this part of its limit for them.
constexpr uint64_t kReserveDivisor = 8;
constexpr uint64_t kReserveMax = 48ull << 20;
// The databases with limits may leave nothing to the common pool. This part of their limits is then
// allowed on top, for their tombstones and the buffers.
constexpr uint64_t kAllowanceDivisor = 8;
// A backlog that is larger than this part of the limit is loaded without its middle.
constexpr uint64_t kResidentBacklogDivisor = 16;

runtime::Status unreadable(uint16_t slot, const char* how) {
  return std::unexpected(
      runtime::Error{EIO, "a row of slot " + std::to_string(slot) + " is " + how});
}

}  // namespace

Residency::Residency(ShardStore& store) : store_(store), core_(store.core()) {
  hand_ = warm_from_ = PlaceOrder::first(store.shape());
}

void Residency::load(const object::Key& key, Done done) {
  const RowKey row{key.slot, key.db, key.hash};
  auto [at, fresh] = loading_.try_emplace(row);
  at->second.push_back(std::move(done));
  if (!fresh) return;
  wanted_.push_back(row);
  // Another key with this hash may be saved and leave memory before the read completes.
  if (core_.table().has_hash(key)) maybe_outdated_.insert(row);
}

runtime::Status Residency::load_to_replay(const ColdResult& row) {
  switch (row.kind) {
    case ColdResult::Kind::found:
      return admit(row.key, row.row);
    case ColdResult::Kind::absent:
      return {};
    case ColdResult::Kind::damaged:
      store_.damage().note_damaged_row(row.key.slot);
      spdlog::error("A row of slot {} that the journal needs is damaged", row.key.slot);
      return {};
    case ColdResult::Kind::failed:
      break;
  }
  return std::unexpected(row.error);
}

runtime::Status Residency::load_ahead(const RowStore::Row& row) {
  bool wanted = false;
  const bool whole = !row.damaged && visit_row(row.value, [&](const RowEntry& of) {
    wanted = wanted || store_.contexts().is_ahead(row.key.slot, of.state);
  });
  if (wanted) return admit(row.key, row.value);
  if (!whole) store_.damage().note_damaged_row(row.key.slot);
  return {};
}

// Puts the keys of a row into memory. Those that are there already are newer.
runtime::Status Residency::admit(const RowKey& at, std::string_view row) {
  if (is_head_row(row)) {  // only in recovery; the segments need the same transaction
    if (core_.table().has_hash({{}, at.hash, at.slot, at.db})) return {};
    ColdResult whole = store_.cold_reader().read_blocking(at, unpacking());
    if (whole.kind != ColdResult::Kind::found) return load_to_replay(whole);
    return admit_result(whole);
  }
  bool readable = true;
  const bool whole = visit_row(row, [&](const RowEntry& of) {
    const object::Key key{of.key, at.hash, at.slot, at.db};
    if (!core_.is_cold(key) || store_.find(key) != nullptr) return;
    const EntryState& state = of.state;
    readable = readable && object::key_hash(of.key, store_.shape().hash_seed) == at.hash &&
               (!state.compressed || core_.values().dictionaries()->can_decompress(state));
    if (!readable) return;
    const bool as_it_is = state.compressed || (state.form == Form::collection &&
                                               PackedCollection::holds(state.payload));
    admit(key, OwnedEntry(as_it_is ? Entry::make(of.key, state) : core_.make_entry(of.key, state)));
  });
  if (whole && readable) return {};
  store_.damage().note_damaged_row(at.slot);
  return unreadable(at.slot, "malformed");
}

void Residency::admit(const object::Key& key, OwnedEntry entry) {
  SlotCounts& counts = core_.counts(key);
  const EntryState state = entry->state();
  if (state.collection != nullptr) {
    core_.counters().note_element_expiry(counts, *state.collection);
    store_.workers().pager->note(*state.collection);
  }
  entry->set_stored(true);
  entry->set_row_expires(state.expiry_ms != 0);
  entry->set_row_tombstone(state.form == Form::tombstone);
  store_.contexts().note_context(key, state);
  if (state.expiry_ms != 0) core_.counters().note_expiry(counts, state.expiry_ms);
  entry->set_referenced(true);
  core_.usage(key.db).note_loaded(key, *entry);
  core_.values().forget_expanded(entry.get());
  core_.note_stored(key, entry.get());
  core_.table().insert(key, entry.release());
  core_.counters().count_loaded(counts);
  ++core_.statistics().loaded_keys;
}

void Residency::admit(const RowKey& at, std::vector<OwnedEntry> entries) {
  for (OwnedEntry& entry : entries) {
    const object::Key key{entry->key(), at.hash, at.slot, at.db};
    if (!core_.is_cold(key) || store_.find(key) != nullptr) continue;
    if (Collection* const elements = entry->collection()) {
      elements->set_context(core_.collection_context());
    }
    admit(key, std::move(entry));
  }
}

ColdReader::Prepare Residency::unpacking() {
  const uint64_t limit = core_.settings().resident_bytes_max();
  const RowUnpacker::Limits limits{core_.settings().large_collection_bytes,
                                   limit == 0 ? UINT64_MAX : limit / kResidentBacklogDivisor};
  if (unpacker_ == nullptr || !unpacker_->is_current(core_.actors(), limits)) {
    unpacker_ = std::make_shared<RowUnpacker>(core_.actors(), store_.shape().hash_seed, limits);
  }
  return [with = unpacker_](ColdResult& result, auto& rows) { with->unpack(result, rows); };
}

void Residency::read_wanted() {
  if (wanted_.empty()) return;
  store_.cold_reader().read(
      std::exchange(wanted_, {}), core_.loop(),
      [this, flushes = flushes_](std::vector<ColdResult> results) {
        arrived_.push_back({std::move(results), flushes});
        if (arrived_.size() == 1) process_arrived();
      },
      unpacking());
}

// Each result runs the commands that wait for it, so their number per turn is limited. A row that
// was read before a flush, or while its keys were in memory, may be outdated. It is read again,
// unless its keys are still in memory.
void Residency::process_arrived() {
  const uint64_t until_us = core_.loop().turn_us() + kArrivalsUs;
  for (size_t budget = kLoadedPerTurn; budget > 0 && !arrived_.empty(); --budget) {
    if (core_.loop().turn_us() > until_us) break;
    Arrived& front = arrived_.front();
    ColdResult& result = front.results[front.taken];
    const bool newest = front.flushes == flushes_ && maybe_outdated_.erase(result.key) == 0;
    const bool in_memory =
        !newest && core_.table().has_hash({{}, result.key.hash, result.key.slot, result.key.db});
    if (in_memory) result.kind = ColdResult::Kind::absent;
    if (newest || in_memory) {
      loaded(result);
    } else if (loading_.contains(result.key)) {
      wanted_.push_back(result.key);
    }
    if (++front.taken == front.results.size()) arrived_.pop_front();
  }
  if (!arrived_.empty()) core_.loop().post([this] { process_arrived(); });
}

runtime::Status Residency::admit_result(ColdResult& result) {
  switch (result.kind) {
    case ColdResult::Kind::found:
      if (result.entries.empty()) return admit(result.key, result.row);
      admit(result.key, std::move(result.entries));
      return {};
    case ColdResult::Kind::absent:
      return {};
    case ColdResult::Kind::damaged:
      store_.damage().note_damaged_row(result.key.slot);
      return unreadable(result.key.slot, "damaged");
    case ColdResult::Kind::failed:
      break;
  }
  return std::unexpected(result.error);
}

void Residency::loaded(ColdResult& result) {
  const runtime::Status status = admit_result(result);
  const auto at = loading_.find(result.key);
  if (at == loading_.end()) return;
  std::vector<Done> waiting = std::move(at->second);
  loading_.erase(at);
  for (Done& done : waiting) done(status);
}

// Commands that already wait for the row are resumed when their own read completes.
runtime::Status Residency::load_blocking(const object::Key& key) {
  ColdResult row = store_.cold_reader().read_blocking({key.slot, key.db, key.hash}, unpacking());
  if (loading_.contains(row.key)) maybe_outdated_.insert(row.key);
  return admit_result(row);
}

void Residency::end_turn() {
  read_wanted();
  dropper_.end_turn();
  if (must_demote() && !release_segments()) demote_some();
  // Every miss in a slot with cold rows would wait for the disk.
  const bool keeps_keys_in_memory = is_cache(core_.settings()) || store_.pools().has_limits();
  if (keeps_keys_in_memory && core_.counters().cold_rows() != 0 &&
      core_.loop().clock().monotonic_us() >= warm_again_us_) {
    start_warming();
  }
}

bool Residency::is_out_of_memory() const {
  if (core_.settings().memory_bytes_max == 0 || is_cache(core_.settings())) return false;
  const KeyPools& pools = store_.pools();
  if (!store_.shape().is_persistent)
    return pools.common().used_bytes() > pools.common().bytes_max();
  // Demoting keys does not shrink their indexes.
  return pools.index_bytes() - pools.limited().index_bytes > memory_limit();
}

// This includes the tombstones of all pools.
uint64_t Residency::common_bytes() const {
  return excess_over(store_.memory_bytes(), store_.pools().limited().used_bytes);
}

uint64_t Residency::memory_limit() const {
  const uint64_t limit = store_.pools().common().bytes_max();
  const uint64_t reserve = std::min(kReserveMax / store_.shape().shards, limit / kReserveDivisor);
  return std::max(limit - reserve, store_.pools().limited().bytes_max / kAllowanceDivisor);
}

bool Residency::must_demote() const {
  return store_.shape().is_persistent &&
         std::ranges::any_of(store_.pools().all(),
                             [this](const auto& pool) { return must_demote(*pool); });
}

// A lone cache has no use for the disk: it can evict every key, and its tombstones are not saved. A
// database that refuses writes exceeds its limit only if the limit was lowered below its keys.
bool Residency::must_demote(const KeyPool& pool) const {
  if (pool.is_cache()) return core_.keeps_tombstones() && CacheBudget(store_, pool).overflows();
  if (!pool.is_common()) return CacheBudget(store_, pool).keys_overflow();
  return pool.bytes_max() != 0 && common_bytes() > memory_limit();
}

// The middle of a backlog leaves memory before any key does. Returns whether any was released.
bool Residency::release_segments() {
  const KeyPool& common = store_.pools().common();
  return !common.is_cache() && must_demote(common) &&
         store_.workers().pager->release(common_bytes() - memory_limit()) != 0;
}

// A cache evicts its keys instead, unless their leader is another node that fails to.
bool Residency::demotes_keys(uint16_t db, uint16_t slot) const {
  const KeyPool& pool = store_.pools().of(db);
  if (!pool.is_cache()) return !store_.pools().has_limits() || must_demote(pool);
  return !store_.removals().may_evict(slot) && CacheBudget(store_, pool).keys_overflow();
}

bool Residency::demotable(const Entry* entry, uint16_t db, uint16_t slot) const {
  const bool clean = !entry->dirty() || runtime::mutant(runtime::Mutant::dirty_entry_demoted);
  const bool row_says_it = entry->form() != Form::tombstone || entry->row_tombstone();
  if (!clean || !entry->stored() || !row_says_it) return false;
  // A context that is ahead of the slot clock must be in memory to survive a flush.
  if (store_.contexts().is_resident_ahead(slot, db, entry->state())) return false;
  return store_.workers().checkpointer->committed(*entry, slot);
}

void Residency::demote_some() {
  const uint64_t now = core_.loop().clock().monotonic_us();
  const uint64_t checkpoints = core_.statistics().checkpoints_completed;
  if (now < nothing_until_us_ && checkpoints == nothing_since_) return;
  size_t budget = kCellsPerTurn;
  const uint64_t began_us = core_.loop().turn_us();
  hand_until_us_ = began_us + kDemotionUs;
  const size_t before = core_.statistics().demoted_keys;
  const PlaceOrder order(core_);
  const unsigned places = order.size();
  unsigned place = 0;
  for (may_demote_ = false; place < places && budget > 0; ++place) {
    if (!demote_slot(hand_.db, hand_.slot, budget)) break;
    hand_ = order.after(hand_);
    if (hand_.db == 0 && core_.statistics().demoted_keys - before >= kDemotedPerTurn) break;
  }
  if (place == places && !may_demote_) {
    nothing_since_ = checkpoints;
    nothing_until_us_ = now + kPausePerPass * (core_.loop().turn_us() - began_us);
  }
  // Continue in another turn, unless all remaining entries must wait for a checkpoint.
  if (core_.statistics().demoted_keys != before && must_demote()) core_.loop().post([] {});
}

// The first pass over the table may only clear the entries' reference bits.
void Residency::demote_excess() {
  const uint64_t steps_in_two_passes = 2 * (core_.table().size() / kCellsPerTimeCheck + 1);
  nothing_until_us_ = 0;
  for (uint64_t idle = 0; idle < steps_in_two_passes && must_demote(); ++idle) {
    const uint64_t before = core_.statistics().demoted_keys;
    const bool has_released = release_segments();
    if (!has_released) demote_some();
    if (has_released || core_.statistics().demoted_keys != before) idle = 0;
  }
}

// Returns false when the budget ended within the slot.
bool Residency::demote_slot(uint16_t db, uint16_t slot, size_t& budget) {
  if (!core_.table().has_database(db)) return true;
  SlotCounts& counts = core_.table().counts(db, slot);
  if (counts.resident == 0 || store_.pins().in_use(slot)) return true;
  const bool tombstones_only = !demotes_keys(db, slot);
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
      core_.table().visit_slot(db, slot, hand_.hash, [&](uint64_t hash, Entry* entry) {
        if (hash != group_hash) {
          end_group();
          if (budget == 0) {
            hand_.hash = hash;
            return false;
          }
          group_hash = hash;
        }
        if (budget > 0) --budget;
        if (budget % kCellsPerTimeCheck == 0 && core_.loop().turn_us() > hand_until_us_) budget = 0;
        if ((tombstones_only && entry->form() != Form::tombstone) ||
            store_.pins().must_stay_resident(hash)) {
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
    if (expiry_ms != 0) store_.workers().expiry_cycle->note_demoted(slot, db, expiry_ms);
    if (entry->form() == Form::tombstone) store_.workers().checkpointer->note_released(*entry);
    const object::Key key{entry->key(), hash, slot, db};
    core_.usage(key.db).note_demoted(key, *entry);
    core_.table().erase(key, entry);
  }
  core_.counters().count_demoted(counts, static_cast<uint32_t>(victims_.size()));
  core_.statistics().demoted_keys += victims_.size();
  return complete;
}

void Residency::start_warming() {
  if (warming_) return;
  warming_ = true;
  warm();
}

void Residency::end_warming() {
  warming_ = false;
  warm_again_us_ = core_.loop().clock().monotonic_us() + kWarmAgainUs;
}

bool Residency::has_free_memory(const KeyPool& pool) const {
  if (pool.is_cache() && CacheBudget(store_, pool).is_too_full_to_warm()) return false;
  if (!pool.is_common()) return pool.used_bytes() < pool.bytes_max();
  return pool.bytes_max() == 0 || common_bytes() <= memory_limit() / 10 * 9;
}

// A store with many times more on disk than in memory was filled under other settings. It must not
// lose all that because a cache policy is set before `max-disk` is.
bool Residency::evicts_to_warm(const KeyPool& pool) const {
  constexpr uint64_t kColdPerResidentMax = 2;
  return pool.is_cache() && !CacheBudget(store_, pool).is_too_full_to_warm() &&
         core_.counters().cold_rows() <= kColdPerResidentMax * core_.table().size();
}

// Without free memory only keys are loaded that eviction can make room for.
bool Residency::is_to_be_warmed(uint16_t db, uint16_t slot) const {
  const SlotCounts& counts = std::as_const(core_.table()).counts(db, slot);
  if (counts.cold == 0 || (warmed_once_ && store_.damage().is_damaged(slot))) return false;
  const KeyPool& pool = store_.pools().of(db);
  if (has_free_memory(pool)) return true;
  return (!pool.eviction().volatile_only() || counts.volatile_keys == counts.live) &&
         evicts_to_warm(pool);
}

// Loads one stretch of rows after the other, while memory has room for them.
void Residency::warm() {
  const auto& shape = store_.shape();
  const auto has_room = [this](const auto& pool) {
    return has_free_memory(*pool) || evicts_to_warm(*pool);
  };
  if (core_.counters().cold_rows() == 0 || std::ranges::none_of(store_.pools().all(), has_room))
    return end_warming();
  while (warm_from_.slot < object::kSlots && !is_to_be_warmed(warm_from_.db, warm_from_.slot)) {
    warm_from_ = next_place(warm_from_, shape);
  }
  if (warm_from_.slot >= object::kSlots) {
    warm_from_ = PlaceOrder::first(shape);
    warmed_once_ = true;
    return end_warming();
  }
  store_.cold_reader().scan(
      warm_from_, kWarmRows, kWarmBytes, core_.loop(),
      [this, commits = store_.workers().checkpointer->commits()](
          const std::vector<ColdResult>& rows, bool more) {
        // A row that has changed since it was read must not come back.
        if (commits != store_.workers().checkpointer->commits()) return warm();
        for (const ColdResult& row : rows) {
          if (row.kind != ColdResult::Kind::found || loading_.contains(row.key)) continue;
          if (row.row.size() >= core_.settings().large_collection_bytes || is_head_row(row.row)) {
            const object::Key key{{}, row.key.hash, row.key.slot, row.key.db};
            // A resident key might be removed, with its row, before this read completes.
            if (!core_.table().has_hash(key)) load(key, [](const runtime::Status&) {});
          } else if (auto status = admit(row.key, row.row); !status) {
            spdlog::warn("{}", status.error().message);
          }
        }
        if (more && !rows.empty()) {
          warm_from_.hash = rows.back().key.hash + 1;
        } else {
          warm_from_ = next_place(warm_from_, store_.shape());
        }
        warm();
      });
}

}  // namespace quorate::storage
