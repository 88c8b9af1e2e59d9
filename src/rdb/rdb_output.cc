#include "quorate/rdb/rdb_output.h"

#include <bit>

#include "quorate/object/counter.h"
#include "quorate/protocol/resp/byte_order.h"
#include "quorate/rdb/crc64.h"

namespace quorate::redis {
namespace {

constexpr size_t kOutputPieceBytes = 64 * 1024;
constexpr size_t kShortTextMax = 11;  // "-2147483648"

}  // namespace

void RdbOutput::length(uint64_t value) {
  if (value < 1u << 6) {
    byte(static_cast<uint8_t>(value));
  } else if (value < 1u << 14) {
    append_big_endian(bytes_, 0x4000 | value, 2);
  } else if (value <= UINT32_MAX) {
    byte(0x80);
    append_big_endian(bytes_, value, 4);
  } else {
    byte(0x81);
    append_big_endian(bytes_, value, 8);
  }
}

void RdbOutput::fixed64(uint64_t value) { append_little_endian(bytes_, value, 8); }
void RdbOutput::binary_double(double value) { fixed64(std::bit_cast<uint64_t>(value)); }

void RdbOutput::raw(std::string_view bytes) {
  bytes_.append(bytes);
  if (file_ != nullptr && bytes_.size() >= kOutputPieceBytes) flush();
}

void RdbOutput::text(std::string_view text) {
  if (text.size() <= kShortTextMax && short_integer(text)) return raw({});
  length(text.size());
  raw(text);
}

// Writes the text in integer form, or returns false if it is not a 32-bit integer.
bool RdbOutput::short_integer(std::string_view text) {
  const auto value = object::parse_integer(text);
  if (!value || *value != static_cast<int32_t>(*value)) return false;
  const uint8_t size_code = *value == static_cast<int8_t>(*value)    ? 0
                            : *value == static_cast<int16_t>(*value) ? 1
                                                                     : 2;
  byte(0xc0 | size_code);
  append_little_endian(bytes_, static_cast<uint64_t>(*value), size_t{1} << size_code);
  return true;
}

uint64_t RdbOutput::checksum() {
  sum_ = crc64(sum_, std::string_view(bytes_).substr(summed_bytes_));
  summed_bytes_ = bytes_.size();
  return sum_;
}

void RdbOutput::flush() {
  checksum();
  if (status_) status_ = file_->write_at(file_offset_, bytes_);
  file_offset_ += bytes_.size();
  bytes_.clear();
  summed_bytes_ = 0;
}

RdbOutput::Mark RdbOutput::mark() {
  flush();
  return {file_offset_, sum_};
}

void RdbOutput::rewind(const Mark& to) {
  flush();
  if (status_) status_ = file_->truncate(to.offset);
  file_offset_ = to.offset;
  sum_ = to.sum;
}

// The CRC is linear: the replacement changes it by the CRC of a file that has the exclusive or of
// the old and the new bytes at that offset, and otherwise zeros.
void RdbOutput::overwrite(uint64_t offset, std::string_view old, std::string_view bytes) {
  flush();
  if (status_) status_ = file_->write_at(offset, bytes);
  uint64_t difference = crc64(0, old) ^ crc64(0, bytes);
  const std::string zeros(kOutputPieceBytes, '\0');
  for (uint64_t from = offset + bytes.size(); from < file_offset_; from += zeros.size()) {
    difference = crc64(difference, std::string_view(zeros).substr(0, file_offset_ - from));
  }
  sum_ ^= difference;
}

runtime::Status RdbOutput::finish() {
  flush();
  return status_;
}

}  // namespace quorate::redis
