// AofReader reads the commands of a Redis append-only file (AOF) in order.
//
//   AofReader reader(file, 0, size);
//   while (true) {
//     const auto command = reader.next();       // an error, a command, or nothing at the end
//     if (!command || !*command) break;
//   }
//   if (reader.cut_off_bytes() != 0) …          // the last write was cut off
//
// Errors: anything that is not a command is an error, and every later call returns that error
// again. Memory: one chunk of the file, or its largest command. Thread: one at a time; file I/O
// blocks the calling thread. Source: Redis 7.2 aof.c.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/protocol/resp/request_parser.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/files.h"

namespace quorate::redis {

// The views are valid until the next command is read.
struct AofCommand {
  Args words;
  std::string_view encoded;  // The command in RESP.
};

class AofReader {
 public:
  // `begin` is the offset after the RDB preamble, if there is one. REQUIRES: the file outlives this
  // object and is `end` bytes long.
  AofReader(runtime::File& file, uint64_t begin, uint64_t end);

  runtime::Result<std::optional<AofCommand>> next();
  // The size of the last command if it is truncated, otherwise 0.
  uint64_t cut_off_bytes() const { return cut_off_bytes_; }
  // The file offset after the last command that was returned.
  uint64_t position() const { return offset_ - (bytes_.size() - at_); }

 private:
  bool skip_annotations();
  runtime::Status read_more();
  std::unexpected<runtime::Error> malformed(std::string_view reason) const;

  runtime::File& file_;
  uint64_t offset_, end_;  // The part of the file that has not been read into `bytes_` yet.
  std::string bytes_;
  size_t at_ = 0;  // The offset of the next command in `bytes_`.
  RequestParser parser_;
  uint64_t cut_off_bytes_ = 0;
};

}  // namespace quorate::redis
