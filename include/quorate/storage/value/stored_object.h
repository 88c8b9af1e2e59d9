// What an entry and the object it stands for have to do with each other.
//
// Simple entries (one version or a deletion, whose context the slot clock says) hold their object's
// parts in place; all else is Object::encode() in the payload. Objects here are at rest (object.h).
// Thread: pure functions.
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

// Of what a client sees. REQUIRES: it is no tombstone.
inline ElementType type_of(const EntryState& state) {
  if (state.form != Form::collection) return ElementType::string;
  return key_type(state.collection != nullptr ? state.collection->type()
                                              : Collection::type_in(state.payload));
}

// An object without versions and without a context of its own.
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

// A counter with an expiry, which only a lone node makes, is the text it stands for: contributions
// have none. REQUIRES: not compressed.
object::Object object_of(const EntryState& state);

// Of an element of a sorted set: the newest, and what increments add up to.
double score_of(const EntryState& state, const object::ActorTable& actors);

// The sum of the digests of all versions (ActorTable::digest); 0 if there are none. What only says
// which increments were erased counts only where it still lowers a sum: else one replica may have
// forgotten it before another. REQUIRES: no compressed collection.
uint64_t digest_of(const EntryState& state, const object::ActorTable& actors);
uint64_t digest_of(const object::Object& object, const object::ActorTable& actors);

// `dot` and `hlc` as Entry says, unless one version is all there is. `scratch` holds the payload.
// REQUIRES: `object` at rest, without elements of collections that a client could see.
EntryState entry_state_of(const object::Object& object, const object::ActorTable& actors,
                          object::Dot dot, object::Hlc hlc, std::string& scratch);

// The same for any object.
EntryState entry_state_of(const object::Object& object, const CollectionContext& context,
                          object::Dot dot, object::Hlc hlc, std::string& scratch);

// Of an element of a collection, with the dot and time of its newest version: so that every replica
// sees the same element as the newest; `dot` and `hlc` if none is left. REQUIRES: the object's only
// element has no id, and it saw nothing that its key's clock does not say.
EntryState element_state_of(const object::Object& element, const object::ActorTable& actors,
                            object::Dot dot, object::Hlc hlc, std::string& scratch);

// The change of `delta`, apart from slot, db and key: the compact kind that says everything, if
// there is one. `payload` and `superseded` hold what it views. REQUIRES: one own dot, `dot`.
object::Change change_of(const object::Delta& delta, object::Dot dot, object::Hlc hlc,
                         std::string& payload, std::vector<object::Dot>& superseded);

}  // namespace quorate::storage
