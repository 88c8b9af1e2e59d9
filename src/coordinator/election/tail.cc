#include "coordinator/election/tail.h"

#include <algorithm>
#include <array>
#include <utility>

#include "quorate/object/codec.h"
#include "quorate/object/wire.h"
#include "quorate/runtime/assert.h"
#include "quorate/runtime/mutants.h"

namespace quorate::coordinator {
namespace {

constexpr uint8_t kLooseFlag = 1, kFlushFlag = 2, kOutcomeFlag = 4, kDiscardFlag = 8;

object::Key key_of(const object::Change& change) {
  return {object::is_flush(change.kind) ? std::string_view() : change.key, 0, change.slot,
          change.db};
}

struct TailEntry {
  uint8_t flags = 0;
  uint64_t slot = 0, db = 0;
  std::string_view name;

  void fields(this auto& self, auto& io) { io(self.flags, self.slot, self.db, self.name); }
  TailKeys::Name key() const {
    return {static_cast<uint16_t>(db), std::string(name), static_cast<uint16_t>(slot)};
  }
};

std::string tail_entries_if(std::string_view all, const auto& is_kept) {
  std::string kept;
  for (object::ByteReader in(all); in.ok() && in.remaining() != 0;) {
    const std::string_view rest = all.substr(all.size() - in.remaining());
    const auto entry = wire::read<TailEntry>(in);
    if (in.ok() && is_kept(entry)) kept += rest.substr(0, rest.size() - in.remaining());
  }
  return kept;
}

// Returns one tail's `entries` (decoded in `keys`), to be combined with the `other` tail. It omits
// a key that has only loose changes in `keys` but a strict one in `other` (see Durability), because
// the loose entry would keep an election from discarding the strict change.
std::string entries_beside(const TailKeys& other, std::string_view entries, const TailKeys& keys) {
  return tail_entries_if(entries, [&](const TailEntry& entry) {
    const TailKeys::Name name = entry.key();
    return entry.flags != kLooseFlag || keys.strict.contains(name) || !other.strict.contains(name);
  });
}

}  // namespace

bool TailKeys::add(std::string_view encoded, const storage::StoreShape& shape) {
  for (object::ByteReader in(encoded); !in.finished();) {
    const auto [flags, slot_number, db, name] = wire::read<TailEntry>(in);
    if (!in.ok() || slot_number >= object::kSlots || db >= shape.databases) return false;
    const auto slot = static_cast<uint16_t>(slot_number);
    const bool is_flush = (flags & kFlushFlag) != 0, is_loose = (flags & kLooseFlag) != 0;
    if (!shape.owns(slot)) return false;
    if ((flags & kOutcomeFlag) != 0) {
      object::ByteReader commit(name);
      outcomes.insert({slot, storage::CommitId::decode(commit)});
      continue;
    }
    has_discards = has_discards || flags == kDiscardFlag;
    if (flags == kDiscardFlag) continue;
    (is_loose ? loose_slots : slots).add(slot);
    if (!is_flush) {
      (is_loose ? loose : strict).insert({static_cast<uint16_t>(db), std::string(name), slot});
    } else if (!is_loose) {
      flushed.add(slot);
    }
  }
  return true;
}

bool TailKeys::is_strict(const Name& name) const {
  return flushed.contains(name.slot) ? !loose_slots.contains(name.slot)
                                     : strict.contains(name) && !loose.contains(name);
}

// Decodes the tail again if it has changed. Errors are ignored: decoding could fail only for a
// database that is no longer configured, and a node with such data does not start.
const TailKeys& Tail::keys() const {
  if (std::exchange(decoded_version_, state_.tail_version()) == state_.tail_version()) return keys_;
  keys_ = {};
  for (const storage::ElectionState::Turn& turn : state_.tail()) (void)keys_.add(turn.keys, shape_);
  return keys_;
}

std::string Tail::encoded() const {
  std::string all;
  for (const storage::ElectionState::Turn& turn : state_.tail()) all += turn.keys;
  return all;
}

std::string Tail::encoded(const object::SlotSet& slots) const {
  return tail_entries_if(encoded(), [&](const TailEntry& entry) {
    return entry.flags != kDiscardFlag && entry.slot < object::kSlots &&
           slots.contains(static_cast<uint16_t>(entry.slot));
  });
}

std::string_view Tail::encoded(uint64_t turn) const {
  if (empty() || state_.tail().back().number != turn) return {};
  return state_.tail().back().keys;
}

bool Tail::has_strict_change(const object::Key& key) const {
  if (empty() || !keys().slots.contains(key.slot)) return false;
  return key.name.empty() || keys().is_strict(TailKeys::Name::of(key));
}

bool Tail::is_stale(const object::Key& key) const { return !is_live_ && has_strict_change(key); }

void Tail::label(storage::Ballot term, bool torn) {
  storage::HardState hard_state = state_.hard_state();
  hard_state.tail_term = term;
  hard_state.torn = torn;
  state_.save(hard_state);
}

// ---- a live tail

void Tail::follow(const storage::Ballot& term) {
  const storage::HardState& hard_state = state_.hard_state();
  if (hard_state.tail_term != term || hard_state.torn) {
    QUORATE_ASSERT(empty());
    label(term, false);
  }
  is_live_ = true;
  has_copies_ = false;
  shared_with_.clear();
}

void Tail::add(uint64_t turn, const object::Change& change, Durability durability) {
  if (runtime::mutant(runtime::Mutant::tail_not_recorded)) return;
  std::array<char, 1 + 3 * object::PlaceWriter::kVarintBytesMax> bytes{};
  object::PlaceWriter out(bytes.data());
  out.byte((durability == Durability::loose ? kLooseFlag : 0) |
           (object::is_flush(change.kind) ? kFlushFlag : 0));
  out.varint(change.slot);
  out.varint(change.db);
  out.varint(change.key.size());
  const std::string_view head(bytes.data(), out.end());
  std::string& keys = state_.extend_tail(turn);
  // Do not add the same key twice in a row, as a command that changes many of its elements would.
  const size_t key_bytes = head.size() + change.key.size();
  if (std::exchange(last_key_bytes_, key_bytes) == key_bytes && keys.size() >= key_bytes &&
      keys.ends_with(change.key) && keys.compare(keys.size() - key_bytes, head.size(), head) == 0) {
    return;
  }
  keys += head;
  keys += change.key;
}

void Tail::add(uint64_t turn, const storage::RecordId& outcome) {
  if (runtime::mutant(runtime::Mutant::outcome_kept)) return;
  const std::string name = wire::encode(outcome.commit);
  add(turn, std::string_view(wire::encode(TailEntry{kOutcomeFlag, outcome.slot, 0, name})));
}

void Tail::add(uint64_t turn, std::string_view keys) {
  state_.extend_tail(turn) += keys;
  last_key_bytes_ = 0;
}

void Tail::commit(const storage::Ballot& term, uint64_t turn) {
  const storage::HardState& hard_state = state_.hard_state();
  if (hard_state.tail_term != term || hard_state.torn || has_copies_) return;
  state_.retire(turn);
  while (!waiters_.empty() && waiters_.front().turn <= turn) {
    Shareable done = std::move(waiters_.front().done);
    waiters_.pop_front();
    done(true);
  }
}

void Tail::freeze() {
  is_live_ = false;
  shared_with_ = repaired_by_ = {};
  for (Waiter& waiter : std::exchange(waiters_, {})) waiter.done(false);
}

// ---- a frozen tail

// Adds the keys, and raises the tail's term to the installed term. The keys may have committed
// changes of that term, and elections use the tail's term to find a replica that has those changes
// before they overwrite the keys.
void Tail::extend(std::string_view keys) {
  QUORATE_ASSERT(!is_live_);
  const storage::HardState& hard_state = state_.hard_state();
  label(std::max(hard_state.tail_term, hard_state.installed), hard_state.torn);
  repaired_by_.clear();
  has_copies_ = true;
  TailKeys added;
  if (keys.empty() || !added.add(keys, shape_)) return;
  const std::string own = entries_beside(added, encoded(), this->keys());
  const std::string copied = entries_beside(this->keys(), keys, added);
  if (own != encoded()) state_.set_tail(own);
  if (!own.contains(copied)) add(0, std::string_view(copied));
}

void Tail::tear() {
  extend({});
  label(state_.hard_state().tail_term, true);
}

void Tail::note_discard() {
  extend(wire::encode(TailEntry{kDiscardFlag, state_.group().slots.first(), 0, {}}));
}

void Tail::resolve(const storage::Ballot& term, std::string keys) {
  QUORATE_ASSERT(!is_live_);
  repaired_by_.clear();
  if (!empty()) ++resolutions_;
  label(term, false);
  state_.set_tail(std::move(keys));
}

void Tail::remove(const object::SlotSet& slots) {
  QUORATE_ASSERT(!is_live_);
  if (empty()) return;
  object::SlotSet others = object::SlotSet::all();
  others.remove(slots);
  ++resolutions_;
  state_.set_tail(encoded(others));
}

void Tail::remove(const std::set<TailKeys::Name>& names) {
  QUORATE_ASSERT(!is_live_);
  ++resolutions_;
  state_.set_tail(tail_entries_if(encoded(), [&](const TailEntry& entry) {
    return entry.flags != 0 || !names.contains(entry.key());
  }));
}

// ---- changes and requests of other nodes

void Tail::protect(const object::Change& change) {
  if (empty() || !keys().slots.contains(change.slot)) return;
  const bool is_flushed = keys().flushed.contains(change.slot);
  if (is_flushed ? keys().loose_slots.contains(change.slot) : !has_strict_change(key_of(change))) {
    return;
  }
  if (!object::is_flush(change.kind)) return add(0, change, Durability::loose);
  // A flush counts as a loose change (Durability) of each tail key that it deletes. Otherwise
  // discarding the tail would replace the key with a fetched copy, and so undo the flush.
  const std::set<TailKeys::Name> strict = keys().strict;
  for (const auto& [db, name, slot] : strict) {
    if (db == change.db && slot == change.slot) protect({.slot = slot, .db = db, .key = name});
  }
}

bool Tail::refuses_repair(const object::Change& change, const object::NodeId& from) const {
  return is_stale(key_of(change)) && !std::ranges::contains(repaired_by_, from);
}

void Tail::when_shareable(const object::NodeId& to, const object::Key& key, Shareable done) {
  if (!has_strict_change(key) || runtime::mutant(runtime::Mutant::tail_shared)) return done(true);
  if (!is_live_) return done(std::ranges::contains(shared_with_, to));
  when_committed(std::move(done));
}

void Tail::when_committed(Shareable done) {
  if (empty() || !is_live_) return done(empty());
  waiters_.push_back({state_.tail().back().number, std::move(done)});
}

}  // namespace quorate::coordinator
