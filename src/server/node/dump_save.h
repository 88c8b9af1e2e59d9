// DumpSave: SAVE and BGSAVE write all keys to a dump.rdb in the data directory, which Redis loads.
//
// It is a client of a shard (dispatch/session/dump_client.h) and holds nobody up: each key is saved
// as it is at its moment. The file is there when it is whole; until then it has another name.
// Thread: control; facts() any.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <string>

#include "quorate/dispatch/engine/server_control.h"
#include "quorate/runtime/files.h"
#include "quorate/runtime/loop.h"

#include "server/node/shard_thread.h"

namespace quorate::server {

class DumpSave {
 public:
  using Ended = std::move_only_function<void(runtime::Status)>;

  DumpSave(runtime::Loop& control, runtime::FileSystem& files) : control_(control), files_(files) {}

  // REQUIRES: none is under way; the shard runs, and outlives this. `changes`: how many there were
  // until now.
  void start(ShardThread& shard, uint64_t client_id, uint64_t changes, const std::string& directory,
             const std::string& name, redis::DumpFor whom, Ended ended);
  // What there was until now needs no save: it came from one.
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
  uint64_t changes_before_ = 0;              // the one that is under way
  std::unique_ptr<runtime::Executor> disk_;  // while it is under way
  std::atomic<bool> failed_{false};
  std::atomic<uint64_t> changes_saved_{0}, began_ms_{0}, saved_ms_{0}, saves_{0}, last_ms_{0};
};

}  // namespace quorate::server
