// RdbOutput writes RDB values to memory, or to a file of any size through a bounded buffer.
//
// A value is its RdbEncoding followed by its contents, for example:
//
//   output.encoding(RdbEncoding::set);
//   output.length(set.size());
//   for (each member) output.text(member);
//
// The encodings that Quorate writes, and what follows them, in the order of ValueType:
//   string         text
//   list, set      length, texts
//   sorted_set     length, for each member: text, binary_double
//   hash           length, for each field: text, text
//   hash_expiring  fixed64 (the earliest expiry), length, for each field: length (0, or its expiry
//                  less the earliest plus 1), text, text
//   stream_2       write_stream()
//   array          see rdb_array.h
// Redis 7.0 reads all of these except hash_expiring (Redis 7.4) and array (Redis 8.8). A dump
// for a particular server also has other encodings (rdb_origin.h).
//
// Errors: finish() returns the first file error, after which nothing more is written. Thread: one
// at a time; file I/O blocks the calling thread. Source: Redis 7.4 rdb.c.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "quorate/rdb/rdb_value.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/files.h"

namespace quorate::redis {

class RdbOutput {
 public:
  RdbOutput() = default;
  // Writes from the beginning of the file.
  explicit RdbOutput(runtime::File& file) : file_(&file) {}

  // The byte does not tell the dialect, which is that of the file or the payload.
  void encoding(RdbEncoding encoding) { byte(static_cast<uint8_t>(encoding) % kOfValkey); }
  void byte(uint8_t value) { bytes_.push_back(static_cast<char>(value)); }
  void length(uint64_t value);
  void fixed64(uint64_t value);
  void binary_double(double value);
  void raw(std::string_view bytes);
  // Writes an RDB string. A small decimal integer is written in its integer form.
  void text(std::string_view text);
  // Writes the expiry that follows each field in hash_expiring_valkey. 0 stands for none.
  void valkey_expiry(uint64_t expiry_ms) { fixed64(expiry_ms == 0 ? UINT64_MAX : expiry_ms); }

  // The CRC-64 of all that was written.
  uint64_t checksum();
  // These two are only for output to memory.
  size_t size() const { return bytes_.size(); }
  std::string take() { return std::move(bytes_); }
  // Flushes the buffer to the file, but does not sync it.
  runtime::Status finish();

  // A position in a file.
  struct Mark {
    uint64_t offset = 0, sum = 0;
  };
  Mark mark();
  // Removes what was written after the mark.
  void rewind(const Mark& to);
  // Replaces the bytes `old` at an offset of the file. REQUIRES: `bytes` has the same size.
  void overwrite(uint64_t offset, std::string_view old, std::string_view bytes);

 private:
  bool short_integer(std::string_view text);
  void flush();

  runtime::File* file_ = nullptr;
  uint64_t file_offset_ = 0;
  std::string bytes_;
  size_t summed_bytes_ = 0;  // How much of `bytes_` is included in `sum_`.
  uint64_t sum_ = 0;
  runtime::Status status_;
};

}  // namespace quorate::redis
