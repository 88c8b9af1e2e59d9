// The file loader is an internal client that loads the files of a Redis or Valkey: an RDB dump, or
// append-only files.
//
// It is the client's end of a session with InternalClient::yes (session/internal/command_feed.h).
// Thread: the loop's, which blocks while a piece of a file is read.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "quorate/protocol/table/type_ops.h"
#include "quorate/rdb/rdb_origin.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/files.h"
#include "quorate/runtime/stream.h"

namespace quorate::redis {

class FunctionLibraries;
class ShardEnv;

struct SourceFile {
  std::string name;  // for errors and the log
  std::unique_ptr<runtime::File> file;
  uint64_t bytes = 0;
};

struct SourceFiles {
  std::vector<SourceFile> files;  // in the order in which they were written
  bool append_only = false;       // Otherwise the files are dumps.
  bool may_be_cut_off = true;     // The last file may be truncated (aof-load-truncated).
  bool begun = false;             // Existing keys and functions are removed first.

  uint64_t bytes() const {
    uint64_t all = 0;
    for (const SourceFile& file : files) all += file.bytes;
    return all;
  }
};

struct LoadedFiles {
  uint64_t keys = 0;         // from a dump, or from the RDB preamble of an AOF
  uint64_t commands = 0;     // applied
  uint64_t module_keys = 0;  // skipped, because their types are not supported
  uint64_t failed_commands = 0;
  // The server that has written the files. An append-only file without an RDB part has none.
  std::optional<RdbOrigin> origin;
  // Names what else the files hold and Quorate does not keep, such as "data of the module type
  // scdtype00". It is empty if there is nothing.
  std::string omitted;
};

// Returns the creation time that the dump states, if it has one.
std::optional<uint64_t> dump_moment_s(runtime::File& file);

// What this server can hold.
struct DumpLimits {
  TypeTable types;
  unsigned databases = 0;
  uint64_t text_bytes_max = 0;  // proto-max-bulk-len
};

// Reads the whole dump. Returns the code of its function libraries, or why it cannot be loaded.
runtime::Result<std::vector<std::string>> check_dump(const SourceFile& dump,
                                                     const DumpLimits& limits);
// Checks that the libraries can be loaded. Thread: the shard's.
runtime::Status check_libraries(FunctionLibraries& functions, const std::vector<std::string>& code);

struct LoadHandler {
  std::function<void(uint64_t bytes_left)> progress;  // called periodically
  std::move_only_function<void(runtime::Result<LoadedFiles>)> ended;
};

// Returns the internal client that loads `files`. After a successful load it stores the numbers of
// skipped keys and commands (cluster/left_out.h), and then calls `handler.ended`.
std::unique_ptr<runtime::Stream> make_file_loader(ShardEnv& env, SourceFiles files,
                                                  LoadHandler handler);

}  // namespace quorate::redis
