// save_dump() writes all keys to one RDB file, which Redis can load. An internal client of a shard
// (session/internal/dump_client.h) writes the file.
//
// Thread: the control thread. The file is written on a thread of its own.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "quorate/engine/server_control.h"
#include "quorate/rdb/rdb_origin.h"
#include "quorate/runtime/async.h"
#include "quorate/runtime/files.h"
#include "quorate/runtime/loop.h"

#include "server/shard_thread.h"

namespace quorate::server {

struct DumpSave {
  runtime::Loop& control;
  runtime::FileSystem& files;
  ShardThread& shard;  // It runs, and its thread ends before the coroutine is destroyed.
  uint64_t client_id = 0;
  redis::DumpFor purpose = redis::DumpFor::tool;
  std::optional<redis::RdbOrigin> origin;
  // A temporary name. Whatever has it is removed, both before and after the save.
  std::string path;
  // Renames, copies or opens the complete file. It is called on the thread that has written it.
  std::function<runtime::Status()> use;
  // See redis::SnapshotDump::Begun. It is called on the thread of the shard.
  std::function<void()> begun = nullptr;
};

runtime::Async<runtime::Status> save_dump(DumpSave save);

}  // namespace quorate::server
