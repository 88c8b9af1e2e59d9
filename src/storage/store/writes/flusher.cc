#include "quorate/storage/store/writes/flusher.h"

#include <utility>

#include "quorate/object/slot_set.h"
#include "quorate/runtime/assert.h"
#include "quorate/storage/store/shard_store.h"
#include "quorate/storage/value/key_context.h"
#include "quorate/storage/value/stored_object.h"

#include "storage/store/memory/compression_queue.h"
#include "storage/store/memory/residency.h"

namespace quorate::storage {
namespace {

constexpr size_t kDetachedFreedPerTurn = 512;

object::Object seen_only(object::CausalContext context) {
  object::Object object;
  object.seen = std::move(context);
  return object;
}

}  // namespace

// The context of a key that is ahead of its slot clock, which must survive the flush.
struct Flusher::SeenByKey {
  std::string name;
  uint64_t hash = 0;
  object::Dot dot;
  object::Object seen;
};

Flusher::Flusher(ShardStore& store) : store_(store), core_(store.core()) {}

// ---- local flushes

void Flusher::flush(uint16_t db, const object::SlotSet* of) {
  notify_compression(db);
  if (!core_.table().has_database(db)) return;
  for (const uint16_t slot : object::slots_of_shard(core_.shape().shard, core_.shape().shards)) {
    if (of != nullptr && !of->contains(slot)) continue;
    const SlotCounts& slot_counts = core_.table().counts(db, slot);
    const bool tombstones = core_.replicated() && slot_counts.cold != 0;
    if (slot_counts.live == 0 && slot_counts.resident == 0 && !tombstones) continue;
    const object::Key place{{}, 0, slot, db};
    // The flush covers only the slot's clock, and these keys may show versions beyond it.
    for (const SeenByKey& ahead : contexts_of(db, slot)) {
      const object::Key key{ahead.name, ahead.hash, slot, db};
      Entry* const entry = core_.find(key);
      if (is_visible(entry) && store_.merger().needs_ranges(key.slot, *entry))
        store_.remove(key, entry);
    }
    const EntryState state = core_.next_state(place, nullptr, kNoValue);
    flush_at_once(place, state);
    if (store_.log().feed().wants_changes()) publish(db, slot, state);
    if (core_.replicated())
      store_.contexts().note_flushed(db, slot, store_.contexts().clock_for(slot, db).have());
  }
}

void Flusher::flush_at_once(const object::Key& place, const EntryState& state) {
  const auto contexts = contexts_of(place.db, place.slot);
  store_.log().append(RecordType::flush, Before::unknown, place, state);
  clear(place.db, place.slot);
  if (!contexts.empty()) keep_contexts(place.db, place.slot, contexts, state.hlc);
}

void Flusher::publish(uint16_t db, uint16_t slot, const EntryState& state) {
  object::Change change;
  change.kind = object::ChangeKind::flush;
  change.slot = slot;
  change.db = db;
  change.dot = state.dot;
  change.hlc = state.hlc;
  change_payload_.clear();
  store_.contexts().clock_for(slot, db).have().encode(change_payload_);
  change.payload = change_payload_;
  store_.log().feed().changed(change);
}

void Flusher::notify_compression(uint16_t db) {
  if (const auto& compression = store_.workers().compression) compression->note_flushed(db);
}

void Flusher::clear(uint16_t db, uint16_t slot) {
  store_.workers().residency->invalidate_reads();
  store_.log().feed().will_drop({{}, 0, slot, db});
  core_.counters().clear(db, core_.table().counts(db, slot));
  core_.table().detach_slot(db, slot);
  core_.absent_keys().note_flush(slot, core_.now_ms());
  freeing_ = true;
  store_.contexts().forget_keys(slot, db);
}

void Flusher::free_some_detached() {
  freeing_ = !core_.table().free_detached(kDetachedFreedPerTurn);
  if (freeing_) core_.loop().post([] {});  // continues in another turn
}

// ---- slots that have moved to other nodes

void Flusher::drop_slot(uint16_t slot) {
  const object::Key place{{}, 0, slot};
  EntryState state;
  state.dot = {core_.shape().actor, core_.clocks().next(slot).n - 1};
  store_.log().append(RecordType::dropped, Before::unknown, place, state);
  clear_all_databases(slot, state.dot.n);
}

void Flusher::clear_all_databases(uint16_t slot, uint64_t issued) {
  for (unsigned number = 0; number < core_.shape().databases; ++number) {
    const auto db = static_cast<uint16_t>(number);
    if (core_.table().has_database(db)) clear(db, slot);
    store_.contexts().forget_flushes(slot, db);
  }
  ++dropped_slots_;
  store_.damage().note_dropped(slot);
  store_.tombstones().forget(slot);
  core_.clocks().forget(slot, issued);
}

// ---- flushes of other replicas

// Whether a flush with this context removes every version in the slot and database. After a
// transfer in ranges, a key has versions that only its own context covers.
bool Flusher::covers_slot(const object::CausalContext& context, uint16_t slot, uint16_t db) const {
  if (!context.covers(core_.clocks().clock(slot))) return false;
  if (!store_.contexts().keys_saw_ahead(slot, db)) return true;
  return core_.table().visit_slot(db, slot, 0, [&](uint64_t, const Entry* entry) {
    return !is_visible(entry) || context.covers(context_of(entry->state())) ||
           !store_.merger().needs_ranges(slot, *entry);
  });
}

bool Flusher::needs_keys(const object::Change& change) const {
  if (!core_.table().has_database(change.db) ||
      core_.table().counts(change.db, change.slot).cold == 0) {
    return false;
  }
  if (change.kind == object::ChangeKind::flush && core_.clocks().covers(change.slot, change.dot))
    return false;
  const auto context = object::CausalContext::decode(change.payload);
  if (!context) return false;
  if (change.kind == object::ChangeKind::flush)
    return !covers_slot(*context, change.slot, change.db);
  return !store_.contexts().flushes_cover_all(change.slot, change.db, *context);
}

runtime::Status Flusher::apply(const object::Change& change, bool all_loaded) {
  QUORATE_ASSERT(object::is_flush(change.kind));
  const bool takes_dot = change.kind == object::ChangeKind::flush;
  if (takes_dot && core_.clocks().covers(change.slot, change.dot)) return {};
  const auto context = object::CausalContext::decode(change.payload);
  if (!context) return std::unexpected(context.error());
  if (!store_.contexts().flushes_cover_all(change.slot, change.db, *context)) {
    core_.absent_keys().note_flush(change.slot, core_.now_ms());
  }
  if (!all_loaded && needs_keys(change)) {
    return runtime::fail("a flush of slot " + std::to_string(change.slot) +
                         " needs the keys that are not in memory");
  }
  if (!takes_dot && store_.contexts().flushes_cover_all(change.slot, change.db, *context))
    return {};
  const object::Key place{{}, 0, change.slot, change.db};
  (void)core_.hlc().observe(change.hlc, core_.now_ms());
  notify_compression(change.db);
  EntryState state;
  state.hlc = change.hlc;
  if (takes_dot) state.dot = change.dot;
  if (takes_dot && covers_slot(*context, change.slot, change.db)) {
    flush_at_once(place, state);
  } else {
    flush_each(place, *context, change.hlc);
  }
  if (takes_dot) core_.clocks().add(change.slot, change.dot);
  store_.log().append(RecordType::flushed, Before::unknown, place, state, change.payload);
  store_.contexts().note_flushed(change.db, change.slot, *context);
  return {};
}

// Merges the context into each key, which removes only the versions that it covers.
void Flusher::flush_each(const object::Key& place, const object::CausalContext& context,
                         object::Hlc hlc) {
  std::vector<std::pair<uint64_t, Entry*>> entries;
  core_.table().visit_slot(place.db, place.slot, 0, [&](uint64_t hash, Entry* entry) {
    entries.emplace_back(hash, entry);
    return true;
  });
  const object::Object flushed = seen_only(context);
  for (const auto& [hash, entry] : entries) {
    const std::string name(entry->key());  // the entry may be replaced
    store_.merger().join({name, hash, place.slot, place.db}, entry, flushed, entry->dot(), hlc);
  }
}

// ---- keys that are ahead of the slot clock

std::vector<Flusher::SeenByKey> Flusher::contexts_of(uint16_t db, uint16_t slot) {
  std::vector<SeenByKey> contexts;
  if (!core_.replicated() || !store_.contexts().keys_see_ahead(slot, db)) return contexts;
  core_.table().visit_slot(db, slot, 0, [&](uint64_t hash, const Entry* entry) {
    object::Object seen = seen_only(context_of(entry->state()));
    if (!seen.seen.empty()) {
      contexts.push_back({std::string(entry->key()), hash, entry->dot(), std::move(seen)});
    }
    return true;
  });
  return contexts;
}

// A version that such a key superseded may still arrive, and the flush's context does not cover it.
// The key keeps its own dot: a replica that received the flush's dot in a state would believe that
// it has the flush.
void Flusher::keep_contexts(uint16_t db, uint16_t slot, const std::vector<SeenByKey>& contexts,
                            object::Hlc hlc) {
  for (const SeenByKey& of : contexts) {
    store_.merger().join({of.name, of.hash, slot, db}, nullptr, of.seen, of.dot, hlc);
  }
}

}  // namespace quorate::storage
