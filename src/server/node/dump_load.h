// DumpLoad loads RDB and AOF files. An empty node loads what a Redis or Valkey has left in its data
// directory, and DYN.LOAD replaces all keys by those of a backup.
//
// Clients get -LOADING until all keys are loaded and durable. A marker file in the directory names
// the files of an unfinished load, so that a single node that ends meanwhile repeats the load at
// its next start. The LoadFence covers the other members of a cluster, and a load that fails.
//
// Thread: the control thread.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "quorate/runtime/files.h"
#include "quorate/server/config/config.h"
#include "quorate/session/file_load.h"

#include "server/membership/load_fence.h"
#include "server/node/data_directory.h"
#include "server/node/loading.h"
#include "server/node/redis_files.h"
#include "server/node/shard_thread.h"

namespace quorate::server {

class DumpLoad {
 public:
  using Shards = std::vector<std::unique_ptr<ShardThread>>;

  DumpLoad(runtime::Executor& control, Loading& loading, LoadFence& fence,
           runtime::FileSystem& files, const DataDirectory& data)
      : control_(control),
        loading_(loading),
        fence_(fence),
        files_(files),
        marker_files_(data.state_files()),
        directory_(data.path()) {}

  // Returns whether there is something to load, which requires an empty node or an unfinished load.
  // It fails if the files of an unfinished load are gone, or if the files cannot be read.
  runtime::Result<bool> is_due(const Config& config, bool empty, bool joins);
  // Removes the marker. A member of a cluster does not repeat a load by itself, because the
  // operator may have repeated it on another node.
  runtime::Status forget_begun();
  // Warns if a node that holds data finds files that are newer than its last clean stop.
  void warn_of_newer_files(const Config& config, uint64_t stopped_ms) const;
  // Begins a load as the internal client with that id. REQUIRES: is_due(), and the shards run and
  // outlive this.
  void start(const Shards& shards, uint64_t client_id,
             std::move_only_function<void(runtime::Status)> ended);
  // The same for the dumps with these names, which together replace all keys of the whole cluster.
  // Nothing is removed unless every file can be read to its end.
  void replace(const std::vector<std::string>& names, const Shards& shards, uint64_t client_id,
               bool alone, const redis::DumpLimits& limits,
               std::move_only_function<void(runtime::Status)> ended);
  // Reports that the node stops. A load that does not complete is repeated at the next start.
  void leave() { stopping_ = true; }

 private:
  std::string mark() const { return directory_ + "/dump-load"; }
  runtime::Result<redis::SourceFiles> open();
  void find_marked_backup();
  runtime::Result<std::vector<std::string>> check(const redis::DumpLimits& limits) const;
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
  runtime::FileSystem& marker_files_;
  std::string directory_;
  RedisFiles found_;
  const Shards* shards_ = nullptr;
  size_t missing_ = 0;  // journals that are not synced yet
  bool replaces_ = false;
  bool stopping_ = false;
  bool marks_ = true;                        // false in a cluster, where no load is repeated
  std::unique_ptr<runtime::Executor> disk_;  // null unless the file is being checked
  std::move_only_function<void(runtime::Status)> ended_;
};

}  // namespace quorate::server
