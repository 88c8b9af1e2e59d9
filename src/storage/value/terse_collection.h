// The terse encoding shrinks a packed collection that is too short for zstd. Most of such a payload
// is dots, HLCs and list positions, which are omitted where they can be predicted from the entry's
// own dot and HLC. A list of three letters takes 7 bytes instead of 55.
//
// A terse payload has EntryState::compressed set, but exists only in memory: rows store the packed
// collection. Thread: pure functions. See docs/internals/compression.md.
#pragma once

#include <cstddef>
#include <string>

#include "quorate/storage/value/collection.h"
#include "quorate/storage/value/entry.h"

namespace quorate::storage {

inline constexpr size_t kTerseBytesMax = 64;

inline bool is_terse(const EntryState& state) {
  return state.compressed && state.form == Form::collection &&
         !Collection::is_encoded(state.payload);
}

// Replaces `out` with the terse payload, which is valid only with the dot, HLC and expiry of
// `packed`. Returns false if it would exceed kTerseBytesMax. REQUIRES:
// PackedCollection::holds(packed.payload).
bool make_terse(const EntryState& packed, std::string& out);
// Replaces `out` with the packed collection. REQUIRES: is_terse(terse), and make_terse() produced
// the payload.
void expand_terse(const EntryState& terse, std::string& out);

}  // namespace quorate::storage
