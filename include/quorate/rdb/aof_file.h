// AofReader: the commands of an append-only file of Redis, one after the other.
//
//   AofReader reader(file, 0, size);
//   while (true) {
//     const auto command = reader.next();       // an error, a command, or nothing at the end
//     if (!command || !*command) break;
//   }
//   if (reader.cut_off_bytes() != 0) …          // the last write was cut off
//
// Errors: what is no command is one; after it the reader gives that error again. Memory: a piece of
// the file, or its largest command. Thread: one at a time; the file is read where the call is made.
// Source: Redis 7.2 aof.c.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/protocol/resp/request_parser.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/files.h"

namespace quorate::redis {

// Valid until the next one is read.
struct AofCommand {
  Args words;
  std::string_view encoded;  // as clients send it
};

class AofReader {
 public:
  // REQUIRES: the file outlives this, and has `end` bytes. `begin`: behind an RDB at its head.
  AofReader(runtime::File& file, uint64_t begin, uint64_t end);

  runtime::Result<std::optional<AofCommand>> next();
  // Of the last command, if it is not whole.
  uint64_t cut_off_bytes() const { return cut_off_bytes_; }
  // Of the file, behind the last command.
  uint64_t position() const { return offset_ - (bytes_.size() - at_); }

 private:
  bool skip_annotations();
  runtime::Status read_more();
  std::unexpected<runtime::Error> malformed(std::string_view reason) const;

  runtime::File& file_;
  uint64_t offset_, end_;  // of what comes behind bytes_
  std::string bytes_;
  size_t at_ = 0;  // the next command in them
  RequestParser parser_;
  uint64_t cut_off_bytes_ = 0;
};

}  // namespace quorate::redis
