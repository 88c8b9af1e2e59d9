// KnownFiles is the record of the dumps and append-only files that a node has loaded or written. It
// identifies them by their checksums, because copying a volume changes their times.
//
// The record is the text file `redis-files` in the data directory (docs/internals/replication.md).
// Thread: any, one at a time. The checksum functions block the caller.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/rdb/rdb_origin.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/files.h"

namespace quorate::server {

// Identifies the content of one file, or of several that are read in order.
struct Checksum {
  uint64_t bytes = 0, digest = 0;

  // Appends the next file. An empty one changes nothing, because Redis creates one when it starts.
  void append(const Checksum& next);

  friend bool operator==(const Checksum&, const Checksum&) = default;
};

// An RDB file ends with its own CRC, which spares reading it. Other files are read to their end.
enum class FileContent : uint8_t { rdb, other };
runtime::Result<Checksum> checksum_of(runtime::FileSystem& files, const std::string& path,
                                      FileContent content);

// A dump, or the append-only files as a whole.
struct KnownFile {
  // A dump of Quorate counts as written, whichever node has written it.
  enum class Kind : uint8_t { written, loaded, not_loaded };

  std::string name;  // dbfilename or appendfilename
  Kind kind = Kind::not_loaded;
  Checksum checksum;
  // That of the node when it loaded or wrote the file (data_state.h). It is 0 if unknown.
  uint64_t data_state = 0;

  bool has_state(uint64_t state) const { return state != 0 && data_state == state; }
  bool was_loaded() const { return kind == Kind::loaded; }

  friend bool operator==(const KnownFile&, const KnownFile&) = default;
};

struct KnownFiles {
  // The server whose files the node has taken over, if it has.
  std::optional<redis::RdbOrigin> origin;
  // A name occurs twice while its file is being replaced.
  std::vector<KnownFile> files;

  // Makes `file` the only one with its name.
  void set(const KnownFile& file);
  std::string text() const;
  // Skips damaged lines. Their files are then unknown, which protects them.
  static KnownFiles parse(const std::string& text);

  friend bool operator==(const KnownFiles&, const KnownFiles&) = default;
};

}  // namespace quorate::server
