// What a stopped or killed Redis or Valkey has left in a data directory, and which of it counts.
//
// That is what the same server would load, so `appendonly` decides between a dump and append-only
// files; if the configuration does not name it the newer ones count. A dump that lies alone always
// does. Append-only files are those that a manifest names (Redis 7 and later), or the single one of
// before. Thread: any. Source: Redis 7.2 aof.c, loadAppendOnlyFiles().
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "quorate/dispatch/session/file_load.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/files.h"
#include "quorate/server/config/config.h"

namespace quorate::server {

struct RedisFiles {
  std::vector<std::string> paths;  // in the order in which they were written; empty: none counts
  bool append_only = false;
  bool may_be_cut_off = true;  // aof-load-truncated
  std::string left;            // what is there, too, and does not count; empty: nothing

  runtime::Result<redis::SourceFiles> open(runtime::FileSystem& files) const;
};

// The error: a manifest cannot be read.
runtime::Result<RedisFiles> find_redis_files(runtime::FileSystem& files,
                                             const std::string& directory, const Config& config);

// The files that a manifest names, in the order in which they were written.
runtime::Result<std::vector<std::string>> parse_manifest(std::string_view text);

}  // namespace quorate::server
