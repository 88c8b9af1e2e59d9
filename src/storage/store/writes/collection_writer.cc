#include "quorate/storage/store/writes/collection_writer.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "quorate/runtime/assert.h"
#include "quorate/storage/store/shard_store.h"
#include "quorate/storage/value/stored_object.h"

#include "storage/value/segment_directory.h"

namespace quorate::storage {
namespace {

// A collection with more elements than this, or with expired ones that may not be removed yet, is
// scanned for expired elements at most this often.
constexpr size_t kSmallCollection = 1024;
constexpr uint64_t kScanPauseMs = 1000;

}  // namespace

CollectionWriter::CollectionWriter(ShardStore& store) : store_(store), core_(store.core()) {}

// After a restart the slot clock must cover the dots of all elements, not only the record's dot.
void CollectionWriter::log_dots(uint16_t slot, object::Dot first) {
  object::CausalContext dots;
  dots.add_run({first.actor, first.n, core_.clocks().next(slot).n - 1});
  store_.log().append_clock(slot, dots);
}

Entry* CollectionWriter::put_copy(const object::Key& key, Entry* before, const Collection& elements,
                                  uint64_t expiry_ms) {
  QUORATE_ASSERT(!core_.replicated());
  const object::Dot first = core_.clocks().next(key.slot);
  const object::Hlc hlc = core_.hlc_after(before);
  const std::string bytes = elements.encode_renewed([&](EntryState& state) {
    state.dot = core_.clocks().issue(key.slot);
    state.hlc = hlc;
  });
  Entry* const copy = store_.put(key, before, {Form::collection, expiry_ms, bytes});
  log_dots(key.slot, first);
  return copy;
}

Entry* CollectionWriter::put_single(const object::Key& key, Entry* before, std::string_view id,
                                    std::string_view payload) {
  QUORATE_ASSERT(!core_.replicated());
  EntryState state = core_.next_state(key, before, {Form::raw, 0, payload});
  const ElementView element{id, state};
  PackedCollection::encode(Collection::type_of(id), {&element, 1}, encoded_);
  state.form = Form::collection;
  state.payload = encoded_;
  store_.log().append(RecordType::put, core_.before_of(key, before), key, state);
  if (encoded_.size() > PackedCollection::bytes_max(Collection::type_of(id), 1))
    return core_.store(key, before, state);
  core_.count_change(key, before, true, 0);
  return install(key, before, Entry::make(key.name, state));
}

Entry* CollectionWriter::install(const object::Key& key, Entry* before, Entry* entry) {
  core_.exchange(key, before, entry);
  entry->set_referenced(true);
  core_.counters().mark_dirty(core_.counts(key), entry);
  core_.note_stored(key, entry);
  return entry;
}

Entry* CollectionWriter::rename(const object::Key& from, Entry* entry, const object::Key& to,
                                Entry* before) {
  QUORATE_ASSERT(!core_.replicated());
  if (entry->collection() == nullptr || core_.has_undo_log()) return nullptr;
  // Subscribers must see the old key before its elements leave it, and may want to keep them.
  store_.log().feed().will_write(RecordType::remove, from, {});
  if (core_.table().is_kept(entry->collection())) return nullptr;
  const object::Dot first = core_.clocks().next(to.slot);
  const auto last = entry->collection()->renumber(first);
  if (!last) return nullptr;
  core_.clocks().add(to.slot, *last);
  EntryState state = entry->state();
  state.dot = core_.clocks().issue(to.slot);
  state.hlc = core_.hlc().next_after(std::max(entry->hlc(), before != nullptr ? before->hlc() : 0),
                                     core_.now_ms());
  store_.log().append(RecordType::put, core_.before_of(to, before), to, state);
  log_dots(to.slot, first);
  if (entry->dirty()) core_.counters().unmark_dirty(core_.counts(from), entry);
  const size_t bytes = entry->memory_bytes();
  std::unique_ptr<Collection> elements = entry->release_collection();
  core_.table().resized(from, entry->memory_bytes() - bytes);
  elements->set_segments(nullptr);
  store_.remove(from, entry);
  core_.count_change(to, before, true, state.expiry_ms);
  core_.counters().note_element_expiry(core_.counts(to), *elements);
  return install(to, before, Entry::make(to.name, state, std::move(elements)));
}

Entry* CollectionWriter::expire_elements(const object::Key& key, Entry* entry) {
  if (!store_.write_refusal().empty()) return entry;
  const uint64_t now = core_.now_ms();
  uint64_t next = UINT64_MAX;
  std::vector<std::string> due;
  Collection& elements = *entry->collection();
  // A removal would win over an HEXPIRE that another replica or region has accepted in time.
  const RemovalPolicy& removals = store_.removals();
  const bool may_be_prolonged = elements.find(Collection::kRepeatedExpiryId).has_value() &&
                                !removals.may_expire(key.slot, Removal::expired_unless_prolonged);
  const uint64_t horizon_ms =
      may_be_prolonged ? 0 : std::min(now, removals.horizon_ms(key.slot, Form::collection));
  elements.visit([&](const ElementView& element) {
    const uint64_t expiry_ms = element.state.expiry_ms;
    if (expiry_ms != 0 && expiry_ms <= horizon_ms) {
      due.emplace_back(element.id);
      if (!Collection::is_expiry(element.id)) ++core_.statistics().expired_fields;
    } else if (expiry_ms != 0) {
      next = std::min(next, expiry_ms);
    }
    return true;
  });
  if (!due.empty()) store_.log().feed().will_lose(key, Loss::fields);
  const bool pauses = elements.size() > kSmallCollection || next <= now;
  elements.set_expiry_scan_times(next, pauses ? now + kScanPauseMs : 0);
  for (const std::string& id : due) entry = store_.remove_element(key, entry, id);
  return entry;
}

Entry* CollectionWriter::remove_shadows(const object::Key& key, Entry* entry) {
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
      entry = store_.write(core_.target(key, entry, id), kNoValue);
      continue;
    }
    object::CausalContext dots;
    const object::Object string = core_.values().object_of(*entry->collection()->find(id));
    for (const object::Version& version : string.elements.front().versions) dots.add(version.dot);
    entry = store_.objects().remove_seen(key, entry, dots);
  }
  return entry;
}

}  // namespace quorate::storage
