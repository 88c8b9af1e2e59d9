#include "quorate/storage/store/slot_contexts.h"

#include "quorate/storage/value/key_context.h"

#include "storage/store/context_pruner.h"

namespace quorate::storage {

object::SlotClock SlotContexts::clock_for(uint16_t slot, uint16_t db) const {
  object::CausalContext clock = core_.clocks().clock(slot);
  if (flushed_ahead(slot, db)) clock.join(flushed_.at({slot, db}).context);
  return object::SlotClock(std::move(clock));
}

object::CausalContext SlotContexts::seen_by(const object::Key& key) const {
  object::SlotClock clock = clock_for(key.slot, key.db);
  if (const Entry* const entry = core_.find(key)) clock.join(context_of(entry->state()));
  return clock.have();
}

bool SlotContexts::has_seen(const object::Key& key, const Collection* elements,
                            object::Dot dot) const {
  return core_.clocks().covers(key.slot, dot) || flushes_cover(key.slot, key.db, dot) ||
         (elements != nullptr && elements->has_seen(dot));
}

// ---- keys that are ahead

bool SlotContexts::is_ahead(uint16_t slot, const EntryState& state) const {
  const object::CausalContext context = context_of(state);
  return !context.empty() && !core_.clocks().covers(slot, context);
}

bool SlotContexts::is_resident_ahead(uint16_t slot, uint16_t db, const EntryState& state) {
  return keys_see_ahead(slot, db) && is_ahead(slot, state);
}

bool SlotContexts::keys_see_ahead(uint16_t slot) {
  for (unsigned db = 0; db < core_.shape().databases; ++db) {
    if (keys_see_ahead(slot, static_cast<uint16_t>(db))) return true;
  }
  return false;
}

bool SlotContexts::keys_see_ahead(uint16_t slot, uint16_t db) {
  if (seen_ahead_.empty()) return false;
  const auto at = seen_ahead_.find({slot, db});
  if (at == seen_ahead_.end()) return false;
  const auto is_covered = [&](const auto& run) { return core_.clocks().covers_run(slot, run); };
  if (!at->second.drop_while(is_covered)) return true;
  seen_ahead_.erase(at);
  return false;
}

void SlotContexts::note_context(const object::Key& key, const EntryState& state) {
  if (!has_context(state)) return;
  const object::CausalContext context = context_of(state);
  if (!core_.clocks().covers(key.slot, context)) seen_ahead_[{key.slot, key.db}].join(context);
  pruner_->add(key);
}

void SlotContexts::note_seen(const object::Key& key, const object::CausalContext::Run& run) {
  seen_ahead_[{key.slot, key.db}].add(run);
  pruner_->add(key);
}

// ---- flushes

void SlotContexts::note_flushed(uint16_t db, uint16_t slot, const object::CausalContext& context) {
  (void)core_.table().counts(db, slot);  // creates the counts that it is saved with
  Flushes& all = flushed_[{slot, db}];
  if (!all.context.covers(context)) {
    all.context.join(context);
    all.saved = false;
  }
  all.ahead = !core_.clocks().clock(slot).covers(all.context);
}

bool SlotContexts::flushed_ahead(uint16_t slot, uint16_t db) const {
  if (flushed_.empty()) return false;
  const auto at = flushed_.find({slot, db});
  return at != flushed_.end() && at->second.ahead;
}

bool SlotContexts::flushes_cover(uint16_t slot, uint16_t db, object::Dot dot) const {
  if (flushed_.empty()) return false;
  const auto at = flushed_.find({slot, db});
  return at != flushed_.end() && at->second.context.covers(dot);
}

bool SlotContexts::flushes_cover_all(uint16_t slot, uint16_t db,
                                     const object::CausalContext& context) const {
  const auto at = flushed_.find({slot, db});
  return at != flushed_.end() && at->second.context.covers(context);
}

std::optional<object::Change> SlotContexts::flushes_of(uint16_t slot, uint16_t db,
                                                       std::string& scratch) const {
  const auto at = flushed_.find({slot, db});
  if (at == flushed_.end() || at->second.context.empty()) return std::nullopt;
  scratch.clear();
  at->second.context.encode(scratch);
  object::Change change;
  change.kind = object::ChangeKind::flushes;
  change.slot = slot;
  change.db = db;
  const auto& some = at->second.context.runs().front();
  change.dot = {some.actor, some.last};
  change.payload = scratch;
  return change;
}

bool SlotContexts::has_flushes_to_save(uint16_t slot, uint16_t db) const {
  if (flushed_.empty()) return false;
  const auto at = flushed_.find({slot, db});
  return at != flushed_.end() && (!at->second.saved || !core_.keeps_tombstones());
}

object::CausalContext SlotContexts::take_flushes_to_save(uint16_t slot, uint16_t db) {
  const auto at = flushed_.find({slot, db});
  if (at == flushed_.end()) return {};
  at->second.ahead = !core_.clocks().clock(slot).covers(at->second.context);
  if (at->second.ahead || core_.keeps_tombstones()) {
    at->second.saved = true;
    return at->second.context;
  }
  flushed_.erase(at);
  return {};
}

}  // namespace quorate::storage
