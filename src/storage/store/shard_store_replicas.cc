// What ShardStore does when there are replicas: own changes that they hear of, and theirs.
//
// Each has a short way for simple entries, which builds no object, and a long one through object::
// for all others. A record says the key's whole new state and the dots it brings, so replaying it
// is as for a lone node: once, in order. The exception is a state that brings no new dot, for which
// no clock tells whether the row has it: its object is logged (`joined`) and merged once more,
// which does no harm.
#include <algorithm>
#include <cassert>
#include <utility>

#include "quorate/object/string_object.h"
#include "quorate/storage/compression/dictionaries.h"
#include "quorate/storage/store/shard_store.h"
#include "quorate/storage/value/stored_object.h"

#include "storage/store/range_merge.h"
#include "storage/store/removal_memory.h"
#include "storage/store/shard_store_spot.h"

namespace quorate::storage {
namespace {

using object::ChangeKind;

bool is_bare_tombstone(const EntryState& state) {
  return storage::is_bare_tombstone(state.form, state.payload);
}

// Of one actor, without expiry: as object.h has contributions.
bool is_contribution(const EntryState& state) {
  return state.form == Form::counter && state.expiry_ms == 0;
}

template <class Vector, class Predicate>
void erase_where(Vector& items, Predicate predicate) {
  items.erase(std::remove_if(items.begin(), items.end(), predicate), items.end());
}

bool has_id(const object::Element& element) { return !element.id.empty(); }

bool is_only(const object::CausalContext& dots, object::Dot dot) {
  return dots.runs().size() == 1 && dots.runs().front().first == dots.runs().front().last &&
         dots.covers(dot);
}

bool shows_unseen(const object::Object& object, const object::CausalContext& seen) {
  return !object::uncovered_part(object, seen).elements.empty();
}

// What the slot's clock covers of the dots that `object` names. While a slot is fetched its clock
// has a gap for each key that is still missing, so a copy of all of it for each change would take
// longer than the changes take to arrive.
object::CausalContext covered_dots(const SlotClocks& clocks, uint16_t slot,
                                   const object::Object& object) {
  std::vector<object::Dot> dots;
  for (const object::Element& element : object.elements) {
    for (const object::Version& version : element.versions) {
      if (clocks.covers(slot, version.dot)) dots.push_back(version.dot);
    }
  }
  std::ranges::sort(dots);  // or each would move all behind it
  object::CausalContext of_versions, of_context;
  for (const object::Dot dot : dots) of_versions.add(dot);
  for (const object::CausalContext::Run& run : object.seen.runs()) {
    if (clocks.covers(slot, object::CausalContext::of({run}))) of_context.add_run(run);
  }
  of_versions.join(of_context);
  return of_versions;
}

}  // namespace

void ShardStore::set_observer(ChangeObserver* observer) {
  observer_ = observer;
  replicated_ = observer_ != nullptr || keeps_tombstones_;
}

void ShardStore::set_keeps_tombstones(bool on) {
  keeps_tombstones_ = on;
  replicated_ = observer_ != nullptr || keeps_tombstones_;
}

void ShardStore::forget_removals(uint16_t slot, const object::CausalContext& had_by_all,
                                 Forgotten done) {
  removals_->let_go(slot, had_by_all, std::move(done));
}

bool ShardStore::keeps(uint16_t slot, const Entry& tombstone) const {
  return keeps_tombstones_ && removals_->must_stay(slot, tombstone.state());
}

// The slot clock as objects of (slot, db) know it: what a flush covered was seen by every key
// there.
object::SlotClock ShardStore::clock_for(uint16_t slot, uint16_t db) const {
  object::CausalContext clock = clocks_.clock(slot);
  if (flushed_ahead(slot, db)) clock.join(flushed_.at({slot, db}).context);
  return object::SlotClock(std::move(clock));
}

// What a key saw was seen by each of its elements.
bool ShardStore::has_seen(const object::Key& key, const Collection* elements,
                          object::Dot dot) const {
  return clocks_.covers(key.slot, dot) || flushes_cover(key.slot, key.db, dot) ||
         (elements != nullptr && elements->has_seen(dot));
}

// A change of an element has superseded these dots. Those that the clock does not cover are kept
// with the key, because their changes may still arrive. Returns the key's entry.
Entry* ShardStore::remember_superseded(const Spot& at, Entry* entry,
                                       const object::CausalContext& dots) {
  if (prepared_ != nullptr || clocks_.covers(at.key.slot, dots)) return entry;
  const object::RangeState state{
      object::RangeState::Mode::remember, object::ElementRange::none(), {dots, {}}};
  merge_range(at.key, state, entry->dot(), entry->hlc());
  return find(at.key);
}

// ---- own changes

object::Change ShardStore::described(const Spot& at, const EntryState& state) const {
  object::Change change;
  change.slot = at.key.slot;
  change.db = at.key.db;
  change.key = at.key.name;
  change.element = at.element;
  change.dot = state.dot;
  change.hlc = state.hlc;
  switch (state.form) {
    case Form::raw:
      change.kind = ChangeKind::raw;
      change.expiry_ms = state.expiry_ms;
      change.payload = state.payload;
      break;
    case Form::counter:
      change.kind = ChangeKind::counter;
      change.total = total_of(state).total;
      change.since = total_of(state).since;
      break;
    case Form::tombstone:
      change.kind = ChangeKind::remove;
      break;
    case Form::encoded:
    case Form::collection:
      assert(false);
  }
  return change;
}

// The new state is simple and supersedes what a simple one shows.
Entry* ShardStore::change_simply(Spot& at, const EntryState& state) {
  const bool supersedes = at.before && at.before->form != Form::tombstone;
  const object::Dot superseded = supersedes ? at.before->dot : object::Dot{};
  log(RecordType::put, before_of(at.key, at.entry), at.key, state, {}, at.element);
  if (observer_ != nullptr) {
    object::Change change = described(at, state);
    if (superseded.n != 0) change.superseded = {&superseded, 1};
    observer_->changed(change);
  }
  Entry* const entry = store(at, state);
  const bool was_transferred =
      replicated_ && supersedes && !at.element.empty() && !clocks_.covers(at.key.slot, superseded);
  return was_transferred ? remember_superseded(at, entry, {superseded}) : entry;
}

// What it has become by changes with these dots. A simple state names one dot: if that is not the
// change's (a sibling was removed, another is left), replay must be told.
void ShardStore::log_state(const Spot& at, const EntryState& state,
                           const object::CausalContext& dots) {
  const Before before = before_of(at.key, at.entry);
  if (is_only(dots, state.dot)) {
    return log(RecordType::put, before, at.key, state, {}, at.element);
  }
  std::string encoded;
  dots.encode(encoded);
  log(RecordType::merged, before, at.key, state, encoded, at.element);
}

// `write(object, dot, hlc)` gives the delta of what it becomes.
template <class Write>
Entry* ShardStore::change_object(Spot& at, Write&& write) {
  const object::Object object = object_of(at.before);
  const object::Hlc hlc = hlc_.next_after(at.entry != nullptr ? at.entry->hlc() : 0, now_ms());
  return commit_delta(at, object, write(object, clocks_.next(at.key.slot), hlc), hlc);
}

// What the spot comes to hold.
EntryState ShardStore::state_at(const Spot& at, const object::Object& object, object::Dot dot,
                                object::Hlc hlc, std::string& scratch) {
  if (!at.element.empty()) return element_state_of(object, actors_, dot, hlc, scratch);
  const EntryState state = entry_state_of(object, collections_, dot, hlc, scratch);
  note_context(at.key, state);
  return state;
}

Entry* ShardStore::commit_delta(Spot& at, const object::Object& object, const object::Delta& delta,
                                object::Hlc hlc) {
  // Before the clock has the dot: as the object knows it.
  object::SlotClock clock = clock_for(at.key.slot, at.key.db);
  object::Object after = object::apply(&object, delta, clock);
  if (!at.element.empty()) after.seen = {};
  const object::Dot dot = clocks_.issue(at.key.slot);
  assert(is_only(delta.dots, dot));
  std::string payload;
  const EntryState state = state_at(at, after, dot, hlc, payload);
  log_state(at, state, delta.dots);
  if (observer_ != nullptr) {
    object::Change change = change_of(delta, dot, hlc, change_payload_, superseded_);
    change.slot = at.key.slot;
    change.db = at.key.db;
    change.key = at.key.name;
    change.element = at.element;
    observer_->changed(change);
  }
  Entry* const entry = store(at, state);
  return at.element.empty() ? entry : remember_superseded(at, entry, delta.change.seen);
}

// What the key or element shows becomes `value`, or nothing if that is a tombstone.
Entry* ShardStore::write(Spot at, const Value& value) {
  const bool simple = !at.before || at.before->form == Form::raw || is_bare_tombstone(*at.before);
  if (simple || !replicated_) return change_simply(at, next_state(at.key, at.entry, value));
  if (at.before->form == Form::collection) return replace_collection(at, value);
  return change_object(at, [&](const auto& object, object::Dot dot, object::Hlc hlc) {
    if (value.form == Form::tombstone) return object::erase(object, dot, hlc);
    return object::write_string(object, dot, hlc, object::Blob::make(value.payload),
                                value.expiry_ms);
  });
}

// Supersedes all that the slot's clock says, instead of each element. Totals of counters are
// forgotten, as by a flush (counter.h).
Entry* ShardStore::replace_collection(Spot& at, const Value& value) {
  const object::Hlc hlc = hlc_.next_after(at.entry->hlc(), now_ms());
  const object::Dot dot = clocks_.next(at.key.slot);
  tell_of_drop(at.key);
  object::Object left;
  if (at.before->collection != nullptr) left.seen = at.before->collection->seen();
  object::Delta delta;
  delta.remove(dot);
  if (value.form != Form::tombstone) {
    delta.write("", {.dot = dot,
                     .hlc = hlc,
                     .expiry_ms = value.expiry_ms,
                     .payload = object::Blob::make(value.payload)});
  }
  delta.change.seen.join(clock_for(at.key.slot, at.key.db).have());
  delta.change.seen.join(left.seen);
  return commit_delta(at, left, delta, hlc);
}

Entry* ShardStore::set_expiry_replicated(const object::Key& key, Entry* entry, uint64_t expiry_ms) {
  Spot at = spot(key, entry, {});
  if (entry->form() == Form::raw) {
    const Value value{Form::raw, expiry_ms, read(key, *entry).payload};
    return change_simply(at, next_state(key, entry, value));
  }
  const object::Object object = object_of(entry);
  const object::Hlc hlc = hlc_.next_after(entry->hlc(), now_ms());
  const auto delta = object::set_expiry(object, actors_, clocks_.next(key.slot), hlc, expiry_ms);
  // A sum beyond 64 bits, which nobody can read, keeps its expiry.
  return delta ? commit_delta(at, object, *delta, hlc) : entry;
}

std::expected<int64_t, object::CounterError> ShardStore::increment(const object::Key& key,
                                                                   Entry* before, int64_t amount,
                                                                   std::string_view id) {
  assert(replicated_);
  Spot at = spot(key, before, id);
  const auto cleared = id.empty() ? std::nullopt : clear_for(at);
  if (cleared) return increment(key, *cleared, amount, id);
  const bool ours =
      at.before && is_contribution(*at.before) && at.before->dot.actor == shape_.actor;
  if (!at.before || is_bare_tombstone(*at.before) || ours) {
    SmallTotal own = ours ? total_of(*at.before) : SmallTotal{};
    if (__builtin_add_overflow(own.total, amount, &own.total)) {
      return std::unexpected(object::CounterError::overflow);
    }
    EntryState state = next_state(key, before, {Form::counter, 0, {}});
    if (!ours) own.since = state.dot.n;
    state.payload = own.bytes();
    change_simply(at, state);
    return own.total;
  }
  const object::Object object = object_of(at.before);
  const object::Hlc hlc = hlc_.next_after(before->hlc(), now_ms());
  const auto done = object::increment(object, actors_, clocks_.next(key.slot), hlc, amount);
  if (!done) return std::unexpected(done.error());
  commit_delta(at, object, done->delta, hlc);
  return done->value;
}

// ---- changes on top of what a client has seen; what covers all of it is a plain one

Entry* ShardStore::put_beside(const object::Key& key, Entry* before, const Value& value,
                              const object::CausalContext& seen) {
  const bool beside = before != nullptr && shows_unseen(object_of(before), seen);
  if (!beside) return put(key, before, value);
  Spot at = spot(key, before, {});
  return change_object(at, [&](const auto& object, object::Dot dot, object::Hlc hlc) {
    return object::write_string(object::covered_part(object, seen), dot, hlc,
                                object::Blob::make(value.payload), value.expiry_ms);
  });
}

Entry* ShardStore::remove_seen(const object::Key& key, Entry* before,
                               const object::CausalContext& seen) {
  if (!is_visible(before)) return before;
  const object::Object object = object_of(before);
  if (object::covered_part(object, seen).elements.empty()) return before;
  if (!shows_unseen(object, seen)) {
    remove(key, before);
    return find(key);
  }
  Spot at = spot(key, before, {});
  return change_object(at, [&](const auto& whole, object::Dot dot, object::Hlc hlc) {
    return object::erase(object::covered_part(whole, seen), dot, hlc);
  });
}

// ---- changes of others

// Whether a change came after the last one of a state, as all replicas see it. Removals that did
// not know of each other leave the tombstone of the later one everywhere.
bool ShardStore::is_later(object::Dot dot, object::Hlc hlc, const EntryState& than) const {
  if (hlc != than.hlc) return hlc > than.hlc;
  return actors_.compare(dot, than.dot) > 0;
}

// Whether the change, which is not covered, leaves a simple state with just what it says.
bool ShardStore::replaces(const object::Change& change, const Spot& at) const {
  if (change.kind > ChangeKind::remove) return false;
  if (flushed_ahead(change.slot, change.db)) return false;
  if (change.kind == ChangeKind::counter &&
      (change.total < INT64_MIN || change.total > INT64_MAX)) {
    return false;
  }
  for (const object::Dot dot : change.superseded) {
    if (!clocks_.covers(change.slot, dot)) return false;
  }
  if (!at.element.empty() && at.elements()->has_seen(change.dot)) return false;
  if (!at.before) return true;
  if (is_bare_tombstone(*at.before)) {
    return change.kind != ChangeKind::remove || is_later(change.dot, change.hlc, *at.before);
  }
  if (at.before->form != Form::raw && !is_contribution(*at.before)) return false;
  return std::ranges::find(change.superseded, at.before->dot) != change.superseded.end();
}

void ShardStore::tell_of_drop(const object::Key& key) const {
  for (MergeListener* const listener : merge_listeners_) listener->will_drop(key);
}

runtime::Status ShardStore::apply(const object::Change& change, bool all_loaded) {
  for (MergeListener* const listener : merge_listeners_) listener->will_apply(change);
  if (change.kind <= ChangeKind::remove && clocks_.covers(change.slot, change.dot)) return {};
  try {
    return object::is_flush(change.kind) ? apply_flush(change, all_loaded) : apply_to_key(change);
  } catch (const UnreadableSegment& error) {
    return runtime::fail(error.what());
  }
}

runtime::Status ShardStore::apply_to_key(const object::Change& change) {
  const object::Key key{change.key, object::key_hash(change.key, shape_.hash_seed), change.slot,
                        change.db};
  if (change.kind == ChangeKind::range) [[unlikely]] {
    const auto state = object::RangeState::decode(change.payload);
    if (!state) return std::unexpected(state.error());
    (void)hlc_.observe(change.hlc, now_ms());
    if (state->mode == object::RangeState::Mode::announce) return {};
    merge_range(key, *state, change.dot, change.hlc, change.payload);
    return {};
  }
  Spot at = spot(key, find(key), change.element);
  if (!replaces(change, at)) return apply_merging(std::move(at), change);
  (void)hlc_.observe(change.hlc, now_ms());
  EntryState state{Form::raw, change.dot, change.hlc, change.expiry_ms, change.payload};
  if (change.kind == ChangeKind::counter) {
    scratch_ = SmallTotal{static_cast<int64_t>(change.total), change.since}.bytes();
    state.form = Form::counter;
    state.payload = scratch_;
  } else if (change.kind == ChangeKind::remove) {
    state.form = Form::tombstone;
    state.payload = {};
  }
  clocks_.add(change.slot, change.dot);
  log(RecordType::put, before_of(key, at.entry), key, state, {}, change.element);
  store(at, state);
  return {};
}

// What a key becomes by a change with new dots. This is object::apply(), except that a flush may
// cover a change that still supersedes something.
object::Object ShardStore::with_change(const Spot& at, const object::Delta& delta) const {
  const uint16_t slot = at.key.slot;
  const bool whole_clock = !clocks_.is_scattered(slot) || flushed_ahead(slot, at.key.db);
  object::SlotClock clock = whole_clock
                                ? clock_for(slot, at.key.db)
                                : object::SlotClock(covered_dots(clocks_, slot, delta.change));
  object::Object record;
  const Collection* const replaced = at.before ? at.before->collection : nullptr;
  if (replaced != nullptr && whole_clock && delta.change.seen.covers(seen_by(at.key))) {
    tell_of_drop(at.key);
    record.seen = replaced->seen();  // and none of the elements, however many there are
  } else {
    record = object_of(at.before);
  }
  object::Object after = object::merge(object::filled_in(std::move(record), clock), delta.change);
  clock.join(delta.dots);
  return object::at_rest(std::move(after), clock);
}

// What the record of a key becomes by a whole object. What is absent, though the clock has dots of
// it, is a tombstone that nobody needs any more: the object must not bring those back. `full.dots`
// may be left out if the clock has them.
object::Object ShardStore::with_state(const object::Key& key, object::Object record,
                                      const object::Delta& full) const {
  if (!clocks_.is_scattered(key.slot) || flushed_ahead(key.slot, key.db)) {
    object::SlotClock clock = clock_for(key.slot, key.db);
    object::Object after = object::apply_state(&record, full.change, clock);
    clock.join(full.dots);
    return object::at_rest(std::move(after), clock);
  }
  // Other dots of the clock make no difference, except that what the key saw stays with it.
  record.seen.join(covered_dots(clocks_, key.slot, full.change));
  return object::merge(record, full.change);
}

runtime::Status ShardStore::apply_merging(Spot at, const object::Change& change) {
  auto delta = object::delta_of(change);
  if (!delta) return std::unexpected(delta.error());
  if (!at.element.empty() && std::ranges::any_of(delta->change.elements, has_id)) {
    return runtime::fail("a change of one element names others");
  }
  (void)hlc_.observe(change.hlc, now_ms());
  if (clocks_.covers(at.key.slot, delta->dots)) {
    if (object::is_state(change.kind)) {
      const bool whole = change.kind == ChangeKind::whole;
      if (whole && has_lost_some(at.key, at.entry, delta->change)) return unite(at, *delta, change);
      // A replica that is behind has nothing to add or to remove, and must not cost a scan.
      if (merges_in_place(at.entry) && clocks_.covers(at.key.slot, delta->change.seen)) return {};
      join(at.key, at.entry, delta->change, change.dot, change.hlc);
    }
    return {};
  }
  if (!at.element.empty()) {
    apply_to_element(at, *delta, change);
    return {};
  }
  const bool is_state = object::is_state(change.kind);
  const bool takes_all = !is_state && !clocks_.is_scattered(at.key.slot) &&
                         merges_in_place(at.entry) && delta->change.seen.covers(seen_by(at.key));
  if (merges_in_place(at.entry) && !takes_all) {
    join(at.key, at.entry, delta->change, change.dot, change.hlc);
    log_clock(at.key.slot, delta->dots);
    clocks_.join(at.key.slot, delta->dots);
    return {};
  }
  const object::Object after =
      is_state ? with_state(at.key, object_of(at.before), *delta) : with_change(at, *delta);
  const bool later = at.entry == nullptr || is_later(change.dot, change.hlc, at.entry->state());
  const EntryState state = state_at(at, after, later ? change.dot : at.entry->dot(),
                                    later ? change.hlc : at.entry->hlc(), scratch_);
  clocks_.join(at.key.slot, delta->dots);
  log_state(at, state, delta->dots);
  store(at, state);
  return {};
}

// The clock is asked only about the dots of the change, because it may have many gaps.
void ShardStore::apply_to_element(Spot& at, const object::Delta& delta,
                                  const object::Change& change) {
  object::Object record = object_of(at.before);
  for (const object::Element& element : delta.change.elements) {
    for (const object::Version& version : element.versions) {
      if (has_seen(at.key, at.elements(), version.dot)) record.seen.add(version.dot);
    }
  }
  object::Object after = object::merge(record, delta.change);
  after.seen = {};
  const bool later = at.entry == nullptr || is_later(change.dot, change.hlc, at.entry->state());
  const EntryState state = state_at(at, after, later ? change.dot : at.entry->dot(),
                                    later ? change.hlc : at.entry->hlc(), scratch_);
  clocks_.join(at.key.slot, delta.dots);
  log_state(at, state, delta.dots);
  remember_superseded(at, store(at, state), delta.change.seen);
}

// A large collection is never turned into an object, except in a trial, which must be undone.
bool ShardStore::merges_in_place(const Entry* entry) const {
  const Collection* const elements = entry == nullptr ? nullptr : entry->collection();
  return elements != nullptr && is_large(*elements) && prepared_ == nullptr;
}

// `encoded`: the state, if the caller has its bytes. What mends a loss is not journaled.
void ShardStore::merge_range(const object::Key& key, const object::RangeState& state,
                             object::Dot dot, object::Hlc hlc, std::string_view encoded) {
  RangeMerge merge(*this, key, state, RangeMerge::From::replica);
  if (!merge.run(dot, hlc) || state.mode == object::RangeState::Mode::unite) return;
  clocks_.set_ranges(key.slot, clocks_.ranges(key.slot) + 1);
  std::string payload;
  object::ByteWriter(payload).varint(clocks_.ranges(key.slot));
  merge.encode_accepted(encoded, payload);
  log(RecordType::range, Before::unknown, key, {Form::raw, dot, hlc}, payload);
}

// Whether this replica or the one that `whole` comes from must have lost something of the key: each
// knows of the same changes, none removed the key, and yet they differ.
bool ShardStore::has_lost_some(const object::Key& key, const Entry* entry,
                               const object::Object& whole) const {
  if (clocks_.is_scattered(key.slot)) return false;  // it does not know all
  const object::CausalContext clock = clocks_.clock(key.slot);
  if (whole.seen != clock || whole.is_tombstone()) return false;
  if (entry != nullptr && digest_of(*entry) == storage::digest_of(whole, actors_)) return false;
  const object::Object record = object_of(entry);
  const bool removed = entry != nullptr && record.is_tombstone();
  // What was superseded here and never came may have superseded more.
  const bool knows_all = record.seen.without(clock).empty();
  if (removed || !knows_all) return false;
  return std::ranges::none_of(whole.elements, [&](const object::Element& element) {
    return std::ranges::any_of(element.versions, [&](const object::Version& version) {
      return flushes_cover(key.slot, key.db, version.dot);
    });
  });
}

// Not journaled: after a crash the key is as it was, until replicas are compared again.
runtime::Status ShardStore::unite(Spot& at, const object::Delta& whole,
                                  const object::Change& change) {
  const object::Object both = object::at_rest(object::unite(object_of(at.entry), whole.change),
                                              clock_for(at.key.slot, at.key.db));
  const bool later = at.entry == nullptr || is_later(change.dot, change.hlc, at.entry->state());
  const EntryState state = state_at(at, both, later ? change.dot : at.entry->dot(),
                                    later ? change.hlc : at.entry->hlc(), scratch_);
  tell_of_drop(at.key);  // it may undo what an unfinished transfer has removed
  if (hear_write_) hear_write_(RecordType::joined, at.key, {});
  store(at, state);
  return {};
}

// Merges what brings no new dot; `entry` is what the key has. False if that changes nothing.
bool ShardStore::store_joined(const object::Key& key, Entry* entry, const object::Object& full,
                              object::Dot dot, object::Hlc hlc) {
  const object::Object record = object_of(entry);
  const object::Object after = with_state(key, record, {{}, full});
  const bool later = entry == nullptr || is_later(dot, hlc, entry->state());
  const bool removed = entry != nullptr && entry->form() == Form::tombstone;
  if (after == record && !(later && removed)) return false;
  if (!later) {
    dot = entry->dot();
    hlc = entry->hlc();
  }
  const EntryState state = entry_state_of(after, collections_, dot, hlc, scratch_);
  note_context(key, state);
  store(key, entry, state);
  return true;
}

void ShardStore::join(const object::Key& key, Entry* before, const object::Object& full,
                      object::Dot dot, object::Hlc hlc) {
  if (merges_in_place(before)) {
    return merge_range(key, {object::RangeState::Mode::remember, {}, full}, dot, hlc);
  }
  if (!store_joined(key, before, full, dot, hlc)) return;
  std::string object;
  full.encode(object);
  EntryState logged;
  logged.dot = dot;
  logged.hlc = hlc;
  log(RecordType::joined, Before::unknown, key, logged, object);
}

bool ShardStore::needs_ranges(uint16_t slot, const Entry& entry) const {
  if (!clocks_.covers(slot, entry.dot())) return true;
  const Collection* const elements = entry.collection();
  if (elements != nullptr && is_large(*elements)) return true;
  std::string scratch;
  const EntryState state =
      entry.packed() ? dictionaries_->plain(entry.state(), scratch) : entry.state();
  return shows_uncovered(state, clocks_, slot);
}

std::optional<object::Change> ShardStore::state_of(const object::Key& key, std::string& scratch,
                                                   Ranges ranges) const {
  const Entry* entry = find(key);
  if (entry == nullptr) return std::nullopt;
  if (ranges == Ranges::yes && needs_ranges(key.slot, *entry)) {
    return range_change({entry->key(), key.hash, key.slot, key.db}, entry->dot(), entry->hlc(),
                        object::RangeState(), scratch);
  }
  object::Change change;
  change.slot = key.slot;
  change.db = key.db;
  change.dot = entry->dot();
  change.hlc = entry->hlc();
  change.key = entry->key();
  scratch.clear();
  object::Delta full;
  full.change = object::filled_in(object_of(entry), clock_for(key.slot, key.db));
  std::vector<object::Dot> dots;
  // Of a version from an unfinished transfer it is not known what it has superseded.
  const auto is_unconfirmed = [&](const auto& of) { return !full.change.seen.covers(of.dot); };
  for (object::Element& element : full.change.elements) {
    erase_where(element.versions, is_unconfirmed);
    for (const object::Version& version : element.versions) dots.push_back(version.dot);
  }
  erase_where(full.change.elements, [](auto& of) { return of.versions.empty(); });
  if (is_unconfirmed(change) && dots.empty()) return std::nullopt;
  if (is_unconfirmed(change)) change.dot = dots.front();
  dots.push_back(change.dot);
  std::ranges::sort(dots);  // or each would move all behind it
  for (const object::Dot dot : dots) full.dots.add(dot);
  full.encode(scratch);
  const bool whole = full.change.seen == clocks_.clock(key.slot);
  change.kind = whole ? ChangeKind::whole : ChangeKind::state;
  change.payload = scratch;
  return change;
}

runtime::Status ShardStore::adopt_clock(uint16_t slot, const object::CausalContext& dots) {
  const object::CausalContext clock = clocks_.clock(slot);
  if (clock.covers(dots)) return {};
  if (dots.last(shape_.actor) >= clocks_.next(slot).n) {
    return runtime::fail("another node has changes of slot " + std::to_string(slot) +
                         " that this one made and lost");
  }
  log_clock(slot, dots);
  clocks_.join(slot, dots);
  return {};
}

void ShardStore::log_clock(uint16_t slot, const object::CausalContext& dots) {
  object::Key place;
  place.slot = slot;
  std::string context;
  dots.encode(context);
  log(RecordType::clock, Before::unknown, place, {}, context);
}

}  // namespace quorate::storage
