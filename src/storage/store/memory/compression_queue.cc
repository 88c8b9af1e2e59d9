#include "storage/store/memory/compression_queue.h"

#include <algorithm>
#include <boost/container/static_vector.hpp>
#include <utility>

#include "quorate/storage/store/removal/key_pools.h"
#include "quorate/storage/store/removal/memory_shares.h"
#include "quorate/storage/value/key_context.h"

#include "storage/store/checkpoints/checkpointer.h"
#include "storage/value/terse_collection.h"

namespace quorate::storage {
namespace {

constexpr size_t kValuesPerBatch = 256;
constexpr size_t kBatchBytes = 256u << 10;
constexpr size_t kPlacesPerPrefetch = 16;
constexpr unsigned kBatchesMax = 4;
// After this many reads of compressed values, the one that is being read stays expanded. A value
// that is read often thus soon stays expanded, without a read counter per value.
constexpr unsigned kExpansionsPerKept = 256;
// The queue may be this much longer than the table, because of keys that have been removed since.
constexpr size_t kStalePlacesMax = 65'536;
// Above this fraction of the memory limit, fresh values do not wait. Uncompressed values that
// remain keep their pages from being used for other sizes, so there must never be many of them.
constexpr uint64_t kHurriedDivisor = 4;
// Writers are not throttled while less than this part of the keys waits.
constexpr size_t kBehindDivisor = 64;
constexpr uint64_t kTickUsMin = 1000;
// A sweep begins this long after the last entry with some dictionary has gone. If keys are on disk,
// that happens often, and the sweep may have to read many rows.
constexpr uint64_t kSweepAfterUs = 10'000'000, kSweepOfColdRowsAfterUs = 3'600'000'000;

object::Key key_at(const RowKey& place, std::string_view name = {}) {
  return {name, place.hash, place.slot, place.db};
}

}  // namespace

RowKey CompressionQueue::Queue::take() {
  const RowKey place = places.front();
  places.pop_front();
  due -= std::min<size_t>(due, 1);
  due_next -= std::min<size_t>(due_next, 1);
  return place;
}

void CompressionQueue::Queue::tick() { due = std::exchange(due_next, places.size()); }

CompressionQueue::CompressionQueue(ShardStore& store, Compressor& compressor)
    : store_(store),
      core_(store.core()),
      compressor_(compressor),
      compressing_(store.settings().compression.on && !store.settings().compression.automatic) {}

void CompressionQueue::start() {
  started_ = true;
  compressor_.join({&core_.loop(), [this](auto done) { list_used(std::move(done)); },
                    [this](auto done) { store_.checkpoint(std::move(done)); },
                    [this](auto all) { core_.values().set_dictionaries(std::move(all)); }},
                   store_.shape().shards);
  core_.loop().post([] {});  // a turn, for what recovery has stored
}

// The entries that an undo log holds are not counted, and those of a flush are until they are
// freed.
void CompressionQueue::list_used(std::function<void(std::vector<Dictionary::Id>)> done) {
  if (core_.has_undo_log() || core_.table().has_detached()) {
    return core_.loop().start_once(list_timer_, kTickUsMin,
                                   [this, done = std::move(done)] { list_used(done); });
  }
  std::vector<Dictionary::Id> used;
  for (const auto& [id, entries] : core_.table().tally().entries_by_dictionary) used.push_back(id);
  done(std::move(used));
}

void CompressionQueue::sweep_after_releases() {
  const uint64_t released = core_.table().tally().released_dictionaries;
  if (std::exchange(released_dictionaries_, released) == released) return;
  const uint64_t delay_us = store_.cold_rows() == 0 ? kSweepAfterUs : kSweepOfColdRowsAfterUs;
  core_.loop().start_once(sweep_timer_, delay_us, [this] { compressor_.sweep(); });
}

void CompressionQueue::set_key_patterns(KeyPatterns patterns) {
  if (!foreign_.set_patterns(std::move(patterns)) || foreign_.patterns()->empty()) return;
  if (!core_.table().tally().entries_by_dictionary.empty()) scan_.emplace(core_);
}

size_t CompressionQueue::reported_bytes(const Entry& entry) const {
  const DictionarySet& dictionaries = *core_.values().dictionaries();
  if (!foreign_.is_used_by(entry, dictionaries)) return entry.memory_bytes();
  std::string scratch;
  return entry.memory_bytes_with(dictionaries.plain(entry.state(), scratch).payload.size());
}

CompressionStatistics CompressionQueue::statistics() const {
  const auto all = compressor_.dictionaries().all();
  const auto saved_bytes = static_cast<int64_t>(core_.table().tally().saved_bytes);
  return {core_.table().tally().compressed_values,
          static_cast<uint64_t>(std::max<int64_t>(saved_bytes, 0)), size(), all->by_id.size(),
          all->memory_bytes()};
}

uint64_t CompressionQueue::node_bytes() const {
  const MemoryShares* const shares = store_.memory_shares();
  return shares != nullptr ? shares->node_bytes() : store_.memory_bytes() * store_.shape().shards;
}

// If databases have limits, the node counts as being as full as its fullest pool.
uint64_t CompressionQueue::node_bytes_max() const {
  const double fill = store_.pools().has_limits() ? store_.pools().largest_fill() : 0;
  if (fill == 0) return core_.settings().memory_bytes_max * store_.shape().shards;
  return std::max<uint64_t>(static_cast<uint64_t>(static_cast<double>(node_bytes()) / fill), 1);
}

bool CompressionQueue::should_compress() {
  const StoreSettings& settings = core_.settings();
  if (!settings.compression.on || !settings.compression.automatic) return settings.compression.on;
  const unsigned shards = store_.shape().shards;
  const auto saved_bytes = static_cast<int64_t>(core_.table().tally().saved_bytes);
  pressure_.update(node_bytes(), static_cast<uint64_t>(std::max<int64_t>(saved_bytes, 0)) * shards,
                   node_bytes_max(), settings.compression.usable_memory_bytes);
  if (!pressure_.is_short()) return false;
  const uint64_t now_us = core_.loop().clock().monotonic_us();
  if (turnover_.is_due(now_us)) {
    turnover_.update(now_us, core_.counters().all_keys(), core_.counters().created_keys());
  }
  return !turnover_.is_fast();
}

bool CompressionQueue::is_candidate(const Entry& entry) const {
  if (entry.compressed()) return foreign_.is_used_by(entry, *core_.values().dictionaries());
  if (!core_.settings().compression.on) return false;
  if (const Collection* const elements = entry.collection()) {
    return elements->may_be_packed() && !core_.is_large(*elements);
  }
  const size_t bytes = entry.payload().size();
  if (entry.packed()) {
    return bytes <= PackedCollection::bytes_max(Collection::type_in(entry.payload()), 1) ||
           has_context(entry.state());
  }
  if (!compressing_ || !has_compressible_size(bytes)) return false;
  return entry.form() == Form::raw || (entry.form() == Form::encoded && has_context(entry.state()));
}

bool CompressionQueue::has_compressible_size(size_t string_bytes) const {
  return (string_bytes >= CompressionSettings::kBytesMin ||
          core_.settings().compression.everything) &&
         string_bytes <= CompressedValue::kPlainBytesMax;
}

bool CompressionQueue::is_hurried() const {
  const uint64_t limit = store_.memory_bytes_max();
  return (core_.settings().compression.automatic && pressure_.is_urgent()) ||
         (limit != 0 && store_.memory_bytes() > limit / kHurriedDivisor) ||
         fresh_.places.size() > core_.table().size() + kStalePlacesMax;
}

// A transaction may hold a pointer to an entry of a slot in use. Replacing a clean entry would give
// a failing checkpoint more to write.
bool CompressionQueue::may_replace(uint16_t slot, const Entry& entry) const {
  return !entry.used() && !store_.pins().in_use(slot) &&
         (entry.dirty() || !store_.checkpoint_state().is_failing);
}

void CompressionQueue::add(Queue& queue, const RowKey& place, Entry* entry) {
  entry->set_queued(true);
  entry->set_used(false);
  queue.places.push_back(place);
}

void CompressionQueue::note_stored(const object::Key& key, Entry* entry) {
  if (entry->queued()) return entry->set_used(true);
  if (!is_candidate(*entry)) return;
  add(fresh_, {key.slot, key.db, key.hash}, entry);
  throttle_.note_queued();
}

void CompressionQueue::note_expanded(const object::Key& key) {
  if (++expansions_ % kExpansionsPerKept == 0) read_often_.push_back({key.slot, key.db, key.hash});
}

void CompressionQueue::note_copied(size_t bytes) {
  turnover_.note_copied(bytes);
  copy_throttle_.note_copied(bytes);
}

void CompressionQueue::note_flushed(uint16_t db) {
  if (!std::ranges::contains(flushed_, db)) flushed_.push_back(db);
}

void CompressionQueue::end_turn() {
  const bool was_compressing = std::exchange(compressing_, should_compress());
  if (compressing_ && !was_compressing) scan_.emplace(core_);
  if (!started_) return;
  for (const uint16_t db : flushed_) compressor_.flushed(db);
  flushed_.clear();
  for (const RowKey& place : read_often_) keep_expanded(place);
  read_often_.clear();
  if (scan_) scan_stored();
  sweep_after_releases();
  send_due();
  throttle_writers();
  const bool is_behind = compressing_ && batches_ != 0 && is_hurried();
  if (copy_throttle_.update(is_behind)) core_.loop().post([] {});  // The catch-up continues.
}

void CompressionQueue::send_due() {
  const CompressionSettings& settings = core_.settings().compression;
  if (fresh_.places.empty() && in_use_.places.empty()) return timer_.reset();
  if (timer_ == nullptr || timer_ms_ != settings.delay_ms) {
    timer_ms_ = settings.delay_ms;
    const uint64_t tick_us = std::max(timer_ms_ * 1000, kTickUsMin);
    const auto tick = [this] {
      fresh_.tick();
      in_use_.tick();
    };
    tick();
    timer_ = core_.loop().start_timer(tick_us, tick_us, tick);
  }
  const bool fills_batch = fresh_.places.size() >= kValuesPerBatch || pauses_copies();
  if (fresh_.due < kValuesPerBatch && fills_batch && is_hurried())
    fresh_.due = fresh_.places.size();
  // A catch-up loads a key and merges it with each source, which is no sign of a client's use.
  const bool is_catching_up = compressing_ && settings.automatic && turnover_.is_catching_up();
  if (is_catching_up && in_use_.due == 0 && in_use_.places.size() >= kValuesPerBatch)
    in_use_.due = in_use_.places.size();
  // A turn may bring more values than one batch takes.
  for (unsigned batches_left = kBatchesMax - batches_;
       batches_left > 0 && fresh_.due + in_use_.due != 0; --batches_left) {
    send_some();
  }
}

void CompressionQueue::throttle_writers() {
  const StoreSettings& settings = core_.settings();
  if (!compressing_ && !throttle_.pauses_writers()) return;
  const uint64_t max_bytes = node_bytes_max();
  const bool is_cache = std::ranges::any_of(store_.pools().all(), &KeyPool::is_cache);
  const bool behind = settings.compression.automatic && is_cache && batches_ != 0 &&
                      fresh_.places.size() > core_.table().size() / kBehindDivisor &&
                      node_bytes() > max_bytes - max_bytes / 4 &&
                      !store_.checkpoint_state().is_failing;
  throttle_.update(core_.loop().clock().monotonic_us(), behind);
  if (!throttle_.pauses_writers()) {
    pause_timer_.reset();
  } else if (pause_timer_ == nullptr) {
    // The timer causes a turn that ends the pause even if no batch comes back.
    pause_timer_ = core_.loop().start_timer(WriteThrottle::kPauseUsMax, kTickUsMin, [] {});
  }
}

void CompressionQueue::send_some() {
  CompressionBatch batch;
  batch.now_us = core_.loop().clock().monotonic_us();
  batch.patterns = foreign_.patterns();
  for (size_t taken = 0; taken < kValuesPerBatch && batch.input.size() < kBatchBytes;) {
    boost::container::static_vector<RowKey, kPlacesPerPrefetch> places;
    while (places.size() < places.capacity() && fresh_.due + in_use_.due != 0) {
      places.push_back((in_use_.due != 0 ? in_use_ : fresh_).take());
    }
    if (places.empty()) break;
    taken += places.size();
    throttle_.note_dequeued(places.size());
    store_.prefetch(0, places.size(), ShardStore::For::look_up,
                    [&](size_t i) { return key_at(places[i]); });
    for (const RowKey& place : places) {
      core_.table().visit_hash(key_at(place), [&](Entry* entry) { take(place, entry, batch); });
    }
  }
  if (fresh_.due + in_use_.due != 0) core_.loop().post([] {});  // continues in another turn
  if (batch.values.empty()) return;
  ++batches_;
  with_compressor_ += batch.values.size();
  compressor_.compress(std::move(batch), core_.loop(),
                       [this](const CompressionBatch& done) { replace_all(done); });
}

void CompressionQueue::take(const RowKey& place, Entry* entry, CompressionBatch& batch) {
  if (!entry->queued()) return;
  if (!is_candidate(*entry)) return entry->set_queued(false);
  if (!may_replace(place.slot, *entry)) return add(in_use_, place, entry);
  entry->set_queued(false);  // this makes the key's other queue items stale
  if (!entry->compressed()) {
    if (entry->form() == Form::collection) entry = pack(place, entry);
    if (entry == nullptr || !compressing_) return;
    const bool automatic = core_.settings().compression.automatic;
    if (automatic && !backoff_.should_try(entry->payload().size())) return;
  }
  const auto value = value_of(*entry);
  if (!value) return;
  batch.values.push_back(
      {place, value->form, batch.input.size(), entry->key().size(), value->payload.size()});
  batch.input.append(entry->key()).append(value->payload);
}

// Returns the packed entry; null if there is nothing for the compressor to do.
Entry* CompressionQueue::pack(const RowKey& place, Entry* entry) {
  EntryState state = entry->state();
  const Collection* const elements = std::exchange(state.collection, nullptr);
  if (elements != nullptr) {
    packed_.resize(elements->encoded_bytes());
    elements->encode(packed_.data());
    state.payload = packed_;
  }
  const auto value = without_context(state, core_.actors(), value_);
  if (!value || (elements != nullptr && !PackedCollection::holds(value->payload))) return nullptr;
  const bool is_tiny =
      value->payload.size() <= PackedCollection::kBytesMax && make_terse(*value, terse_);
  // A tiny collection with a context is queued again when that is pruned.
  state.compressed = is_tiny && !has_context(state);
  if (state.compressed) state.payload = terse_;
  if (state.compressed || elements != nullptr) {
    entry = core_.restate(key_at(place, entry->key()), entry, state,
                          state.compressed ? Lifetime::long_lived : Lifetime::unknown);
  }
  return is_tiny ? nullptr : entry;
}

// Returns what the compressor gets of the entry: a string or a packed collection, without the key's
// context. The result is valid until the next call.
std::optional<EntryState> CompressionQueue::value_of(const Entry& entry) {
  if (entry.collection() != nullptr) return std::nullopt;
  if (entry.compressed()) {
    return core_.values().dictionaries()->plain(compressed_part_of(entry.state(), value_),
                                                expanded_);
  }
  const auto value = without_context(entry.state(), core_.actors(), value_);
  if (!value || value->form == Form::collection) return value;
  return value->form == Form::raw && has_compressible_size(value->payload.size()) ? value
                                                                                  : std::nullopt;
}

void CompressionQueue::replace_all(const CompressionBatch& batch) {
  --batches_;
  throttle_.note_batch_done();
  copy_throttle_.note_compressed(batch.input.size());
  with_compressor_ -= batch.values.size();
  core_.values().set_dictionaries(batch.dictionaries);
  for (size_t i = 0; i < batch.values.size(); ++i) {
    store_.prefetch_ahead(i, batch.values.size(), ShardStore::For::change,
                          [&](size_t of) { return key_at(batch.values[of].row); });
    replace(batch, batch.values[i]);
  }
}

void CompressionQueue::replace(const CompressionBatch& batch,
                               const CompressionBatch::Value& value) {
  const object::Key key = key_at(value.row, batch.key(value));
  Entry* const entry = store_.find(key);
  if (entry == nullptr || !is_candidate(*entry)) return;
  auto state = value_of(*entry);
  const bool same = state && state->form == value.form && state->payload == batch.plain(value);
  if (!same || batch.patterns != foreign_.patterns() || !may_replace(key.slot, *entry)) {
    if (!entry->queued()) add(in_use_, value.row, entry);
    return;
  }
  // Each read pays for the compression, so it must save at least an eighth.
  const size_t plain_bytes = entry->memory_bytes_with(value.plain_bytes);
  const bool shrinks =
      entry->memory_bytes_with(value.payload_bytes) <= plain_bytes - plain_bytes / 8;
  backoff_.note_result(value.plain_bytes, shrinks);
  if (shrinks || core_.settings().compression.everything) {
    state->payload = batch.payload(value);
    state->compressed = true;
  } else if (!entry->compressed()) {
    // The value must not keep a page in use whose other values have been compressed.
    const bool is_inline = entry->payload().size() < Entry::kBlobBytesMin;
    if (is_inline) core_.restate(key, entry, entry->state(), Lifetime::long_lived);
    return;
  }
  const object::CausalContext context = context_of(entry->state());
  Entry* const after =
      core_.restate(key, entry, with_context(*state, context, joined_), Lifetime::long_lived);
  if (after->dirty() || !context.empty()) return;  // A row with a context cannot be compressed.
  store_.workers().checkpointer->note_compressed(value.plain_bytes);
  core_.counters().mark_dirty(core_.counts(key), after);
}

// Keeps the values of this hash uncompressed in memory. Their row may stay compressed.
void CompressionQueue::keep_expanded(const RowKey& place) {
  if (store_.pins().in_use(place.slot)) return;
  core_.table().visit_hash(key_at(place), [&](Entry* entry) {
    if (!entry->compressed()) return;
    std::string scratch;
    entry = core_.restate(key_at(place, entry->key()), entry,
                          core_.values().dictionaries()->plain(entry->state(), scratch));
    if (!entry->queued()) add(in_use_, place, entry);
  });
}

void CompressionQueue::scan_stored() {
  core_.loop().post([] {});  // continues in another turn
  const auto queue = [this](const RowKey& place, Entry* entry) {
    if (!entry->queued() && is_candidate(*entry)) add(fresh_, place, entry);
  };
  if (!scan_->advance(queue)) scan_.reset();
}

}  // namespace quorate::storage
