#include "quorate/coordinator/values/prepared_changes.h"

#include <algorithm>
#include <numeric>
#include <optional>
#include <utility>

#include "quorate/runtime/assert.h"

namespace quorate::coordinator {

void encode_changes(std::span<const SlotChanges> changes, object::ByteWriter& out) {
  out.varint(changes.size());
  for (const SlotChanges& of : changes) {
    out.varint(of.slot);
    out.sized(of.batch);
  }
}

std::vector<SlotChanges> decode_changes(object::ByteReader& in) {
  std::vector<SlotChanges> changes;
  for (uint64_t left = in.count(2); left > 0 && in.ok(); --left) {
    const uint64_t slot = in.varint();
    if (slot >= object::kSlots) in.reject();
    changes.push_back({static_cast<uint16_t>(slot), std::string(in.sized())});
  }
  return changes;
}

void PreparedChanges::used(const object::Key& key) {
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
  const uint64_t seed = store_.shape().hash_seed;
  KeyState& key = keys_[object::Key::in_slot(change.slot, change.key, change.db, seed).id()];
  key.changes.push_back(changes_.size());
  key.step = steps_;
  changes_.emplace_back(change);
}

void PreparedChanges::rolled_back(const object::Key& key, storage::OwnedEntry entry) {
  const auto at = keys_.find(key.id());
  // The entry has none of the changes.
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
    // In this order, each dot extends the last run or starts a new one.
    object::CausalContext dots;
    for (const size_t i : of_slot) dots.add(changes_[i].change.dot);
    slots_[slot].dots.join(dots);
  });
  newly_kept_.clear();
}

// Another node may have to commit an encoded change, so a new expiry gets its value unless its base
// is an earlier change of the transaction. The key is locked, so the store still has any other
// base.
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
  taken_ = 0;
}

}  // namespace quorate::coordinator
