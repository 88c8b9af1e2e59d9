// DumpScheduler decides when the node writes an RDB file: for SAVE, BGSAVE, the `save` points and
// the stop, and as a temporary copy for a Redis replica or a tool that reads all keys.
//
// One save and one copy can be under way at a time. Nothing is written while a load has left keys
// missing. A save is also refused while keys are left out, or if the Takeover protects its file.
// Thread: the control thread; stats() may be called from any.
#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/config/config.h"
#include "quorate/engine/server_control.h"
#include "quorate/membership/cluster_control.h"
#include "quorate/runtime/async.h"
#include "quorate/runtime/files.h"
#include "quorate/runtime/loop.h"

#include "server/client_acceptor.h"
#include "server/data_state.h"
#include "server/dump_save.h"
#include "server/takeover.h"

namespace quorate::server {

class DumpScheduler {
 public:
  using Ended = std::move_only_function<void(runtime::Status)>;

  // All references must outlive the scheduler.
  struct Parts {
    runtime::Loop& loop;
    runtime::Clock& clock;
    runtime::FileSystem& files;
    const ConfigStore& config;
    const redis::ServerInfo& info;
    const ShardThreads& shards;
    const std::unique_ptr<ClusterControl>& cluster;
    ClientAcceptor& clients;
    Takeover& takeover;
    std::string directory;
    std::function<bool()> keys_are_missing;
  };

  explicit DumpScheduler(Parts parts) : parts_(std::move(parts)) {}

  // Starts or stops checking the `save` points.
  void apply(const Config& config);
  // Refuses all further saves and copies.
  void stop() { stopping_ = true; }

  // Saves all keys to `dbfilename`. Returns false, and never calls `ended`, if a save is already
  // under way or the node is stopping. If the save is refused, `ended` is called at once.
  bool save(Ended ended);
  // See redis::ServerControl::save_in_background().
  bool save_in_background(Ended begun);
  // Writes the targets for the last time, unless the node has changed nothing since it has loaded
  // them. It waits for a save that is under way. REQUIRES: the writes of clients are paused.
  void save_at_stop(Takeover::Targets targets, Ended ended);
  // Records that nothing but expiry has changed the data since save_at_stop() has succeeded.
  // REQUIRES: the shards' threads have ended.
  void record_stop();
  // Writes a temporary RDB file, and passes it to `made` already opened and unlinked.
  void make_copy(redis::DumpFor purpose, redis::ServerControl::DumpMade made);
  // Treats all changes so far as saved, because they were loaded from disk.
  void forget_changes() { changes_saved_ = changes(); }
  redis::DumpStats stats() const;

 private:
  enum class Occasion : uint8_t { request, stop };

  uint64_t changes() const;
  std::string dump_path() const;
  runtime::Status check(Takeover::Targets targets) const;
  runtime::Async<void> run_save(Takeover::Targets targets, Occasion occasion, Ended ended);
  runtime::Async<runtime::Status> write(Takeover::Targets targets, uint64_t data_state);
  void report_begun(runtime::Status status);
  void report_failure(const runtime::Error& error);
  runtime::Async<void> run_copy(redis::DumpFor purpose, redis::ServerControl::DumpMade made);
  DumpSave dump_save(redis::DumpFor purpose, std::string path);
  void save_if_due();

  Parts parts_;
  std::deque<runtime::Task> copies_wanted_;      // they wait for the current copy
  std::vector<runtime::Task> after_save_;        // they wait for the current save
  std::unique_ptr<runtime::Timer> save_points_;  // null if there are none
  Ended begun_;                                  // of a BGSAVE that waits for its snapshot
  uint64_t save_tried_ms_ = 0;
  std::string last_failure_;               // empty after a save that has succeeded
  std::optional<uint64_t> state_at_stop_;  // the data state that save_at_stop() has saved
  bool stopping_ = false, is_copying_ = false;
  std::atomic<bool> failed_{false};
  std::atomic<uint64_t> changes_saved_{0}, began_ms_{0}, saved_ms_{0}, saves_{0}, last_ms_{0};
  runtime::AsyncSet running_;
};

}  // namespace quorate::server
