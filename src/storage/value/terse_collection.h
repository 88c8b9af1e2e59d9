// The payload of a packed collection that is too short for zstd, without what can be predicted:
// most of it is dots, times and positions that follow from those of its entry. A list of three
// letters takes 7 bytes in place of 55.
//
// It counts as compressed (EntryState), but is only in memory: rows have the packed collection.
// Thread: pure functions. See docs/internals/compression.md.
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

// Makes `out` the terse payload of a state with this one's dot, time and expiry. False if that
// would have more than kTerseBytesMax. REQUIRES: PackedCollection::holds(packed.payload).
bool make_terse(const EntryState& packed, std::string& out);
// Makes `out` the packed collection. REQUIRES: is_terse(), as make_terse() made it.
void expand_terse(const EntryState& terse, std::string& out);

}  // namespace quorate::storage
