#include "quorate/storage/store/writes/object_writer.h"

#include <algorithm>

#include "quorate/object/string_object.h"
#include "quorate/runtime/assert.h"
#include "quorate/storage/store/shard_store.h"
#include "quorate/storage/value/key_context.h"
#include "quorate/storage/value/stored_object.h"

namespace quorate::storage {
namespace {

bool shows_unseen(const object::Object& object, const object::CausalContext& seen) {
  return !object::uncovered_part(object, seen).elements.empty();
}

// Returns when the string was set or, if it has only increments, the time of the oldest total.
// REQUIRES: it has a value.
object::Hlc hlc_of_value(const object::Object& object, const object::ActorTable& actors) {
  if (const object::Version* const winner = object::winner(object, actors)) return winner->hlc;
  object::Hlc oldest = object.highest_hlc();
  for (const object::Version& version : object.find("")->versions) {
    if (version.kind == object::Kind::counter) oldest = std::min(oldest, version.hlc);
  }
  return oldest;
}

}  // namespace

ObjectWriter::ObjectWriter(ShardStore& store) : store_(store), core_(store.core()) {}

// `make_delta(object, dot, hlc)` returns the delta of the change.
template <class MakeDelta>
Entry* ObjectWriter::change_object(WriteTarget& at, MakeDelta&& make_delta) {
  const object::Object object = core_.values().object_of(at.before);
  const object::Hlc hlc = core_.hlc_after(at.entry);
  return commit_delta(at, object, make_delta(object, core_.clocks().next(at.key.slot), hlc), hlc);
}

Entry* ObjectWriter::commit_delta(WriteTarget& at, const object::Object& object,
                                  const object::Delta& delta, object::Hlc hlc) {
  // The object must see the clock as it is before the new dot is issued.
  object::SlotClock clock = store_.contexts().clock_for(at.key.slot, at.key.db);
  object::Object after = object::apply(&object, delta, clock);
  if (!at.element.empty()) after.seen = {};
  const object::Dot dot = core_.clocks().issue(at.key.slot);
  QUORATE_ASSERT(delta.dots.runs().size() == 1 && delta.dots.runs().front().first == dot.n &&
                 delta.dots.last(dot.actor) == dot.n);
  std::string payload;
  const EntryState state = store_.merger().state_for(at, after, dot, hlc, payload);
  store_.merger().log_state(at, state, delta.dots);
  if (store_.log().feed().wants_changes()) {
    object::Change change = change_of(delta, dot, hlc, change_payload_, superseded_);
    change.slot = at.key.slot;
    change.db = at.key.db;
    change.key = at.key.name;
    change.element = at.element;
    store_.log().feed().changed(change);
  }
  Entry* const entry = core_.store(at, state);
  return at.element.empty() ? entry
                            : store_.merger().remember_superseded(at, entry, delta.change.seen);
}

Entry* ObjectWriter::write(WriteTarget& at, const NewValue& value) {
  QUORATE_ASSERT(at.entry != nullptr && at.before.has_value());
  if (at.before->form == Form::collection) return replace_collection(at, value);
  return change_object(at, [&](const auto& object, object::Dot dot, object::Hlc hlc) {
    if (value.form == Form::tombstone) return object::erase(object, dot, hlc);
    return object::write_string(object, dot, hlc, object::Blob::make(value.payload),
                                value.expiry_ms);
  });
}

// The delta supersedes the whole slot clock instead of listing each element. The totals of counters
// are forgotten, as in a flush (counter.h).
Entry* ObjectWriter::replace_collection(WriteTarget& at, const NewValue& value) {
  const object::Hlc hlc = core_.hlc_after(at.entry);
  const object::Dot dot = core_.clocks().next(at.key.slot);
  store_.log().feed().will_drop(at.key);
  object::Object left;
  left.seen = context_of(*at.before);
  object::Delta delta;
  delta.remove(dot);
  if (value.form != Form::tombstone) {
    delta.write("", {.dot = dot,
                     .hlc = hlc,
                     .expiry_ms = value.expiry_ms,
                     .payload = object::Blob::make(value.payload)});
  }
  delta.change.seen.join(store_.contexts().clock_for(at.key.slot, at.key.db).have());
  delta.change.seen.join(left.seen);
  return commit_delta(at, left, delta, hlc);
}

Entry* ObjectWriter::set_expiry(WriteTarget& at, uint64_t expiry_ms,
                                object::MayConflict may_conflict) {
  const object::Object object = core_.values().object_of(at.before);
  const object::Hlc now = core_.hlc_after(at.entry);
  const object::Hlc hlc = may_conflict == object::MayConflict::yes
                              ? object::hlc_just_after(hlc_of_value(object, core_.actors()))
                              : now;
  const auto delta =
      object::set_expiry(object, core_.actors(), core_.clocks().next(at.key.slot), hlc, expiry_ms);
  // A counter whose sum exceeds 64 bits cannot be read, and keeps its expiry.
  return delta ? commit_delta(at, object, *delta, now) : at.entry;
}

Entry* ObjectWriter::amend(const object::Key& key, Entry* before, std::string_view id,
                           std::optional<std::string_view> payload, uint64_t expiry_ms) {
  WriteTarget at = core_.target(key, before, id);
  QUORATE_ASSERT(core_.replicated() && at.before.has_value());
  const object::Object object = core_.values().object_of(at.before);
  const object::Hlc now = core_.hlc_after(before);
  const object::Hlc hlc =
      payload ? now : object::hlc_just_after(hlc_of_value(object, core_.actors()));
  const object::Dot dot = core_.clocks().next(key.slot);
  return commit_delta(at, object,
                      object::amend(object, core_.actors(), dot, hlc, payload, expiry_ms), now);
}

std::expected<int64_t, object::CounterError> ObjectWriter::increment(
    WriteTarget& at, int64_t amount, object::MayConflict may_conflict) {
  const object::Object object = core_.values().object_of(at.before);
  const object::Hlc hlc = core_.hlc_after(at.entry);
  const auto done = object::increment(object, core_.actors(), core_.clocks().next(at.key.slot), hlc,
                                      amount, may_conflict);
  if (!done) return std::unexpected(done.error());
  commit_delta(at, object, done->delta, hlc);
  return done->value;
}

bool ObjectWriter::increment_to(WriteTarget& at, const object::Decimal& sum) {
  const object::Object object = core_.values().object_of(at.before);
  const object::Hlc hlc = core_.hlc_after(at.entry);
  const auto delta =
      object::increment_to(object, core_.actors(), core_.clocks().next(at.key.slot), hlc, sum);
  if (delta) commit_delta(at, object, *delta, hlc);
  return delta.has_value();
}

// ---- changes based on what a client has seen. If it has seen all versions, they are ordinary
// ones.

Entry* ObjectWriter::put_beside(const object::Key& key, Entry* before, const NewValue& value,
                                const object::CausalContext& seen) {
  const bool beside = before != nullptr && shows_unseen(core_.values().object_of(before), seen);
  if (!beside) return store_.put(key, before, value);
  WriteTarget at = core_.target(key, before, {});
  return change_object(at, [&](const auto& object, object::Dot dot, object::Hlc hlc) {
    return object::write_string(object::covered_part(object, seen), dot, hlc,
                                object::Blob::make(value.payload), value.expiry_ms);
  });
}

Entry* ObjectWriter::add_sibling(const object::Key& key, Entry* before, std::string_view id,
                                 std::string_view payload) {
  WriteTarget at = core_.target(key, before, id);
  return change_object(at, [&](const auto& /*object*/, object::Dot dot, object::Hlc hlc) {
    return object::write_string({}, dot, hlc, object::Blob::make(payload), 0);
  });
}

Entry* ObjectWriter::remove_seen(const object::Key& key, Entry* before,
                                 const object::CausalContext& seen) {
  if (!is_visible(before)) return before;
  const object::Object object = core_.values().object_of(before);
  if (object::covered_part(object, seen).elements.empty()) return before;
  if (!shows_unseen(object, seen)) {
    store_.remove(key, before);
    return core_.find(key);
  }
  WriteTarget at = core_.target(key, before, {});
  return change_object(at, [&](const auto& whole, object::Dot dot, object::Hlc hlc) {
    return object::erase(object::covered_part(whole, seen), dot, hlc);
  });
}

}  // namespace quorate::storage
