#include "storage/store/removal/expiry_cycle.h"

#include <algorithm>
#include <string>

namespace quorate::storage {
namespace {

constexpr uint64_t kCycleUs = 100'000;
constexpr size_t kEntriesPerTurn = 2'000;
constexpr size_t kEntriesPerCycle = 10'000;
constexpr size_t kEntriesPerDue = 10;        // the budget that each expired entry adds
constexpr uint64_t kScansUs = kCycleUs / 2;  // the time for scans in each cycle
// The pause between scans of a slot, as a multiple of the scan time.
constexpr uint64_t kRestPerScan = 50;
constexpr size_t kColdRowsPerScan = 1024;
constexpr size_t kColdBytesPerScan = 1u << 20;
constexpr uint64_t kUntilScannedMs = 10'000;  // the delay before a failed scan is retried
constexpr uint64_t kRemovalRetryMs = 1000;    // for an expired key that may not be removed yet

}  // namespace

void ExpiryCycle::start() {
  at_.slot = static_cast<uint16_t>(store_.shape().shard);
  timer_ = core_.loop().start_timer(kCycleUs, kCycleUs, [this] { run(); });
}

void ExpiryCycle::run() {
  if (!store_.write_refusal().empty()) return;  // a removal could not be recorded
  if (store_.removals().is_suspended() || store_.removals().is_active_expiry_paused()) return;
  // A walk that was completed has noted the time of every slot.
  if (databases_left_ != 0 || core_.counters().first_due_ms() <= store_.now_ms()) {
    core_.counters().reset_first_due();
    left_ = kEntriesPerCycle;
    databases_left_ = store_.shape().databases + 1;  // the first one is entered in the middle
    if (!walking_) walk_some();
  }
  scans_until_us_ = core_.loop().clock().monotonic_us() + kScansUs;
  scan_next();
}

void ExpiryCycle::walk_some() {
  walking_ = false;
  if (!store_.write_refusal().empty() || store_.removals().is_active_expiry_paused()) return;
  const auto& shape = store_.shape();
  size_t budget = std::min(left_, kEntriesPerTurn);
  left_ -= budget;
  while (databases_left_ > 0 && walk_database(budget)) {
    --databases_left_;
    at_ = {static_cast<uint16_t>(shape.shard),
           static_cast<uint16_t>((at_.db + 1) % shape.databases), 0};
  }
  walking_ = databases_left_ > 0 && left_ > 0;
  if (walking_) core_.loop().post([this] { walk_some(); });
}

// Returns whether the budget was enough for the rest of the database.
bool ExpiryCycle::walk_database(size_t& budget) {
  if (!store_.table().has_database(at_.db)) return true;
  if (core_.counters().volatile_keys(at_.db) == 0 && !core_.counters().elements_expire())
    return true;
  const uint64_t now = store_.now_ms();
  const unsigned shards = store_.shape().shards;
  const auto& table = store_.table();
  for (unsigned slot = at_.slot; slot < object::kSlots; slot += shards) {
    if (slot != at_.slot) at_ = {static_cast<uint16_t>(slot), at_.db, 0};
    const uint64_t due_ms = table.counts(at_.db, at_.slot).next_expiry_ms;
    core_.counters().note_due_slot(due_ms);
    if (due_ms > now) continue;  // Few slots are due.
    if (is_due({at_.slot, at_.db}) && !walk_slot(budget)) return false;
  }
  return true;
}

bool ExpiryCycle::is_due(const Place& place) const {
  const auto [slot, db] = place;
  return store_.table().counts(db, slot).next_expiry_ms <= store_.now_ms() &&
         store_.removals().may_expire(slot) && !store_.pins().in_use(slot);
}

bool ExpiryCycle::walk_slot(size_t& budget) {
  if (budget == 0) return false;
  const uint64_t now = store_.now_ms();
  if (at_.hash == 0) {
    next_ms_ = UINT64_MAX;
    core_.counters().reset_soonest_expiry();
    volatile_keys_ = 0;
    at_once_ = true;
  }
  const bool whole =
      store_.table().visit_slot(at_.db, at_.slot, at_.hash, [&](uint64_t hash, Entry* entry) {
        if (budget == 0 && hash != at_.hash) {
          at_.hash = hash;
          return false;
        }
        budget -= budget > 0 ? 1 : 0;
        if (const Collection* const elements = entry->collection()) {
          if (elements->next_expiry_scan_ms() <= now) with_due_elements_.push_back(entry);
          next_ms_ = std::min(next_ms_, std::max(elements->next_expiry_scan_ms(), now + 1));
        }
        if (entry->form() == Form::tombstone || entry->expiry_ms() == 0) return true;
        if (!entry->live_at(now)) {
          due_.push_back(entry);
          return true;
        }
        ++volatile_keys_;
        next_ms_ = std::min(next_ms_, entry->expiry_ms());
        return true;
      });
  at_once_ = at_once_ && whole;
  remove_due();
  if (whole) end_walk();
  return whole;
}

void ExpiryCycle::remove_due() {
  const auto key_of = [&](const std::string& name) {
    return object::Key{name, object::key_hash(name, store_.shape().hash_seed), at_.slot, at_.db};
  };
  left_ += kEntriesPerDue * with_due_elements_.size();
  const uint64_t fields_before = core_.statistics().expired_fields;
  for (Entry* const entry : with_due_elements_) {
    if (!entry->live_at(store_.now_ms())) continue;
    const std::string name(entry->key());
    store_.expire_some(key_of(name), entry);
  }
  core_.statistics().expired_fields_active += core_.statistics().expired_fields - fields_before;
  for (Entry* const entry : due_) {
    const std::string name(entry->key());
    if (store_.expire_if_due(key_of(name), entry)) {
      left_ += kEntriesPerDue;
      ++core_.statistics().expired_keys_active;
    } else {
      next_ms_ = std::min(next_ms_, store_.now_ms() + kRemovalRetryMs);
    }
  }
  due_.clear();
  with_due_elements_.clear();
}

// Called when all resident keys of the slot have been visited. Schedules a scan if cold keys may be
// due.
void ExpiryCycle::end_walk() {
  const Place place{at_.slot, at_.db};
  SlotCounts& counts = core_.table().counts(at_.db, at_.slot);
  counts.next_expiry_ms = std::min(next_ms_, core_.counters().soonest_expiry_ms());
  if (counts.cold == 0 || (at_once_ && counts.volatile_keys <= volatile_keys_)) return;
  const uint64_t now = store_.now_ms();
  const auto known = cold_next_ms_.find(place);
  const bool known_later = known != cold_next_ms_.end() && known->second > now;
  if (!known_later) to_scan_.insert(place);
  counts.next_expiry_ms =
      std::min(counts.next_expiry_ms, known_later ? known->second : now + kUntilScannedMs);
}

// ---- cold keys

void ExpiryCycle::note_demoted(uint16_t slot, uint16_t db, uint64_t expiry_ms) {
  const auto known = cold_next_ms_.find({slot, db});
  if (known != cold_next_ms_.end()) known->second = std::min(known->second, expiry_ms);
}

void ExpiryCycle::scan_next() {
  if (scanning_ || to_scan_.empty()) return;
  const auto [slot, db] = *to_scan_.begin();
  scanning_ = true;
  scan_ms_ = 0;
  cold_next_ms_[{slot, db}] = UINT64_MAX;  // keys that are demoted meanwhile lower it
  scan({slot, db, 0}, UINT64_MAX);
}

// Scans one stretch of rows, and loads and removes the cold keys that have expired. The next
// stretch is read only after that, so that the loads of clients do not queue behind many of these.
void ExpiryCycle::scan(RowKey from, uint64_t next_ms) {
  store_.cold_reader().scan(
      from, kColdRowsPerScan, kColdBytesPerScan, core_.loop(),
      [this, from, next_ms, began_ms = store_.now_ms()](const std::vector<ColdResult>& rows,
                                                        bool more) mutable {
        const uint64_t now = store_.now_ms();
        scan_ms_ += now - std::min(now, began_ms);
        if (!rows.empty()) from.hash = rows.back().key.hash + 1;
        const runtime::Join<> removals;
        for (const ColdResult& row : rows) {
          if (row.kind == ColdResult::Kind::failed) next_ms = now + kUntilScannedMs;
          if (row.kind != ColdResult::Kind::found) continue;
          visit_row(row.row, [&](const RowEntry& entry) {
            const uint64_t expiry = entry.state.expiry_ms;
            const object::Key key{entry.key, row.key.hash, row.key.slot, row.key.db};
            if (expiry == 0 || store_.find(key) != nullptr || !core_.is_cold(key)) return;
            const bool due = expiry <= now;
            if (due && store_.removals().is_within_horizon(key.slot, entry.state.form, expiry)) {
              return remove_loaded(key, removals);
            }
            next_ms = std::min(next_ms, due ? now + kUntilScannedMs : expiry);
          });
        }
        removals.then([this, from, next_ms, is_last = !more || rows.empty()] {
          if (is_last) return scanned({from.slot, from.db}, next_ms);
          scan(from, next_ms);
        });
      });
}

void ExpiryCycle::scanned(const Place& place, uint64_t next_ms) {
  scanning_ = false;
  to_scan_.erase(place);
  uint64_t& known = cold_next_ms_[place];
  const uint64_t now = store_.now_ms();
  known = std::max(std::min(known, next_ms), now + kRestPerScan * scan_ms_);
  uint64_t& next = core_.table().counts(place.second, place.first).next_expiry_ms;
  next = std::min(next, known);
  core_.counters().note_due_slot(next);
  if (core_.loop().clock().monotonic_us() < scans_until_us_) scan_next();
}

void ExpiryCycle::remove_loaded(const object::Key& key, const runtime::Join<>& removals) {
  store_.load(key, [this, done = removals.expect(), at = key,
                    name = std::string(key.name)](const runtime::Status&) {
    const object::Key loaded{name, at.hash, at.slot, at.db};
    Entry* const entry = store_.find(loaded);
    const bool due = entry != nullptr && !entry->live_at(store_.now_ms());
    if (due && (store_.pins().in_use(at.slot) || !store_.expire_if_due(loaded, entry))) {
      core_.counters().note_expiry(core_.counts(loaded), entry->expiry_ms());
    } else if (due) {
      ++core_.statistics().expired_keys_active;
    }
    done();
  });
}

}  // namespace quorate::storage
