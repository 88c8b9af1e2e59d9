#include "quorate/storage/store/recovery/journal_replayer.h"

#include <string>
#include <utility>

#include "quorate/runtime/mutants.h"
#include "quorate/storage/store/writes/element_editor.h"
#include "quorate/storage/store/writes/element_trim.h"
#include "quorate/storage/value/stored_object.h"

#include "storage/store/checkpoints/checkpointer.h"
#include "storage/store/memory/residency.h"
#include "storage/store/writes/expiry_change.h"
#include "storage/store/writes/range_merge.h"

namespace quorate::storage {
namespace {

bool changes_elements(const Record& record) {
  return !record.element.empty() || changes_several_elements(record.type);
}

}  // namespace

runtime::Status JournalReplayer::restore_slot(const SavedSlot& saved) {
  core_.clocks().restore(saved.slot, saved.clock, saved.forgotten, saved.ranges);
  for (const SavedCounts& of : saved.databases) {
    if (of.db >= core_.shape().databases) {
      return runtime::fail("the data holds keys of database " + std::to_string(of.db) +
                           ": start with 'databases' at least " + std::to_string(of.db + 1));
    }
    core_.counters().restore(core_.table().counts(of.db, saved.slot), of);
    if (!of.flushed.empty()) store_.contexts().note_flushed(of.db, saved.slot, of.flushed);
    if (of.contexts_ahead) contexts_on_disk_.push_back({saved.slot, of.db, 0});
  }
  return {};
}

object::Key JournalReplayer::key_of(const Record& record) const {
  return {record.key, object::key_hash(record.key, core_.shape().hash_seed), record.slot,
          record.db};
}

bool JournalReplayer::has(const Record& record) const {
  if (record.type == RecordType::range) {
    return object::ByteReader(record.context).varint() <= core_.clocks().ranges(record.slot) &&
           !runtime::mutant(runtime::Mutant::old_ranges_replayed);
  }
  if (record.type < RecordType::merged || changes_several_elements(record.type)) {
    return core_.clocks().covers(record.slot, record.state.dot);
  }
  // The other record types have no new dot, or other dots than that of their state.
  if (record.type != RecordType::merged) return false;
  const auto dots = object::CausalContext::decode(record.context);
  return dots && core_.clocks().covers(record.slot, *dots);
}

std::optional<RowKey> JournalReplayer::row_to_replay(const Record& record) const {
  const bool of_a_key = record.type == RecordType::range || changes_several_elements(record.type) ||
                        (record.type != RecordType::flush && record.type < RecordType::flushed);
  if (!of_a_key) return {};
  if (has(record) && !record.late) return {};
  const object::Key key = key_of(record);
  if (!store_.needs_load(key)) return {};
  if (record.type == RecordType::expiry ||
      (changes_elements(record) && record.before != Before::absent)) {
    return RowKey{key.slot, key.db, key.hash};
  }
  const SlotCounts& slot = core_.table().counts(key.db, key.slot);
  const bool trusted = (!slot.rows_ahead || runtime::mutant(runtime::Mutant::rows_ahead_trusted)) &&
                       (!slot.rows_shared || runtime::mutant(runtime::Mutant::shared_row_unread));
  if (trusted && record.before != Before::unknown) return {};
  return RowKey{key.slot, key.db, key.hash};
}

runtime::Status JournalReplayer::load_to_replay(const ColdResult& row) {
  const uint64_t damaged_before = core_.statistics().damaged_rows;
  runtime::Status status = store_.workers().residency->load_to_replay(row);
  if (core_.statistics().damaged_rows != damaged_before) damaged_rows_.insert(row.key);
  return status;
}

// Such a record is skipped, because a few elements would otherwise stand for the whole collection.
// The key stays unreadable.
bool JournalReplayer::needs_damaged_row(const Record& record) const {
  if (damaged_rows_.empty() || record.before == Before::absent) return false;
  const bool is_partial = changes_elements(record) || record.type == RecordType::range ||
                          record.type == RecordType::joined;
  const object::Key key = key_of(record);
  return is_partial && damaged_rows_.contains({key.slot, key.db, key.hash}) &&
         store_.needs_load(key);
}

// Makes an entry for a cold key whose row was not read, because the record says all that matters
// about it: that it was visible, and whether it had an expiry.
Entry* JournalReplayer::insert_placeholder(const object::Key& key, const Record& record) {
  const bool replaces = record.before == Before::lasting || record.before == Before::expiring;
  if (!replaces || !core_.is_cold(key) || row_to_replay(record)) return nullptr;
  EntryState state = record.state;
  state.form = Form::raw;  // the type does not matter, only that it is visible
  state.expiry_ms = record.before == Before::expiring ? UINT64_MAX : 0;
  Entry* entry = Entry::make(key.name, state);
  entry->set_stored(true);
  entry->set_row_expires(record.before == Before::expiring);
  entry->set_access(initial_access(core_.eviction(key.db), core_.now_ms()));
  core_.table().insert(key, entry);
  core_.counters().count_loaded(core_.counts(key));
  return entry;
}

runtime::Status JournalReplayer::replay(const Record& record) {
  if (changes_several_elements(record.type)) return replay_elements(record);
  if (record.type >= RecordType::merged) return replay_merged(record);
  if (has(record) && !record.late) return {};
  if (record.type == RecordType::expiry) {
    const object::Key key = key_of(record);
    return ExpiryChange(store_, key, core_.find(key)).replay(record);
  }
  Entry* before = nullptr;
  object::Key key;
  if (record.type != RecordType::flush) {
    key = key_of(record);
    before = core_.find(key);
    if (before == nullptr) before = insert_placeholder(key, record);
  }
  core_.clocks().add(record.slot, record.state.dot);
  // The collection has no row if it was removed later.
  const bool replaces = record.before == Before::lasting || record.before == Before::expiring;
  if (!core_.replicated() && before == nullptr && replaces && !record.element.empty()) return {};
  // The journal's timestamps are trusted even if the wall clock has gone back since, because later
  // versions must exceed them.
  (void)core_.hlc().next_after(record.state.hlc, core_.now_ms());
  if (record.type == RecordType::flush) {
    store_.flusher().clear(record.db, record.slot);
    // The same records have been applied as at the time of the flush, so the clock is the same.
    if (core_.replicated()) {
      store_.contexts().note_flushed(record.db, record.slot,
                                     store_.contexts().clock_for(record.slot, record.db).have());
    }
    return {};
  }
  if (record.type == RecordType::put) {
    store_replayed(key, before, record);
  } else if (is_visible(before)) {
    core_.drop(key, before, record.state);
  }
  return {};
}

// A key whose row is damaged is not resident, so only the slot clock changes.
runtime::Status JournalReplayer::replay_elements(const Record& record) {
  if (has(record) && !record.late) return {};
  (void)core_.hlc().next_after(record.state.hlc, core_.now_ms());
  const object::Key key = key_of(record);
  return record.type == RecordType::trim ? ElementTrim(store_, key).replay(record)
                                         : ElementEditor::replay(core_, key, record);
}

void JournalReplayer::store_replayed(const object::Key& key, Entry* before, const Record& record) {
  if (needs_damaged_row(record)) return;
  if (record.element.empty()) store_.contexts().note_context(key, record.state);
  WriteTarget at = core_.target(key, before, record.element);
  core_.store(at, record.state);
}

runtime::Status JournalReplayer::replay_merged(const Record& record) {
  (void)core_.hlc().next_after(record.state.hlc, core_.now_ms());
  if (record.type == RecordType::dropped) {
    store_.flusher().clear_all_databases(record.slot, record.state.dot.n);
    // The saved count may include the ranges that follow, whose rows this has just given up.
    if (core_.clocks().ranges(record.slot) != 0) core_.clocks().set_ranges(record.slot, 0);
    return {};
  }
  if (record.type == RecordType::flushed || record.type == RecordType::clock) {
    const auto context = object::CausalContext::decode(record.context);
    if (!context) return std::unexpected(context.error());
    if (record.type == RecordType::clock) {
      core_.clocks().join(record.slot, *context);
      return {};
    }
    if (record.state.dot.n != 0) core_.clocks().add(record.slot, record.state.dot);
    store_.contexts().note_flushed(record.db, record.slot, *context);
    return {};
  }
  const object::Key key = key_of(record);
  if (record.type == RecordType::joined) {
    if (needs_damaged_row(record)) return {};
    const auto object = object::Object::decode(record.context);
    if (!object) return std::unexpected(object.error());
    store_.merger().store_joined(key, core_.find(key), *object, record.state.dot, record.state.hlc);
    return {};
  }
  if (record.type == RecordType::range) {
    if (has(record)) return {};
    object::ByteReader in(record.context);
    core_.clocks().set_ranges(record.slot, in.varint());
    if (needs_damaged_row(record)) return {};
    const auto state = object::RangeState::decode(in.raw(in.remaining()));
    if (!state) return std::unexpected(state.error());
    RangeMerge(store_, key, *state, RangeMerge::From::journal)
        .run(record.state.dot, record.state.hlc);
    // The key's saved segments may have had the range already, although its head row did not.
    if (Entry* const entry = core_.find(key)) core_.counters().mark_dirty(core_.counts(key), entry);
    return {};
  }
  const auto dots = object::CausalContext::decode(record.context);
  if (!dots) return std::unexpected(dots.error());
  if (core_.clocks().covers(record.slot, *dots) && !record.late) return {};
  Entry* before = core_.find(key);
  if (before == nullptr) before = insert_placeholder(key, record);
  core_.clocks().join(record.slot, *dots);
  store_replayed(key, before, record);
  return {};
}

bool JournalReplayer::exceeds_memory() const { return store_.workers().residency->must_demote(); }

// If the checkpoint fails, as on a full disk, recovery goes on in memory.
void JournalReplayer::move_keys_to_disk(const std::function<void()>& run_loops) {
  Checkpointer& checkpointer = *store_.workers().checkpointer;
  if (!checkpointer.running()) checkpointer.start_in_recovery(nullptr);
  while (checkpointer.running() && !checkpointer.failing()) run_loops();
  store_.workers().residency->demote_excess();
}

runtime::Status JournalReplayer::load_contexts(RowStore& rows) {
  std::erase_if(contexts_on_disk_, [this](const RowKey& place) {
    return store_.table().counts(place.db, place.slot).cold == 0;
  });
  if (contexts_on_disk_.empty()) return {};
  auto reading = rows.begin_read();
  if (!reading) return std::unexpected(reading.error());
  for (const RowKey& place : std::exchange(contexts_on_disk_, {})) {
    runtime::Status loaded;
    auto status = (*reading)->scan(place, [&](const RowStore::Row& row) {
      if (row.key.slot != place.slot || row.key.db != place.db) return false;
      loaded = store_.workers().residency->load_ahead(row);
      return loaded.has_value();
    });
    if (!status || !loaded) return status ? loaded : status;
  }
  return {};
}

}  // namespace quorate::storage
