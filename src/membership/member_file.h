// MemberFile persists the member list. A node that crashes before its latest change is saved
// restarts with the previous list, as if it had been down during that change.
//
// Thread: the control thread.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "quorate/cluster/member_list.h"
#include "quorate/runtime/disk_jobs.h"
#include "quorate/runtime/files.h"
#include "quorate/runtime/log_limiter.h"
#include "quorate/runtime/loop.h"

namespace quorate::server {

class MemberFile {
 public:
  using Saved = runtime::DiskJobs::Done;

  // REQUIRES: all references outlive it.
  MemberFile(runtime::Loop& loop, runtime::Executor& disk, runtime::FileSystem& files,
             std::string path)
      : loop_(loop), files_(files), path_(std::move(path)), jobs_(loop, disk), failures_(loop) {}

  // Returns nullopt if there is no file.
  runtime::Result<std::optional<cluster::MemberList>> load();
  // The list that was last loaded or saved.
  const cluster::MemberList& saved() const { return *saved_; }
  // Saves the list and blocks on the disk. This is meant for startup, when nothing else is waiting.
  runtime::Status save_now(const cluster::MemberList& members);

  // Starts to save the list if it differs from the file. Call this in each turn. With `wait`, the
  // list is saved before this returns, unless a save is in progress or has just failed.
  void keep(const cluster::MemberList& members, bool wait = false);

  // Calls `task` once no save is in progress, so that it may call save(). This is for changes that
  // are announced only if they could be saved.
  void when_idle(runtime::Task task) { jobs_.when_idle(std::move(task)); }
  void save(cluster::MemberList members, Saved done);

  // These two are for a file that has only settings of this node. A missing one is empty.
  std::string_view value_of(std::string_view name) const { return saved_->value_of(name); }
  void save_value(std::string_view name, std::string value, Saved done);

 private:
  runtime::Loop& loop_;
  runtime::FileSystem& files_;
  const std::string path_;
  runtime::DiskJobs jobs_;
  runtime::LogLimiter failures_;
  std::shared_ptr<const cluster::MemberList> saved_ = std::make_shared<cluster::MemberList>();
  std::optional<uint64_t> digest_;  // of the list in the file
  bool failed_ = false;             // a save has failed, and the retry delay is running
  std::unique_ptr<runtime::Timer> retry_;
};

}  // namespace quorate::server
