#include "quorate/storage/store/shard_store.h"

#include <algorithm>
#include <utility>

#include "quorate/runtime/assert.h"
#include "quorate/storage/store/consensus/election_store.h"
#include "quorate/storage/store/memory/memory_waiters.h"
#include "quorate/storage/store/recovery/commit_records.h"
#include "quorate/storage/store/removal/key_pools.h"
#include "quorate/storage/store/removal/memory_shares.h"
#include "quorate/storage/value/stored_object.h"

#include "storage/store/checkpoints/checkpointer.h"
#include "storage/store/checkpoints/scrubber.h"
#include "storage/store/context_pruner.h"
#include "storage/store/memory/compression_queue.h"
#include "storage/store/memory/residency.h"
#include "storage/store/memory/segment_pager.h"
#include "storage/store/removal/disk_evictor.h"
#include "storage/store/removal/expiry_cycle.h"
#include "storage/store/removal/key_usage.h"
#include "storage/store/writes/expiry_change.h"

namespace quorate::storage {
namespace {

// Writers wait while dirty data exceeds this fraction of the memory limit
// (docs/internals/storage.md).
constexpr uint64_t kBacklogDivisor = 3;

// Describes the write of a simple state for the change feed.
object::Change simple_change(const WriteTarget& at, const EntryState& state) {
  object::Change change;
  change.slot = at.key.slot;
  change.db = at.key.db;
  change.key = at.key.name;
  change.element = at.element;
  change.dot = state.dot;
  change.hlc = state.hlc;
  switch (state.form) {
    case Form::raw:
      change.kind = object::ChangeKind::raw;
      change.expiry_ms = state.expiry_ms;
      change.payload = state.payload;
      break;
    case Form::counter:
      change.kind = object::ChangeKind::counter;
      change.expiry_ms = state.expiry_ms;
      change.total = total_of(state).total;
      change.since = total_of(state).since;
      break;
    case Form::tombstone:
      change.kind = object::ChangeKind::remove;
      break;
    case Form::encoded:
    case Form::collection:
      QUORATE_ASSERT(false);
  }
  return change;
}

// Whether the target is a counter that only this actor has changed, and stays simple with this
// expiry. Its version then has the whole value, which would survive a concurrent DEL.
bool may_continue_total(const StoreCore& core, const WriteTarget& at, uint64_t expiry_ms,
                        object::MayConflict may_conflict) {
  if (!at.before || at.before->form != Form::counter || at.before->dot.actor != core.shape().actor)
    return false;
  return expiry_ms == 0 ||
         (core.sends_newest_changes() && may_conflict == object::MayConflict::no &&
          at.element.empty() && total_of(*at.before).since != 0);
}

}  // namespace

ShardStore::ShardStore(Parts parts, Shape shape, StoreSettings settings)
    : log_(std::move(parts.journal), shape.shard),
      core_(parts.loop, parts.random, parts.actors, shape, std::move(settings)),
      cold_reader_(parts.cold_reader),
      background_(parts.checkpoint_thread),
      memory_shares_(std::move(parts.memory_shares)),
      syncs_(*this),
      damage_(core_),
      contexts_(core_),
      merger_(*this),
      flusher_(*this),
      preparer_(*this),
      objects_(*this),
      collections_(*this),
      tombstones_(*this),
      commit_records_(std::make_unique<CommitRecords>(*this)),
      elections_(std::make_unique<ElectionStore>(journal(), shape)),
      pools_(std::make_unique<KeyPools>(*this)) {
  core_.statistics().evicted_by_database.resize(shape.databases);
  workers_.pager = std::make_unique<SegmentPager>(*this);
  if (parts.compressor != nullptr) {
    core_.values().set_dictionaries(parts.compressor->dictionaries().all());
    workers_.compression = std::make_unique<CompressionQueue>(*this, *parts.compressor);
  }
  workers_.context_pruner = std::make_unique<ContextPruner>(*this);
  contexts_.attach(*workers_.context_pruner);
  workers_.checkpointer =
      std::make_unique<Checkpointer>(*this, parts.rows, parts.compressor, parts.checkpoint_thread);
  workers_.residency = std::make_unique<Residency>(*this);
  workers_.disk_evictor = std::make_unique<DiskEvictor>(*this);
  workers_.expiry_cycle = std::make_unique<ExpiryCycle>(*this);
  workers_.memory_waiters = std::make_unique<MemoryWaiters>(*this);
  workers_.scrubber = std::make_unique<Scrubber>(*this);
  core_.attach(*pools_, *workers_.pager, workers_.compression.get());
}

ShardStore::~ShardStore() = default;

// ---- reading

bool ShardStore::needs_load(const object::Key& key) const {
  if (core_.counters().cold_rows() == 0 && !workers_.residency->loading()) return false;
  return workers_.residency->loading(key) || (core_.find(key) == nullptr && core_.is_cold(key));
}

void ShardStore::load(const object::Key& key, std::move_only_function<void(runtime::Status)> done) {
  workers_.residency->load(key, std::move(done));
}

runtime::Status ShardStore::load_blocking(const object::Key& key) {
  return core_.find(key) == nullptr && needs_load(key) ? workers_.residency->load_blocking(key)
                                                       : runtime::Status();
}

void ShardStore::touch(const object::Key& key, Entry* entry) {
  entry->set_referenced(true);
  entry->set_reused(true);
  entry->set_used(true);
  const uint32_t before = entry->access();
  const KeyPool& pool = pools_->of(key.db);
  pool.usage().note_hit(before);
  entry->set_access(next_access(pool.eviction(), before, core_.now_ms(), core_.random()));
  if (use_observer_ != nullptr) use_observer_->used(key, before, entry->access());
}

// ---- changing

Entry* ShardStore::put(const object::Key& key, Entry* before, const Value& value) {
  if (core_.replicated()) [[unlikely]]
    return write(core_.target(key, before, {}), value);
  const EntryState state = core_.next_state(key, before, value);
  log_.append(RecordType::put, core_.before_of(key, before), key, state);
  return core_.store(key, before, state);
}

void ShardStore::remove(const object::Key& key, Entry* before) {
  if (core_.replicated()) [[unlikely]] {
    write(core_.target(key, before, {}), kNoValue);
    return;
  }
  const EntryState state = core_.next_state(key, before, kNoValue);
  log_.append(RecordType::remove, core_.before_of(key, before), key, state);
  core_.drop(key, before, state);
}

Entry* ShardStore::set_expiry(const object::Key& key, Entry* entry, uint64_t expiry_ms,
                              object::MayConflict may_conflict) {
  const Collection* const elements = entry->collection();
  if (entry->packed() || (elements != nullptr && elements->type() != ElementType::string)) {
    return put_element(key, entry, Collection::kExpiryId, {Form::raw, expiry_ms, {}});
  }
  if (entry->form() == Form::raw)
    return ExpiryChange(*this, key, entry).write(expiry_ms, may_conflict);
  // A string that was merged with concurrent versions keeps that form when the node is alone again.
  WriteTarget at = core_.target(key, entry, {});
  const bool keeps_total =
      core_.replicated() ? expiry_ms != 0 && may_continue_total(core_, at, expiry_ms, may_conflict)
                         : entry->form() == Form::counter;
  if (!keeps_total) return objects_.set_expiry(at, expiry_ms, may_conflict);
  return write_simple(at,
                      core_.next_state(key, entry, {Form::counter, expiry_ms, entry->payload()}));
}

Entry* ShardStore::put_element(const object::Key& key, Entry* before, std::string_view id,
                               const Value& value) {
  WriteTarget at = core_.target(key, before, id);
  if (const auto cleared = remove_leftovers(at)) return put_element(key, *cleared, id, value);
  return write(std::move(at), value);
}

Entry* ShardStore::remove_element(const object::Key& key, Entry* before, std::string_view id,
                                  object::MayConflict may_conflict) {
  WriteTarget at = core_.target(key, before, id);
  if (!at.before) return before;
  // The removal of the whole key would not record which increments it has erased.
  const bool resets = may_conflict == object::MayConflict::yes && at.before->form != Form::raw;
  if (!resets && at.elements()->size() == 1 && at.elements()->is_shown({id, *at.before})) {
    remove(key, before);
    return core_.find(key);
  }
  return write(std::move(at), kNoValue);
}

std::expected<int64_t, object::CounterError> ShardStore::increment(
    const object::Key& key, Entry* before, int64_t amount, std::string_view id,
    object::MayConflict may_conflict) {
  QUORATE_ASSERT(core_.replicated());
  WriteTarget at = core_.target(key, before, id);
  const auto cleared = id.empty() ? std::nullopt : remove_leftovers(at);
  if (cleared) return increment(key, *cleared, amount, id, may_conflict);
  const bool ours = at.before && may_continue_total(core_, at, at.before->expiry_ms, may_conflict);
  if (!at.before || is_bare_tombstone(at.before->form, at.before->payload) || ours) {
    SmallTotal own = ours ? total_of(*at.before) : SmallTotal{};
    if (__builtin_add_overflow(own.total, amount, &own.total)) {
      return std::unexpected(object::CounterError::overflow);
    }
    EntryState state =
        core_.next_state(key, before, {Form::counter, ours ? at.before->expiry_ms : 0, {}});
    if (!ours) own.since = state.dot.n;
    state.payload = own.bytes();
    write_simple(at, state);
    return own.total;
  }
  return objects_.increment(at, amount, may_conflict);
}

bool ShardStore::increment_to(const object::Key& key, Entry* before, const object::Decimal& sum,
                              std::string_view id) {
  QUORATE_ASSERT(core_.replicated());
  WriteTarget at = core_.target(key, before, id);
  const auto cleared = id.empty() ? std::nullopt : remove_leftovers(at);
  return cleared ? increment_to(key, *cleared, sum, id) : objects_.increment_to(at, sum);
}

// Removes what earlier merges have left in the key and must not apply to the element that is about
// to be written. Returns the key's new entry, or nothing if there was nothing to remove.
std::optional<Entry*> ShardStore::remove_leftovers(const WriteTarget& at) {
  const bool visible = is_visible(at.entry);
  // The collection's expiry outlived all elements in a merge, and must not apply to new ones.
  const bool outlived = !visible && !Collection::is_expiry(at.element) && at.made->expiry_ms() != 0;
  if (outlived) {
    const auto id = at.made->find(Collection::kExpiryId) ? Collection::kExpiryId
                                                         : Collection::kRepeatedExpiryId;
    return write(core_.target(at.key, at.entry, id), kNoValue);
  }
  if (!visible || at.elements()->shadows() == 0) return std::nullopt;
  return collections_.remove_shadows(at.key, at.entry);
}

Entry* ShardStore::write(WriteTarget at, const Value& value) {
  const bool simple = !at.before || at.before->form == Form::raw ||
                      is_bare_tombstone(at.before->form, at.before->payload);
  if (simple || !replicated()) return write_simple(at, core_.next_state(at.key, at.entry, value));
  return objects_.write(at, value);
}

// The fast path, on which a simple state supersedes a simple one without building an object.
Entry* ShardStore::write_simple(WriteTarget& at, const EntryState& state) {
  const bool supersedes = at.before && at.before->form != Form::tombstone;
  const object::Dot superseded = supersedes ? at.before->dot : object::Dot{};
  log_.append(RecordType::put, core_.before_of(at.key, at.entry), at.key, state, {}, at.element);
  if (log_.feed().wants_changes()) {
    object::Change change = simple_change(at, state);
    if (superseded.n != 0) change.superseded = {&superseded, 1};
    log_.feed().changed(change);
  }
  Entry* const entry = core_.store(at, state);
  const bool was_transferred = core_.replicated() && supersedes && !at.element.empty() &&
                               !core_.clocks().covers(at.key.slot, superseded);
  return was_transferred ? merger_.remember_superseded(at, entry, {superseded}) : entry;
}

bool ShardStore::expire_if_due(const object::Key& key, Entry* entry, Removal why) {
  if (entry->form() == Form::tombstone || entry->live_at(due_ms())) return false;
  if (!removals_.may_expire(key.slot)) return false;
  if (why != Removal::expired &&
      !removals_.is_within_horizon(key.slot, entry->form(), entry->expiry_ms())) {
    return false;
  }
  // EXPIRE rewrites a string, but not the elements of a collection, so this removal would win.
  // The missing root of a composite value may likewise be on its way from another replica.
  if (entry->form() == Form::collection && !removals_.may_expire(key.slot, why)) {
    const WriteTarget at = core_.target(key, entry, Collection::kRepeatedExpiryId);
    if (at.before || at.elements()->lacks_root()) return false;
  }
  log_.feed().will_lose(key, Loss::expired);
  remove(key, entry);
  ++core_.statistics().expired_keys;
  return true;
}

// ---- the change feed and replication

void ShardStore::subscribe(StoreEvent event, StoreSubscriber& subscriber) {
  log_.feed().subscribe(event, subscriber);
  set_keeps_tombstones(core_.keeps_tombstones());  // updates replicated()
}

void ShardStore::unsubscribe(StoreEvent event, StoreSubscriber& subscriber) {
  log_.feed().unsubscribe(event, subscriber);
  set_keeps_tombstones(core_.keeps_tombstones());  // updates replicated()
}

void ShardStore::set_keeps_tombstones(bool on) {
  core_.set_replication(log_.feed().has_subscribers(StoreEvent::local_change), on);
}

// ---- turns and background work

runtime::Status ShardStore::end_turn() {
  pools_->update();
  if (memory_shares_ != nullptr) memory_shares_->publish_use(shape().shard, memory_bytes());
  core_.values().forget_expanded();
  if (workers_.compression != nullptr) workers_.compression->end_turn();
  pools_->make_room();  // Evictions are journaled and replicated with the turn.
  elections_->end_turn();
  runtime::Status written = log_.end_turn();
  if (shape().shards > 1) commit_records_->dependencies().publish();
  syncs_.end_turn();
  if (shape().is_persistent) workers_.checkpointer->end_turn();
  flusher_.end_turn();
  workers_.memory_waiters->end_turn();
  if (auto discarded = core_.table().take_discarded(); !discarded.empty()) {
    background_.post([gone = std::move(discarded)] {});
  }
  return written;
}

void ShardStore::start_background() {
  workers_.residency->start_warming();
  workers_.expiry_cycle->start();
  workers_.scrubber->start();
  workers_.context_pruner->start();
  if (workers_.compression != nullptr) workers_.compression->start();
}

void ShardStore::checkpoint(std::function<void()> done) {
  if (shape().is_persistent) return workers_.checkpointer->start(std::move(done));
  if (done) core_.loop().post(std::move(done));
}

ShardStore::CheckpointState ShardStore::checkpoint_state() const {
  const Checkpointer& checkpointer = *workers_.checkpointer;
  return {checkpointer.running(), checkpointer.failing(), checkpointer.replay_bytes()};
}

bool ShardStore::backlogged() const {
  if (workers_.compression != nullptr && workers_.compression->pauses_writers()) return true;
  if (!shape().is_persistent) return false;
  if (workers_.checkpointer->disk().is_journal_too_long() || workers_.disk_evictor->is_behind()) {
    return true;
  }
  return has_more_dirty_than(*this, kBacklogDivisor);
}

const std::string& ShardStore::write_refusal() const {
  return workers_.checkpointer->failing() && backlogged() ? workers_.checkpointer->refusal()
                                                          : journal().blocked_reason();
}

// ---- statistics

bool ShardStore::was_written() const {
  for (unsigned slot = shape().shard; slot < object::kSlots; slot += shape().shards) {
    if (!clocks().clock(static_cast<uint16_t>(slot)).empty()) return true;
  }
  return false;
}

CompressionStatistics ShardStore::compression_statistics() const {
  return workers_.compression != nullptr ? workers_.compression->statistics()
                                         : CompressionStatistics{};
}

void ShardStore::reset_statistics() {
  StoreStatistics& counts = core_.statistics();
  counts.expired_keys_active = counts.expired_fields = counts.expired_fields_active = 0;
  counts.expired_keys = counts.evicted_keys = counts.demoted_keys = counts.loaded_keys = 0;
  std::ranges::fill(counts.evicted_by_database, 0);
  counts.eviction_requests = counts.eviction_requests_vetoed = 0;
  counts.segments_released = counts.segments_loaded = counts.segments_waited_for = 0;
  counts.refilled_keys = counts.refilled_ghosts = 0;
  counts.damaged_rows = 0;
}

uint64_t ShardStore::memory_bytes() const {
  return core_.table().memory_bytes() + pools_->index_bytes() +
         journal().statistics().memory_bytes + workers_.checkpointer->memory_bytes() +
         pools_->usage_bytes() +
         (workers_.compression != nullptr ? workers_.compression->memory_bytes() : 0);
}

uint64_t ShardStore::memory_bytes_max() const {
  const uint64_t common = pools_->common().bytes_max();
  return common == 0 ? 0 : common + pools_->limited().bytes_max;
}

}  // namespace quorate::storage
