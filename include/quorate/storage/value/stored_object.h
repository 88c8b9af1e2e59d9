// These functions convert between an entry's state and the object::Object that it represents.
//
// A simple entry has one version or is a deletion, and the slot clock covers its causal context. It
// stores the object's fields directly. Any other entry has Object::encode() as its payload. All
// objects here are at rest (object/object.h). Thread: pure functions.
#pragma once

#include <array>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/object/change.h"
#include "quorate/object/object.h"
#include "quorate/storage/value/collection.h"
#include "quorate/storage/value/entry.h"

namespace quorate::storage {

inline bool is_visible(const Entry* entry) {
  return entry != nullptr && entry->form() != Form::tombstone;
}

// Returns the type that clients see. REQUIRES: the state is not a tombstone.
inline ElementType type_of(const EntryState& state) {
  if (state.form != Form::collection) return ElementType::string;
  return key_type(state.collection != nullptr ? state.collection->type()
                                              : Collection::type_in(state.payload));
}

// A bare tombstone has no versions and no causal context beyond the slot clock.
inline bool is_bare_tombstone(Form form, std::string_view payload) {
  return form == Form::tombstone && payload.empty();
}

// The payload of Form::counter: a total and the first increment in it (object/baseline.h).
struct SmallTotal {
  int64_t total = 0;
  uint64_t since = 0;

  std::string_view bytes() const { return {reinterpret_cast<const char*>(this), sizeof *this}; }
};
// REQUIRES: form counter.
SmallTotal total_of(const EntryState& state);

// Returns the object that the state represents.
// REQUIRES: the state is not compressed.
object::Object object_of(const EntryState& state);

// Returns the score of a sorted set's element: the newest value plus any increments on top of it.
double score_of(const EntryState& state, const object::ActorTable& actors);

// Returns the sum of the digests of all versions (ActorTable::digest), or 0 if there are none. A
// counter reset is included only while it still lowers the counter's value, because one replica may
// forget an obsolete reset before another. REQUIRES: the state is not a compressed collection.
uint64_t digest_of(const EntryState& state, const object::ActorTable& actors);
uint64_t digest_of(const object::Object& object, const object::ActorTable& actors);

// Returns the state that represents `object`. Unless the object is a single version, the state uses
// `dot` and `hlc` (see EntryState). The payload is stored in `scratch`. REQUIRES: `object` is at
// rest and has no visible collection elements.
EntryState entry_state_of(const object::Object& object, const object::ActorTable& actors,
                          object::Dot dot, object::Hlc hlc, std::string& scratch);

// The same for any object.
EntryState entry_state_of(const object::Object& object, const CollectionContext& context,
                          object::Dot dot, object::Hlc hlc, std::string& scratch);

// Returns the state for an element of a collection. It has the dot and HLC of the newest version,
// so that all replicas agree on which element is the newest, or `dot` and `hlc` if no version is
// left. REQUIRES: the object's only element has the empty id, and the key's clock covers the
// object's causal context.
EntryState element_state_of(const object::Object& element, const object::ActorTable& actors,
                            object::Dot dot, object::Hlc hlc, std::string& scratch);

// Converts `delta` to a Change of the most compact kind that can express it. Slot, db and key are
// left unset. The result points into `payload` and `superseded`. REQUIRES: `dot` is the delta's
// only own dot.
object::Change change_of(const object::Delta& delta, object::Dot dot, object::Hlc hlc,
                         std::string& payload, std::vector<object::Dot>& superseded);

}  // namespace quorate::storage
