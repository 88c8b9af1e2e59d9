#include "server/node/dump_save.h"

#include <fmt/format.h>
#include <utility>

#include "quorate/engine/shard_engine.h"
#include "quorate/runtime/events.h"
#include "quorate/runtime/uv_loop.h"
#include "quorate/session/dump_client.h"
#include "quorate/session/session_table.h"

namespace quorate::server {

redis::DumpStats DumpSave::stats(uint64_t changes) const {
  return {changes - changes_saved_, began_ms_.load(), failed_.load(),
          saved_ms_.load(),         saves_.load(),    last_ms_.load()};
}

runtime::Result<std::unique_ptr<runtime::File>> DumpSave::open() {
  if (files_.exists(unfinished())) {
    if (auto removed = files_.remove(unfinished()); !removed)
      return std::unexpected(removed.error());
  }
  return files_.open(unfinished(), runtime::OpenMode::create_new);
}

void DumpSave::start(ShardThread& shard, uint64_t client_id, uint64_t changes,
                     const std::string& directory, const std::string& name, redis::DumpFor purpose,
                     Ended ended) {
  changes_before_ = changes;
  directory_ = directory;
  path_ = directory + "/" + name;
  ended_ = std::move(ended);
  began_ms_ = control_.clock().wall_ms();
  disk_ = runtime::make_worker_thread("dump", runtime::Priority::background);
  shard.loop().post([this, &shard, client_id, purpose, opened = open()]() mutable {
    auto done = [this](runtime::Status status) {
      control_.post([this, status = std::move(status)] {  // finish() joins the disk thread.
        disk_->post([this, status] {
          control_.post([this, done = status ? publish() : status] { finish(done); });
        });
      });
    };
    if (!opened) return done(std::unexpected(opened.error()));
    shard.engine().sessions().open(
        redis::make_dump_saver(shard.engine(), *disk_, *std::move(opened), purpose,
                               std::move(done)),
        client_id, redis::InternalClient::sees_stored);
  });
}

runtime::Status DumpSave::publish() {
  if (auto renamed = files_.rename(unfinished(), path_); !renamed) return renamed;
  return files_.sync_directory(directory_);
}

void DumpSave::finish(runtime::Status status) {
  disk_ = nullptr;
  failed_ = !status;
  if (status) {
    saved_ms_ = control_.clock().wall_ms();
    last_ms_ = saved_ms_ - began_ms_;
    ++saves_;
    changes_saved_ = changes_before_;
    runtime::log_event(runtime::EventKind::backup, runtime::Severity::notice,
                       fmt::format("Saved all keys to '{}' in {} ms", path_, last_ms_.load()));
  } else {
    runtime::log_event(
        runtime::EventKind::backup, runtime::Severity::critical,
        fmt::format("Can't save all keys to '{}': {}", path_, status.error().message));
  }
  began_ms_ = 0;
  std::exchange(ended_, nullptr)(std::move(status));
}

}  // namespace quorate::server
