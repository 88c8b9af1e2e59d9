#include "quorate/storage/store/shard_store.h"

#include <spdlog/spdlog.h>
#include <utility>

#include "quorate/runtime/mutants.h"
#include "quorate/storage/store/cache_budget.h"
#include "quorate/storage/store/commit_records.h"
#include "quorate/storage/value/stored_object.h"

#include "storage/store/checkpointer.h"
#include "storage/store/compression_queue.h"
#include "storage/store/expiry_cycle.h"
#include "storage/store/prepared_transaction.h"
#include "storage/store/removal_memory.h"
#include "storage/store/residency.h"
#include "storage/store/segment_pager.h"
#include "storage/store/shard_store_spot.h"

namespace quorate::storage {
namespace {

constexpr size_t kRemovedFreedPerTurn = 512;
// Above this part of the memory limit, dirty data holds clients back (docs/internals/storage.md).
constexpr uint64_t kBacklogDivisor = 3;
constexpr uint64_t kCheckpointDirtyDivisor = 5;
constexpr uint64_t kBatchDivisor = 16, kBatchMin = 256u << 10;
// A journal longer than this would make a restart slow, however large the data is.
constexpr uint64_t kCheckpointBytesMax = 1ull << 30;

// What waits to be written, as writers are held up for it: of a large collection mostly little has
// changed, and one alone must not hold them up all the time. What is added to a backlog counts in
// full, because it can leave memory once it is saved.
size_t dirty_bytes_of(const Entry& entry) {
  constexpr size_t kOfCollectionMax = size_t{4} << 20;
  const size_t bytes = entry.memory_bytes();
  const Collection* const elements = entry.collection();
  if (elements == nullptr) return bytes;
  return std::min(bytes, std::max(kOfCollectionMax, elements->unsaved_bytes()));
}

}  // namespace

ShardStore::ShardStore(Parts parts, Shape shape, StoreSettings settings)
    : shape_(shape),
      settings_(settings),
      loop_(parts.loop),
      random_(parts.random),
      journal_(std::move(parts.journal)),
      rows_(parts.rows),
      cold_reader_(parts.cold_reader),
      background_(parts.checkpoint_thread),
      node_bytes_(std::move(parts.node_bytes)),
      table_(
          shape.shard, shape.shards, shape.databases,
          [seed = shape.hash_seed](std::string_view name) { return object::key_hash(name, seed); }),
      clocks_(shape.shard, shape.shards, shape.actor),
      actors_(parts.actors),
      pager_(std::make_unique<SegmentPager>(*this)),
      collections_{parts.actors, pager_.get()},
      key_counts_(shape.databases),
      volatile_counts_(shape.databases),
      compressor_(parts.compressor),
      dictionaries_(compressor_ != nullptr ? compressor_->dictionaries().all()
                                           : std::make_shared<const DictionarySet>()),
      compression_(compressor_ != nullptr ? std::make_unique<CompressionQueue>(*this, *compressor_)
                                          : nullptr),
      commit_records_(std::make_unique<CommitRecords>(*journal_, shape)),
      checkpointer_(std::make_unique<Checkpointer>(*this, parts.checkpoint_thread)),
      residency_(std::make_unique<Residency>(*this)),
      expiry_cycle_(std::make_unique<ExpiryCycle>(*this)),
      removals_(std::make_unique<RemovalMemory>(*this)) {
  journal_->on_synced([this] { synced(); });
  journal_->on_failed([this] { journal_failed(); });
}

ShardStore::~ShardStore() = default;

void ShardStore::load(const object::Key& key, std::move_only_function<void(runtime::Status)> done) {
  residency_->load(key, std::move(done));
}

runtime::Status ShardStore::load_here(const object::Key& key) {
  return find(key) == nullptr && needs_load(key) ? residency_->load_here(key) : runtime::Status();
}

void ShardStore::touch(const object::Key& key, Entry* entry) {
  entry->set_referenced(true);
  entry->set_reused(true);
  entry->set_used(true);
  const uint32_t before = entry->access();
  entry->set_access(next_access(settings_.eviction, before, now_ms(), random_));
  if (use_observer_ != nullptr) use_observer_->used(key, before, entry->access());
}

EntryState ShardStore::next_state(const object::Key& key, const Entry* before, const Value& value) {
  EntryState state;
  state.form = value.form;
  state.dot = clocks_.issue(key.slot);
  state.hlc = hlc_.next_after(before != nullptr ? before->hlc() : 0, now_ms());
  state.expiry_ms = value.expiry_ms;
  state.payload = value.payload;
  return state;
}

void ShardStore::log(RecordType type, Before before, const object::Key& key,
                     const EntryState& state, std::string_view context, std::string_view element) {
  if (prepared_ != nullptr) [[unlikely]]
    return;
  if (part_.operation != 0 && !part_.marked) [[unlikely]] {
    part_.marked = part_.changed = true;
    log_transaction(RecordType::part, part_.operation);
  }
  if (hear_write_) [[unlikely]]
    hear_write_(type, key, element);
  changes_.store(changes() + 1, std::memory_order_relaxed);
  const size_t bytes = payload_bytes(state) + context.size() + element.size();
  char* room = journal_->reserve(record_bytes_max(key.name.size(), bytes));
  journal_->commit(
      encode_record({type, before, key.slot, key.db, key.name, state, context, element}, room));
}

void ShardStore::log_transaction(RecordType type, uint64_t operation) {
  Record record;
  record.type = type;
  record.slot = static_cast<uint16_t>(shape_.shard);
  record.state.hlc = operation;
  journal_->commit(encode_record(record, journal_->reserve(record_bytes_max(0, 0))));
}

bool ShardStore::end_part() {
  const Part part = std::exchange(part_, {});
  if (part.marked) log_transaction(RecordType::part, 0);
  return part.changed;
}

// A key that comes to share a row with others must find them when it is replayed: they are to be
// written together. Whether a tombstone has a row of its own is known only once it is read.
Before ShardStore::before_of(const object::Key& key, const Entry* before) const {
  if (is_visible(before)) return before->expiry_ms() == 0 ? Before::lasting : Before::expiring;
  if (runtime::mutant(runtime::Mutant::shared_row_unread)) return Before::absent;
  const bool found =
      before == nullptr ? table_.has_hash(key) : keeps_tombstones_ || before->row_tombstone();
  return found ? Before::unknown : Before::absent;
}

Entry* ShardStore::put(const object::Key& key, Entry* before, const Value& value) {
  if (replicated_) [[unlikely]]
    return write(spot(key, before, {}), value);
  const EntryState state = next_state(key, before, value);
  log(RecordType::put, before_of(key, before), key, state);
  return store(key, before, state);
}

void ShardStore::remove(const object::Key& key, Entry* before) {
  if (replicated_) [[unlikely]] {
    write(spot(key, before, {}), kNothing);
    return;
  }
  const EntryState state = next_state(key, before, kNothing);
  log(RecordType::remove, before_of(key, before), key, state);
  drop(key, before, state);
}

Entry* ShardStore::set_expiry(const object::Key& key, Entry* entry, uint64_t expiry_ms) {
  const Collection* const elements = entry->collection();
  if (entry->packed() || (elements != nullptr && elements->type() != ElementType::string)) {
    return put_element(key, entry, Collection::kExpiryId, {Form::raw, expiry_ms, {}});
  }
  // Strings that replicas have merged with others stay so when this node is alone again.
  if (replicated_ || entry->form() == Form::encoded || elements != nullptr) [[unlikely]] {
    return set_expiry_replicated(key, entry, expiry_ms);
  }
  const EntryState state =
      next_state(key, entry, {entry->form(), expiry_ms, read(key, *entry).payload});
  log(RecordType::put, before_of(key, entry), key, state);
  SlotCounts& slot = counts(key);
  count_expiry(key, slot, entry->expiry_ms(), expiry_ms);
  if (entry->has_room_for(expiry_ms, state.dot, state.hlc)) {
    entry->set_expiry(expiry_ms, state.dot, state.hlc);
  } else {
    const EntryState kept{state.form,       state.dot, state.hlc,          expiry_ms,
                          entry->payload(), nullptr,   entry->compressed()};
    entry = restate(key, entry, kept);
  }
  mark_dirty(slot, entry);
  return entry;
}

bool ShardStore::expire_if_due(const object::Key& key, Entry* entry) {
  if (entry->form() == Form::tombstone || entry->live_at(due_ms())) return false;
  if (!may_expire(key.slot)) return false;
  if (hear_loss_) hear_loss_(key, Loss::expired);
  remove(key, entry);
  ++statistics_.expired_keys;
  return true;
}

Entry* ShardStore::store(const object::Key& key, Entry* before, const EntryState& state) {
  count_change(key, before, state.form != Form::tombstone, state.expiry_ms);
  Entry* entry = before;
  if (before == nullptr || prepared_ != nullptr || !table_.assign(before, state)) {
    entry = exchange(key, before, make_entry(key.name, state));
    if (const Collection* const elements = entry->collection()) {
      note_element_expiry(counts(key), *elements);
    }
  }
  entry->set_referenced(true);
  mark_dirty(counts(key), entry);
  note_stored(key, entry);
  return entry;
}

void ShardStore::count_change(const object::Key& key, Entry* before, bool visible,
                              uint64_t expiry_ms) {
  SlotCounts& slot = counts(key);
  const bool was_visible = is_visible(before);
  count_expiry(key, slot, was_visible ? before->expiry_ms() : 0, expiry_ms);
  if (was_visible == visible) return;
  slot.live += was_visible ? UINT32_MAX : 1;  // one less, modulo 2^32
  key_counts_[key.db] += was_visible ? UINT64_MAX : 1;
  if (!visible || prepared_ != nullptr) return;
  ++created_keys_;
  if (before == nullptr) return;
  // The new key takes these over from the tombstone, which has those of the removed key.
  before->set_access(initial_access(settings_.eviction, now_ms()));
  before->set_reused(false);
}

Entry* ShardStore::make_entry(std::string_view name, const EntryState& state) const {
  if (state.form != Form::collection) [[likely]]
    return Entry::make(name, state);
  return Entry::make(name, state, unpack(state.payload));
}

std::unique_ptr<Collection> ShardStore::unpack(std::string_view encoded) const {
  auto elements = Collection::decode(encoded, collections_);
  if (elements != nullptr) return elements;
  spdlog::error("A stored collection cannot be read");
  return std::make_unique<Collection>(collections_);
}

// Keeps a clean collection as these bytes, which encode it, if it is small and simple.
void ShardStore::pack(const object::Key& key, Entry* entry, std::string_view encoded) {
  if (!PackedCollection::holds(encoded)) return;
  EntryState state = entry->state();
  state.collection = nullptr;
  state.payload = encoded;
  entry = restate(key, entry, state);
  if (!entry->queued()) note_stored(key, entry);
}

// Puts `after` where `before` is, or where the absent key belongs.
Entry* ShardStore::exchange(const object::Key& key, Entry* before, Entry* after) {
  if (before == nullptr) {
    after->set_access(initial_access(settings_.eviction, now_ms()));
    table_.insert(key, after);
    if (prepared_ != nullptr) prepared_->note_new(key);
    return after;
  }
  after->set_access(before->access());
  after->set_reused(before->reused());
  after->set_stored(before->stored());
  after->set_row_expires(before->row_expires());
  after->set_row_tombstone(before->row_tombstone());
  after->set_generation(before->generation());
  after->set_queued(before->queued());
  after->set_used(before->used());
  const bool dirty = before->dirty();
  if (dirty) unmark_dirty(counts(key), before);
  if (prepared_ == nullptr) [[likely]] {
    table_.replace(key, before, after);
  } else {
    prepared_->note_replaced(key, table_.exchange(key, before, after), dirty);
  }
  return after;
}

void ShardStore::drop(const object::Key& key, Entry* before, const EntryState& state) {
  SlotCounts& slot = counts(key);
  count_expiry(key, slot, before->expiry_ms(), 0);
  --slot.live;
  --key_counts_[key.db];
  if (before->dirty()) unmark_dirty(slot, before);
  if (!before->stored()) {
    table_.erase(key, before);
    return;
  }
  // The row outlives the key until a checkpoint has erased it: remember that it must not be
  // believed.
  EntryState nothing = state;
  nothing.form = Form::tombstone;
  nothing.payload = {};
  Entry* tombstone = Entry::make(key.name, nothing);
  tombstone->set_stored(true);
  tombstone->set_row_expires(before->row_expires());
  tombstone->set_row_tombstone(before->row_tombstone());
  table_.replace(key, before, tombstone);
  mark_dirty(slot, tombstone);
}

void ShardStore::mark_dirty(SlotCounts& slot, Entry* entry) {
  if (entry->dirty()) return;
  entry->set_dirty(true);
  ++slot.dirty;
  const size_t bytes = dirty_bytes_of(*entry);
  slot.dirty_bytes += bytes;
  dirty_bytes_ += bytes;
}

void ShardStore::unmark_dirty(SlotCounts& slot, Entry* entry) {
  entry->set_dirty(false);
  --slot.dirty;
  const size_t bytes = dirty_bytes_of(*entry);
  slot.dirty_bytes -= bytes;
  dirty_bytes_ -= bytes;
}

void ShardStore::count_expiry(const object::Key& key, SlotCounts& slot, uint64_t before_ms,
                              uint64_t after_ms) {
  if (before_ms != 0) {
    --slot.volatile_keys;
    --volatile_counts_[key.db];
  }
  if (after_ms != 0) {
    ++slot.volatile_keys;
    ++volatile_counts_[key.db];
    note_expiry(slot, after_ms);
  }
}

void ShardStore::note_expiry(SlotCounts& slot, uint64_t expiry_ms) {
  slot.next_expiry_ms = std::min(slot.next_expiry_ms, expiry_ms);
  soonest_expiry_ms_ = std::min(soonest_expiry_ms_, expiry_ms);
}

void ShardStore::note_damaged_row(uint16_t slot) {
  ++statistics_.damaged_rows;
  damaged_.try_emplace(slot, false);
}

void ShardStore::restrict_removals(std::function<bool(uint16_t, Removal)> may) {
  removable_ = std::move(may);
}

void ShardStore::tell_of_losses(std::function<void(const object::Key&, Loss)> hear) {
  hear_loss_ = std::move(hear);
}

void ShardStore::take_turns_by(std::function<void(uint16_t, runtime::Task)> take_turn) {
  take_turn_ = std::move(take_turn);
}

uint64_t ShardStore::count_keys(uint16_t slot) const {
  uint64_t keys = 0;
  for (unsigned number = 0; number < shape_.databases; ++number) {
    const auto db = static_cast<uint16_t>(number);
    if (!table_.has_database(db)) continue;
    const SlotCounts& slot_counts = table_.counts(db, slot);
    keys += slot_counts.resident + slot_counts.cold;
  }
  return keys;
}

bool ShardStore::needs_load(const object::Key& key) const {
  if (cold_rows_ == 0 && !residency_->loading()) return false;  // without a look at the key
  return residency_->loading(key) || (find(key) == nullptr && is_cold(key));
}

runtime::Status ShardStore::end_turn() {
  tell_memory();
  forget_expanded();
  if (compression_ != nullptr) compression_->end_turn();
  residency_->end_turn();
  runtime::Status written = journal_->write_batch();
  part_.marked = false;
  // Whoever began to wait in this turn may wait for what has only now been written.
  if (!sync_waiters_.empty()) journal_->request_sync();
  checkpointer_->end_turn();
  if (freeing_) free_some_removed();
  if (auto discarded = table_.take_discarded(); !discarded.empty()) {
    background_.post([gone = std::move(discarded)] {});
  }
  return written;
}

void ShardStore::free_some_removed() {
  freeing_ = !table_.free_detached(kRemovedFreedPerTurn);
  if (freeing_) loop_.post([] {});  // another turn, to go on
}

void ShardStore::start_background() {
  residency_->start_warming();
  expiry_cycle_->start();
  if (compression_ != nullptr) compression_->start();
}

void ShardStore::when_synced(uint64_t position, std::function<void()> done) {
  sync_waiters_.emplace_back(position, std::move(done));
  if (journal_failed_ || journal_->synced_position() >= position) {
    loop_.post([this] { synced(); });
  } else {
    journal_->request_sync();
  }
}

void ShardStore::synced() {
  const uint64_t position = journal_->synced_position();
  std::vector<std::function<void()>> due;
  std::erase_if(sync_waiters_, [&](auto& waiter) {
    if (!journal_failed_ && waiter.first > position) return false;
    due.push_back(std::move(waiter.second));
    return true;
  });
  for (auto& done : due) done();
  if (!sync_waiters_.empty()) journal_->request_sync();
  if (on_synced_) on_synced_();
}

// Linux forgets what a failed fdatasync could not write. Nothing is accepted until a checkpoint
// holds everything in memory; it cannot wait for the journal meanwhile.
void ShardStore::journal_failed() {
  if (journal_failed_) return;
  spdlog::error("Journal of shard {} could not be synced; taking a checkpoint instead",
                shape_.shard);
  journal_failed_ = true;
  synced();
  checkpoint([this] {
    journal_failed_ = false;
    if (auto status = journal_->restart(journal_->written_position()); !status) {
      spdlog::error("Journal of shard {} cannot go on: {}", shape_.shard, status.error().message);
    }
  });
}

void ShardStore::checkpoint(std::function<void()> done) { checkpointer_->start(std::move(done)); }
bool ShardStore::checkpoint_running() const { return checkpointer_->running(); }
bool ShardStore::checkpoint_failing() const { return checkpointer_->failing(); }

bool ShardStore::backlogged() const {
  if (compression_ != nullptr && compression_->pauses_writers()) return true;
  const uint64_t limit = memory_bytes_max();
  if (limit == 0 || dirty_bytes_ <= limit / kBacklogDivisor) return false;
  // A cache can evict a dirty key as well as a clean one.
  return !is_cache(settings_) || CacheBudget(*this).is_exhausted();
}

uint64_t ShardStore::checkpoint_dirty_bytes() const {
  const uint64_t limit = memory_bytes_max();
  return limit == 0 ? UINT64_MAX : limit / kCheckpointDirtyDivisor;
}

uint64_t ShardStore::checkpoint_batch_bytes() const {
  const uint64_t limit = memory_bytes_max();
  if (limit == 0) return settings_.checkpoint_batch_bytes;
  return std::min(settings_.checkpoint_batch_bytes, std::max(limit / kBatchDivisor, kBatchMin));
}

uint64_t ShardStore::checkpoint_journal_bytes() const {
  const uint64_t growth = table_.memory_bytes() / 100 * settings_.checkpoint_growth_percent;
  return std::max(settings_.checkpoint_bytes_min / shape_.shards,
                  std::min(growth, kCheckpointBytesMax / shape_.shards));
}

const std::string& ShardStore::write_refusal() const {
  return checkpoint_failing() && backlogged() ? checkpointer_->refusal()
                                              : journal_->blocked_reason();
}
bool ShardStore::out_of_memory() const { return residency_->out_of_memory(); }

uint64_t ShardStore::memory_bytes_max() const {
  const uint64_t part = settings_.memory_bytes_max;
  if (node_bytes_ == nullptr) return part;
  const uint64_t others = node_bytes_->load(std::memory_order_relaxed) - told_bytes_;
  return std::max(part, part * shape_.shards - std::min(part * shape_.shards, others));
}

void ShardStore::tell_memory() {
  constexpr uint64_t kStep = 64u << 10;
  const uint64_t bytes = memory_bytes();
  if (node_bytes_ == nullptr || bytes / kStep == told_bytes_ / kStep) return;
  node_bytes_->fetch_add(bytes - std::exchange(told_bytes_, bytes), std::memory_order_relaxed);
}

uint64_t ShardStore::memory_bytes() const {
  return table_.memory_bytes() + journal_->statistics().memory_bytes +
         checkpointer_->memory_bytes() +
         (compression_ != nullptr ? compression_->memory_bytes() : 0);
}

}  // namespace quorate::storage
