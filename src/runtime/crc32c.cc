#include "quorate/runtime/crc32c.h"

#include <array>
#include <bit>
#include <cstring>

#if defined(__SSE4_2__)
#include <nmmintrin.h>
#define QUORATE_HARDWARE_CRC
#elif defined(__ARM_FEATURE_CRC32)
#include <arm_acle.h>
#define QUORATE_HARDWARE_CRC
#endif

namespace quorate::runtime {
namespace {

static_assert(std::endian::native == std::endian::little, "words are read as little-endian");

constexpr uint32_t kPolynomial = 0x82f63b78;  // bit-reflected

// tables[k][b] is the CRC register after byte b and k zero bytes.
constexpr std::array<std::array<uint32_t, 256>, 8> make_tables() {
  std::array<std::array<uint32_t, 256>, 8> tables{};
  for (uint32_t byte = 0; byte < 256; ++byte) {
    uint32_t crc = byte;
    for (int bit = 0; bit < 8; ++bit) crc = (crc >> 1) ^ ((crc & 1) != 0 ? kPolynomial : 0);
    tables[0][byte] = crc;
  }
  for (size_t k = 1; k < tables.size(); ++k) {
    for (size_t byte = 0; byte < 256; ++byte) {
      const uint32_t crc = tables[k - 1][byte];
      tables[k][byte] = (crc >> 8) ^ tables[0][crc & 0xff];
    }
  }
  return tables;
}

constexpr auto kTables = make_tables();

uint64_t load_word(const unsigned char* at) {
  uint64_t word = 0;
  std::memcpy(&word, at, sizeof(word));
  return word;
}

#ifdef QUORATE_HARDWARE_CRC

// The processor's instructions, which advance a CRC register over eight bytes or over one.
#ifdef __SSE4_2__
uint64_t crc_of_word(uint64_t crc, uint64_t word) { return _mm_crc32_u64(crc, word); }
uint32_t crc_of_byte(uint32_t crc, uint8_t byte) { return _mm_crc32_u8(crc, byte); }
#else
uint64_t crc_of_word(uint64_t crc, uint64_t word) {
  return __crc32cd(static_cast<uint32_t>(crc), word);
}
uint32_t crc_of_byte(uint32_t crc, uint8_t byte) { return __crc32cb(crc, byte); }
#endif

// The length of each of the three streams. It is short, so that small batches benefit too.
constexpr size_t kStreamBytes = 512;

// Advances a CRC register over kStreamBytes zero bytes. The map is linear, so it is tabulated for
// four bits at a time.
using ShiftTable = std::array<std::array<uint32_t, 16>, 8>;

constexpr ShiftTable make_shift_table() {
  std::array<uint32_t, 32> basis{};
  for (uint32_t bit = 0; bit < 32; ++bit) {
    uint32_t crc = uint32_t{1} << bit;
    for (size_t i = 0; i < kStreamBytes; ++i) crc = (crc >> 8) ^ kTables[0][crc & 0xff];
    basis[bit] = crc;
  }
  ShiftTable table{};
  for (uint32_t nibble = 0; nibble < 8; ++nibble) {
    for (uint32_t value = 0; value < 16; ++value) {
      uint32_t sum = 0;
      for (uint32_t bit = 0; bit < 4; ++bit) {
        if ((value >> bit & 1) != 0) sum ^= basis[nibble * 4 + bit];
      }
      table[nibble][value] = sum;
    }
  }
  return table;
}

constexpr ShiftTable kShift = make_shift_table();

uint64_t shift(uint64_t crc) {
  uint32_t sum = 0;
  for (uint32_t nibble = 0; nibble < 8; ++nibble) sum ^= kShift[nibble][crc >> (nibble * 4) & 15];
  return sum;
}

uint32_t extend_register(uint32_t crc, const unsigned char* at, size_t size) {
  uint64_t state = crc;
  while (size >= 3 * kStreamBytes) {
    uint64_t second = 0;
    uint64_t third = 0;
    for (size_t i = 0; i < kStreamBytes; i += 8) {
      state = crc_of_word(state, load_word(at + i));
      second = crc_of_word(second, load_word(at + kStreamBytes + i));
      third = crc_of_word(third, load_word(at + 2 * kStreamBytes + i));
    }
    state = shift(shift(state) ^ second) ^ third;
    at += 3 * kStreamBytes;
    size -= 3 * kStreamBytes;
  }
  for (; size >= 8; at += 8, size -= 8) state = crc_of_word(state, load_word(at));
  auto last = static_cast<uint32_t>(state);
  for (; size > 0; ++at, --size) last = crc_of_byte(last, *at);
  return last;
}

#endif

}  // namespace

uint32_t crc32c_extend(uint32_t crc, const void* data, size_t size) {
#ifdef QUORATE_HARDWARE_CRC
  return ~extend_register(~crc, static_cast<const unsigned char*>(data), size);
#else
  return crc32c_extend_portable(crc, data, size);
#endif
}

uint32_t crc32c_extend_portable(uint32_t crc, const void* data, size_t size) {
  const auto* at = static_cast<const unsigned char*>(data);
  uint32_t state = ~crc;
  for (; size >= 8; at += 8, size -= 8) {
    const uint64_t word = load_word(at) ^ state;
    state = 0;
    for (size_t i = 0; i < 8; ++i) state ^= kTables[7 - i][word >> (i * 8) & 0xff];
  }
  for (; size > 0; ++at, --size) state = (state >> 8) ^ kTables[0][(state ^ *at) & 0xff];
  return ~state;
}

}  // namespace quorate::runtime
