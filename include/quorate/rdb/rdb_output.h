// RdbOutput: writes serialised values to memory, or to a file of any size in pieces.
//
// A value is its RdbEncoding and what belongs to it, for instance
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
// Redis 7.0 reads all but hash_expiring, for which it must be 7.4.
//
// Errors: that of the file, at finish(); after one nothing is written. Thread: one at a time; the
// file is written where the call is made. Source: Redis 7.4 rdb.c.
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
  // From the file's beginning on.
  explicit RdbOutput(runtime::File& file) : file_(&file) {}

  void encoding(RdbEncoding encoding) { byte(static_cast<uint8_t>(encoding)); }
  void byte(uint8_t value) { bytes_.push_back(static_cast<char>(value)); }
  void length(uint64_t value);
  void fixed64(uint64_t value);
  void binary_double(double value);
  void raw(std::string_view bytes);
  // As a string, of which Redis reads any length; decimal integers get their short form.
  void text(std::string_view text);

  // The CRC-64 of all that was written.
  uint64_t checksum();
  // Of an output to memory.
  size_t size() const { return bytes_.size(); }
  std::string take() { return std::move(bytes_); }
  // Of one to a file: writes what is left. The file is not synced.
  runtime::Status finish();

  // A position in a file.
  struct Mark {
    uint64_t offset = 0, sum = 0;
  };
  Mark mark();
  // Removes what was written after the mark.
  void rewind(const Mark& to);
  // Writes a length whose value is not known yet. set_length() gives it, once.
  Mark open_length();
  void set_length(const Mark& at, uint64_t value);

 private:
  bool short_integer(std::string_view text);
  void flush();

  runtime::File* file_ = nullptr;
  uint64_t file_offset_ = 0;
  std::string bytes_;
  size_t summed_bytes_ = 0;  // of bytes_
  uint64_t sum_ = 0;
  runtime::Status status_;
};

}  // namespace quorate::redis
