#include "quorate/rdb/rdb_input.h"

#include <algorithm>
#include <bit>

#include "quorate/protocol/resp/byte_order.h"
#include "quorate/rdb/crc64.h"

#include "rdb/rdb_lzf.h"

namespace quorate::redis {
namespace {

constexpr size_t kInputPieceBytes = 64 * 1024;

// The first byte of a length selects its form, by its upper two bits or by its whole value.
constexpr uint8_t kShort = 0, kMiddle = 1, kSpecial = 3;
constexpr uint8_t kLength32 = 0x80, kLength64 = 0x81;
// For kSpecial, the lower bits select the form of a string.
constexpr uint8_t kInteger8 = 0, kInteger16 = 1, kInteger32 = 2, kLzf = 3;

}  // namespace

void RdbInput::reject(std::string_view reason) {
  if (!ok_) return;
  ok_ = false;
  error_.message = "byte " + std::to_string(consumed_) + ": " + std::string(reason);
  rest_ = {};
  file_bytes_ = file_offset_;
}

uint64_t RdbInput::checksum() {
  if (ok_) {
    sum_ = crc64(sum_, {summed_to_, static_cast<size_t>(rest_.data() - summed_to_)});
    summed_to_ = rest_.data();
  }
  return sum_;
}

// Buffers at least `size` bytes. If the input has fewer, it fails and returns false.
bool RdbInput::refill(uint64_t size) {
  if (size > remaining()) {
    reject("the input ends too early");
    return false;
  }
  checksum();
  const uint64_t wanted = std::min(remaining(), std::max<uint64_t>(size, kInputPieceBytes));
  const size_t kept = rest_.size();
  std::string piece(rest_);
  piece.resize(wanted);
  piece_ = std::move(piece);
  const auto read = file_->read_at(file_offset_, {piece_.data() + kept, piece_.size() - kept});
  if (!read || *read != piece_.size() - kept) {
    reject("the file cannot be read");
    if (!read) error_ = read.error();
    return false;
  }
  file_offset_ += *read;
  rest_ = piece_;
  summed_to_ = rest_.data();
  return true;
}

std::string_view RdbInput::raw(uint64_t size) {
  if (size > rest_.size() && !refill(size)) return {};
  const std::string_view bytes = rest_.substr(0, size);
  rest_.remove_prefix(size);
  consumed_ += size;
  return bytes;
}

std::string_view RdbInput::peek(uint64_t size) {
  size = std::min(size, remaining());
  return size <= rest_.size() || refill(size) ? rest_.substr(0, size) : std::string_view();
}

double RdbInput::binary_double() { return std::bit_cast<double>(fixed64()); }

uint64_t RdbInput::length_after(uint8_t first) {
  if (first >> 6 == kShort) return first;
  if (first >> 6 == kMiddle) return (first & 0x3fu) << 8 | byte();
  if (first == kLength32) return big_endian(raw(4));
  if (first == kLength64) return big_endian(raw(8));
  reject("no length");
  return 0;
}

uint64_t RdbInput::length() { return length_after(byte()); }

uint64_t RdbInput::count(uint64_t item_bytes) {
  const uint64_t items = length();
  if (items <= remaining() / item_bytes) return items;
  reject("more elements than the input can hold");
  return 0;
}

std::string_view RdbInput::string(std::string& scratch) {
  const uint8_t first = byte();
  if (first >> 6 != kSpecial) return raw(length_after(first));
  switch (first & 0x3f) {
    case kInteger8:
      return integer(1, scratch);
    case kInteger16:
      return integer(2, scratch);
    case kInteger32:
      return integer(4, scratch);
    case kLzf:
      return unpacked(scratch);
    default:
      reject("no string");
      return {};
  }
}

std::string_view RdbInput::integer(size_t bytes, std::string& scratch) {
  const std::string_view number = raw(bytes);
  if (!ok_) return {};
  scratch = std::to_string(signed_little_endian(number));
  return scratch;
}

std::string_view RdbInput::unpacked(std::string& scratch) {
  const uint64_t packed_bytes = length();
  const uint64_t bytes = length();
  const std::string_view packed = raw(packed_bytes);
  if (!ok_) return {};
  if (unpack_lzf(packed, bytes, scratch)) return scratch;
  reject("a damaged compressed string");
  return {};
}

}  // namespace quorate::redis
