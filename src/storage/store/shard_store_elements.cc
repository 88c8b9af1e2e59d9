// Elements of collections: how they are changed here, and how a changed element is put where it
// belongs.
#include <algorithm>
#include <cassert>
#include <utility>

#include "quorate/storage/compression/dictionaries.h"
#include "quorate/storage/store/shard_store.h"
#include "quorate/storage/value/stored_object.h"

#include "storage/store/prepared_transaction.h"
#include "storage/store/shard_store_spot.h"
#include "storage/value/segment_directory.h"

namespace quorate::storage {
namespace {

constexpr size_t kSmallCollection = 1024;
constexpr uint64_t kLargeAgainMs = 1000;

}  // namespace

ShardStore::Spot ShardStore::spot(const object::Key& key, Entry* entry,
                                  std::string_view element) const {
  Spot at{.key = key, .entry = entry, .element = element, .before = {}, .made = {}};
  if (element.empty()) {
    if (entry != nullptr) at.before = entry->state();
    return at;
  }
  if (entry == nullptr || is_bare_tombstone(entry->form(), entry->payload())) {
    at.made = std::make_unique<Collection>(collections_);
  } else if (entry->packed()) {
    std::string scratch;
    at.made = unpack(dictionaries_->plain(entry->state(), scratch).payload);
  } else if (entry->collection() == nullptr) {
    at.made = std::make_unique<Collection>(collections_, object_of(entry->state()));
  }
  at.place = at.elements()->tree().place_of(element);
  if (at.place.found) at.before = at.place.element().state;
  return at;
}

Entry* ShardStore::put_element(const object::Key& key, Entry* before, std::string_view id,
                               const Value& value) {
  Spot at = spot(key, before, id);
  if (const auto cleared = clear_for(at)) return put_element(key, *cleared, id, value);
  return write(std::move(at), value);
}

// The clock of a later life must cover the dots of all elements, not only that of the record.
void ShardStore::log_dots(uint16_t slot, object::Dot first) {
  object::CausalContext dots;
  dots.add_run({first.actor, first.n, clocks_.next(slot).n - 1});
  log_clock(slot, dots);
}

// One record has all elements.
Entry* ShardStore::put_copy(const object::Key& key, Entry* before, const Collection& elements,
                            uint64_t expiry_ms) {
  assert(!replicated_);
  const object::Dot first = clocks_.next(key.slot);
  const object::Hlc hlc = hlc_.next_after(before != nullptr ? before->hlc() : 0, now_ms());
  const std::string bytes = elements.encode_renewed([&](EntryState& state) {
    state.dot = clocks_.issue(key.slot);
    state.hlc = hlc;
  });
  Entry* const copy = put(key, before, {Form::collection, expiry_ms, bytes});
  log_dots(key.slot, first);
  return copy;
}

Entry* ShardStore::rename(const object::Key& from, Entry* entry, const object::Key& to,
                          Entry* before) {
  assert(!replicated_);
  if (entry->collection() == nullptr) return nullptr;
  const object::Dot first = clocks_.next(to.slot);
  const auto last = entry->collection()->renumber(first);
  if (!last) return nullptr;
  clocks_.add(to.slot, *last);
  EntryState state = entry->state();
  state.dot = clocks_.issue(to.slot);
  state.hlc =
      hlc_.next_after(std::max(entry->hlc(), before != nullptr ? before->hlc() : 0), now_ms());
  log(RecordType::put, before_of(to, before), to, state);
  log_dots(to.slot, first);
  if (entry->dirty()) unmark_dirty(counts(from), entry);
  const size_t bytes = entry->memory_bytes();
  std::unique_ptr<Collection> elements = entry->release_collection();
  table_.resized(from, entry->memory_bytes() - bytes);
  elements->set_segments(nullptr);
  remove(from, entry);
  count_change(to, before, true, state.expiry_ms);
  note_element_expiry(counts(to), *elements);
  Entry* const renamed = exchange(to, before, Entry::make(to.name, state, std::move(elements)));
  renamed->set_referenced(true);
  mark_dirty(counts(to), renamed);
  note_stored(to, renamed);
  return renamed;
}

// Removes what must not count once that element is written; nothing if there is none.
std::optional<Entry*> ShardStore::clear_for(const Spot& at) {
  const bool visible = is_visible(at.entry);
  // It outlived all elements when replicas merged, and must not be that of the next ones.
  const bool outlived =
      !visible && at.element != Collection::kExpiryId && at.made->expiry_ms() != 0;
  if (outlived) return write(spot(at.key, at.entry, Collection::kExpiryId), kNothing);
  if (!visible || at.elements()->shadows() == 0) return std::nullopt;
  return remove_shadows(at.key, at.entry);
}

// What another type, written without knowledge of the one that is seen, has left.
Entry* ShardStore::remove_shadows(const object::Key& key, Entry* entry) {
  std::vector<std::string> ids;
  const Collection& elements = *entry->collection();
  elements.tree().scan(0, [&](uint64_t, const ElementView& element) {
    const ElementType type = Collection::type_of(element.id);
    const bool of_another = type != elements.type() && type != ElementType::expiry;
    if (of_another && element.state.form != Form::tombstone) ids.emplace_back(element.id);
    return true;
  });
  for (const std::string& id : ids) {
    if (!id.empty()) {
      entry = write(spot(key, entry, id), kNothing);
      continue;
    }
    object::CausalContext dots;
    const object::Object string = object_of(*entry->collection()->find(id));
    for (const object::Version& version : string.elements.front().versions) dots.add(version.dot);
    entry = remove_seen(key, entry, dots);
  }
  return entry;
}

Entry* ShardStore::remove_element(const object::Key& key, Entry* before, std::string_view id) {
  Spot at = spot(key, before, id);
  if (!at.before) return before;
  if (at.elements()->size() == 1 && at.elements()->is_shown({id, *at.before})) {
    remove(key, before);
    return find(key);
  }
  return write(std::move(at), kNothing);
}

Entry* ShardStore::expire_elements(const object::Key& key, Entry* entry) {
  if (!write_refusal().empty()) return entry;
  const uint64_t now = now_ms();
  uint64_t next = UINT64_MAX;
  std::vector<std::string> due;
  Collection& elements = *entry->collection();
  elements.visit([&](const ElementView& element) {
    const uint64_t expiry_ms = element.state.expiry_ms;
    if (expiry_ms != 0 && expiry_ms <= now) {
      due.emplace_back(element.id);
    } else if (expiry_ms != 0) {
      next = std::min(next, expiry_ms);
    }
    return true;
  });
  elements.looked(next, elements.size() > kSmallCollection ? now + kLargeAgainMs : 0);
  if (!due.empty() && hear_loss_) hear_loss_(key, Loss::fields);
  for (const std::string& id : due) entry = remove_element(key, entry, id);
  return entry;
}

void ShardStore::note_element_expiry(SlotCounts& slot, const Collection& elements) {
  if (elements.next_expiry_ms() == UINT64_MAX) return;
  elements_expire_ = true;
  note_expiry(slot, elements.next_expiry_ms());
}

Entry* ShardStore::store(Spot& at, const EntryState& state) {
  return at.element.empty() ? store(at.key, at.entry, state) : store_element(at, state);
}

Entry* ShardStore::store_element(Spot& at, const EntryState& state) {
  const object::Key& key = at.key;
  SlotCounts& slot = counts(key);
  Entry* entry = at.entry;
  const bool in_place = at.made == nullptr;
  Collection& elements = in_place ? *entry->collection() : *at.made;
  const size_t bytes = in_place ? entry->memory_bytes() : 0;
  if (in_place && entry->dirty()) unmark_dirty(slot, entry);
  if (in_place && prepared_ != nullptr) {
    prepared_->note_element(key, *entry, at.element, at.before ? &*at.before : nullptr);
  }
  bool same_expiry = in_place && elements.shadows() == 0 && at.element != Collection::kExpiryId;
  elements.set(at.place, at.element, state);
  if (elements.has_own_context() && prepared_ == nullptr) [[unlikely]] {
    elements.forget_seen([&](const auto& run) { return clocks_.covers_run(key.slot, run); });
  }
  same_expiry = same_expiry && elements.shadows() == 0;
  if (in_place) table_.resized(key, entry->memory_bytes() - bytes);

  const bool visible = elements.size() != 0;
  EntryState head;
  head.dot = state.dot;
  head.hlc = std::max(state.hlc, entry != nullptr ? entry->hlc() : 0);
  head.expiry_ms = same_expiry ? entry->expiry_ms() : elements.expiry_ms();
  if (!visible) head.expiry_ms = 0;
  count_change(key, entry, visible, head.expiry_ms);
  note_element_expiry(slot, elements);
  if (!visible) {
    std::string scratch;
    const EntryState gone = entry_state_of(elements.object(), actors_, head.dot, head.hlc, scratch);
    entry = exchange(key, entry, Entry::make(key.name, gone));
  } else if (!in_place) {
    entry = exchange(key, entry, Entry::make(key.name, head, std::move(at.made)));
    note_stored(key, entry);
  } else {
    entry->set_expiry(head.expiry_ms, head.dot, head.hlc);
    if (state.dot.actor != shape_.actor) entry->set_used(true);  // as touch() for a client here
  }
  entry->set_referenced(true);
  mark_dirty(slot, entry);
  return entry;
}

}  // namespace quorate::storage
