#include "types/string/bit_string.h"

#include <bit>
#include <cstring>

namespace quorate::redis {
namespace {

constexpr size_t kWordBytes = sizeof(uint64_t);

uint64_t word_at(std::string_view bytes, size_t at) {
  uint64_t word = 0;
  std::memcpy(&word, bytes.data() + at, kWordBytes);
  return word;
}

// Clears the bits of the byte at offset `at` that are outside the range.
uint8_t within(IndexRange bits, size_t at, uint8_t byte) {
  const auto first = static_cast<uint64_t>(bits.first);
  const auto last = static_cast<uint64_t>(bits.last);
  unsigned mask = 0xFF;
  if (at == first / kByteBits) mask &= 0xFFu >> first % kByteBits;
  if (at == last / kByteBits) mask &= 0xFFu << (kByteBits - 1 - last % kByteBits);
  return static_cast<uint8_t>(byte & mask);
}

}  // namespace

void set_bit(std::string& bytes, uint64_t at, bool on) {
  const unsigned bit = 1u << (kByteBits - 1 - at % kByteBits);
  const auto byte = static_cast<uint8_t>(bytes[at / kByteBits]);
  bytes[at / kByteBits] = static_cast<char>(on ? byte | bit : byte & ~bit);
}

uint64_t read_bits(std::string_view bytes, uint64_t at, unsigned bits) {
  uint64_t number = 0;
  for (unsigned i = 0; i < bits; ++i) number = number << 1 | (bit_at(bytes, at + i) ? 1 : 0);
  return number;
}

void write_bits(std::string& bytes, uint64_t at, unsigned bits, uint64_t number) {
  for (unsigned i = 0; i < bits; ++i) set_bit(bytes, at + i, (number >> (bits - 1 - i) & 1) != 0);
}

uint64_t count_ones(std::string_view bytes, IndexRange bits) {
  if (bits.empty()) return 0;
  const auto ones_at = [&](size_t at) {
    return static_cast<uint64_t>(std::popcount(within(bits, at, static_cast<uint8_t>(bytes[at]))));
  };
  size_t at = static_cast<size_t>(bits.first) / kByteBits;
  const size_t last = static_cast<size_t>(bits.last) / kByteBits;
  uint64_t ones = ones_at(at++);
  for (; at + kWordBytes <= last; at += kWordBytes) {
    ones += static_cast<uint64_t>(std::popcount(word_at(bytes, at)));
  }
  for (; at <= last; ++at) ones += ones_at(at);
  return ones;
}

std::optional<int64_t> find_bit(std::string_view bytes, IndexRange bits, bool on) {
  if (bits.empty()) return std::nullopt;
  const uint64_t word_without = on ? 0 : ~uint64_t{0};
  const size_t last = static_cast<size_t>(bits.last) / kByteBits;
  for (size_t at = static_cast<size_t>(bits.first) / kByteBits; at <= last;) {
    if (at + kWordBytes <= bytes.size() && word_at(bytes, at) == word_without) {
      at += kWordBytes;
      continue;
    }
    const auto byte = static_cast<uint8_t>(bytes[at]);
    const uint8_t wanted = within(bits, at, on ? byte : static_cast<uint8_t>(~byte));
    if (wanted != 0) return static_cast<int64_t>(at * kByteBits) + std::countl_zero(wanted);
    ++at;
  }
  return std::nullopt;
}

}  // namespace quorate::redis
