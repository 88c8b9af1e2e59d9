// How the store comes back to its last state: what checkpoints saved, then the journal's records.
#include <optional>
#include <string>

#include "quorate/runtime/mutants.h"
#include "quorate/storage/store/shard_store.h"
#include "quorate/storage/value/stored_object.h"

#include "storage/store/range_merge.h"
#include "storage/store/residency.h"
#include "storage/store/shard_store_spot.h"

namespace quorate::storage {

object::Key ShardStore::key_of(const Record& record) const {
  return {record.key, object::key_hash(record.key, shape_.hash_seed), record.slot, record.db};
}

bool ShardStore::has(const Record& record) const {
  if (record.type == RecordType::range) {
    return object::ByteReader(record.context).varint() <= clocks_.ranges(record.slot) &&
           !runtime::mutant(runtime::Mutant::old_ranges_replayed);
  }
  // What is behind it takes no new dot, or others than it says.
  if (record.type > RecordType::merged) return false;
  if (record.type < RecordType::merged) return clocks_.covers(record.slot, record.state.dot);
  const auto dots = object::CausalContext::decode(record.context);
  return dots && clocks_.covers(record.slot, *dots);
}

std::optional<RowKey> ShardStore::row_to_replay(const Record& record) const {
  const bool of_a_key = record.type == RecordType::range ||
                        (record.type != RecordType::flush && record.type < RecordType::flushed);
  if (!of_a_key) return {};
  if (has(record) && !record.late) return {};
  const object::Key key = key_of(record);
  if (!needs_load(key)) return {};
  if (!record.element.empty() && record.before != Before::absent) {
    return RowKey{key.slot, key.db, key.hash};
  }
  const SlotCounts& slot = table_.counts(key.db, key.slot);
  const bool trusted = (!slot.rows_ahead || runtime::mutant(runtime::Mutant::rows_ahead_trusted)) &&
                       (!slot.rows_shared || runtime::mutant(runtime::Mutant::shared_row_unread));
  if (trusted && record.before != Before::unknown) return {};
  return RowKey{key.slot, key.db, key.hash};
}

// For a cold key whose row was not read because the record says what it was, apart from the value.
Entry* ShardStore::stand_in(const object::Key& key, const Record& record) {
  const bool replaces = record.before == Before::lasting || record.before == Before::expiring;
  if (!replaces || !is_cold(key) || row_to_replay(record)) return nullptr;
  EntryState state = record.state;
  state.form = Form::raw;  // whatever it is: a key that clients saw
  state.expiry_ms = record.before == Before::expiring ? UINT64_MAX : 0;
  Entry* entry = Entry::make(key.name, state);
  entry->set_stored(true);
  entry->set_row_expires(record.before == Before::expiring);
  entry->set_access(initial_access(settings_.eviction, now_ms()));
  table_.insert(key, entry);
  --counts(key).cold;
  --cold_rows_;
  return entry;
}

runtime::Status ShardStore::load_to_replay(const ColdResult& row) {
  return residency_->load_to_replay(row);
}

runtime::Status ShardStore::replay(const Record& record) {
  if (record.type >= RecordType::merged) return replay_merged(record);
  if (has(record) && !record.late) return {};
  Entry* before = nullptr;
  object::Key key;
  if (record.type != RecordType::flush) {
    key = key_of(record);
    before = find(key);
    if (before == nullptr) before = stand_in(key, record);
  }
  clocks_.add(record.slot, record.state.dot);
  // The row of the collection is damaged, or it was removed later: an element is not the whole.
  // Replicas have the others.
  const bool replaces = record.before == Before::lasting || record.before == Before::expiring;
  if (!replicated_ && before == nullptr && replaces && !record.element.empty()) return {};
  // Our own past is believed even if the wall clock has gone back since: later versions must exceed
  // it.
  (void)hlc_.next_after(record.state.hlc, now_ms());
  if (record.type == RecordType::flush) {
    flush_slot(record.db, record.slot);
    // Up to here the journal is what it was when the flush came: so is the clock.
    if (replicated_) {
      note_flushed(record.db, record.slot, clock_for(record.slot, record.db).have());
    }
    return {};
  }
  if (record.type == RecordType::put) {
    store_replayed(key, before, record);
  } else if (is_visible(before)) {
    drop(key, before, record.state);
  }
  return {};
}

void ShardStore::store_replayed(const object::Key& key, Entry* before, const Record& record) {
  if (record.element.empty()) note_context(key, record.state);
  Spot at = spot(key, before, record.element);
  store(at, record.state);
}

runtime::Status ShardStore::restore_slot(const SavedSlot& saved) {
  clocks_.restore(saved.slot, saved.clock, saved.forgotten, saved.ranges);
  for (const SavedCounts& of : saved.databases) {
    if (of.db >= shape_.databases) {
      return runtime::fail("the data holds keys of database " + std::to_string(of.db) +
                           ": start with 'databases' at least " + std::to_string(of.db + 1));
    }
    SlotCounts& slot = table_.counts(of.db, saved.slot);
    slot.cold = slot.on_disk = of.keys;
    slot.tombstones_on_disk = of.tombstones;
    slot.live = of.keys - of.tombstones;
    slot.volatile_keys = slot.volatile_on_disk = of.volatile_keys;
    slot.next_expiry_ms = of.next_expiry_ms;
    slot.rows_ahead = of.rows_ahead;
    slot.rows_shared = of.rows_shared;
    key_counts_[of.db] += slot.live;
    volatile_counts_[of.db] += of.volatile_keys;
    cold_rows_ += of.keys;
    if (!of.flushed.empty()) note_flushed(of.db, saved.slot, of.flushed);
    if (of.contexts_ahead) contexts_on_disk_.push_back({saved.slot, of.db, 0});
  }
  return {};
}

runtime::Status ShardStore::replay_merged(const Record& record) {
  (void)hlc_.next_after(record.state.hlc, now_ms());
  if (record.type == RecordType::dropped) {
    drop_all(record.slot, record.state.dot.n);
    return {};
  }
  if (record.type == RecordType::flushed || record.type == RecordType::clock) {
    const auto context = object::CausalContext::decode(record.context);
    if (!context) return std::unexpected(context.error());
    if (record.type == RecordType::clock) {
      clocks_.join(record.slot, *context);
      return {};
    }
    if (record.state.dot.n != 0) clocks_.add(record.slot, record.state.dot);
    note_flushed(record.db, record.slot, *context);
    return {};
  }
  const object::Key key = key_of(record);
  if (record.type == RecordType::joined) {
    const auto object = object::Object::decode(record.context);
    if (!object) return std::unexpected(object.error());
    store_joined(key, find(key), *object, record.state.dot, record.state.hlc);
    return {};
  }
  if (record.type == RecordType::range) {
    if (has(record)) return {};
    object::ByteReader in(record.context);
    clocks_.set_ranges(record.slot, in.varint());
    const auto state = object::RangeState::decode(in.raw(in.remaining()));
    if (!state) return std::unexpected(state.error());
    RangeMerge(*this, key, *state, RangeMerge::From::journal)
        .run(record.state.dot, record.state.hlc);
    // Its segments may have had the range already, but not its head.
    if (Entry* const entry = find(key)) mark_dirty(counts(key), entry);
    return {};
  }
  const auto dots = object::CausalContext::decode(record.context);
  if (!dots) return std::unexpected(dots.error());
  if (clocks_.covers(record.slot, *dots) && !record.late) return {};
  Entry* before = find(key);
  if (before == nullptr) before = stand_in(key, record);
  clocks_.join(record.slot, *dots);
  store_replayed(key, before, record);
  return {};
}

}  // namespace quorate::storage
