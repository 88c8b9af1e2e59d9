// AppendOnlyFiles finds and replaces the append-only files (AOF) of a Redis or Valkey in a data
// directory. They are those that a manifest names (Redis 7 and later), or the single file of
// earlier versions.
//
// Thread: any; it blocks the caller. Source: Redis 7.2 aof.c, loadAppendOnlyFiles().
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "quorate/config/config.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/files.h"

namespace quorate::server {

class AppendOnlyFiles {
 public:
  // REQUIRES: `files` outlives this.
  AppendOnlyFiles(runtime::FileSystem& files, const std::string& directory, const Config& config);

  // The value of `appendfilename`.
  const std::string& name() const { return name_; }
  bool has_manifest() const { return files_.exists(manifest_); }
  // Returns the path of the manifest, or else of the single file. Without it Redis finds no files.
  const std::string& root() const { return has_manifest() ? manifest_ : single_; }
  // Returns the path of the folder with the manifest, or else of the single file.
  const std::string& place() const { return has_manifest() ? folder_ : single_; }
  // Returns the paths of the files, oldest first, or an empty list. It fails if the manifest cannot
  // be read.
  runtime::Result<std::vector<std::string>> find() const;
  // Replaces the files by a copy of an RDB file, durably. A crash leaves the old files or the new.
  // With `kept_root`, the old files stay, and root() is renamed to that path.
  runtime::Status replace(const std::string& rdb, const std::string& kept_root) const;

 private:
  runtime::Status replace_single(const std::string& rdb, const std::string& kept_root) const;
  runtime::Status copy(const std::string& from, const std::string& to) const;
  runtime::Result<uint64_t> next_sequence_number() const;

  runtime::FileSystem& files_;
  const std::string directory_, name_, folder_, manifest_, single_;
};

// Returns the files that a manifest names, in the order in which they were written.
runtime::Result<std::vector<std::string>> parse_manifest(std::string_view text);

}  // namespace quorate::server
