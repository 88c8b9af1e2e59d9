#include "storage/store/disk_evictor.h"

#include <algorithm>
#include <functional>
#include <ranges>
#include <utility>

#include "quorate/storage/store/cache_budget.h"

#include "storage/store/checkpointer.h"
#include "storage/store/evictor.h"
#include "storage/store/place_order.h"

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

}  // namespace

DiskEvictor::DiskEvictor(ShardStore& store) : store_(store), core_(store.core()), strata_(store) {}

bool DiskEvictor::end_turn() {
  if (!store_.shape().is_persistent) return true;
  const uint64_t written_bytes = take_written_bytes();
  const DiskUse& disk = store_.workers().checkpointer->disk();
  const DiskBudget budget = disk.budget();
  const bool may_evict = evicts(core_.settings()) && !store_.removals().is_eviction_forbidden();
  if (!may_evict || budget.eviction_ratio() == 0) {
    debt_bytes_ = 0;
    none_left_ = false;
    if (excess_ == Excess::evicting) excess_ = Excess::unknown;
    return may_evict || !disk.rows_exceed_limit();
  }
  add_debt(budget, written_bytes);
  if (state_ == State::barren && core_.loop().clock().monotonic_us() >= rest_until_us_) {
    state_ = State::idle;
    debt_bytes_ = std::min(debt_bytes_, debt_bytes_max_);
  }
  const bool is_due = debt_bytes_ > 0 || excess_ == Excess::evicting;
  if (state_ == State::idle && is_due && store_.workers().evictor->is_allowed()) scan();
  const bool is_stuck = none_left_ && core_.settings().eviction.volatile_only();
  return !is_stuck || core_.settings().disk_bytes_max == 0 || budget.excess_bytes() == 0;
}

// The count includes the records of evictions in advance, so that they add no debt.
uint64_t DiskEvictor::take_written_bytes() {
  const uint64_t bytes = store_.journal().statistics().bytes;
  if (bytes <= counted_journal_bytes_) return 0;
  return bytes - std::exchange(counted_journal_bytes_, bytes);
}

// A coordinator with more keys evicts more, so the keys of all coordinators last equally long.
void DiskEvictor::add_debt(const DiskBudget& budget, uint64_t written_bytes) {
  const double share = store_.workers().evictor->updated_share().key_fraction();
  const unsigned shards = store_.shape().shards;
  debt_bytes_ +=
      static_cast<int64_t>(static_cast<double>(written_bytes) * budget.eviction_ratio() * share);
  debt_bytes_max_ =
      static_cast<int64_t>(std::max(budget.row_bytes() / kDebtDivisor / shards, kDebtBytesMin));
  if (share == 0) debt_bytes_ = 0;
  if (excess_ != Excess::unknown || budget.excess_bytes() == 0 || share == 0) return;
  const uint64_t round = std::max(budget.excess_bytes() / 2, budget.row_bytes() / kRoundDivisor);
  excess_bytes_ = static_cast<uint64_t>(static_cast<double>(round) * share / shards);
  excess_ = Excess::evicting;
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
  const PlaceOrder order(core_);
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
  const bool has_gone_round = passed_places_ > PlaceOrder(core_).size();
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
  state_ = State::barren;
  rest_until_us_ = core_.loop().clock().monotonic_us() + kRestUs;
}

void DiskEvictor::add_candidates(const ColdResult& row, Census census) {
  const uint64_t now_ms = store_.now_ms();
  visit_row(row.row, [&](const RowEntry& stored) {
    const object::Key key{stored.key, row.key.hash, row.key.slot, row.key.db};
    Entry* const entry = store_.find(key);
    if (entry == nullptr && !core_.is_cold(key)) return;
    const EntryState state = entry != nullptr ? entry->state() : stored.state;
    if (state.form == Form::tombstone) return;
    if (core_.settings().eviction.volatile_only() && state.expiry_ms == 0) return;
    const EvictionRank rank =
        entry != nullptr ? core_.usage().rank(*entry, now_ms, census)
                         : core_.usage().rank_cold(key, state, row.row.size(), now_ms, census);
    candidates_.push_back({row.key, std::string(key.name), state.hlc, rank});
  });
}

void DiskEvictor::remove_best() {
  std::vector<Candidate> victims = std::exchange(candidates_, {});
  const size_t count =
      std::max<size_t>(std::min(victims.size(), sample_rows_) / kCandidatesPerVictim, 1);
  const auto end = victims.begin() + static_cast<ptrdiff_t>(count);
  std::ranges::nth_element(victims, end - 1, std::greater(), &Candidate::rank);
  victims.erase(end, victims.end());
  for (const Candidate& victim : victims) {
    const object::Key key{victim.name, victim.row.hash, victim.row.slot, victim.row.db};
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

// The key may have been written or locked since it was ranked.
void DiskEvictor::remove(const Candidate& candidate) {
  const RowKey& row = candidate.row;
  const object::Key key{candidate.name, row.hash, row.slot, row.db};
  Entry* const entry = store_.find(key);
  Evictor& evictor = *store_.workers().evictor;
  if (!is_visible(entry) || entry->hlc() != candidate.written) return;
  if (!evicts(core_.settings()) || !evictor.is_allowed() || !may_have_victims(store_, row)) return;
  const uint64_t bytes = entry->memory_bytes();
  strata_.note_victim(row, bytes);
  victim_bytes_ += bytes / kCandidatesMin - victim_bytes_ / kCandidatesMin;
  const uint64_t position = store_.journal().end_position();
  evictor.evict(key, entry, core_.counters().all_keys() * victim_bytes_);
  counted_journal_bytes_ += store_.journal().end_position() - position;
  pay(bytes);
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
