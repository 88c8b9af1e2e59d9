// Finds the files that a stopped or killed Redis or Valkey has left in a data directory, and
// chooses those to load.
//
// The choice is that of Redis itself: `appendonly` decides between the dump and the append-only
// files. If the configuration does not have that directive, the newer ones are chosen. A dump
// without append-only files is always chosen.
//
// Thread: any. Source: Redis 7.2 aof.c, loadAppendOnlyFiles().
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "quorate/config/config.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/files.h"
#include "quorate/session/internal/file_load.h"

namespace quorate::server {

struct RedisFiles {
  std::vector<std::string> paths;  // to load, oldest first; may be empty
  bool append_only = false;
  bool may_be_cut_off = true;  // aof-load-truncated
  std::string left;            // a file that was found but not chosen, or empty

  runtime::Result<redis::SourceFiles> open(runtime::FileSystem& files) const;
};

// Says which files are the newer ones. If that is unknown, their times decide.
enum class NewerFiles : uint8_t { unknown, dump, append_only };

// Fails if a manifest cannot be read.
runtime::Result<RedisFiles> find_redis_files(runtime::FileSystem& files,
                                             const std::string& directory, const Config& config,
                                             NewerFiles newer = NewerFiles::unknown);

}  // namespace quorate::server
