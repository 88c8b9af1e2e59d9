// This is the byte codec for all stored and transmitted structures. It has LEB128 varints, fixed
// 64-bit little-endian integers, and length-prefixed bytes.
//
// Encodings are canonical: each value has one encoding, and ByteReader rejects any other, such as
// an overlong varint. Equal values therefore have equal bytes.
//
// A ByteReader's failure is sticky: after the first bad read, ok() is false and every read returns
// zero or an empty view. Loops over a decoded count must stop when ok() becomes false. The reader
// never reads beyond the input and checks counts against the input size, so memory use stays within
// a constant factor of the input. Returned views point into the input. Thread: values, no shared
// state.
#pragma once

#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>

namespace quorate::object {

// Counter totals use 128 bits, so that sums of 64-bit increments do not overflow.
__extension__ typedef __int128 Int128;
__extension__ typedef unsigned __int128 Uint128;

// Big-endian bytes sort in the same order as the numbers.
template <class Number>
void put_big_endian(void* out, Number number) {
  static_assert(std::endian::native == std::endian::little);
  number = std::byteswap(number);
  std::memcpy(out, &number, sizeof number);
}
template <class Number>
Number get_big_endian(const void* in) {
  Number number = 0;
  std::memcpy(&number, in, sizeof number);
  return std::byteswap(number);
}

// Zigzag encoding maps a small difference (modulo 2^64) of either sign to a small unsigned number.
constexpr uint64_t zigzag(uint64_t difference) {
  return difference << 1 ^ (0 - (difference >> 63));
}
constexpr uint64_t from_zigzag(uint64_t value) { return value >> 1 ^ (0 - (value & 1)); }

static_assert(std::endian::native == std::endian::little);  // for fixed64()

// Writes in place to a buffer that the caller knows to be large enough. It has no bounds checks.
class PlaceWriter {
 public:
  static constexpr size_t kVarintBytesMax = 10;

  explicit PlaceWriter(char* out) : out_(out) {}

  void byte(uint8_t value) { *out_++ = static_cast<char>(value); }
  void varint(uint64_t value) {
    for (; value >= 0x80; value >>= 7) byte(static_cast<uint8_t>(value | 0x80));
    byte(static_cast<uint8_t>(value));
  }
  void fixed64(uint64_t value) { raw({reinterpret_cast<const char*>(&value), sizeof value}); }
  void raw(std::string_view bytes) {
    if (bytes.empty()) return;
    std::memcpy(out_, bytes.data(), bytes.size());
    out_ += bytes.size();
  }
  char* end() const { return out_; }

 private:
  char* out_;
};

class ByteWriter {
 public:
  explicit ByteWriter(std::string& out) : out_(out) {}

  void byte(uint8_t value) { out_.push_back(static_cast<char>(value)); }

  void varint(uint64_t value) {
    if (value < 0x80) return byte(static_cast<uint8_t>(value));
    std::array<char, PlaceWriter::kVarintBytesMax> bytes{};
    PlaceWriter place(bytes.data());
    place.varint(value);
    out_.append(bytes.data(), static_cast<size_t>(place.end() - bytes.data()));
  }

  // Zigzag, low half first: a small total of either sign takes two bytes.
  void signed128(Int128 value) {
    const auto folded = (static_cast<Uint128>(value) << 1) ^
                        static_cast<Uint128>(value < 0 ? Int128{-1} : Int128{0});
    varint(static_cast<uint64_t>(folded));
    varint(static_cast<uint64_t>(folded >> 64));
  }

  void fixed64(uint64_t value) { raw({reinterpret_cast<const char*>(&value), sizeof value}); }

  void raw(std::string_view bytes) { out_.append(bytes); }

  void sized(std::string_view bytes) {
    varint(bytes.size());
    raw(bytes);
  }

 private:
  std::string& out_;
};

class ByteReader {
 public:
  explicit ByteReader(std::string_view bytes) : rest_(bytes) {}

  [[nodiscard]] bool ok() const { return ok_; }
  [[nodiscard]] std::size_t remaining() const { return rest_.size(); }
  [[nodiscard]] bool finished() const { return ok_ && rest_.empty(); }

  // Marks the input as malformed. Callers use this when a decoded value fails their own checks.
  void reject() {
    ok_ = false;
    rest_ = {};
  }

  uint8_t byte() {
    if (rest_.empty()) {
      reject();
      return 0;
    }
    const auto value = static_cast<uint8_t>(rest_.front());
    rest_.remove_prefix(1);
    return value;
  }

  [[gnu::always_inline]] uint64_t varint() {
    if (rest_.empty() || static_cast<uint8_t>(rest_.front()) >= 0x80) return long_varint();
    return byte();
  }

  Int128 signed128() {
    const uint64_t low = varint();
    const uint64_t high = varint();
    const Uint128 folded = (static_cast<Uint128>(high) << 64) | low;
    return static_cast<Int128>((folded >> 1) ^ (~(folded & 1) + 1));
  }

  uint64_t fixed64() {
    const std::string_view bytes = raw(8);
    uint64_t value = 0;
    if (bytes.size() == sizeof value) std::memcpy(&value, bytes.data(), sizeof value);
    return value;
  }

  std::string_view raw(uint64_t size) {
    if (size > rest_.size()) {
      reject();
      return {};
    }
    const std::string_view bytes = rest_.substr(0, size);
    rest_.remove_prefix(size);
    return bytes;
  }

  std::string_view sized() { return raw(varint()); }

  // Reads a count of items that take at least `item_bytes` each. Rejects the input if the remaining
  // bytes cannot contain that many.
  uint64_t count(std::size_t item_bytes) {
    const uint64_t items = varint();
    if (items > rest_.size() / item_bytes) {
      reject();
      return 0;
    }
    return items;
  }

 private:
  [[gnu::noinline]] uint64_t long_varint() {
    uint64_t value = 0;
    for (size_t i = 0; i < rest_.size() && i < PlaceWriter::kVarintBytesMax; ++i) {
      const auto part = static_cast<uint8_t>(rest_[i]);
      if (part == 0 || (i == PlaceWriter::kVarintBytesMax - 1 && part > 1)) break;
      value |= static_cast<uint64_t>(part & 0x7f) << (7 * i);
      if (part >= 0x80) continue;
      rest_.remove_prefix(i + 1);
      return value;
    }
    reject();
    return 0;
  }

  std::string_view rest_;
  bool ok_ = true;
};

}  // namespace quorate::object
