// The cursors of SCAN and HSCAN.
//
// Both go on at a place in the order of hashes, and every node has a hash seed of its own. So a
// cursor is a place with a mark of the seed. Who has another seed goes on where the slot, or the
// hash, begins: elements may come again, which the commands allow, and none is missed. 53 bits,
// because JavaScript, Lua and others take cursors as floating-point numbers. Thread: pure
// functions.
#pragma once

#include <cstdint>

#include "quorate/object/key.h"

namespace quorate::redis {

inline constexpr unsigned kCursorMarkBits = 14;
inline constexpr unsigned kCursorPlaceBits = 53 - kCursorMarkBits;

constexpr uint64_t place_in(uint64_t cursor) { return cursor >> kCursorMarkBits; }
// Of a place where any node may go on.
constexpr uint64_t cursor_at_beginning(uint64_t place) { return place << kCursorMarkBits; }
inline uint64_t cursor_at(uint64_t place, uint64_t hash_seed) {
  return place << kCursorMarkBits | object::key_hash("cursor", hash_seed) >> (64 - kCursorMarkBits);
}
inline bool is_cursor_of(uint64_t cursor, uint64_t hash_seed) {
  return cursor == cursor_at(place_in(cursor), hash_seed);
}

}  // namespace quorate::redis
