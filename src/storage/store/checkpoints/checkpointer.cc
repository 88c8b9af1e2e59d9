#include "storage/store/checkpoints/checkpointer.h"

#include <algorithm>
#include <boost/container/static_vector.hpp>
#include <fmt/format.h>
#include <utility>

#include "quorate/runtime/assert.h"
#include "quorate/runtime/events.h"
#include "quorate/runtime/mutants.h"
#include "quorate/storage/compression/compressor.h"
#include "quorate/storage/store/consensus/election_store.h"
#include "quorate/storage/store/recovery/commit_records.h"
#include "quorate/storage/store/removal/cache_budget.h"
#include "quorate/storage/table/table_run.h"
#include "quorate/storage/value/key_context.h"

#include "storage/store/checkpoints/checkpoint_batch.h"
#include "storage/store/checkpoints/row_counts.h"
#include "storage/store/checkpoints/segment_rows.h"
#include "storage/store/memory/residency.h"
#include "storage/store/memory/segment_pager.h"
#include "storage/value/terse_collection.h"

namespace quorate::storage {
namespace {

// A checkpoint is due when dirty data exceeds this fraction of the memory limit.
constexpr uint64_t kCheckpointDirtyDivisor = 5;
constexpr uint64_t kBatchDivisor = 16, kBatchMin = 256u << 10;
// A journal longer than this would make a restart slow, however large the data is.
constexpr uint64_t kCheckpointBytesMax = 1ull << 30;
constexpr size_t kEntriesPerSlice = 256;
// A slice also has a time limit, for the reason given at kDemotionUs in residency.cc.
constexpr uint64_t kSliceUs = 1000;
constexpr size_t kEntriesPerGroup = 16;
constexpr int kEntryLines = 4;  // header, key and a payload of a hundred bytes, wherever it begins
// A slot that is copied in one turn may exceed the size of a batch by this much.
constexpr uint64_t kWholeSlotBytes = 4ull << 20;
constexpr uint64_t kSegmentsPerLarge = 4;  // of StoreSettings::large_collection_bytes
constexpr size_t kSlotsPerSlice = 1024;
constexpr uint64_t kRetryUs = 1'000'000;
constexpr uint64_t kPinnedRetryUs = 200;  // the delay before a pinned slot is checked again
constexpr unsigned kPinChecksMax = 100;
// A checkpoint is spread over this part of the journal's growth between two checkpoints, but over
// no more than this time.
constexpr uint64_t kSpreadPercent = 75;
constexpr uint64_t kSpreadUs = 10'000'000;

}  // namespace

Checkpointer::Checkpointer(ShardStore& store, RowStore& rows, Compressor* compressor,
                           runtime::Executor& thread)
    : store_(store),
      core_(store.core()),
      rows_(rows),
      compressor_(compressor),
      thread_(thread),
      disk_(core_, store.journal(), rows.statistics()) {}
Checkpointer::~Checkpointer() = default;

bool Checkpointer::due() const {
  if (running_) return false;
  const uint64_t written = store_.journal().end_position() - journal_start_;
  const bool rested = core_.loop().clock().monotonic_us() >= started_us_ + kRetryUs;
  if (written != 0 && rested && disk_.needs_checkpoint()) return true;
  return std::max(written, compressed_bytes_) >= journal_bytes_between() || has_too_much_dirty() ||
         (is_cache(core_.settings()) &&
          new_tombstone_bytes() > CacheBudget(store_).tombstones_per_checkpoint());
}

// What the journals of earlier incarnations have brought is dirty, but not in this journal.
uint64_t Checkpointer::replay_bytes() const {
  return std::max(store_.journal().end_position() - saved_position_, running_ ? dirty_bytes_ : 0);
}

// A checkpoint is due when the journal has grown by this much since the last one began.
uint64_t Checkpointer::journal_bytes_between() const {
  const uint64_t growth =
      core_.table().memory_bytes() / 100 * core_.settings().checkpoint_growth_percent;
  const uint64_t wanted = std::max(core_.settings().checkpoint_bytes_min / core_.shape().shards,
                                   std::min(growth, kCheckpointBytesMax / core_.shape().shards));
  return std::min(wanted, disk_.journal_growth_max());
}

uint64_t Checkpointer::new_tombstone_bytes() const {
  const uint64_t bytes = core_.table().tally().tombstone_bytes;
  return bytes - std::min(bytes, saved_tombstone_bytes_);
}

void Checkpointer::note_released(const Entry& tombstone) {
  saved_tombstone_bytes_ -= std::min(saved_tombstone_bytes_, tombstone.memory_bytes());
}

// Dirty entries cannot be demoted. That does not matter to a cache that has no need to demote, and
// the later it saves a key, the more likely the key is gone by then.
bool Checkpointer::has_too_much_dirty() const {
  const uint64_t limit = store_.memory_bytes_max();
  if (limit == 0 || core_.counters().dirty_bytes() < limit / kCheckpointDirtyDivisor) return false;
  if (!is_cache(core_.settings())) return true;
  const CacheBudget budget(store_);
  return budget.keys_overflow() || budget.is_exhausted();
}

void Checkpointer::start(std::function<void()> done) {
  if (running_) {
    again_ = again_ || done != nullptr;
    if (done) done_next_.push_back(std::move(done));
  } else {
    if (done) done_.push_back(std::move(done));
    begin();
  }
  hurry_ = true;
  end_pause();
}

void Checkpointer::start_in_recovery(std::function<void()> done) {
  QUORATE_ASSERT(!running_);
  is_in_recovery_ = true;
  start(std::move(done));
}

void Checkpointer::end_turn() {
  disk_.end_turn();
  saved_tombstone_bytes_ = std::min(saved_tombstone_bytes_, core_.table().tally().tombstone_bytes);
  if (due()) return begin();
  if (pause_ != nullptr && !is_ahead_of_schedule()) end_pause();
}

void Checkpointer::end_pause() {
  if (pause_ == nullptr) return;
  pause_.reset();
  core_.loop().post([this] { resume(); });  // after this turn's replies
}

bool Checkpointer::is_urgent() const {
  if (is_cache(core_.settings()) &&
      new_tombstone_bytes() > CacheBudget(store_).tombstone_allowance()) {
    return true;
  }
  // A full journal needs truncation.
  return hurry_ || has_too_much_dirty() || !store_.journal().accepts_writes() ||
         disk_.is_journal_long();
}

// The time after its beginning by which the checkpoint should have come this far, if the journal
// does not grow.
uint64_t Checkpointer::due_after_us() const {
  return kSpreadUs / 100 * std::min<uint64_t>(copied_bytes_ * 100 / dirty_bytes_, 100);
}

bool Checkpointer::is_ahead_of_schedule() const {
  if (is_urgent() || large_) return false;
  const auto written = static_cast<double>(store_.journal().end_position() - journal_start_);
  const double taken =
      std::min(static_cast<double>(copied_bytes_) / static_cast<double>(dirty_bytes_), 1.0);
  if (written >= taken * static_cast<double>(journal_bytes_)) return false;
  return core_.loop().clock().monotonic_us() < started_us_ + due_after_us();
}

void Checkpointer::begin() {
  QUORATE_ASSERT(!running_);
  running_ = true;
  hurry_ = false;
  generation_ = (generation_ + 1) % Entry::kGenerations;
  journal_start_ = store_.journal().end_position();
  compressed_bytes_ = 0;
  started_us_ = core_.loop().clock().monotonic_us();
  core_.statistics().checkpoint_rows_last = 0;
  dirty_bytes_ = std::max<uint64_t>(core_.counters().dirty_bytes(), 1);
  copied_bytes_ = 0;
  journal_bytes_ = journal_bytes_between() / 100 * kSpreadPercent;
  enter_slot(store_.shape().shard);
  committed_slot_ = 0;
  large_.reset();
  abandonments_ = 0;
  sweeps_all_ = std::exchange(sweeps_all_next_, false);
  batch_ = std::make_shared<CheckpointBatch>(batch_bytes());
  core_.loop().post([this] { slice(); });
  if (is_in_recovery_) return;
  for (auto& [name, value] : store_.commit_records().take_for_checkpoint()) {
    batch_->meta.push_back({std::move(name), std::move(value), 0});
  }
  if (auto saved = store_.elections().take_for_checkpoint()) {
    batch_->meta.push_back({std::move(saved->first), std::move(saved->second), 0});
  }
}

// The keys of a cache take all of its limit. A batch, and LMDB's copy of it, come on top.
uint64_t Checkpointer::batch_bytes() const {
  constexpr uint64_t kOfCacheDivisor = 128, kOfCacheMin = 512u << 10;
  const uint64_t limit = store_.memory_bytes_max();
  uint64_t bytes = std::min(core_.settings().checkpoint_batch_bytes,
                            std::max(disk_.batch_bytes_max(), kBatchMin));
  if (limit != 0) bytes = std::min(bytes, std::max(limit / kBatchDivisor, kBatchMin));
  if (!is_cache(core_.settings())) return bytes;
  return std::min(bytes, std::max(limit / kOfCacheDivisor, kOfCacheMin));
}

bool Checkpointer::full() const { return batch_->memory_bytes() >= batch_bytes(); }

// The walk reads from disk, and so can throw, only for a backlog that shares its row with another
// key.
void Checkpointer::slice() {
  try {
    walk();
  } catch (const UnreadableSegment& error) {
    in_parts_ = true;
    fail(error.what(), [this] { slice(); });
  }
}

void Checkpointer::walk() {
  waits_for_slot_ = false;
  size_t budget = kEntriesPerSlice;
  slice_until_us_ = core_.loop().turn_us() + kSliceUs;
  for (size_t slots = 0; slots < kSlotsPerSlice && budget > 0; ++slots) {
    if (slot_ >= object::kSlots) {
      batch_->last = true;
      return send();
    }
    if (is_in_transaction(static_cast<uint16_t>(slot_))) return wait_for_slot();
    if (large_ && !copy_large()) {
      if (full()) save_counts(static_cast<uint16_t>(slot_));  // rows commit with a record
      break;
    }
    if (!touch_slot(static_cast<uint16_t>(slot_))) break;
    if (!walk_slot(static_cast<uint16_t>(slot_), budget)) break;
    enter_slot(slot_ + store_.shape().shards);
    if (full()) return send();
  }
  if (full()) return send();
  core_.loop().post([this] { slice(); });
}

void Checkpointer::wait_for_slot() {
  waits_for_slot_ = true;
  retry_ = core_.loop().start_timer(kPinnedRetryUs, 0, [this] { slice(); });
  if (++pin_checks_ <= kPinChecksMax || lock_requested_ || !store_.pins().run_locked()) return;
  lock_requested_ = true;
  store_.pins().run_locked()(static_cast<uint16_t>(slot_), [this] {
    if (waits_for_slot_) {  // otherwise the walk has passed the slot meanwhile
      retry_.reset();
      slice();
    }
    lock_requested_ =
        false;  // only now, because the lock's last holder may still have pinned the slot
  });
}

// Whether a transaction may have changed the slot. Its rows must not reach the disk before the
// transaction is done. A blocked journal is the exception, because the transaction cannot finish
// until this checkpoint has unblocked it.
bool Checkpointer::is_in_transaction(uint16_t slot) const {
  if (!store_.journal().accepts_writes()) return false;
  return store_.pins().is_pinned(slot) || store_.log().in_part();
}

// Touches the entries of a slot that will be copied in one turn, so that their pages are resident
// by then. This may take several turns. Returns true when it is done.
bool Checkpointer::touch_slot(uint16_t slot) {
  if (hash_ != 0 || db_ != 0 || !is_small(slot)) return true;
  boost::container::static_vector<const Entry*, kEntriesPerGroup> coming;
  const auto touch_all = [&coming] {
    for (const Entry* entry : coming) entry->touch_memory();
    coming.clear();
  };
  for (; touch_db_ < store_.shape().databases; ++touch_db_, touch_hash_ = 0) {
    if (!core_.table().has_database(touch_db_)) continue;
    if (std::as_const(core_.table()).counts(touch_db_, slot).dirty == 0) continue;
    const bool complete =
        core_.table().visit_slot(touch_db_, slot, touch_hash_, [&](uint64_t hash, Entry* entry) {
          if (coming.size() == coming.capacity()) {
            touch_all();
            if (hash != touch_hash_ && core_.loop().turn_us() > slice_until_us_) {
              touch_hash_ = hash;
              return false;
            }
          }
          runtime::prefetch_lines(entry, kEntryLines);
          coming.push_back(entry);
          return true;
        });
    touch_all();
    if (!complete) return false;
  }
  return true;
}

// Returns true when the whole slot is in the batch, and false if the budget or the batch ran out
// first.
bool Checkpointer::walk_slot(uint16_t slot, size_t& budget) {
  if (db_ == 0 && hash_ == 0 && clock_.empty() && store_.clocks().changed(slot)) {
    note_clock(slot);
    core_.clocks().mark_saved(slot);
  }
  const unsigned databases = store_.shape().databases;
  if (db_ == 0 && hash_ == 0) whole_ = is_small(slot);
  for (; db_ < databases; ++db_, hash_ = 0) {
    if (!core_.table().has_database(db_)) continue;
    SlotCounts& counts = core_.table().counts(db_, slot);
    if (counts.rows_stale) {
      batch_->stale.push_back({{slot, db_, 0}, batch_->rows.size()});
      counts.rows_stale = false;
      slot_touched_ = true;
    }
    slot_touched_ = slot_touched_ || store_.contexts().has_flushes_to_save(slot, db_);
    if (counts.dirty == 0 && hash_ == 0) continue;
    slot_touched_ = true;
    if (!walk_database(slot, db_, budget)) {
      in_parts_ = true;
      set_rows_ahead(slot, true);
      save_counts(slot);
      return false;
    }
  }
  // Rows that were ahead of their clock stay so until the whole journal has been replayed.
  const bool is_marked = in_parts_ && runtime::mutant(runtime::Mutant::new_database_trusted);
  if ((in_parts_ || !is_in_recovery_) && !is_marked) set_rows_ahead(slot, in_parts_);
  if (slot_touched_) save_counts(slot);
  if (slot_touched_ || sweeps_all_) batch_->swept.push_back(slot);
  if (!clock_.empty()) {
    if (runtime::mutant(runtime::Mutant::clock_without_rows)) {
      note_clock(slot);
    }
    batch_->meta.push_back({clock_record_name(slot), clock_, batch_->rows.size()});
  }
  return true;
}

void Checkpointer::note_clock(uint16_t slot) {
  const SlotClocks& clocks = store_.clocks();
  clock_.clear();
  encode_clock(clocks.clock(slot), clocks.forgotten(slot), clock_, clocks.ranges(slot));
}

bool Checkpointer::is_small(uint16_t slot) const {
  uint64_t entries = 0;
  for (unsigned db = 0; db < store_.shape().databases; ++db) {
    const SlotCounts& counts = std::as_const(core_.table()).counts(static_cast<uint16_t>(db), slot);
    if (counts.dirty != 0) entries += counts.resident;
  }
  return entries <= core_.settings().checkpoint_whole_slot_keys;
}

bool Checkpointer::walk_database(uint16_t slot, uint16_t db, size_t& budget) {
  std::vector<Entry*> group;  // the entries of one hash
  uint64_t group_hash = 0;
  const auto take = [&](uint64_t hash, Entry* entry) {
    if (!group.empty() && hash != group_hash) {
      if (!copy_group(slot, db, group_hash, group)) return false;
      group.clear();
      if ((budget == 0 && !whole_) || batch_->memory_bytes() >= batch_bytes() + kWholeSlotBytes) {
        hash_ = hash;
        return false;
      }
    }
    group_hash = hash;
    group.push_back(entry);
    if (budget > 0) --budget;
    if (!whole_ && budget % kEntriesPerGroup == 0 && core_.loop().turn_us() > slice_until_us_)
      budget = 0;
    return true;
  };
  // These entries are being prefetched.
  boost::container::static_vector<std::pair<uint64_t, Entry*>, kEntriesPerGroup> coming;
  const auto take_all = [&] {
    for (const auto& [hash, entry] : coming) {
      if (!take(hash, entry)) return false;
    }
    coming.clear();
    return true;
  };
  const bool visited = core_.table().visit_slot(db, slot, hash_, [&](uint64_t hash, Entry* entry) {
    if (coming.size() == coming.capacity() && !take_all()) return false;
    if (!whole_) runtime::prefetch_lines(entry, kEntryLines);  // otherwise touch_slot() has done it
    coming.emplace_back(hash, entry);
    return true;
  });
  if (!visited || !take_all()) return false;
  return group.empty() || copy_group(slot, db, group_hash, group);
}

// Copies the entries of one hash into a row. Returns false for a large collection, which is left to
// copy_large().
bool Checkpointer::copy_group(uint16_t slot, uint16_t db, uint64_t hash,
                              const std::vector<Entry*>& group) {
  bool dirty = false;
  for (const Entry* entry : group) dirty = dirty || entry->dirty();
  if (!dirty) return true;
  if (group.size() == 1 && is_large(*group.front())) {
    large_ = Large{{slot, db, hash}, std::string(group.front()->key())};
    hash_ = hash;
    return false;
  }
  for (Entry* entry : group) {
    const Collection* const elements = entry->collection();
    if (elements == nullptr || elements->segments() == nullptr) continue;
    hash_ = hash;  // the walk resumes here if this throws
    store_.workers().pager->unsegment({entry->key(), hash, slot, db}, entry);
  }
  SlotCounts& counts = core_.table().counts(db, slot);
  counts.rows_shared = counts.rows_shared || group.size() > 1;
  const size_t begin = batch_->bytes.size();
  for (Entry* entry : group) {
    mark_copied(counts, entry);
    if (entry->form() == Form::tombstone && !store_.tombstones().keeps(slot, *entry)) {
      // It stays `stored` until the commit: the row is there to be read until then.
      if (entry->stored()) --counts.on_disk;
      note_row_expiry(counts, entry, false);
      note_row_tombstone(counts, entry, false);
      batch_->removed.push_back({slot, db, std::string(entry->key())});
      continue;
    }
    note_row(counts, entry);
    if (batch_->bytes.size() == begin) append_row_header(batch_->bytes);
    const EntryState state = entry->state();
    const bool is_only_for_memory = state.compressed && (is_terse(state) || has_context(state));
    append_row_entry(
        batch_->bytes, entry->key(),
        is_only_for_memory ? core_.values().dictionaries()->plain(state, expanded_) : state);
    pack({entry->key(), hash, slot, db}, entry);
  }
  batch_->end_row({slot, db, hash}, begin);
  return true;
}

void Checkpointer::mark_copied(SlotCounts& counts, Entry* entry) {
  if (!entry->dirty()) return;
  const uint64_t dirty_bytes = core_.counters().dirty_bytes();
  core_.counters().unmark_dirty(counts, entry);
  copied_bytes_ += dirty_bytes - core_.counters().dirty_bytes();
  entry->set_generation(generation_);
}

bool Checkpointer::is_large(const Entry& entry) const {
  return entry.collection() != nullptr && core_.is_large(*entry.collection());
}

// Copies more of the collection, and returns true when nothing is left. A concurrent change makes
// the key dirty again, and recovery replays its record, because the saved clock does not cover it.
bool Checkpointer::copy_large() {
  Large& large = *large_;
  const object::Key key{large.key, large.row.hash, large.row.slot, large.row.db};
  Entry* const entry = store_.find(key);
  Collection* const elements = entry == nullptr ? nullptr : entry->collection();
  // After a flush the walk must first erase the old rows.
  SlotCounts& counts = core_.counts(key);
  if (elements == nullptr || counts.rows_stale ||
      (large.writer && !large.writer->is_of(elements))) {
    abandon_large();
    return true;
  }
  const uint64_t large_bytes = std::max(core_.settings().large_collection_bytes, kSegmentsPerLarge);
  if (!large.writer) {
    mark_copied(counts, entry);
    core_.resize(key, entry, [&] {
      large.writer.emplace(key, *elements, core_.random().next(), large_bytes / kSegmentsPerLarge);
    });
    store_.workers().pager->note(*elements);
  }
  // A key that is replaced faster than it is saved gets longer turns, until one is enough.
  const unsigned doublings = abandoned_ == large.row ? std::min(3 * abandonments_, 30U) : 0;
  bool complete = false;
  core_.resize(key, entry, [&] {
    complete = large.writer->write_some(*elements, large_bytes << doublings, commits_ + 1, *batch_);
  });
  if (!complete) return false;
  const std::string payload = encode_segment_head(*elements);
  const size_t begin = batch_->bytes.size();
  append_row_header(batch_->bytes);
  append_row_entry(batch_->bytes, key.name,
                   {Form::collection, entry->dot(), entry->hlc(), entry->expiry_ms(), payload});
  batch_->end_row(large.row, begin);
  note_row(counts, entry);
  hash_ = large.row.hash + 1;
  large_.reset();
  return true;
}

// The collection has been replaced or removed, so the walk continues with the key's current value.
void Checkpointer::abandon_large() {
  abandonments_ = std::exchange(abandoned_, large_->row) == large_->row ? abandonments_ + 1 : 1;
  large_.reset();
}

// Packs the collection of the entry that was appended last, if it is small, by reusing its encoding
// in the batch.
void Checkpointer::pack(const object::Key& key, Entry* entry) {
  const Collection* const elements = entry->collection();
  if (elements == nullptr || !elements->may_be_packed()) return;
  const size_t bytes = elements->encoded_bytes();
  core_.pack(key, entry, {batch_->bytes.data() + batch_->bytes.size() - bytes, bytes});
}

void Checkpointer::save_counts(uint16_t slot) {
  std::vector<SavedCounts> saved;
  const auto databases = static_cast<uint16_t>(store_.shape().databases);
  for (uint16_t db = 0; db < databases; ++db) {
    if (!core_.table().has_database(db)) continue;
    const SlotCounts& counts = core_.table().counts(db, slot);
    object::CausalContext flushed = store_.contexts().take_flushes_to_save(slot, db);
    if (counts.on_disk == 0 && flushed.empty()) continue;
    saved.push_back({db, counts.on_disk, expiring_rows(counts), counts.next_expiry_ms,
                     counts.rows_ahead, counts.rows_shared,
                     std::min(counts.tombstones_on_disk, counts.on_disk), std::move(flushed),
                     store_.contexts().keys_see_ahead(slot, db)});
  }
  batch_->meta.push_back({count_record_name(slot), encode_counts(saved), batch_->rows.size()});
}

void Checkpointer::set_rows_ahead(uint16_t slot, bool ahead) {
  const auto databases = static_cast<uint16_t>(store_.shape().databases);
  for (uint16_t db = 0; db < databases; ++db) {
    if (core_.table().has_database(db)) core_.table().counts(db, slot).rows_ahead = ahead;
  }
}

void Checkpointer::enter_slot(unsigned slot) {
  slot_ = slot;
  db_ = 0;
  hash_ = touch_hash_ = 0;
  touch_db_ = 0;
  slot_touched_ = in_parts_ = false;
  pin_checks_ = 0;
  clock_.clear();
}

void Checkpointer::send() {
  batch_->slots_end = std::min<unsigned>(slot_, object::kSlots);
  memory_bytes_ = batch_->memory_bytes();
  core_.statistics().checkpoint_rows_last += batch_->rows.size();
  if (batch_->empty()) return committed({});
  // The write-ahead rule: rows must not reach the disk before the journal records of their changes.
  if (runtime::mutant(runtime::Mutant::checkpoint_ahead)) return write_batch();
  store_.syncs().when_synced(store_.journal().end_position(), [this] {
    store_.commit_records().dependencies().when_durable([this] { write_batch(); });
  });
}

void Checkpointer::write_batch() {
  QUORATE_ASSERT(running_ && batch_ != nullptr);
  thread_.post(
      [this, batch = batch_, &rows = rows_, &loop = core_.loop(), compressor = compressor_] {
        runtime::Status status;
        if (compressor != nullptr) status = compressor->dictionaries().save(rows);
        if (status) status = batch->write(rows);
        loop.post([this, status = std::move(status)]() mutable { committed(std::move(status)); });
      });
}

void Checkpointer::fail(const std::string& reason, std::function<void()> retry) {
  if (!std::exchange(failing_, true)) {
    runtime::log_event(runtime::EventKind::damage, runtime::Severity::warning,
                       fmt::format("Checkpoint of shard {} failed, trying again: {}",
                                   store_.shape().shard, reason));
  }
  refusal_ = "the checkpoint cannot be written and its backlog is full: " + reason;
  ++core_.statistics().checkpoint_failures;
  retry_ = core_.loop().start_timer(kRetryUs, 0, std::move(retry));
}

void Checkpointer::committed(runtime::Status status) {
  if (!status) return fail(status.error().message, [this] { write_batch(); });
  if (failing_)
    runtime::log_event(runtime::EventKind::damage, runtime::Severity::notice,
                       fmt::format("Checkpoint of shard {} has resumed", store_.shape().shard));
  failing_ = false;
  ++commits_;
  if (!batch_->stale.empty()) store_.workers().residency->invalidate_reads();
  sweeps_all_next_ = sweeps_all_next_ || batch_->sweep_failed;
  committed_slot_ = batch_->slots_end;
  if (batch_->disk) disk_.measure(*batch_->disk);
  forget_tombstones();
}

void Checkpointer::resume() {
  const auto rest = std::move(pause_);  // this may run inside the timer's callback
  if (batch_->last) return finish();
  batch_->clear();
  memory_bytes_ = 0;
  if (is_ahead_of_schedule()) {
    const uint64_t passed_us = core_.loop().clock().monotonic_us() - started_us_;
    pause_ = core_.loop().start_timer(due_after_us() - passed_us, 0, [this] { resume(); });
    return;
  }
  slice();
}

// Erases the tombstones whose rows the batch has erased. A key that was written again meanwhile is
// marked as having no row.
void Checkpointer::forget_tombstones() {
  auto& removed = batch_->removed;
  for (size_t budget = kEntriesPerSlice; budget > 0 && !removed.empty(); --budget) {
    const CheckpointBatch::Removed& of = removed.back();
    const object::Key key{of.key, object::key_hash(of.key, store_.shape().hash_seed), of.slot,
                          of.db};
    if (Entry* entry = store_.find(key)) {  // absent after a flush
      entry->set_stored(false);
      if (entry->form() == Form::tombstone && store_.tombstones().keeps(of.slot, *entry)) {
        core_.counters().mark_dirty(core_.counts(key),
                                    entry);  // a replica needs this one
      } else if (entry->form() == Form::tombstone) {
        if (entry->dirty()) core_.counters().unmark_dirty(core_.counts(key), entry);
        core_.table().erase(key, entry);
      }
    }
    removed.pop_back();
  }
  if (removed.empty()) return resume();
  core_.loop().post([this] { forget_tombstones(); });
}

void Checkpointer::finish() {
  QUORATE_ASSERT(running_ && batch_->last);
  running_ = is_in_recovery_ = false;
  batch_.reset();
  memory_bytes_ = 0;
  saved_tombstone_bytes_ = core_.table().tally().tombstone_bytes;
  StoreStatistics& statistics = core_.statistics();
  ++statistics.checkpoints_completed;
  statistics.checkpoint_us_last = core_.loop().clock().monotonic_us() - started_us_;
  statistics.checkpoint_completed_ms = store_.now_ms();
  saved_position_ = journal_start_;
  disk_.truncate_journal(journal_start_);
  for (auto& done : std::exchange(done_, std::exchange(done_next_, {}))) done();
  if (std::exchange(again_, false) && !running_) start(nullptr);
}

}  // namespace quorate::storage
