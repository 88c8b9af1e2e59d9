#include "quorate/storage/store/store_core.h"

#include <algorithm>
#include <string>
#include <utility>

#include "quorate/runtime/assert.h"
#include "quorate/runtime/log.h"
#include "quorate/runtime/mutants.h"
#include "quorate/storage/compression/dictionaries.h"
#include "quorate/storage/store/removal/key_pools.h"
#include "quorate/storage/value/stored_object.h"

#include "storage/store/memory/compression_queue.h"
#include "storage/store/memory/segment_pager.h"
#include "storage/store/removal/key_usage.h"
#include "storage/store/writes/undo_log.h"

namespace quorate::storage {

StoreCore::StoreCore(runtime::Loop& loop, runtime::Random& random, const object::ActorTable& actors,
                     StoreShape shape, StoreSettings settings)
    : shape_(shape),
      settings_(std::move(settings)),
      loop_(loop),
      random_(random),
      table_(
          shape.shard, shape.shards, shape.databases,
          [seed = shape.hash_seed](std::string_view name) { return object::key_hash(name, seed); }),
      clocks_(shape.shard, shape.shards, shape.actor),
      actors_(actors),
      collections_{actors},
      counters_(shape.databases),
      values_(actors) {}

StoreCore::~StoreCore() = default;

void StoreCore::attach(KeyPools& pools, SegmentPager& pager, CompressionQueue* compression) {
  pools_ = &pools;
  collections_.cold_leaves = &pager;
  compression_ = compression;
  values_.set_compression(compression);
}

KeyUsage& StoreCore::usage(uint16_t db) const { return pools_->of(db).usage(); }

const EvictionSettings& StoreCore::eviction(uint16_t db) const { return pools_->of(db).eviction(); }

bool StoreCore::is_preparing() const {
  return undo_ != nullptr && undo_->kind() == UndoLog::Kind::prepare;
}

// ---- reading

uint64_t StoreCore::count_keys(uint16_t slot) const {
  uint64_t keys = 0;
  for (unsigned number = 0; number < shape_.databases; ++number) {
    const auto db = static_cast<uint16_t>(number);
    if (!table_.has_database(db)) continue;
    const SlotCounts& slot_counts = table_.counts(db, slot);
    keys += slot_counts.resident + slot_counts.cold;
  }
  return keys;
}

bool StoreCore::is_later(object::Dot dot, object::Hlc hlc, const EntryState& than) const {
  if (hlc != than.hlc) return hlc > than.hlc;
  return actors_.compare(dot, than.dot) > 0;
}

Entry* StoreCore::make_entry(std::string_view name, const EntryState& state) const {
  if (state.form != Form::collection) [[likely]]
    return Entry::make(name, state);
  return Entry::make(name, state, unpack(state.payload));
}

std::unique_ptr<Collection> StoreCore::unpack(std::string_view encoded) const {
  auto elements = Collection::decode(encoded, collections_);
  if (elements != nullptr) return elements;
  spdlog::error("A stored collection cannot be read");
  return std::make_unique<Collection>(collections_);
}

// ---- changing

WriteTarget StoreCore::target(const object::Key& key, Entry* entry,
                              std::string_view element) const {
  WriteTarget at{.key = key, .entry = entry, .element = element, .before = {}, .made = {}};
  if (element.empty()) {
    if (entry != nullptr) at.before = entry->state();
    return at;
  }
  if (entry == nullptr || is_bare_tombstone(entry->form(), entry->payload())) {
    at.made = std::make_unique<Collection>(collections_);
  } else if (entry->packed()) {
    std::string scratch;
    at.made = unpack(values_.dictionaries()->plain(entry->state(), scratch).payload);
  } else if (entry->collection() == nullptr) {
    at.made = std::make_unique<Collection>(collections_, values_.object_of(entry->state()));
  }
  at.place = at.elements()->tree().place_of(element);
  if (at.place.found) at.before = at.place.element().state;
  return at;
}

EntryState StoreCore::next_state(const object::Key& key, const Entry* before,
                                 const NewValue& value) {
  return {value.form, clocks_.issue(key.slot), hlc_after(before), value.expiry_ms, value.payload};
}

// When a key comes to share a row with others, its replay must load them, because they are written
// together. Whether a tombstone has a row of its own is known only after reading it.
Before StoreCore::before_of(const object::Key& key, const Entry* before) const {
  if (is_visible(before)) return before->expiry_ms() == 0 ? Before::lasting : Before::expiring;
  if (runtime::mutant(runtime::Mutant::shared_row_unread)) return Before::absent;
  const bool found =
      before == nullptr ? table_.has_hash(key) : keeps_tombstones_ || before->row_tombstone();
  return found ? Before::unknown : Before::absent;
}

// Repair may send only the tombstone of a key that has come and gone.
void StoreCore::note_removed(const object::Key& key, const EntryState& tombstone) {
  if (!replicated_ || is_preparing()) return;
  if (tombstone.dot.actor != shape_.actor) note_existed(key);
  absent_keys_.note_removed(key, tombstone.dot.actor, tombstone.hlc);
}

// A change that arrives late may be older than the WATCH, so this records when it has arrived.
void StoreCore::note_existed(const object::Key& key) {
  if (absent_keys_.end_ticket(key) && replicated_)
    absent_keys_.note_removed(key, shape_.actor, hlc_.next(now_ms()));
}

Entry* StoreCore::store(const object::Key& key, Entry* before, const EntryState& state) {
  count_change(key, before, state.form != Form::tombstone, state.expiry_ms);
  if (state.form == Form::tombstone) note_removed(key, state);
  Entry* entry = before;
  if (before == nullptr || undo_ != nullptr || !table_.assign(key, before, state)) {
    entry = exchange(key, before, make_entry(key.name, state));
    if (const Collection* const elements = entry->collection()) {
      counters_.note_element_expiry(counts(key), *elements);
    }
  }
  entry->set_referenced(true);
  counters_.mark_dirty(counts(key), entry);
  note_stored(key, entry);
  return entry;
}

Entry* StoreCore::store_element(WriteTarget& at, const EntryState& state) {
  const object::Key& key = at.key;
  SlotCounts& slot = counts(key);
  Entry* entry = at.entry;
  const bool in_place = at.made == nullptr;
  Collection& elements = in_place ? *entry->collection() : *at.made;
  const size_t bytes = in_place ? entry->memory_bytes() : 0;
  if (in_place && entry->dirty()) counters_.unmark_dirty(slot, entry);
  if (in_place && undo_ != nullptr) {
    undo_->note_element(key, *entry, at.element, at.before ? &*at.before : nullptr);
  }
  const bool may_add_root = !at.before && at.element.size() == 1;
  bool same_expiry =
      in_place && elements.shadows() == 0 && !may_add_root && !Collection::is_expiry(at.element);
  elements.set(at.place, at.element, state);
  if (elements.has_own_context() && !is_preparing()) [[unlikely]] {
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
  counters_.note_element_expiry(slot, elements);
  if (!visible) {
    note_removed(key, head);
    std::string scratch;
    const EntryState gone = entry_state_of(elements.object(), actors_, head.dot, head.hlc, scratch);
    entry = exchange(key, entry, Entry::make(key.name, gone));
  } else if (!in_place) {
    entry = exchange(key, entry, Entry::make(key.name, head, std::move(at.made)));
    note_stored(key, entry);
  } else {
    // Another node's write is a use of the key, except for the further elements of one command.
    const bool is_later = object::hlc_ms(head.hlc) != object::hlc_ms(entry->hlc());
    if (state.dot.actor != shape_.actor && is_later) entry->set_used(true);
    entry->set_expiry(head.expiry_ms, head.dot, head.hlc);
  }
  entry->set_referenced(true);
  counters_.mark_dirty(slot, entry);
  return entry;
}

// A prepare needs a new entry, which it hands to its observer. A speculation does not keep the old
// one, because a script could then hold a second copy of all values.
Entry* StoreCore::store_expiry(const object::Key& key, Entry* entry, const EntryState& state) {
  count_change(key, entry, true, state.expiry_ms);
  UndoLog* const undo = undo_;
  const bool keeps_original = is_preparing() && !undo->has_replaced(key);
  if (undo != nullptr && !keeps_original) {
    undo->note_expiry(key, *entry);
    undo_ = nullptr;
  }
  if (!keeps_original && entry->has_room_for(state.expiry_ms, state.dot, state.hlc)) {
    entry->set_expiry(state.expiry_ms, state.dot, state.hlc);
  } else {
    entry = restate(key, entry,
                    {Form::raw, state.dot, state.hlc, state.expiry_ms, entry->payload(), nullptr,
                     entry->compressed()});
  }
  undo_ = undo;
  entry->set_referenced(true);
  counters_.mark_dirty(counts(key), entry);
  note_stored(key, entry);
  return entry;
}

void StoreCore::erase_run(const object::Key& key, Entry* entry, size_t first, size_t count) {
  if (count == 0) return;
  Collection& elements = *entry->collection();
  if (undo_ != nullptr) {
    elements.tree().visit_run(first, count, [&](const ElementView& element) {
      undo_->note_element(key, *entry, element.id, &element.state);
    });
  }
  resize(key, entry, [&] { elements.erase_run(first, count); });
}

void StoreCore::drop(const object::Key& key, Entry* before, const EntryState& state) {
  QUORATE_ASSERT(before != nullptr);
  SlotCounts& slot = counts(key);
  counters_.count_expiry(key, slot, before->expiry_ms(), 0);
  counters_.count_visible(key.db, slot, false);
  const bool dirty = before->dirty();
  const bool stored = before->stored();
  if (dirty) counters_.unmark_dirty(slot, before);
  if (!stored && undo_ == nullptr) return table_.erase(key, before);
  // The row outlives the key until a checkpoint has erased it. Until then a tombstone hides it.
  EntryState nothing = state;
  nothing.form = Form::tombstone;
  nothing.payload = {};
  Entry* tombstone = Entry::make(key.name, nothing);
  tombstone->set_stored(stored);
  tombstone->set_row_expires(before->row_expires());
  tombstone->set_row_tombstone(before->row_tombstone());
  replace(key, before, tombstone, dirty);
  if (!stored) return table_.erase(key, tombstone);  // It only freed `before` for the undo log.
  counters_.mark_dirty(slot, tombstone);
}

void StoreCore::replace(const object::Key& key, Entry* before, Entry* after, bool was_dirty) {
  if (undo_ == nullptr) [[likely]]
    return table_.replace(key, before, after);
  undo_->note_replaced(key, table_.exchange(key, before, after), was_dirty);
}

Entry* StoreCore::exchange(const object::Key& key, Entry* before, Entry* after) {
  if (before == nullptr) {
    const bool is_created = after->form() != Form::tombstone && !is_preparing();
    after->set_access(is_created ? usage(key.db).note_created(key)
                                 : initial_access(eviction(key.db), now_ms()));
    table_.insert(key, after);
    if (undo_ != nullptr) undo_->note_new(key);
    return after;
  }
  after->set_access(before->access());
  after->set_reused(before->reused());
  after->set_stored(before->stored());
  after->set_row_expires(before->row_expires());
  after->set_row_tombstone(before->row_tombstone());
  after->set_generation(before->generation());
  after->set_queued(before->queued());
  after->set_used(before->used());
  const bool dirty = before->dirty();
  if (dirty) counters_.unmark_dirty(counts(key), before);
  replace(key, before, after, dirty);
  return after;
}

Entry* StoreCore::restate(const object::Key& key, Entry* entry, const EntryState& state,
                          Lifetime lifetime) {
  Entry* const other = Entry::make(key.name, state, lifetime);
  other->set_referenced(entry->referenced());
  values_.forget_expanded(other);
  const bool dirty = entry->dirty();
  exchange(key, entry, other);
  if (dirty) counters_.mark_dirty(counts(key), other);
  return other;
}

void StoreCore::pack(const object::Key& key, Entry* entry, std::string_view encoded) {
  if (!PackedCollection::holds(encoded)) return;
  EntryState state = entry->state();
  state.collection = nullptr;
  state.payload = encoded;
  entry = restate(key, entry, state);
  if (!entry->queued()) note_stored(key, entry);
}

void StoreCore::count_change(const object::Key& key, Entry* before, bool visible,
                             uint64_t expiry_ms) {
  SlotCounts& slot = counts(key);
  const bool was_visible = is_visible(before);
  counters_.count_expiry(key, slot, was_visible ? before->expiry_ms() : 0, expiry_ms);
  // A key that has expired is absent for clients before it is removed.
  const bool may_be_new = visible && (!was_visible || before->expiry_ms() != 0);
  if (may_be_new && !is_preparing()) note_existed(key);
  if (was_visible == visible) return;
  counters_.count_visible(key.db, slot, visible);
  if (!visible || is_preparing()) return;
  counters_.count_created();
  if (before == nullptr) return;
  // The new key inherits these from the tombstone, which still has the removed key's values.
  before->set_access(usage(key.db).note_created(key));
  before->set_reused(false);
}

void StoreCore::note_reported_uses(const object::Key& key, uint64_t uses) {
  usage(key.db).note_reported(key, uses);
}

void StoreCore::note_stored(const object::Key& key, Entry* entry) {
  if (compression_ != nullptr) compression_->note_stored(key, entry);
}

}  // namespace quorate::storage
