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

#include "quorate/membership/cluster_control.h"
#include "quorate/membership/load_fence.h"
#include "quorate/runtime/async.h"
#include "quorate/runtime/files.h"
#include "quorate/session/internal/file_load.h"

#include "server/data_directory.h"
#include "server/data_state.h"
#include "server/loading.h"
#include "server/redis_files.h"
#include "server/takeover.h"

namespace quorate::server {

class DumpLoad {
 public:
  // All references must outlive the load.
  struct Parts {
    runtime::Loop& control;
    runtime::FileSystem& files;
    const DataDirectory& data;
    const ShardThreads& shards;
    const ClusterControl& cluster;
    Loading& loading;
    LoadFence& fence;
    Takeover& takeover;
  };

  explicit DumpLoad(const Parts& parts) : parts_(parts) {}

  // Whether an earlier start has left a load unfinished.
  bool has_begun() const { return marker_files_.exists(mark()); }
  // Returns whether there are files to load. It fails if those of an unfinished load are gone, or
  // if the files cannot be read. REQUIRES: the node is empty, or has_begun().
  runtime::Result<bool> find_files();
  // Removes the marker. A member of a cluster does not repeat a load by itself, because the
  // operator may have repeated it on another node.
  runtime::Status forget_begun();
  // Begins a load as the internal client with that id. REQUIRES: find_files(), and the shards run.
  void start(uint64_t client_id, std::move_only_function<void(runtime::Status)> ended);
  // The same for the dumps with these names, which together replace all keys of the whole cluster.
  // Nothing is removed unless every file can be read to its end.
  void replace(const std::vector<std::string>& names, uint64_t client_id,
               const redis::DumpLimits& limits,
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
  runtime::Async<void> commit(redis::LoadedFiles loaded);
  void finish(const runtime::Status& status);

  const Parts parts_;
  runtime::FileSystem& marker_files_ = parts_.data.state_files();
  const std::string directory_ = parts_.data.path();
  RedisFiles found_;
  runtime::Async<void> committing_;
  bool replaces_ = false;
  bool stopping_ = false;
  bool marks_ = true;                        // false in a cluster, where no load is repeated
  std::unique_ptr<runtime::Executor> disk_;  // null unless the file is being checked
  std::move_only_function<void(runtime::Status)> ended_;
};

}  // namespace quorate::server
