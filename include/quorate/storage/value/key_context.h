// These functions separate the value of a key from the causal context that the key has beyond its
// slot clock, and join the two again.
//
// A key that is copied from another replica has such a context until the whole slot has arrived. A
// slot may hold a whole database, so the value must be compressible in the meantime:
//
//     a compressed string      Form::encoded     the context | the compressed payload
//     a packed collection      Form::collection  the context is in the head, as in a row
//
// A compressed payload with a context exists only in memory, and rows store it uncompressed. A
// terse collection has no context. A returned state may view `scratch` and the given state.
// Thread: pure functions. See docs/internals/compression.md.
#pragma once

#include <optional>
#include <string>

#include "quorate/object/causal_context.h"
#include "quorate/object/dot.h"
#include "quorate/object/object.h"
#include "quorate/storage/value/entry.h"

namespace quorate::storage {

// The dots that a key had seen beyond its slot clock when this state was stored.
object::CausalContext context_of(const EntryState& state);
// Whether context_of() is not empty. This decodes nothing.
bool has_context(const EntryState& state);

// Returns the state as it would be without its context. Returns nothing if that state would have
// another dot or timestamp. REQUIRES: state.collection is null.
std::optional<EntryState> without_context(const EntryState& state, const object::ActorTable& actors,
                                          std::string& scratch);
// The same for a compressed state, for which it always succeeds.
EntryState compressed_part_of(const EntryState& state, std::string& scratch);
// The inverse of without_context(). REQUIRES: `value` has no context. It is a plain or compressed
// string, or a packed collection that is not terse.
EntryState with_context(EntryState value, const object::CausalContext& context,
                        std::string& scratch);

// Like object_of() in stored_object.h, but a compressed string counts as empty. That is enough to
// read its dots. REQUIRES: the state is not a compressed collection.
object::Object outline_of(const EntryState& state);

}  // namespace quorate::storage
