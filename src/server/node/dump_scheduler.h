// DumpScheduler decides when the node writes an RDB file: for SAVE, BGSAVE and the `save` points,
// and as a temporary copy for a Redis replica or a tool that reads all keys.
//
// One save and one copy can be under way at a time, each in a DumpSave. Nothing is written while a
// load has left keys missing. Thread: the control thread; stats() may be called from any.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "quorate/engine/server_control.h"
#include "quorate/runtime/files.h"
#include "quorate/runtime/loop.h"
#include "quorate/server/config/config.h"

#include "server/node/client_acceptor.h"
#include "server/node/dump_save.h"
#include "server/node/shard_thread.h"

namespace quorate::server {

class DumpScheduler {
 public:
  // All references must outlive the scheduler.
  struct Parts {
    runtime::Loop& loop;
    runtime::Clock& clock;
    runtime::FileSystem& files;
    const ConfigStore& config;
    const redis::ServerInfo& info;
    const std::vector<std::unique_ptr<ShardThread>>& shards;
    ClientAcceptor& clients;
    std::string directory;
    std::function<bool()> keys_are_missing;
  };

  explicit DumpScheduler(Parts parts) : parts_(std::move(parts)) {}

  // Starts or stops checking the `save` points.
  void apply(const Config& config);
  // Refuses all further saves and copies.
  void stop() { stopping_ = true; }

  // Saves all keys to `dbfilename`. Returns false, and never calls `ended`, if a save is already
  // under way or the node is stopping.
  bool save(std::move_only_function<void(runtime::Status)> ended);
  // REQUIRES: a save is under way.
  void after_save(runtime::Task task) { after_save_.push_back(std::move(task)); }
  // Writes a temporary RDB file, and passes it to `made` already opened and unlinked.
  void make_copy(redis::DumpFor purpose, redis::ServerControl::DumpMade made);
  // Treats all changes so far as saved, because they were loaded from disk.
  void forget_changes() { dump_save_.forget_changes(changes()); }
  redis::DumpStats stats() const { return dump_save_.stats(changes()); }

 private:
  uint64_t changes() const;
  runtime::Result<std::shared_ptr<runtime::File>> open_copy();
  void save_if_due();

  Parts parts_;
  DumpSave dump_save_{parts_.loop, parts_.files};
  DumpSave copy_save_{parts_.loop, parts_.files};
  std::deque<runtime::Task> copies_wanted_;      // they wait for the current copy
  std::unique_ptr<runtime::Timer> save_points_;  // null if there are none
  uint64_t save_tried_ms_ = 0;
  std::vector<runtime::Task> after_save_;
  bool stopping_ = false;
};

}  // namespace quorate::server
