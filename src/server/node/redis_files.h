// Finds the files that a stopped or killed Redis or Valkey has left in a data directory, and
// chooses those to load.
//
// The choice is that of Redis itself: `appendonly` decides between the dump and the append-only
// files. If the configuration does not have that directive, the newer ones are chosen. A dump
// without append-only files is always chosen. The append-only files are those that a manifest names
// (Redis 7 and later), or the single file of earlier versions.
//
// Thread: any. Source: Redis 7.2 aof.c, loadAppendOnlyFiles().
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "quorate/runtime/error.h"
#include "quorate/runtime/files.h"
#include "quorate/server/config/config.h"
#include "quorate/session/file_load.h"

namespace quorate::server {

struct RedisFiles {
  std::vector<std::string> paths;  // to load, oldest first; may be empty
  bool append_only = false;
  bool may_be_cut_off = true;  // aof-load-truncated
  std::string left;            // a file that was found but not chosen, or empty

  runtime::Result<redis::SourceFiles> open(runtime::FileSystem& files) const;
};

// Fails if a manifest cannot be read.
runtime::Result<RedisFiles> find_redis_files(runtime::FileSystem& files,
                                             const std::string& directory, const Config& config);

// Returns the files that a manifest names, in the order in which they were written.
runtime::Result<std::vector<std::string>> parse_manifest(std::string_view text);

}  // namespace quorate::server
