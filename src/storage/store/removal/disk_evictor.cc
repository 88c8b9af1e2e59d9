#include "storage/store/removal/disk_evictor.h"

#include <algorithm>
#include <functional>
#include <ranges>
#include <utility>

#include "quorate/storage/store/removal/cache_budget.h"

#include "storage/store/checkpoints/checkpointer.h"
#include "storage/store/removal/evictor.h"
#include "storage/store/removal/place_order.h"
#include "storage/store/removal/shard_balance.h"

namespace quorate::storage {
namespace {

constexpr size_t kCandidatesPerVictim = 8, kCandidatesMin = 2 * kCandidatesPerVictim;
constexpr uint64_t kRowsPerScanMin = 64, kRowsPerScanMax = 2048;
constexpr size_t kRowBytesPerScan = 2u << 20;
// Writers wait while the debt exceeds this part of the rows' budget.
constexpr uint64_t kDebtDivisor = 50, kDebtBytesMin = 256u << 10;
// A round evicts half of the excess, because a row takes more of the disk than its size, but at
// least this part of the rows' budget.
constexpr uint64_t kRoundDivisor = 100;
constexpr uint64_t kRestUs = 500'000;
// A node that leads few keys evicts at least this part of a round.
constexpr double kRoundShareMin = 1.0 / 8;
constexpr uint64_t kDiskColdnessValidUs = 500'000, kCollectDebtUs = 20'000;
constexpr uint64_t kFillingUs = 10'000'000;

}  // namespace

DiskEvictor::DiskEvictor(ShardStore& store)
    : store_(store), core_(store.core()), pool_(store.pools().common()), strata_(store, pool_) {}

bool DiskEvictor::end_turn() {
  if (!store_.shape().is_persistent) return true;
  const uint64_t written_bytes = take_written_bytes();
  const DiskUse& disk = store_.workers().checkpointer->disk();
  const DiskBudget budget = disk.budget();
  const bool may_evict = evicts(core_.settings()) && !store_.removals().is_eviction_forbidden();
  if (!may_evict || !is_filling(budget)) {
    wake_up_.reset();
    debt_bytes_ = 0;
    none_left_ = false;
    if (excess_ == Excess::evicting) excess_ = Excess::unknown;
    return may_evict || !disk.rows_exceed_limit();
  }
  follow_writes(budget, written_bytes);
  collect_debt();
  const uint64_t now_us = core_.loop().clock().monotonic_us();
  if (state_ == State::barren && now_us >= rest_until_us_) {
    state_ = State::idle;
    debt_bytes_ = std::min(debt_bytes_, debt_bytes_max_);
  }
  const bool is_outdated = other_shards() != nullptr && now_us >= outdated_us_;
  const bool may_wait = now_us < waits_until_us_ || (strata_.has_pinned_victims() && !is_behind());
  const bool is_wanted = (is_due() || is_outdated) && !may_wait;
  if (state_ == State::idle && is_wanted && pool_.evictor().is_allowed()) scan();
  const bool is_stuck = none_left_ && core_.settings().eviction.volatile_only();
  return !is_stuck || core_.settings().disk_bytes_max == 0 || budget.excess_bytes() == 0;
}

// The count includes the records of evictions in advance, so that they add no debt.
uint64_t DiskEvictor::take_written_bytes() {
  const uint64_t bytes = store_.journal().statistics().bytes;
  if (bytes <= counted_journal_bytes_) return 0;
  return bytes - std::exchange(counted_journal_bytes_, bytes);
}

// Up to a ratio of 1, each leader evicts by its share of the keys, because the others do so too. A
// disk that fills beyond that is fuller than theirs, and its node takes over the rest.
void DiskEvictor::follow_writes(const DiskBudget& budget, uint64_t written_bytes) {
  const double share = pool_.evictor().own_fraction();
  const double ratio = budget.eviction_ratio();
  const double own_ratio = share * ratio + (1 - share) * 2 * std::max(ratio - 1, 0.0);
  const unsigned shards = store_.shape().shards;
  add_debt(static_cast<uint64_t>(static_cast<double>(written_bytes) * own_ratio));
  debt_bytes_max_ =
      static_cast<int64_t>(std::max(budget.row_bytes() / kDebtDivisor / shards, kDebtBytesMin));
  if (excess_ != Excess::unknown || budget.excess_bytes() == 0) return;
  const uint64_t round = std::max(budget.excess_bytes() / 2, budget.row_bytes() / kRoundDivisor);
  excess_bytes_ =
      static_cast<uint64_t>(static_cast<double>(round) * std::max(share, kRoundShareMin) / shards);
  excess_ = Excess::evicting;
}

// Returns null if there is no other shard, or the policy gives no ranks to compare.
DiskDebts* DiskEvictor::other_shards() const {
  const bool compares = pool_.shares() != nullptr && has_comparable_ranks(pool_.eviction().policy);
  return compares ? &store_.memory_shares()->disk() : nullptr;
}

bool DiskEvictor::is_filling(const DiskBudget& budget) const {
  DiskDebts* const debts = other_shards();
  if (debts == nullptr) return budget.eviction_ratio() != 0;
  const uint64_t now_us = core_.loop().clock().monotonic_us();
  if (budget.eviction_ratio() != 0 && debts->filling_until_us() < now_us + kFillingUs / 2)
    debts->note_filling_until(now_us + kFillingUs);
  return now_us < debts->filling_until_us();
}

// What is not collected makes the other shards wait. Evictions free the disk
// only at a checkpoint, which a shard without writes would not take.
void DiskEvictor::collect_debt() {
  DiskDebts* const debts = other_shards();
  if (debts == nullptr || debt_bytes_ > debt_bytes_max_) return;
  if (wake_up_ == nullptr)
    wake_up_ = core_.loop().start_timer(kCollectDebtUs, kCollectDebtUs, [] {});
  if (std::cmp_greater(collected_bytes_, debt_bytes_max_)) {
    collected_bytes_ = 0;
    store_.checkpoint([] {});
  }
  const uint64_t bytes = debts->collect(store_.shape().shard);
  collected_bytes_ += bytes;
  add_debt(bytes);
}

void DiskEvictor::publish_coldness(const std::vector<Candidate>& victims) {
  DiskDebts* const debts = other_shards();
  if (debts == nullptr) return;
  std::vector<uint64_t> coldnesses;
  coldnesses.reserve(victims.size());
  for (const Candidate& victim : victims) coldnesses.push_back(victim.rank.coldness());
  debts->publish_coldness(store_.shape().shard, published_coldness(coldnesses));
  outdated_us_ = core_.loop().clock().monotonic_us() + kDiskColdnessValidUs;
}

void DiskEvictor::scan() {
  const uint64_t due_bytes = static_cast<uint64_t>(std::max<int64_t>(debt_bytes_, 0)) +
                             (excess_ == Excess::evicting ? excess_bytes_ : 0);
  const auto wanted = static_cast<uint32_t>(std::clamp(
      due_bytes / victim_bytes_ * kCandidatesPerVictim, kRowsPerScanMin, kRowsPerScanMax));
  sample_rows_ = wanted_rows_ = wanted;
  state_ = State::scanning;
  if (scans_whole_table_) return scan_part(Strata::whole_table(wanted));
  strata_.update(core_.counters().all_keys() * victim_bytes_);
  for (const Strata::Part& part : strata_.divide(wanted)) scan_part(part);
}

void DiskEvictor::scan_part(const Strata::Part& part) {
  const PlaceOrder order(core_, &pool_);
  RowKey& cursor = strata_.cursor(part);
  const size_t places_left =
      strata_.places(part, order) - std::min<size_t>(passed_places_, order.size());
  std::vector<RowKey> places;
  std::vector<size_t> passed;  // for each of `places`, how many the cursor passes before it
  size_t all_passed = 0;
  for (uint64_t rows = 0; rows < part.keys && all_passed <= places_left;
       ++all_passed, cursor = strata_.after(part, order, cursor)) {
    if (!strata_.has_victims(part, cursor)) continue;
    const SlotCounts& counts = core_.table().counts(cursor.db, cursor.slot);
    if (counts.on_disk == 0 || counts.rows_stale) continue;
    places.push_back(cursor);
    passed.push_back(all_passed);
    // The rest of a place may have few rows.
    if (cursor.hash == 0) rows += counts.on_disk;
  }
  ++scanning_;
  store_.cold_reader().scan_all(
      places, part.keys, kRowBytesPerScan, core_.loop(),
      [this, part, places, passed, all_passed](const std::vector<ColdResult>& rows, bool more) {
        size_t really_passed = all_passed;
        if (more) {  // The cursor goes back to where the scan has stopped.
          const RowKey& last = rows.back().key;
          strata_.cursor(part) = {last.slot, last.db, last.hash + 1};
          const auto at = std::ranges::find_if(places, [&last](const RowKey& place) {
            return place.slot == last.slot && place.db == last.db && place.hash <= last.hash;
          });
          really_passed = passed[static_cast<size_t>(at - places.begin())];
          sample_rows_ = std::min(sample_rows_, wanted_rows_ * rows.size() / part.keys);
        }
        if (Strata::is_whole_table(part)) passed_places_ += really_passed;
        add_rows(part, rows);
        part_scanned(part);
      });
}

void DiskEvictor::add_rows(const Strata::Part& part, const std::vector<ColdResult>& rows) {
  for (const auto& [number, row] : std::views::enumerate(rows)) {
    const Census census{std::cmp_less(number, part.representative_keys)};
    if (row.kind == ColdResult::Kind::found) add_candidates(row, census);
  }
}

void DiskEvictor::part_scanned(const Strata::Part& part) {
  if (--scanning_ != 0) return;
  state_ = State::idle;
  const bool has_gone_round = passed_places_ > PlaceOrder(core_, &pool_).size();
  const bool needs_more = Strata::is_whole_table(part)
                              ? candidates_.size() < kCandidatesMin && !has_gone_round
                              : candidates_.empty();
  scans_whole_table_ = needs_more;
  if (needs_more) return;
  passed_places_ = 0;
  none_left_ = candidates_.empty();
  if (none_left_) return rest();
  remove_best();
}

void DiskEvictor::rest() {
  publish_coldness({});
  state_ = State::barren;
  rest_until_us_ = core_.loop().clock().monotonic_us() + kRestUs;
}

void DiskEvictor::add_candidates(const ColdResult& row, Census census) {
  const uint64_t now_ms = store_.now_ms();
  visit_row(row.row, [&](const RowEntry& stored) {
    const object::Key key{stored.key, row.key.hash, row.key.slot, row.key.db};
    Entry* const entry = store_.find(key);
    if ((entry == nullptr && !core_.is_cold(key)) || store_.pools().is_requested(key)) return;
    const EntryState state = entry != nullptr ? entry->state() : stored.state;
    if (state.form == Form::tombstone) return;
    if (core_.settings().eviction.volatile_only() && state.expiry_ms == 0) return;
    const EvictionRank rank =
        entry != nullptr ? pool_.usage().rank(*entry, now_ms, census)
                         : pool_.usage().rank_cold(key, state, row.row.size(), now_ms, census);
    candidates_.push_back({row.key, std::string(key.name), state.hlc, rank, row.row.size()});
  });
}

void DiskEvictor::remove_best() {
  std::vector<Candidate> victims = std::exchange(candidates_, {});
  const size_t count =
      std::max<size_t>(std::min(victims.size(), sample_rows_) / kCandidatesPerVictim, 1);
  const auto end = victims.begin() + static_cast<ptrdiff_t>(count);
  std::ranges::nth_element(victims, end - 1, std::greater(), &Candidate::rank);
  victims.erase(end, victims.end());
  publish_coldness(victims);
  if (!is_due()) return;
  for (const Candidate& victim : victims) {
    if (passes_on(victim)) continue;
    const object::Key key = victim.key();
    if (store_.removals().may_request_eviction(key.slot)) {
      request_eviction(victim);
      continue;
    }
    if (!store_.needs_load(key)) {
      remove(victim);
      continue;
    }
    state_ = State::removing;
    ++loading_;
    store_.load(key, [this, victim](const runtime::Status&) {
      remove(victim);
      if (--loading_ == 0) state_ = State::idle;
    });
  }
}

// Returns whether the victim stays, because another shard has colder ones.
bool DiskEvictor::passes_on(const Candidate& victim) {
  DiskDebts* const debts = other_shards();
  if (debts == nullptr) return false;
  const DiskDebts::Passed passed =
      debts->pass_on(store_.shape().shard, victim.rank.coldness(), victim.bytes,
                     static_cast<uint64_t>(debt_bytes_max_));
  if (passed == DiskDebts::Passed::yes) pay(victim.bytes);
  if (passed == DiskDebts::Passed::later)
    waits_until_us_ = core_.loop().clock().monotonic_us() + kCollectDebtUs / 2;
  return passed != DiskDebts::Passed::no;
}

// If the leader keeps the key, KeyPools adds its bytes to the debt again.
void DiskEvictor::request_eviction(const Candidate& victim) {
  const object::Key key = victim.key();
  if (!pool_.evicts() || !pool_.contains(key.db) || !pool_.evictor().is_allowed()) return;
  const Entry* const entry = store_.find(key);
  const KeyUse use = entry != nullptr ? pool_.usage().use_of(*entry)
                                      : pool_.usage().use_of_cold(key, victim.written);
  store_.pools().begin_request(
      {victim.name, key.hash, key.slot, key.db, EvictionReason::disk, use, victim.bytes});
  note_victim(victim.row, victim.bytes);
  pay(victim.bytes);
}

// The key may have been written or locked since it was ranked.
void DiskEvictor::remove(const Candidate& victim) {
  const object::Key key = victim.key();
  Entry* const entry = store_.find(key);
  Evictor& evictor = pool_.evictor();
  if (!pool_.evicts() || !evictor.may_evict(key, entry) || entry->hlc() != victim.written) return;
  const uint64_t bytes = entry->memory_bytes();
  note_victim(victim.row, bytes);
  const uint64_t position = store_.journal().end_position();
  evictor.evict(key, entry, pool_.candidates() * victim_bytes_);
  counted_journal_bytes_ += store_.journal().end_position() - position;
  pay(bytes);
}

void DiskEvictor::note_victim(const RowKey& row, uint64_t bytes) {
  strata_.note_victim(row, bytes);
  pool_.usage().note_victim();
  victim_bytes_ += bytes / kCandidatesMin - victim_bytes_ / kCandidatesMin;
}

void DiskEvictor::pay(uint64_t bytes) {
  if (debt_bytes_ > 0 || excess_ != Excess::evicting) {
    debt_bytes_ -= static_cast<int64_t>(bytes);
    return;
  }
  excess_bytes_ -= std::min(excess_bytes_, bytes);
  if (excess_bytes_ != 0) return;
  excess_ = Excess::erasing;
  store_.checkpoint([this] { excess_ = Excess::unknown; });
}

}  // namespace quorate::storage
