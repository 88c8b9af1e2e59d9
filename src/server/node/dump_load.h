// DumpLoad: an empty node takes over what a Redis or Valkey has left in its data directory, another
// one a backup in place of its own keys, when DYN.LOAD says so.
//
// Until all is there, and on disk, clients are told -LOADING. A mark in the directory names the
// file of a load that has begun: if a lone node ends meanwhile the next start begins anew. The
// LoadFence covers the other members, and a load that fails. Thread: control.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "quorate/dispatch/session/file_load.h"
#include "quorate/runtime/files.h"
#include "quorate/server/config/config.h"

#include "server/membership/load_fence.h"
#include "server/node/loading.h"
#include "server/node/redis_files.h"
#include "server/node/shard_thread.h"

namespace quorate::server {

class DumpLoad {
 public:
  using Shards = std::vector<std::unique_ptr<ShardThread>>;

  DumpLoad(runtime::Executor& control, Loading& loading, LoadFence& fence,
           runtime::FileSystem& files, std::string directory)
      : control_(control),
        loading_(loading),
        fence_(fence),
        files_(files),
        directory_(std::move(directory)) {}

  // Whether there is something to load, for a node that holds nothing or has begun. The error: a
  // load has begun, and its files are gone, or what there is cannot be read.
  runtime::Result<bool> is_due(const Config& config, bool empty, bool joins);
  // A member does not begin anew by itself: the operator may have repeated the load elsewhere.
  runtime::Status forget_begun();
  // Warns if a node that holds data finds files that are newer than its last clean stop.
  void look_for_newer(const Config& config, uint64_t stopped_ms) const;
  // Begins a load, as that client. REQUIRES: is_due(); the shards run, and outlive this.
  void start(const Shards& shards, uint64_t client_id,
             std::move_only_function<void(runtime::Status)> ended);
  // The same for the dump of that name, in place of all keys that there are, of the whole cluster.
  // Nothing goes for a file that cannot be read to its end.
  void replace(const std::string& name, const Shards& shards, uint64_t client_id, bool alone,
               std::move_only_function<void(runtime::Status)> ended);
  // The node ends: a load that does not, begins anew at the next start.
  void leave() { leaves_ = true; }

 private:
  std::string mark() const { return directory_ + "/dump-load"; }
  runtime::Result<redis::SourceFiles> open();
  void look_for_backup();
  runtime::Result<std::vector<std::string>> check(unsigned databases) const;
  void replace_by_checked(uint64_t client_id);
  void run(uint64_t client_id, redis::SourceFiles files);
  void loaded(const runtime::Result<redis::LoadedFiles>& result);
  void sync();
  void synced();
  void finish(const runtime::Status& status);

  runtime::Executor& control_;
  Loading& loading_;
  LoadFence& fence_;
  runtime::FileSystem& files_;
  std::string directory_;
  RedisFiles found_;
  const Shards* shards_ = nullptr;
  size_t missing_ = 0;  // of the shards' journals
  bool replaces_ = false;
  bool leaves_ = false;
  bool marks_ = true;                        // in a cluster the next start could not begin anew
  std::unique_ptr<runtime::Executor> disk_;  // while the file is looked at
  std::move_only_function<void(runtime::Status)> ended_;
};

}  // namespace quorate::server
