#include "quorate/storage/store/writes/merger.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "quorate/runtime/assert.h"
#include "quorate/storage/compression/dictionaries.h"
#include "quorate/storage/store/shard_store.h"
#include "quorate/storage/store/writes/element_trim.h"
#include "quorate/storage/value/stored_object.h"

#include "storage/store/memory/compression_queue.h"
#include "storage/store/writes/expiry_change.h"
#include "storage/store/writes/range_merge.h"

namespace quorate::storage {
namespace {

using object::ChangeKind;

template <class Vector, class Predicate>
void erase_where(Vector& items, Predicate predicate) {
  items.erase(std::remove_if(items.begin(), items.end(), predicate), items.end());
}

bool has_id(const object::Element& element) { return !element.id.empty(); }

bool is_single_dot(const object::CausalContext& dots, object::Dot dot) {
  return dots.runs().size() == 1 && dots.runs().front().first == dots.runs().front().last &&
         dots.covers(dot);
}

// The dots of `object` that the slot clock covers. This avoids a copy of the whole clock: while a
// slot is fetched, its clock has a gap for each missing key, and copying it for each change would
// take longer than the changes take to arrive.
object::CausalContext covered_dots(const SlotClocks& clocks, uint16_t slot,
                                   const object::Object& object) {
  std::vector<object::Dot> dots;
  for (const object::Element& element : object.elements) {
    for (const object::Version& version : element.versions) {
      if (clocks.covers(slot, version.dot)) dots.push_back(version.dot);
      if (version.is_amendment() && clocks.covers(slot, version.original))
        dots.push_back(version.original);
    }
  }
  std::ranges::sort(dots);  // so that each add() appends
  object::CausalContext of_versions, of_context;
  for (const object::Dot dot : dots) of_versions.add(dot);
  for (const object::CausalContext::Run& run : object.seen.runs()) {
    if (clocks.covers_run(slot, run)) of_context.add_run(run);
  }
  of_versions.join(of_context);
  return of_versions;
}

}  // namespace

Merger::Merger(ShardStore& store) : store_(store), core_(store.core()) {}

// ---- merging

runtime::Status Merger::apply(const object::Change& change, bool all_loaded) {
  store_.log().feed().will_apply(change);
  if (object::is_simple(change.kind) && core_.clocks().covers(change.slot, change.dot)) return {};
  try {
    return object::is_flush(change.kind) ? store_.flusher().apply(change, all_loaded)
                                         : apply_to_key(change);
  } catch (const UnreadableSegment& error) {
    return runtime::fail(error.what());
  }
}

// Whether the fast path applies: the change, which the slot clock does not cover, leaves a simple
// state that has exactly its value.
bool Merger::replaces(const object::Change& change, const WriteTarget& at) const {
  if (change.kind > ChangeKind::remove) return false;
  if (store_.contexts().flushed_ahead(change.slot, change.db)) return false;
  if (change.kind == ChangeKind::counter &&
      (change.total < INT64_MIN || change.total > INT64_MAX)) {
    return false;
  }
  for (const object::Dot dot : change.superseded) {
    if (!core_.clocks().covers(change.slot, dot)) return false;
  }
  if (!at.element.empty() && at.elements()->has_seen(change.dot)) return false;
  if (!at.before) return true;
  if (is_bare_tombstone(at.before->form, at.before->payload)) {
    return change.kind != ChangeKind::remove || core_.is_later(change.dot, change.hlc, *at.before);
  }
  if (at.before->form != Form::raw && at.before->form != Form::counter) return false;
  return std::ranges::contains(change.superseded, at.before->dot);
}

runtime::Status Merger::apply_to_key(const object::Change& change) {
  QUORATE_ASSERT(!object::is_flush(change.kind));
  const object::Key key{change.key, object::key_hash(change.key, core_.shape().hash_seed),
                        change.slot, change.db};
  if (change.kind == ChangeKind::range) [[unlikely]] {
    const auto state = object::RangeState::decode(change.payload);
    if (!state) return std::unexpected(state.error());
    (void)core_.hlc().observe(change.hlc, core_.now_ms());
    if (state->mode == object::RangeState::Mode::announce) return {};
    merge_range(key, *state, change.dot, change.hlc, change.payload);
    return {};
  }
  if (change.kind == ChangeKind::trim) [[unlikely]]
    return apply_trim(key, change);
  if (change.kind == ChangeKind::expiry) return apply_expiry(key, change);
  WriteTarget at = core_.target(key, core_.find(key), change.element);
  if (!replaces(change, at)) return apply_merging(std::move(at), change);
  (void)core_.hlc().observe(change.hlc, core_.now_ms());
  EntryState state{Form::raw, change.dot, change.hlc, change.expiry_ms, change.payload};
  if (change.kind == ChangeKind::counter) {
    scratch_ = SmallTotal{static_cast<int64_t>(change.total), change.since}.bytes();
    state.form = Form::counter;
    state.payload = scratch_;
  } else if (change.kind == ChangeKind::remove) {
    state.form = Form::tombstone;
    state.payload = {};
  }
  core_.clocks().add(change.slot, change.dot);
  store_.log().append(RecordType::put, core_.before_of(key, at.entry), key, state, {},
                      change.element);
  core_.store(at, state);
  return {};
}

bool Merger::has_seen(const object::Key& key, const Entry* entry, object::Dot dot) const {
  const Collection* const elements = entry == nullptr ? nullptr : entry->collection();
  return store_.contexts().has_seen(key, elements, dot) ||
         (elements == nullptr && core_.values().object_of(entry).seen.covers(dot));
}

bool Merger::can_apply_expiry(const object::Key& key, const object::Change& change) const {
  Entry* const entry = core_.find(key);
  const ExpiryChange expiry(store_, key, entry);
  const object::Dot base = change.superseded.front();
  return expiry.is_plain(base) || has_seen(key, entry, change.dot) || expiry.value_of(base);
}

std::optional<object::BlobRef> Merger::base_of(const object::Key& key,
                                               const object::Change& change) const {
  return ExpiryChange(store_, key, core_.find(key)).value_of(change.superseded.front());
}

runtime::Status Merger::apply_expiry(const object::Key& key, const object::Change& change) {
  Entry* const entry = core_.find(key);
  ExpiryChange expiry(store_, key, entry);
  const object::Dot base = change.superseded.front();
  object::Change whole = change;
  whole.kind = ChangeKind::raw;
  if (expiry.is_plain(base) && replaces(whole, core_.target(key, entry, {}))) {
    expiry.merge(change);
    return {};
  }
  // A change that is already superseded needs no value, because the merge drops its version.
  const auto value = expiry.value_of(base);
  if (!value && !has_seen(key, entry, change.dot))
    return runtime::fail("the version whose expiry has changed is not here");
  if (value) whole.payload = value->view();
  return apply_merging(core_.target(key, entry, {}), whole);
}

// A change of the whole key would scan a large collection.
runtime::Status Merger::apply_trim(const object::Key& key, const object::Change& change) {
  const ElementTrim::Merged merged = ElementTrim(store_, key).merge(change);
  if (merged == ElementTrim::Merged::yes) return {};
  const std::string_view element = merged == ElementTrim::Merged::no ? "" : change.element;
  return apply_merging(core_.target(key, core_.find(key), element), change);
}

// The object that results from a change with new dots. This is object::apply(), except that a flush
// may cover a change that still supersedes something.
object::Object Merger::with_change(const WriteTarget& at, const object::Delta& delta) const {
  const uint16_t slot = at.key.slot;
  const bool whole_clock =
      !core_.clocks().is_scattered(slot) || store_.contexts().flushed_ahead(slot, at.key.db);
  object::SlotClock clock =
      whole_clock ? store_.contexts().clock_for(slot, at.key.db)
                  : object::SlotClock(covered_dots(core_.clocks(), slot, delta.change));
  object::Object record;
  const Collection* const replaced = at.before ? at.before->collection : nullptr;
  if (replaced != nullptr && whole_clock &&
      delta.change.seen.covers(store_.contexts().seen_by(at.key))) {
    store_.log().feed().will_drop(at.key);
    record.seen = replaced->seen();  // the elements are dropped without decoding them
  } else {
    record = core_.values().object_of(at.before);
  }
  record.seen.join(clock.have());
  object::Object after = object::merge(record, delta.change);
  clock.join(delta.dots);
  return object::at_rest(std::move(after), clock);
}

// The object that results from merging a whole state into the key's `record`. A version that is
// absent although the clock covers its dot was removed and reaped, so the state must not bring it
// back. `full.dots` may be empty if the clock covers them.
object::Object Merger::with_state(const object::Key& key, object::Object record,
                                  const object::Delta& full) const {
  if (!core_.clocks().is_scattered(key.slot) || store_.contexts().flushed_ahead(key.slot, key.db)) {
    object::SlotClock clock = store_.contexts().clock_for(key.slot, key.db);
    object::Object after = object::apply_state(&record, full.change, clock);
    clock.join(full.dots);
    return object::at_rest(std::move(after), clock);
  }
  // The other dots of the clock do not affect the merge, but the key keeps its whole context.
  record.seen.join(covered_dots(core_.clocks(), key.slot, full.change));
  return object::merge(record, full.change);
}

// The state has the dot and timestamp of the change, unless those of the entry are later.
EntryState Merger::merged_state(const WriteTarget& at, const object::Object& object,
                                const object::Change& change) {
  if (at.entry == nullptr || core_.is_later(change.dot, change.hlc, at.entry->state()))
    return state_for(at, object, change.dot, change.hlc, scratch_);
  return state_for(at, object, at.entry->dot(), at.entry->hlc(), scratch_);
}

// The slow path of apply_to_key().
runtime::Status Merger::apply_merging(WriteTarget at, const object::Change& change) {
  auto delta = object::delta_of(change);
  if (!delta) return std::unexpected(delta.error());
  if (!at.element.empty() && std::ranges::any_of(delta->change.elements, has_id)) {
    return runtime::fail("a change of one element contains other elements");
  }
  (void)core_.hlc().observe(change.hlc, core_.now_ms());
  if (core_.clocks().covers(at.key.slot, delta->dots)) {
    if (object::is_state(change.kind)) {
      const bool whole = change.kind == ChangeKind::whole;
      if (whole && has_lost_data(at.key, at.entry, delta->change)) return unite(at, *delta, change);
      // A replica that is behind has nothing to add or to remove, and must not cost a scan.
      if (merges_in_place(at.entry) && core_.clocks().covers(at.key.slot, delta->change.seen))
        return {};
      join(at.key, at.entry, delta->change, change.dot, change.hlc);
    }
    return {};
  }
  if (!at.element.empty()) {
    apply_to_element(at, *delta, change);
    return {};
  }
  const bool is_state = object::is_state(change.kind);
  if (const auto& compression = store_.workers().compression; compression != nullptr && is_state) {
    compression->note_copied(change.payload.size());
  }
  const bool takes_all = !is_state && !core_.clocks().is_scattered(at.key.slot) &&
                         merges_in_place(at.entry) &&
                         delta->change.seen.covers(store_.contexts().seen_by(at.key));
  if (merges_in_place(at.entry) && !takes_all) {
    join(at.key, at.entry, delta->change, change.dot, change.hlc);
    store_.log().append_clock(at.key.slot, delta->dots);
    core_.clocks().join(at.key.slot, delta->dots);
    return {};
  }
  const object::Object after = is_state
                                   ? with_state(at.key, core_.values().object_of(at.before), *delta)
                                   : with_change(at, *delta);
  const EntryState state = merged_state(at, after, change);
  core_.clocks().join(at.key.slot, delta->dots);
  log_state(at, state, delta->dots);
  core_.store(at, state);
  return {};
}

// This queries the clock only for the dots of the change, because it may have many gaps.
void Merger::apply_to_element(WriteTarget& at, const object::Delta& delta,
                              const object::Change& change) {
  QUORATE_ASSERT(!at.element.empty() && at.elements() != nullptr);
  object::Object record = core_.values().object_of(at.before);
  const auto add_if_seen = [&](object::Dot dot) {
    if (store_.contexts().has_seen(at.key, at.elements(), dot)) record.seen.add(dot);
  };
  for (const object::Element& element : delta.change.elements) {
    for (const object::Version& version : element.versions) {
      add_if_seen(version.dot);
      if (version.is_amendment()) add_if_seen(version.original);
    }
  }
  object::Object after = object::merge(record, delta.change);
  after.seen = {};
  const EntryState state = merged_state(at, after, change);
  core_.clocks().join(at.key.slot, delta.dots);
  log_state(at, state, delta.dots);
  remember_superseded(at, core_.store(at, state), delta.change.seen);
}

// A large collection is never converted into an object, unless the merge may be undone.
bool Merger::merges_in_place(const Entry* entry) const {
  const Collection* const elements = entry == nullptr ? nullptr : entry->collection();
  return elements != nullptr && core_.is_large(*elements) && !core_.has_undo_log();
}

// `encoded` is the state's encoding, if the caller has it. The repair of lost data is not
// journaled.
void Merger::merge_range(const object::Key& key, const object::RangeState& state, object::Dot dot,
                         object::Hlc hlc, std::string_view encoded) {
  RangeMerge merge(store_, key, state, RangeMerge::From::replica);
  if (!merge.run(dot, hlc) || state.mode == object::RangeState::Mode::unite) return;
  core_.clocks().set_ranges(key.slot, core_.clocks().ranges(key.slot) + 1);
  std::string payload;
  object::ByteWriter(payload).varint(core_.clocks().ranges(key.slot));
  merge.encode_accepted(encoded, payload);
  store_.log().append(RecordType::range, Before::unknown, key, {Form::raw, dot, hlc}, payload);
}

// Whether this replica or the sender of `whole` must have lost data of the key: both know the same
// changes, neither has removed the key, and yet their values differ.
bool Merger::has_lost_data(const object::Key& key, const Entry* entry,
                           const object::Object& whole) const {
  if (core_.clocks().is_scattered(key.slot)) return false;  // changes are still missing
  const object::CausalContext clock = core_.clocks().clock(key.slot);
  if (whole.seen != clock || whole.is_tombstone()) return false;
  if (entry != nullptr &&
      core_.values().digest_of(*entry) == storage::digest_of(whole, core_.actors()))
    return false;
  const object::Object record = core_.values().object_of(entry);
  const bool removed = entry != nullptr && record.is_tombstone();
  // A superseded change that never arrived here may itself have superseded other versions.
  const bool knows_all = record.seen.without(clock).empty();
  if (removed || !knows_all) return false;
  return std::ranges::none_of(whole.elements, [&](const object::Element& element) {
    return std::ranges::any_of(element.versions, [&](const object::Version& version) {
      return store_.contexts().flushes_cover(key.slot, key.db, version.dot);
    });
  });
}

// This is not journaled. After a crash the key is as it was until anti-entropy compares it again.
runtime::Status Merger::unite(WriteTarget& at, const object::Delta& whole,
                              const object::Change& change) {
  const object::Object both =
      object::at_rest(object::unite(core_.values().object_of(at.entry), whole.change),
                      store_.contexts().clock_for(at.key.slot, at.key.db));
  const EntryState state = merged_state(at, both, change);
  store_.log().feed().will_drop(at.key);  // it may undo what an unfinished transfer has removed
  store_.log().feed().will_write(RecordType::joined, at.key, {});
  core_.store(at, state);
  return {};
}

void Merger::join(const object::Key& key, Entry* before, const object::Object& full,
                  object::Dot dot, object::Hlc hlc) {
  if (merges_in_place(before)) {
    return merge_range(key, {object::RangeState::Mode::remember, {}, full}, dot, hlc);
  }
  if (!store_joined(key, before, full, dot, hlc)) return;
  std::string object;
  full.encode(object);
  store_.log().append(RecordType::joined, Before::unknown, key, {Form::raw, dot, hlc}, object);
}

bool Merger::store_joined(const object::Key& key, Entry* entry, const object::Object& full,
                          object::Dot dot, object::Hlc hlc) {
  const object::Object record = core_.values().object_of(entry);
  const object::Object after = with_state(key, record, {{}, full});
  const bool later = entry == nullptr || core_.is_later(dot, hlc, entry->state());
  const bool removed = entry != nullptr && entry->form() == Form::tombstone;
  if (after == record && !(later && removed)) return false;
  if (!later) {
    dot = entry->dot();
    hlc = entry->hlc();
  }
  const EntryState state = entry_state_of(after, core_.collection_context(), dot, hlc, scratch_);
  store_.contexts().note_context(key, state);
  store_.log().feed().will_write(RecordType::joined, key, {});
  core_.store(key, entry, state);
  return true;
}

Entry* Merger::remember_superseded(const WriteTarget& at, Entry* entry,
                                   const object::CausalContext& dots) {
  QUORATE_ASSERT(!at.element.empty() && entry != nullptr);
  if (core_.is_preparing() || core_.clocks().covers(at.key.slot, dots)) return entry;
  const object::RangeState state{
      object::RangeState::Mode::remember, object::ElementRange::none(), {dots, {}}};
  merge_range(at.key, state, entry->dot(), entry->hlc());
  return core_.find(at.key);
}

EntryState Merger::state_for(const WriteTarget& at, const object::Object& object, object::Dot dot,
                             object::Hlc hlc, std::string& scratch) {
  if (!at.element.empty()) return element_state_of(object, core_.actors(), dot, hlc, scratch);
  const EntryState state = entry_state_of(object, core_.collection_context(), dot, hlc, scratch);
  if (!object.seen.empty()) store_.contexts().note_context(at.key, state);
  return state;
}

// A simple state has one dot. If that is not the change's dot, as when one of two siblings is
// removed, the record must list the change's dots separately.
void Merger::log_state(const WriteTarget& at, const EntryState& state,
                       const object::CausalContext& dots) {
  const Before before = core_.before_of(at.key, at.entry);
  if (is_single_dot(dots, state.dot)) {
    return store_.log().append(RecordType::put, before, at.key, state, {}, at.element);
  }
  std::string encoded;
  dots.encode(encoded);
  store_.log().append(RecordType::merged, before, at.key, state, encoded, at.element);
}

runtime::Status Merger::adopt_clock(uint16_t slot, const object::CausalContext& dots) {
  const object::CausalContext clock = core_.clocks().clock(slot);
  if (clock.covers(dots)) return {};
  if (dots.last(core_.shape().actor) >= core_.clocks().next(slot).n) {
    return runtime::fail("another node has changes of slot " + std::to_string(slot) +
                         " that this one made and lost");
  }
  store_.log().append_clock(slot, dots);
  core_.clocks().join(slot, dots);
  return {};
}

// ---- exporting

bool Merger::needs_ranges(uint16_t slot, const Entry& entry) const {
  if (!core_.clocks().covers(slot, entry.dot())) return true;
  const Collection* const elements = entry.collection();
  if (elements != nullptr && core_.is_large(*elements)) return true;
  std::string scratch;
  const EntryState state =
      entry.packed() ? core_.values().dictionaries()->plain(entry.state(), scratch) : entry.state();
  return shows_uncovered(state, core_.clocks(), slot);
}

std::optional<object::Change> Merger::state_of(const object::Key& key, std::string& scratch,
                                               Ranges ranges) const {
  const Entry* entry = core_.find(key);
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
  full.change = object::filled_in(core_.values().object_of(entry),
                                  store_.contexts().clock_for(key.slot, key.db));
  std::vector<object::Dot> dots;
  // It is not known yet what a version from an unfinished transfer has superseded.
  const auto is_unconfirmed = [&](const auto& of) { return !full.change.seen.covers(of.dot); };
  for (object::Element& element : full.change.elements) {
    erase_where(element.versions, is_unconfirmed);
    for (const object::Version& version : element.versions) dots.push_back(version.dot);
  }
  erase_where(full.change.elements, [](auto& of) { return of.versions.empty(); });
  if (is_unconfirmed(change) && dots.empty()) return std::nullopt;
  if (is_unconfirmed(change)) change.dot = dots.front();
  dots.push_back(change.dot);
  std::ranges::sort(dots);  // so that each add() appends
  for (const object::Dot dot : dots) full.dots.add(dot);
  full.encode(scratch);
  const bool whole = full.change.seen == core_.clocks().clock(key.slot);
  change.kind = whole ? ChangeKind::whole : ChangeKind::state;
  change.payload = scratch;
  return change;
}

}  // namespace quorate::storage
