// The cursors of SCAN and HSCAN.
//
// Both commands resume at a place in the order of hashes, and every node has its own hash seed. So
// a cursor consists of a place and a fingerprint of the seed. A node with another seed resumes at
// the beginning of the slot, or of the hash. Elements may then be returned twice, which the
// commands allow, and none is missed. A cursor has 53 bits, because JavaScript, Lua and others keep
// it in a floating-point number. Thread: pure functions.
#pragma once

#include <cstdint>

#include "quorate/object/key.h"

namespace quorate::redis {

inline constexpr unsigned kCursorMarkBits = 14;
inline constexpr unsigned kCursorPlaceBits = 53 - kCursorMarkBits;

constexpr uint64_t place_in(uint64_t cursor) { return cursor >> kCursorMarkBits; }
// Returns the cursor for a place at which a node with any seed can resume.
constexpr uint64_t cursor_at_beginning(uint64_t place) { return place << kCursorMarkBits; }
inline uint64_t cursor_at(uint64_t place, uint64_t hash_seed) {
  return place << kCursorMarkBits | object::key_hash("cursor", hash_seed) >> (64 - kCursorMarkBits);
}
inline bool is_cursor_of(uint64_t cursor, uint64_t hash_seed) {
  return cursor == cursor_at(place_in(cursor), hash_seed);
}

}  // namespace quorate::redis
