// Reads and writes RDB files, such as Redis's dump.rdb, key by key. Neither the file nor a
// collection in a plain encoding is ever completely in memory.
//
//   RdbFileReader reader(file, size);
//   while (true) {
//     const auto key = reader.next();          // an error, a key, or nothing at the end
//     if (!key || !*key) break;
//     const auto read = reader.read_value(visitor);
//   }
//
// Errors: once the reader has failed, every call returns the same error. The checksum is verified
// at the end, so earlier keys may come from a damaged file. Thread: one at a time; file I/O blocks
// the calling thread. Times: Unix ms. Source: rdb.c of Redis 7.4 and Valkey 9.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/rdb/rdb_input.h"
#include "quorate/rdb/rdb_origin.h"
#include "quorate/rdb/rdb_output.h"
#include "quorate/rdb/rdb_value.h"
#include "quorate/rdb/server_kind.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/files.h"

namespace quorate::redis {

// The opcode that precedes the code of a function library.
inline constexpr uint8_t kFunctionsInFile = 245;

struct RdbKey {
  uint64_t db = 0;
  std::string name = {};
  RdbEncoding encoding{};
  uint64_t expiry_ms = 0;  // 0: none
  // At most one of these is set, depending on the eviction policy of the server that wrote the
  // file.
  std::optional<uint64_t> idle_s = {};
  std::optional<uint8_t> frequency = {};
};

using CommandWords = std::vector<std::string>;

// The search indexes that Quorate, RediSearch or valkey-search has saved in a file.
struct SavedIndexes {
  std::vector<CommandWords> commands;  // They create the indexes and their aliases in database 0.
  uint64_t unreadable = 0;             // These have an unknown format or another database.
  bool are_foreign = false;            // Another server than Quorate has written the file.
};

class RdbFileReader {
 public:
  // What the file holds and Quorate does not keep.
  struct Skipped {
    uint64_t module_keys = 0;
    // Phrases for what is no key, such as "data of the module type scdtype00". There are few.
    std::set<std::string> other_parts;
  };

  // REQUIRES: the file outlives this object and is `file_bytes` long.
  RdbFileReader(runtime::File& file, uint64_t file_bytes) : input_(file, file_bytes) {}
  // Whether the file begins with the magic string of an RDB file.
  static bool begins(runtime::File& file);

  // Returns the next key, or nothing at the end. Its value is skipped unless read_value() is
  // called.
  runtime::Result<std::optional<RdbKey>> next();
  runtime::Status read_value(RdbVisitor& visitor);
  uint64_t bytes_left() const { return input_.remaining(); }
  // The time at which the file was created (its "ctime" field), if it precedes the first key.
  std::optional<uint64_t> moment_s() const { return moment_s_; }
  // The database that is selected where the replication stream continues after this file. A replica
  // passes its master's stream on unchanged, so no SELECT repeats it. Valid after the first next().
  uint64_t stream_db() const { return stream_db_; }
  // These three are valid after the first next().
  ServerKind writer() const { return writer_; }
  RdbOrigin origin() const;
  // Returns the origin for which Quorate has written the file, as a word, or "none". It is empty if
  // another server has written the file.
  const std::string& named_origin() const { return named_origin_; }
  const Skipped& skipped() const { return skipped_; }
  // Returns the code of the function libraries that were read since the last call.
  std::vector<std::string> take_libraries() { return std::exchange(libraries_, {}); }
  // The same for the definitions of search indexes.
  SavedIndexes take_indexes() { return std::exchange(indexes_, {}); }

 private:
  void read_header();
  bool read_opcode(uint8_t part, RdbKey& key);
  void skip_dialect_opcode(uint8_t part);
  void read_key(uint8_t encoding, RdbKey& key);
  void read_aux_field();
  void read_module_data();
  void note_skipped(std::string phrase);
  void verify_checksum();

  RdbInput input_;
  int version_ = 0;  // 0 until the header has been read.
  RdbDialect dialect_{};
  uint64_t db_ = 0;
  std::optional<RdbEncoding> unread_;  // Set while the value of the last key has not been read.
  bool at_end_ = false;
  std::optional<uint64_t> moment_s_;
  uint64_t stream_db_ = 0;
  ServerKind writer_ = ServerKind::redis;
  std::string named_origin_;
  Skipped skipped_;
  std::vector<std::string> libraries_;
  SavedIndexes indexes_;
  std::string scratch_;
};

// Writes the part of a file's key that precedes the value. The value must be written next.
void begin_key(RdbOutput& output, const RdbKey& key);
// Removes the values of modules from a sequence of keys, and returns their number. REQUIRES: the
// keys have no idle time or frequency.
uint64_t remove_module_keys(std::string& keys, RdbDialect dialect);

class RdbFileWriter {
 public:
  // REQUIRES: the file is empty and outlives this object. The file has the version of `origin`,
  // unless what is written needs a later one. Without an origin it always has version 10, which
  // Redis 7.0 reads, and in which later releases accept their own encodings too.
  explicit RdbFileWriter(runtime::File& file, std::optional<RdbOrigin> origin = std::nullopt);

  // Reports that a key of the file has an encoding of this version (oldest_version_with()).
  void require_version(int version);
  // Marks the file as Quorate's, and records its origin. REQUIRES: no key was written.
  void name_origin();
  // Writes function libraries, each preceded by kFunctionsInFile. REQUIRES: no key was written yet.
  void libraries(std::string_view libraries);
  // Writes the definition of a search index as an auxiliary field, which Redis ignores.
  void index_text(std::string_view text);
  // Writes keys of one database, each consisting of the output of begin_key() and its value.
  void keys(uint64_t db, std::string_view keys);
  // Writes a key in pieces (rdb_ops.h): its head, its pieces, and then either end_pieces() with the
  // number of items in all pieces, or drop_pieces(), which removes the key from the file.
  void begin_pieces(uint64_t db, std::string_view head);
  void piece(std::string_view bytes) { output_.raw(bytes); }
  void end_pieces(uint64_t items);
  void drop_pieces() { output_.rewind(key_); }
  // Writes the end marker and the checksum. The file is not synced.
  runtime::Status finish();

 private:
  void aux_field(std::string_view name, std::string_view value);
  size_t count_bytes() const;

  RdbOutput output_;
  const std::optional<RdbOrigin> origin_;
  const int first_version_;  // The head has this version until finish() corrects it.
  int version_;
  std::optional<uint64_t> db_;
  RdbOutput::Mark key_, count_;  // Positions within the key that is being written in pieces.
};

}  // namespace quorate::redis
