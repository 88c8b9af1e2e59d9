// DumpSave writes all keys to one RDB file in the data directory, which Redis can load.
//
// An internal client of a shard (session/dump_client.h) writes the file, which gets its
// final name only when it is complete.
//
// Thread: the control thread; stats() may be called from any.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <string>

#include "quorate/engine/server_control.h"
#include "quorate/runtime/files.h"
#include "quorate/runtime/loop.h"

#include "server/node/shard_thread.h"

namespace quorate::server {

class DumpSave {
 public:
  using Ended = std::move_only_function<void(runtime::Status)>;

  DumpSave(runtime::Loop& control, runtime::FileSystem& files) : control_(control), files_(files) {}

  // `changes` is the number of changes so far. REQUIRES: no save is under way, and the shard runs
  // and outlives this.
  void start(ShardThread& shard, uint64_t client_id, uint64_t changes, const std::string& directory,
             const std::string& name, redis::DumpFor purpose, Ended ended);
  // Treats that many changes as saved.
  void forget_changes(uint64_t changes) { changes_saved_ = changes; }
  redis::DumpStats stats(uint64_t changes) const;

 private:
  std::string unfinished() const { return path_ + ".unfinished"; }
  runtime::Result<std::unique_ptr<runtime::File>> open();
  runtime::Status publish();
  void finish(runtime::Status status);

  runtime::Loop& control_;
  runtime::FileSystem& files_;
  std::string directory_, path_;
  Ended ended_;
  uint64_t changes_before_ = 0;              // at the start of the current save
  std::unique_ptr<runtime::Executor> disk_;  // null between saves
  std::atomic<bool> failed_{false};
  std::atomic<uint64_t> changes_saved_{0}, began_ms_{0}, saved_ms_{0}, saves_{0}, last_ms_{0};
};

}  // namespace quorate::server
