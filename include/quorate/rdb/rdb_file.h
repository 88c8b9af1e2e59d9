// Whole RDB files, as Redis keeps them in dump.rdb, key by key: neither the file nor a plain
// collection in it is ever in memory as a whole.
//
//   RdbFileReader reader(file, size);
//   while (true) {
//     const auto key = reader.next();          // an error, a key, or nothing at the end
//     if (!key || !*key) break;
//     const auto read = reader.read_value(visitor);
//   }
//
// Errors: after one the reader gives that error again. The checksum is compared at the end: keys
// before it may come from a damaged file. Thread: one at a time; files are read and written where
// the call is made. Times: Unix ms. Source: rdb.c of Redis 7.4 and Valkey 9.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/rdb/rdb_input.h"
#include "quorate/rdb/rdb_output.h"
#include "quorate/rdb/rdb_value.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/files.h"

namespace quorate::redis {

// What stands before the code of a library of functions.
inline constexpr uint8_t kFunctionsInFile = 245;

struct RdbKey {
  uint64_t db = 0;
  std::string name = {};
  RdbEncoding encoding{};
  uint64_t expiry_ms = 0;  // 0: none
  // At most one of them, by the eviction policy of the Redis that wrote the file.
  std::optional<uint64_t> idle_s = {};
  std::optional<uint8_t> frequency = {};
};

class RdbFileReader {
 public:
  // What is in the file but no key that could be read.
  struct Skipped {
    uint64_t module_keys = 0;
  };

  // REQUIRES: the file outlives this, and has `file_bytes`.
  RdbFileReader(runtime::File& file, uint64_t file_bytes) : input_(file, file_bytes) {}
  // Whether the file begins as one.
  static bool begins(runtime::File& file);

  // The next key, whose value read_value() then gives; if that is not called the value is skipped.
  runtime::Result<std::optional<RdbKey>> next();
  runtime::Status read_value(RdbVisitor& visitor);
  uint64_t bytes_left() const { return input_.remaining(); }
  // When the keys were read, as the file says it before the first one.
  std::optional<uint64_t> moment_s() const { return moment_s_; }
  // The database that is selected where the replication stream continues after this file. A replica
  // passes its master's stream on unchanged, so no SELECT repeats it. Valid after the first next().
  uint64_t stream_db() const { return stream_db_; }
  const Skipped& skipped() const { return skipped_; }
  // The code of the libraries of functions that came since the last call.
  std::vector<std::string> take_libraries() { return std::exchange(libraries_, {}); }

 private:
  void read_head();
  bool read_part(uint8_t part, RdbKey& key);
  void skip_own_part(uint8_t part);
  void read_key(uint8_t encoding, RdbKey& key);
  void read_fact();
  void check_sum();

  RdbInput input_;
  int version_ = 0;  // 0: the head was not read yet
  RdbDialect dialect_{};
  uint64_t db_ = 0;
  std::optional<RdbEncoding> unread_;  // the value of the last key
  bool at_end_ = false;
  std::optional<uint64_t> moment_s_;
  uint64_t stream_db_ = 0;
  Skipped skipped_;
  std::vector<std::string> libraries_;
  std::string scratch_;
};

// Begins a key as it stands in a file. What follows its encoding must be written next.
void begin_key(RdbOutput& output, const RdbKey& key);

class RdbFileWriter {
 public:
  // Overwrites the file, which is empty and outlives this. `early`: in version 9; keys must be
  // (rdb_ops.h), and there may be no libraries.
  explicit RdbFileWriter(runtime::File& file, bool early = false);

  // Before all keys: libraries, each with kFunctionsInFile before its code.
  void libraries(std::string_view libraries) { output_.raw(libraries); }
  // Keys of a database, each as begin_key() and its value have made it.
  void keys(uint64_t db, std::string_view keys);
  // A key in pieces (rdb_ops.h): its head, its pieces, and then either the number of items in all
  // of them, or drop_pieces(), which removes the key from the file.
  void begin_pieces(uint64_t db, std::string_view head);
  void piece(std::string_view bytes) { output_.raw(bytes); }
  void end_pieces(uint64_t items) { output_.set_length(length_, items); }
  void drop_pieces() { output_.rewind(key_); }
  // Writes the end. The file is not synced.
  runtime::Status finish();

 private:
  RdbOutput output_;
  std::optional<uint64_t> db_;
  RdbOutput::Mark key_, length_;  // of the key in pieces
};

}  // namespace quorate::redis
