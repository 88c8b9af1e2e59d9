#include "quorate/coordinator/values/prepared_changes.h"

#include <algorithm>
#include <numeric>
#include <optional>
#include <ranges>
#include <utility>

#include "quorate/runtime/assert.h"
#include "quorate/storage/value/stored_object.h"

namespace quorate::coordinator {
namespace {

storage::OwnedEntry absent_entry(std::string_view name) {
  return storage::OwnedEntry(
      storage::Entry::make(name, storage::EntryState{storage::Form::tombstone}));
}

}  // namespace

uint64_t PreparedChanges::id_of(const object::Change& change) const {
  return object::Key::in_slot(change.slot, change.key, change.db, store_.shape().hash_seed).id();
}

void PreparedChanges::used(const object::Key& key) {
  if (has_flushed(key.db) && !keys_.contains(key.id())) [[unlikely]]
    keys_[key.id()].kept = absent_entry(key.name);
  const auto at = keys_.find(key.id());
  if (at == keys_.end() || std::exchange(at->second.step, steps_) == steps_) return;
  KeyState& of = at->second;
  if (of.kept != nullptr) return lend_kept(key, std::move(of.kept));
  of.applied += of.changes.size();
  resume_work_ += of.changes.size();
  const storage::Entry* const entry = store_.find(key);
  const storage::Collection* const elements = entry == nullptr ? nullptr : entry->collection();
  if (elements != nullptr && of.applied > elements->tree().size()) {
    resume_work_ += elements->tree().size();
    store_.preparer().lend(key, nullptr, {});
  }
  for (const size_t i : of.changes) {
    const auto applied = store_.merger().apply(changes_[i].change);
    QUORATE_ASSERT(applied);
  }
}

void PreparedChanges::lend_kept(const object::Key& key, storage::OwnedEntry entry) {
  SlotState& slot = slots_[key.slot];
  if (std::exchange(slot.step, steps_) == steps_)
    return store_.preparer().lend(key, std::move(entry), {});
  resume_work_ += slot.dots.runs().size();
  store_.preparer().lend(key, std::move(entry), slot.dots);
}

void PreparedChanges::changed(const object::Change& change) {
  constexpr size_t kBytesOfAnyChange = 16;
  KeyState& key = keys_[id_of(change)];
  key.step = steps_;
  if (key.is_spilled) [[unlikely]] {
    if (!std::ranges::contains(spilled_slots_, change.slot)) spilled_slots_.push_back(change.slot);
    return;
  }
  key.changes.push_back(changes_.size());
  key.bytes += kBytesOfAnyChange + change.element.size() + change.payload.size();
  changes_.emplace_back(change);
}

void PreparedChanges::rolled_back(const object::Key& key, storage::OwnedEntry entry) {
  const auto at = keys_.find(key.id());
  // Save the entry for the transaction's next begin() only if the transaction has used the key
  // since the last begin(). Otherwise the entry lacks the transaction's changes.
  if (at == keys_.end() || at->second.step != steps_) return;
  KeyState& of = at->second;
  of.kept = std::move(entry);
  newly_kept_.insert(newly_kept_.end(), of.changes.begin(), of.changes.end());
  of.changes.clear();
}

template <class Visit>
void PreparedChanges::for_each_slot(std::vector<size_t>& indexes, const Visit& visit) const {
  constexpr int kSlotShift = 48;
  for (size_t& i : indexes) i |= size_t{changes_[i].change.slot} << kSlotShift;
  std::ranges::sort(indexes);
  for (size_t begin = 0, end = 0; begin < indexes.size(); begin = end) {
    const size_t slot = indexes[begin] >> kSlotShift;
    for (; end < indexes.size() && indexes[end] >> kSlotShift == slot; ++end) {
      indexes[end] ^= slot << kSlotShift;
    }
    visit(static_cast<uint16_t>(slot), std::span(indexes).subspan(begin, end - begin));
  }
}

void PreparedChanges::end() {
  store_.preparer().end();
  for_each_slot(newly_kept_, [this](uint16_t slot, std::span<const size_t> of_slot) {
    // Collect the dots separately, and join them once. They come in ascending order, so each add()
    // only extends the last run or appends one.
    object::CausalContext dots;
    for (const size_t i : of_slot) dots.add(changes_[i].change.dot);
    slots_[slot].dots.join(dots);
  });
  newly_kept_.clear();
}

// ---- large values

// Once a large value is no longer recorded change by change (`is_spilled`), the slot's version
// vector is rewound after each piece. Such pieces are never replicated, so they would leave gaps.
bool PreparedChanges::prepare_piece(const object::Key& key, const std::function<void()>& command) {
  const storage::SlotClocks::Mark before = store_.clocks().mark(key.slot);
  const size_t recorded = changes_.size();
  begin();
  command();
  end();
  const auto at = keys_.find(key.id());
  if (at == keys_.end()) return false;
  KeyState& of = at->second;
  if (of.is_spilled && changes_.size() == recorded) store_.core().clocks().rewind(key.slot, before);
  // Keep recording the changes in a database that the transaction flushes, because the flush would
  // also remove the hidden key that holds a large (spilled) value until the commit.
  const bool is_large = of.bytes >= store_.settings().large_collection_bytes / 4;
  of.is_spilled = of.is_spilled || (is_large && of.kept != nullptr && !has_flushed(key.db));
  return of.is_spilled;
}

bool PreparedChanges::is_divisible(const object::Key& key) const {
  const auto at = keys_.find(key.id());
  if (at == keys_.end() || !at->second.is_spilled) return false;
  const storage::Entry* const entry = at->second.kept.get();
  return storage::is_visible(entry) && !storage::is_composite(storage::type_of(entry->state()));
}

void PreparedChanges::empty_spilled(const object::Key& key) {
  const auto at = keys_.find(key.id());
  if (at == keys_.end() || at->second.kept == nullptr) return;
  store_.core().table().discard(std::exchange(at->second.kept, absent_entry(key.name)));
}

// ---- flushes

void PreparedChanges::flush(uint16_t db) {
  if (!has_flushed(db)) flushed_.push_back(db);
  std::deque<object::OwnedChange> remaining;
  std::vector<size_t> new_indexes;
  for (const object::OwnedChange& of : changes_) {
    new_indexes.push_back(remaining.size());
    if (of.change.db == db) {
      keys_.erase(id_of(of.change));
    } else {
      remaining.emplace_back(of.change);
    }
  }
  for (auto& [id, key] : keys_) {
    for (size_t& index : key.changes) index = new_indexes[index];
  }
  taken_ = taken_ < new_indexes.size() ? new_indexes[taken_] : remaining.size();
  changes_.swap(remaining);
}

// The flush spares the transaction's own changes, because its causal context lacks their dots.
void PreparedChanges::add_flushes(std::span<const uint16_t> slots) {
  storage::StoreCore& core = store_.core();
  std::deque<object::OwnedChange> flushes;
  for (const uint16_t slot : slots) {
    const storage::SlotClocks::Mark before = core.clocks().mark(slot);
    for (const uint16_t db : flushed_) {
      if (!core.table().has_database(db) || core.table().counts(db, slot).live == 0) continue;
      const storage::EntryState state =
          core.next_state({{}, 0, slot, db}, nullptr, storage::kNoValue);
      std::string context;
      store_.contexts().clock_for(slot, db).have().encode(context);
      flushes.emplace_back(object::Change{.kind = object::ChangeKind::flush,
                                          .slot = slot,
                                          .db = db,
                                          .dot = state.dot,
                                          .hlc = state.hlc,
                                          .payload = context});
    }
    core.clocks().roll_back(slot, before);
  }
  for (const object::OwnedChange& of : std::views::reverse(flushes))
    changes_.emplace_front(of.change);
  for (auto& [id, key] : keys_) {
    for (size_t& index : key.changes) index += flushes.size();
  }
  taken_ += flushes.size();
}

// ---- encoding

// Encodes a change so that any node can apply it. A change of a TTL is encoded with the key's
// value, unless an earlier change of the transaction has set that value. The key is locked, so the
// store still has the value.
void PreparedChanges::add_self_contained(const object::Change& change,
                                         object::ChangeWriter& writer) const {
  if (change.kind != object::ChangeKind::expiry) return writer.add(change);
  const auto key =
      object::Key::in_slot(change.slot, change.key, change.db, store_.shape().hash_seed);
  const std::optional<object::BlobRef> value = store_.merger().base_of(key, change);
  object::Change whole = change;
  if (value) {
    whole.kind = object::ChangeKind::raw;
    whole.payload = value->view();
  }
  writer.add(whole);
}

std::vector<SlotChanges> PreparedChanges::encode(std::vector<size_t> indexes) const {
  std::vector<SlotChanges> all;
  object::ChangeWriter writer(actors_);
  for_each_slot(indexes, [&](uint16_t slot, std::span<const size_t> of_slot) {
    for (const size_t i : of_slot) add_self_contained(changes_[i].change, writer);
    constexpr size_t kActorListBytes = 64;
    std::string& batch = all.emplace_back(SlotChanges{slot, {}}).batch;
    batch.reserve(writer.bytes() + kActorListBytes);
    writer.finish(batch);
  });
  return all;
}

std::vector<SlotChanges> PreparedChanges::take_new() {
  std::vector<size_t> fresh(changes_.size() - taken_);
  std::iota(fresh.begin(), fresh.end(), std::exchange(taken_, changes_.size()));
  return encode(std::move(fresh));
}

std::vector<SlotChanges> PreparedChanges::take_new_slots() {
  std::vector<SlotChanges> slots;
  for (const uint16_t slot : std::exchange(spilled_slots_, {})) slots.push_back({slot, {}});
  for (; taken_ < changes_.size(); ++taken_) {
    const uint16_t slot = changes_[taken_].change.slot;
    if (slots.empty() || slots.back().slot != slot) slots.push_back({slot, {}});
  }
  return slots;
}

std::vector<SlotChanges> PreparedChanges::encoded(
    const std::function<bool(uint16_t slot)>& is_selected) const {
  std::vector<size_t> selected;
  for (size_t i = 0; i < changes_.size(); ++i) {
    if (is_selected(changes_[i].change.slot)) selected.push_back(i);
  }
  return encode(std::move(selected));
}

void PreparedChanges::clear() {
  changes_.clear();
  keys_.clear();
  slots_.clear();
  flushed_.clear();
  spilled_slots_.clear();
  taken_ = 0;
}

}  // namespace quorate::coordinator
