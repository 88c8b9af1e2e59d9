#include "storage/store/compression_queue.h"

#include <algorithm>
#include <boost/container/static_vector.hpp>
#include <utility>

#include "quorate/storage/store/memory_shares.h"

#include "storage/store/checkpointer.h"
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
constexpr size_t kCellsWalkedPerTurn = 1024;
constexpr uint64_t kTickUsMin = 1000;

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
  const auto checkpoint = [this](std::function<void(bool)> done) {
    if (store_.shape().is_persistent)
      return store_.checkpoint(std::bind_front(std::move(done), true));
    done(core_.counters().all_keys() == 0 || core_.table().tally().compressed_values == 0);
  };
  compressor_.join({&core_.loop(), checkpoint,
                    [this](auto all) { core_.values().set_dictionaries(std::move(all)); }},
                   store_.shape().shards);
  core_.loop().post([] {});  // a turn, for what recovery has stored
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

bool CompressionQueue::should_compress() {
  const StoreSettings& settings = core_.settings();
  if (!settings.compression.on || !settings.compression.automatic) return settings.compression.on;
  const unsigned shards = store_.shape().shards;
  const auto saved_bytes = static_cast<int64_t>(core_.table().tally().saved_bytes);
  pressure_.update(node_bytes(), static_cast<uint64_t>(std::max<int64_t>(saved_bytes, 0)) * shards,
                   settings.memory_bytes_max * shards, settings.compression.usable_memory_bytes);
  if (!pressure_.is_short()) return false;
  const uint64_t now_us = core_.loop().clock().monotonic_us();
  if (turnover_.is_due(now_us)) {
    turnover_.update(now_us, core_.counters().all_keys(), core_.counters().created_keys());
  }
  return !turnover_.is_fast();
}

bool CompressionQueue::is_candidate(const Entry& entry) const {
  const CompressionSettings& settings = core_.settings().compression;
  if (!settings.on || entry.compressed()) return false;
  if (const Collection* const elements = entry.collection()) {
    return elements->may_be_packed() && !core_.is_large(*elements);
  }
  const size_t bytes = entry.payload().size();
  if (entry.packed())
    return bytes <= PackedCollection::bytes_max(Collection::type_in(entry.payload()), 1);
  if (!compressing_ || entry.form() != Form::raw) return false;
  return (bytes >= CompressionSettings::kBytesMin || settings.everything) &&
         bytes <= CompressedValue::kPlainBytesMax;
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

void CompressionQueue::note_flushed(uint16_t db) {
  if (!std::ranges::contains(flushed_, db)) flushed_.push_back(db);
}

void CompressionQueue::end_turn() {
  compressing_ = should_compress();
  if (!compressing_) unseen_from_ = RowKey{static_cast<uint16_t>(store_.shape().shard), 0, 0};
  if (!started_) return;
  for (const uint16_t db : flushed_) compressor_.flushed(db);
  flushed_.clear();
  for (const RowKey& place : read_often_) keep_expanded(place);
  read_often_.clear();
  if (compressing_ && unseen_from_) scan_stored();
  send_due();
  throttle_writers();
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
  if (fresh_.due < kValuesPerBatch && fresh_.places.size() >= kValuesPerBatch && is_hurried()) {
    fresh_.due = fresh_.places.size();
  }
  // A turn may bring more values than one batch takes.
  for (unsigned batches_left = kBatchesMax - batches_;
       batches_left > 0 && fresh_.due + in_use_.due != 0; --batches_left) {
    send_some();
  }
}

void CompressionQueue::throttle_writers() {
  const StoreSettings& settings = core_.settings();
  if (!compressing_ && !throttle_.pauses_writers()) return;
  const uint64_t max_bytes = settings.memory_bytes_max * store_.shape().shards;
  const bool is_cache = settings.eviction.policy != EvictionPolicy::noeviction &&
                        settings.disk_bytes_max == 0 && max_bytes != 0;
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
  if (entry->form() == Form::collection) entry = pack(place, entry);
  if (entry == nullptr || !compressing_) return;
  const bool automatic = core_.settings().compression.automatic;
  if (automatic && !backoff_.should_try(entry->payload().size())) return;
  batch.values.push_back(
      {place, entry->form(), batch.input.size(), entry->key().size(), entry->payload().size()});
  batch.input.append(entry->key()).append(entry->payload());
}

// Returns the packed entry; null if there is nothing for the compressor to do.
Entry* CompressionQueue::pack(const RowKey& place, Entry* entry) {
  EntryState state = entry->state();
  const Collection* const elements = std::exchange(state.collection, nullptr);
  if (elements != nullptr) {
    packed_.resize(elements->encoded_bytes());
    elements->encode(packed_.data());
    if (!PackedCollection::holds(packed_)) return nullptr;
    state.payload = packed_;
  }
  state.compressed =
      state.payload.size() <= PackedCollection::kBytesMax && make_terse(state, terse_);
  if (state.compressed) state.payload = terse_;
  if (state.compressed || elements != nullptr) {
    entry = core_.restate(key_at(place, entry->key()), entry, state);
  }
  return state.compressed ? nullptr : entry;
}

void CompressionQueue::replace_all(const CompressionBatch& batch) {
  --batches_;
  throttle_.note_batch_done();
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
  if (entry == nullptr || entry->queued() || !is_candidate(*entry)) return;
  const bool same = entry->form() == value.form && entry->state().payload == batch.plain(value);
  if (!same || !may_replace(key.slot, *entry)) return add(in_use_, value.row, entry);
  // Each read pays for the compression, so it must save at least an eighth.
  const size_t bytes = entry->memory_bytes_with(value.payload_bytes);
  const bool shrinks = bytes <= entry->memory_bytes() - entry->memory_bytes() / 8;
  backoff_.note_result(value.plain_bytes, shrinks);
  if (!shrinks && !core_.settings().compression.everything) return;
  if (!entry->dirty()) store_.workers().checkpointer->note_compressed(value.plain_bytes);
  EntryState state = entry->state();
  state.payload = batch.payload(value);
  state.compressed = true;
  core_.counters().mark_dirty(core_.counts(key), core_.restate(key, entry, state));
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
  const ShardStore::Shape& shape = store_.shape();
  RowKey& at = *unseen_from_;
  core_.loop().post([] {});  // continues in another turn
  for (size_t cells = 0; at.slot < object::kSlots; ++cells) {
    const auto visit = [&](uint64_t hash, Entry* entry) {
      if (hash != std::exchange(at.hash, hash) && cells >= kCellsWalkedPerTurn) return false;
      ++cells;
      if (!entry->queued() && is_candidate(*entry)) add(fresh_, at, entry);
      return true;
    };
    if (!core_.table().visit_slot(at.db, at.slot, at.hash, visit)) return;
    at = at.db + 1u < shape.databases ? RowKey{at.slot, static_cast<uint16_t>(at.db + 1), 0}
                                      : RowKey{static_cast<uint16_t>(at.slot + shape.shards), 0, 0};
  }
  unseen_from_.reset();
}

}  // namespace quorate::storage
