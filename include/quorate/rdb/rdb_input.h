// RdbInput reads the primitives of the RDB format (numbers, lengths and strings) from memory or
// from a file of any size.
//
// Errors are sticky, like those of object::ByteReader: after the first bad read every read returns
// zero or an empty view, ok() is false, and error() says where and why. A loop over a decoded count
// must stop then. Nothing is read beyond the input, and no length is trusted for an allocation. A
// returned view is valid until the next read. Thread: one at a time; file I/O blocks the calling
// thread. Source: Redis 7.4 rdb.c.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "quorate/protocol/resp/byte_order.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/files.h"

namespace quorate::redis {

class RdbInput {
 public:
  explicit RdbInput(std::string_view bytes) : rest_(bytes), summed_to_(bytes.data()) {}
  // Reads the first `file_bytes` of a file, one chunk at a time.
  RdbInput(runtime::File& file, uint64_t file_bytes) : file_(&file), file_bytes_(file_bytes) {}
  RdbInput(const RdbInput&) = delete;
  RdbInput& operator=(const RdbInput&) = delete;

  [[nodiscard]] bool ok() const { return ok_; }
  // REQUIRES: !ok().
  const runtime::Error& error() const { return error_; }
  // Marks the input as malformed, for errors that only the caller can detect.
  void reject(std::string_view reason);
  uint64_t remaining() const { return rest_.size() + (file_bytes_ - file_offset_); }

  uint8_t byte() {
    const std::string_view one = raw(1);
    return one.empty() ? uint8_t{0} : static_cast<uint8_t>(one.front());
  }
  uint32_t fixed32() { return static_cast<uint32_t>(little_endian(raw(4))); }
  uint64_t fixed64() { return little_endian(raw(8)); }
  double binary_double();
  std::string_view raw(uint64_t size);
  // Returns up to `size` bytes without consuming them.
  std::string_view peek(uint64_t size);
  uint64_t length();
  // Reads a number of items that take at least `item_bytes` each. It fails if the rest of the input
  // is too short for them.
  uint64_t count(uint64_t item_bytes);
  // Reads a string in any of its forms. The result views the input or `scratch`.
  std::string_view string(std::string& scratch);

  // The CRC-64 of all that was read.
  uint64_t checksum();

 private:
  bool refill(uint64_t size);
  uint64_t length_after(uint8_t first);
  std::string_view integer(size_t bytes, std::string& scratch);
  std::string_view unpacked(std::string& scratch);

  std::string_view rest_;  // in memory and not yet read
  runtime::File* file_ = nullptr;
  uint64_t file_bytes_ = 0;
  uint64_t file_offset_ = 0;  // The file offset at which `rest_` ends.
  uint64_t consumed_ = 0;
  std::string piece_;
  uint64_t sum_ = 0;
  const char* summed_to_ = nullptr;
  bool ok_ = true;
  runtime::Error error_;
};

}  // namespace quorate::redis
