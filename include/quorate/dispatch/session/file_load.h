// A client that restores what a stopped or killed Redis or Valkey has left in its files: a dump, or
// what its append-only files hold.
//
// It is the other end of a session, for Insider::yes (dispatch/session/command_feed.h). Thread:
// that of the loop, which waits while a piece of a file is read.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "quorate/runtime/error.h"
#include "quorate/runtime/files.h"
#include "quorate/runtime/stream.h"

namespace quorate::redis {

class ShardEngine;

struct SourceFile {
  std::string name;  // for errors and the log
  std::unique_ptr<runtime::File> file;
  uint64_t bytes = 0;
};

struct SourceFiles {
  std::vector<SourceFile> files;  // in the order in which they were written
  bool append_only = false;       // else there is one, a dump
  bool may_be_cut_off = true;     // the last one (aof-load-truncated)
  bool begun = false;             // an earlier load was cut off: what it has left goes first

  uint64_t bytes() const {
    uint64_t all = 0;
    for (const SourceFile& file : files) all += file.bytes;
    return all;
  }
};

struct LoadedFiles {
  uint64_t keys = 0;         // restored from a dump, or from one at the head of a file
  uint64_t commands = 0;     // applied
  uint64_t module_keys = 0;  // which cannot be taken over
  uint64_t failed_scripts = 0;
};

// When the keys of a dump were read, if it says so.
std::optional<uint64_t> dump_moment_s(runtime::File& file);

// Reads all of it, and says what is wrong, or gives the code of its libraries of functions.
// `databases`: how many there are here.
runtime::Result<std::vector<std::string>> check_dump(const SourceFile& dump, unsigned databases);
// Whether these can be loaded. Thread: the shard's.
runtime::Status check_libraries(ShardEngine& engine, const std::vector<std::string>& code);

struct LoadHandler {
  std::function<void(uint64_t bytes_left)> progress;  // now and then
  std::move_only_function<void(runtime::Result<LoadedFiles>)> ended;
};

// A load that succeeds has saved what it left out (cluster/left_out.h) when it ends.
std::unique_ptr<runtime::Stream> make_file_loader(ShardEngine& engine, SourceFiles files,
                                                  LoadHandler handler);

}  // namespace quorate::redis
