#include "quorate/coordinator/values/key_space.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <string>

#include "quorate/object/string_object.h"
#include "quorate/runtime/assert.h"
#include "quorate/storage/store/writes/element_trim.h"
#include "quorate/storage/value/stored_object.h"

namespace quorate::coordinator {
namespace {

using storage::Form;

// A larger collection is written element by element, not as one journal record.
constexpr size_t kRecordedWholeBytes = 64u << 20;

}  // namespace

KeyRef KeySpace::open(const object::Key& key, Touch touch) {
  KeyRef ref{key, nullptr, false};
  if (store_.preparer().is_tentative()) [[unlikely]]
    store_.preparer().use(key);
  ref.entry = store_.find(key);
  if (ref.entry == nullptr) return ref;
  if (ref.entry->live_at(due_ms())) [[likely]] {
    ref.exists = true;
    if (touch == Touch::yes) store_.touch(key, ref.entry);
    if (ref.entry->form() == Form::collection) {
      refresh(ref, store_.expire_some(key, ref.entry));
      if (ref.exists && ref.entry->collection() != nullptr) ref.exists = live_size(ref) != 0;
    }
    return ref;
  }
  // While the disk is full, an expired key stays hidden in the table, because its removal could not
  // be written to the journal.
  if (store_.write_refusal().empty() && store_.expire_if_due(key, ref.entry)) {
    ref.entry = store_.find(key);
  }
  return ref;
}

std::string_view KeySpace::text(const storage::EntryState& state, std::string& scratch) const {
  switch (state.form) {
    case Form::raw:
      QUORATE_ASSERT(!state.compressed);
      return state.payload;
    case Form::counter:
      scratch = std::to_string(storage::total_of(state).total);
      return scratch;
    case Form::encoded: {
      const object::Object object = storage::object_of(state);
      if (object::count_values(object) > 1) ++siblings_seen_;
      const auto value = object::read_string(object, actors_);
      if (!value || !*value) return {};
      scratch = (*value)->bytes.view();
      return scratch;
    }
    case Form::collection: {
      if (state.collection->type() == storage::ElementType::piece) {
        return join_pieces(*state.collection, 0, UINT64_MAX, scratch);
      }
      const auto string = state.collection->find({});
      return string ? text(*string, scratch) : std::string_view();
    }
    case Form::tombstone:
      break;
  }
  return {};
}

std::string_view KeySpace::text_of(const storage::ElementView& element,
                                   std::string& scratch) const {
  if (element.state.form != Form::encoded || !storage::is_bit_set(element.id)) {
    return text(element.state, scratch);
  }
  scratch.clear();
  const object::Object versions = storage::object_of(element.state);
  for (const object::SiblingValue& sibling : object::read_siblings(versions, actors_)) {
    const std::string_view bits = sibling.bytes.view();
    scratch.resize(std::max(scratch.size(), bits.size()));
    for (size_t i = 0; i < bits.size(); ++i) scratch[i] |= bits[i];
  }
  return scratch;
}

std::vector<std::string> KeySpace::siblings_to_copy(const storage::ElementView& element) const {
  std::vector<std::string> older;
  const bool is_of_stream =
      storage::Collection::type_of(element.id) == storage::ElementType::stream;
  if (element.state.form != Form::encoded || !is_of_stream) return older;
  const object::Object versions = storage::object_of(element.state);
  const auto siblings = object::read_siblings(versions, actors_);
  for (size_t i = siblings.size(); i > 1; --i) older.emplace_back(siblings[i - 1].bytes.view());
  return older;
}

void KeySpace::copy_element(KeyRef& ref, std::string_view id, std::string_view payload,
                            uint64_t expiry_ms, bool is_sibling) {
  if (expiry_ms != 0 && expiry_ms <= due_ms()) return;
  if (!is_sibling || !ref.exists) return note_element(ref, id, payload, expiry_ms);
  refresh(ref, store_.objects().add_sibling(ref.key, ref.entry, id, payload));
}

void KeySpace::add_listener(KeyListener& listener) {
  store_.subscribe(storage::StoreEvent::loss, *this);
  listeners_.push_back(&listener);
}

void KeySpace::remove_listener(KeyListener& listener) {
  std::erase(listeners_, &listener);
  if (listeners_.empty()) store_.unsubscribe(storage::StoreEvent::loss, *this);
}

void KeySpace::will_lose(const object::Key& key, storage::Loss loss) {
  for (KeyListener* const each : listeners_) each->lost(key, loss);
}

void KeySpace::put(KeyRef& ref, std::string_view payload, uint64_t expiry_ms, Form form) {
  complete_expiry(ref);
  ref.entry = store_.put(ref.key, ref.entry, {form, expiry_ms, payload});
  ref.exists = true;
  notify(ref.key);
}

void KeySpace::remove(KeyRef& ref) {
  QUORATE_ASSERT(ref.exists);
  store_.remove(ref.key, ref.entry);
  refresh(ref, store_.find(ref.key));  // perhaps a tombstone
  notify(ref.key);
}

void KeySpace::set_expiry(KeyRef& ref, uint64_t expiry_ms) {
  QUORATE_ASSERT(ref.exists);
  refresh(ref, store_.set_expiry(ref.key, ref.entry, expiry_ms, may_conflict_));
  if (may_conflict() && ref.exists &&
      (ref.type() != storage::ElementType::string || ref.in_pieces())) {
    repeat_expiry(ref);
  }
  notify(ref.key);
}

void KeySpace::copy(const KeyRef& from, KeyRef& to) {
  const uint64_t expiry_ms = from.expiry_ms();
  std::string scratch;
  if (from.type() == storage::ElementType::string && !from.in_pieces()) {
    return put(to, std::string(text(from, scratch)), expiry_ms);
  }
  if (!store_.replicated() && elements(from).full_bytes() <= kRecordedWholeBytes &&
      elements(from).is_simple()) {
    refresh(to, store_.collections().put_copy(to.key, to.entry, elements(from), expiry_ms));
    return notify(to.key);
  }
  visit(from, [&](const storage::ElementView& element) {
    bool is_sibling = false;
    for (const std::string& older : siblings_to_copy(element))
      copy_element(to, element.id, older, 0, std::exchange(is_sibling, true));
    copy_element(to, element.id, text_of(element, scratch), element.state.expiry_ms, is_sibling);
    return true;
  });
  if (to.exists) notify(to.key);
  if (expiry_ms != 0 && to.exists) set_expiry(to, expiry_ms);
}

void KeySpace::rename(KeyRef& from, KeyRef& to) {
  const storage::Collection* const moved = from.entry->collection();
  const bool at_once =
      !store_.replicated() && moved != nullptr && moved->full_bytes() <= kRecordedWholeBytes;
  storage::Entry* const renamed =
      !at_once ? nullptr : store_.collections().rename(from.key, from.entry, to.key, to.entry);
  if (renamed == nullptr) {
    copy(from, to);
    return remove(from);
  }
  refresh(to, renamed);
  refresh(from, store_.find(from.key));
  notify(to.key);
  notify(from.key);
}

object::Object KeySpace::object(const KeyRef& ref) const {
  if (!ref.exists) return {};
  if (ref.in_pieces()) {  // Clients see the pieces as one value.
    std::string scratch;
    return object::write_string({}, ref.entry->dot(), ref.entry->hlc(),
                                object::Blob::make(text(ref, scratch)), ref.expiry_ms())
        .change;
  }
  object::Object object = store_.core().values().object_of(ref.entry->state());
  if (object::count_values(object) > 1) ++siblings_seen_;
  return object;
}

object::CausalContext KeySpace::seen(const KeyRef& ref) const {
  if (ref.entry == nullptr) return {};
  const object::Object object = store_.core().values().object_of(ref.entry->state());
  object::CausalContext seen = object.seen;
  seen.add(ref.entry->dot());
  for (const object::Element& element : object.elements) {
    for (const object::Version& version : element.versions) seen.add(version.dot);
  }
  return seen;
}

// Prepares a write with the client's causal context `seen` on a string that is stored in pieces
// (string_pieces.h). A client that has missed a piece has not seen the current value, so the string
// is then rewritten as one version, which survives the write as a sibling.
void KeySpace::join_unless_seen(KeyRef& ref, const object::CausalContext& seen) {
  if (!ref.exists || !ref.in_pieces() || seen.covers(this->seen(ref))) return;
  std::string whole;
  (void)text(ref, whole);
  put(ref, whole, ref.expiry_ms());
}

void KeySpace::put_beside(KeyRef& ref, std::string_view payload, uint64_t expiry_ms,
                          const object::CausalContext& seen) {
  complete_expiry(ref);
  join_unless_seen(ref, seen);
  ref.entry =
      store_.objects().put_beside(ref.key, ref.entry, {Form::raw, expiry_ms, payload}, seen);
  ref.exists = ref.entry->live_at(due_ms());
  notify(ref.key);
}

void KeySpace::remove_seen(KeyRef& ref, const object::CausalContext& seen) {
  join_unless_seen(ref, seen);
  ref.entry = store_.objects().remove_seen(ref.key, ref.entry, seen);
  ref.exists = ref.entry != nullptr && ref.entry->live_at(due_ms());
  notify(ref.key);
}

KeySpace::Sum KeySpace::increment(KeyRef& ref, int64_t amount, std::string_view element) {
  if (element.empty() && ref.exists && ref.in_pieces()) {
    return std::unexpected(object::CounterError::not_an_integer);
  }
  remove_if_expired(ref);
  if (!element.empty()) remove_element_if_expired(ref, element);
  if (store_.replicated()) {
    // The counter is a CRDT with one total for each actor, which object::increment() maintains.
    const auto after = store_.increment(ref.key, ref.entry, amount, element, may_conflict_);
    if (!after) return after;
    if (element.empty()) {
      refresh(ref, store_.find(ref.key));
    } else {
      element_written(ref, store_.find(ref.key));
    }
    notify(ref.key);
    return after;
  }
  std::optional<storage::EntryState> before;
  if (ref.exists) before = element.empty() ? state(ref) : this->element(ref, element);
  int64_t after = 0;
  if (before) {
    std::string scratch;
    const auto value = object::parse_integer(text(*before, scratch));
    if (!value) return std::unexpected(object::CounterError::not_an_integer);
    after = *value;
  }
  if (__builtin_add_overflow(after, amount, &after)) {
    return std::unexpected(object::CounterError::overflow);
  }
  // Without other replicas there are no concurrent increments, so one total is enough. A value that
  // a client wrote as text remains text.
  const bool counts = !before || before->form == Form::counter;
  const storage::SmallTotal total{after};
  std::array<char, 24> digits{};
  const char* const end = std::to_chars(digits.data(), digits.data() + digits.size(), after).ptr;
  const storage::ShardStore::Value value{
      counts ? Form::counter : Form::raw, before ? before->expiry_ms : 0,
      counts ? total.bytes() : std::string_view(digits.data(), end)};
  refresh(ref, element.empty() ? store_.put(ref.key, ref.entry, value)
                               : store_.put_element(ref.key, ref.entry, element, value));
  notify(ref.key);
  return after;
}

void KeySpace::put_sum(KeyRef& ref, std::string_view sum, uint64_t expiry_ms,
                       std::string_view element) {
  const auto decimal = may_conflict() ? object::Decimal::parse(sum) : std::nullopt;
  if (decimal && !(ref.exists && ref.in_pieces())) {
    remove_if_expired(ref);
    if (!element.empty()) remove_element_if_expired(ref, element);
    const bool counted = store_.increment_to(ref.key, ref.entry, *decimal, element);
    storage::Entry* const entry = store_.find(ref.key);
    if (counted && !element.empty()) {
      element_written(ref, entry);
    } else {
      refresh(ref, entry);
    }
    if (counted) return notify(ref.key);
  }
  if (element.empty()) {
    put(ref, sum, expiry_ms);
  } else {
    put_element(ref, element, sum, expiry_ms);
  }
}

// ---- elements

// Updates `ref` after a write of an element. If the write may conflict, the key's TTL is written
// again (repeat_expiry()). A new collection records that it has no TTL, so that a concurrent write
// cannot bring back the TTL that the key had before it was removed.
void KeySpace::element_written(KeyRef& ref, storage::Entry* entry) {
  const bool is_new = !ref.exists;
  refresh(ref, entry);
  if (!may_conflict() || !ref.exists) [[likely]]
    return;
  if (is_new || (ref.expiry_ms() != 0 && !ref.repeated_expiry)) repeat_expiry(ref);
}

// Writes the key's TTL again, once per command. The elements that the command writes survive a
// concurrent DEL, so their TTL must survive it too.
void KeySpace::repeat_expiry(KeyRef& ref) {
  ref.repeated_expiry = true;
  refresh(ref, store_.put_element(ref.key, ref.entry, storage::Collection::kRepeatedExpiryId,
                                  {Form::raw, ref.expiry_ms(), {}}));
}

void KeySpace::refresh(KeyRef& ref, storage::Entry* entry) const {
  ref.entry = entry;
  ref.exists = entry != nullptr && entry->live_at(due_ms());
  ref.unpacked = nullptr;
}

const storage::Collection& KeySpace::elements(const KeyRef& ref) const {
  if (const storage::Collection* const stored = ref.entry->collection()) return *stored;
  if (ref.unpacked == nullptr) ref.unpacked = store_.core().unpack(state(ref).payload);
  return *ref.unpacked;
}

size_t KeySpace::size(const KeyRef& ref) const {
  return is_packed(ref) ? storage::PackedCollection(state(ref).payload).size()
                        : elements(ref).size();
}

size_t KeySpace::live_size(const KeyRef& ref) const {
  constexpr size_t kScannedMax = 1024;
  const storage::Collection* const stored = ref.entry->collection();
  if (stored == nullptr) return size(ref);
  if (stored->next_expiry_ms() > due_ms() || stored->size() > kScannedMax) return stored->size();
  size_t live = 0;
  stored->visit([&](const storage::ElementView& element) {
    if (element.state.expiry_ms == 0 || element.state.expiry_ms > due_ms()) ++live;
    return true;
  });
  return live;
}

// Removes an expired collection that is still in the table, so that adding an element does not
// revive the others.
void KeySpace::remove_if_expired(KeyRef& ref) {
  complete_expiry(ref);
  if (ref.exists || !storage::is_visible(ref.entry)) return;
  store_.remove(ref.key, ref.entry);
  ref.entry = store_.find(ref.key);
}

void KeySpace::remove_element_if_expired(KeyRef& ref, std::string_view id) {
  const storage::Collection* const elements = ref.exists ? ref.entry->collection() : nullptr;
  if (elements == nullptr || elements->next_expiry_ms() > due_ms()) return;
  const auto state = elements->find(id);
  if (state && !element(ref, id) && state->form != Form::tombstone) remove_element(ref, id);
}

std::optional<storage::EntryState> KeySpace::element(const KeyRef& ref, std::string_view id) const {
  if (!ref.exists || ref.entry->form() != Form::collection) return std::nullopt;
  auto state = is_packed(ref) ? storage::PackedCollection(this->state(ref).payload).find(id)
                              : elements(ref).find(id);
  const bool due = state && state->expiry_ms != 0 && state->expiry_ms <= due_ms();
  if (due || (state && state->form == Form::tombstone)) return std::nullopt;
  return state;
}

void KeySpace::put_element(KeyRef& ref, std::string_view id, std::string_view payload,
                           uint64_t expiry_ms) {
  note_element(ref, id, payload, expiry_ms);
  notify(ref.key);
}

void KeySpace::begin_edits(KeyRef& ref) {
  const storage::Collection* const stored = ref.entry->collection();
  if (stored != nullptr && stored->shadows() != 0) [[unlikely]]
    refresh(ref, store_.collections().remove_shadows(ref.key, ref.entry));
}

void KeySpace::end_edits(KeyRef& ref, storage::Entry* edited) {
  if (edited == nullptr) return;
  element_written(ref, edited);
  notify(ref.key);
}

void KeySpace::put_root(KeyRef& ref, std::string_view id, std::string_view payload) {
  if (!store_.replicated() && (!ref.exists || ref.expiry_ms() == 0) &&
      payload.size() < storage::PackedCollection::kDocumentBytesMax) {
    remove_if_expired(ref);
    refresh(ref, store_.collections().put_single(ref.key, ref.entry, id, payload));
    return notify(ref.key);
  }
  put_element(ref, id, payload, 0);
  if (!ref.exists || size(ref) == 1) return;
  const storage::ElementTree& tree = elements(ref).tree();
  remove_run(ref, tree.rank_of(tree.place_of(id)) + 1, size(ref) - 1);
}

void KeySpace::note_element(KeyRef& ref, std::string_view id, std::string_view payload,
                            uint64_t expiry_ms) {
  remove_if_expired(ref);
  element_written(ref, store_.put_element(ref.key, ref.entry, id, {Form::raw, expiry_ms, payload}));
}

void KeySpace::set_element_expiry(KeyRef& ref, std::string_view id, uint64_t expiry_ms) {
  // amend() lets a concurrent removal win, so it is needed only if the write may conflict. It is
  // also avoided if a conflict has left elements of several types (shadows). amend() uses an
  // earlier timestamp than a new write, which could change which type the key shows.
  if (!may_conflict() || elements(ref).shadows() != 0) {
    std::string scratch;
    return put_element(ref, id, std::string(text(*element(ref, id), scratch)), expiry_ms);
  }
  element_written(ref, store_.objects().amend(ref.key, ref.entry, id, std::nullopt, expiry_ms));
  notify(ref.key);
}

void KeySpace::edit_element(KeyRef& ref, std::string_view id, std::string_view payload) {
  if (!may_conflict() || elements(ref).shadows() != 0) return put_element(ref, id, payload, 0);
  element_written(ref, store_.objects().amend(ref.key, ref.entry, id, payload, 0));
  notify(ref.key);
}

void KeySpace::remove_element(KeyRef& ref, std::string_view id) {
  forget_element(ref, id);
  notify(ref.key);
}

bool KeySpace::keeps_rest(const KeyRef& ref, size_t gone) const {
  constexpr size_t kMany = 1024;
  if (gone < kMany || store_.replicated()) return false;
  const storage::Collection& all = elements(ref);
  const size_t size = all.tree().size();
  return gone > size / 2 && all.full_bytes() / size * (size - gone) <= kRecordedWholeBytes &&
         all.is_simple();
}

void KeySpace::keep_elements(KeyRef& ref, const std::vector<std::string>& ids) {
  QUORATE_ASSERT(ref.exists && !store_.replicated());
  const storage::Collection& all = elements(ref);
  storage::Collection rest(all.tree().context());
  for (const std::string& id : ids) rest.set(id, *all.find(id));
  for (const auto id : {storage::Collection::kExpiryId, storage::Collection::kRepeatedExpiryId}) {
    if (const auto expiry = all.find(id)) rest.set(id, *expiry);
  }
  refresh(ref, store_.collections().put_copy(ref.key, ref.entry, rest, ref.expiry_ms()));
  notify(ref.key);
}

void KeySpace::remove_run(KeyRef& ref, size_t first, size_t count) {
  std::vector<std::string> ids;
  const auto collect = [&](size_t from, size_t to) {
    if (from == to) return;
    elements(ref).tree().visit_run(from, to - from,
                                   [&](const auto& element) { ids.emplace_back(element.id); });
  };
  if (keeps_rest(ref, count)) {
    collect(0, first);
    collect(first + count, elements(ref).tree().size());
    return keep_elements(ref, ids);
  }
  // Remove in portions, so that a long list or stream on disk is never in memory all at once.
  constexpr size_t kPortion = 1024;
  for (size_t left = count; left > 0; left -= std::min(left, kPortion)) {
    remove_portion(ref, first, std::min(left, kPortion));
  }
}

// Removes a range of elements as one change if it can. If the write may conflict, merging such a
// change would scan the whole collection, so the elements are removed one by one. That goes from
// back to front, so that fewer elements are shifted.
void KeySpace::remove_portion(KeyRef& ref, size_t first, size_t count) {
  if (count > 1 && !may_conflict() && storage::ElementTrim(store_, ref.key).write(first, count)) {
    refresh(ref, store_.find(ref.key));
    return notify(ref.key);
  }
  std::string id;
  for (size_t i = count; i > 0; --i) remove_at(ref, first + i - 1, id);
}

// Removes the element at `rank`, which is faster than a lookup by id. `id` is scratch space.
// REQUIRES: another element remains.
void KeySpace::remove_at(KeyRef& ref, size_t rank, std::string& id) {
  storage::ElementPlace place = elements(ref).tree().place_at(rank);
  const storage::ElementView element = place.element();
  id = element.id;
  if (ref.entry->collection() == nullptr || element.state.form != Form::raw)
    return remove_element(ref, id);
  place.found = true;
  refresh(ref,
          store_.write({ref.key, ref.entry, id, element.state, nullptr, place}, storage::kNoValue));
  notify(ref.key);
}

void KeySpace::forget_element(KeyRef& ref, std::string_view id) {
  refresh(ref, store_.remove_element(ref.key, ref.entry, id, may_conflict_));
}

}  // namespace quorate::coordinator
