// Reads and writes the bits of a string. Bits are numbered as in SETBIT: bit 0 is the highest bit
// of the first byte.
//
// Thread: any. Source: Redis 7.2 bitops.c.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/engine/index_range.h"

namespace quorate::redis {

inline constexpr unsigned kByteBits = 8;

// Bits after the end of the string are 0.
inline bool bit_at(std::string_view bytes, uint64_t at) {
  const size_t byte = at / kByteBits;
  return byte < bytes.size() &&
         (static_cast<uint8_t>(bytes[byte]) >> (kByteBits - 1 - at % kByteBits) & 1) != 0;
}
// REQUIRES: the string has that bit.
void set_bit(std::string& bytes, uint64_t at, bool on);

// Reads `bits` bits, at most 64, as an unsigned number with the highest bit first.
uint64_t read_bits(std::string_view bytes, uint64_t at, unsigned bits);
// REQUIRES: the string has all of these bits.
void write_bits(std::string& bytes, uint64_t at, unsigned bits, uint64_t number);

// REQUIRES: the range lies in the string.
uint64_t count_ones(std::string_view bytes, IndexRange bits);
// Returns the first bit in the range that equals `on`, or nothing if there is none.
std::optional<int64_t> find_bit(std::string_view bytes, IndexRange bits, bool on);

}  // namespace quorate::redis
