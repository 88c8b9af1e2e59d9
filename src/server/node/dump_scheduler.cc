#include "server/node/dump_scheduler.h"

#include <algorithm>
#include <string_view>

#include "quorate/runtime/log.h"

namespace quorate::server {
namespace {

constexpr uint64_t kSaveCheckUs = 1'000'000;
constexpr std::string_view kCopyFile = "replica.rdb";
constexpr const char* kKeysAreMissing = "a load is under way or was interrupted";

}  // namespace

bool DumpScheduler::save(std::move_only_function<void(runtime::Status)> ended) {
  if (stats().began_ms != 0 || stopping_) return false;
  if (parts_.keys_are_missing()) {
    spdlog::warn("The keys are not saved: {}", kKeysAreMissing);
    ended(runtime::fail(kKeysAreMissing));
    return true;
  }
  save_tried_ms_ = parts_.clock.wall_ms();
  dump_save_.start(*parts_.shards[0], parts_.clients.next_client_id(), changes(), parts_.directory,
                   parts_.config.current()->dbfilename, redis::DumpFor::tool,
                   [this, ended = std::move(ended)](runtime::Status status) mutable {
                     ended(std::move(status));
                     for (runtime::Task& task : std::exchange(after_save_, {})) task();
                   });
  return true;
}

void DumpScheduler::make_copy(redis::DumpFor purpose, redis::ServerControl::DumpMade made) {
  if (stopping_) return made(runtime::fail("the node is stopping"));
  if (parts_.keys_are_missing()) return made(runtime::fail(kKeysAreMissing));
  if (copy_save_.stats(0).began_ms != 0) {  // That copy may lack this client's writes.
    copies_wanted_.emplace_back(
        [this, purpose, made = std::move(made)]() mutable { make_copy(purpose, std::move(made)); });
    return;
  }
  copy_save_.start(*parts_.shards[0], parts_.clients.next_client_id(), 0, parts_.directory,
                   std::string(kCopyFile), purpose,
                   [this, made = std::move(made)](const runtime::Status& status) mutable {
                     made(status ? open_copy() : std::unexpected(status.error()));
                     if (copies_wanted_.empty()) return;
                     runtime::Task next = std::move(copies_wanted_.front());
                     copies_wanted_.pop_front();
                     next();
                   });
}

// The file is unlinked at once, so its space is freed when the last reader closes it.
runtime::Result<std::shared_ptr<runtime::File>> DumpScheduler::open_copy() {
  const std::string name = parts_.directory + "/" + std::string(kCopyFile);
  auto copy = parts_.files.open(name, runtime::OpenMode::read_only);
  if (const auto removed = parts_.files.remove(name); !removed)
    return std::unexpected(removed.error());
  return copy;
}

uint64_t DumpScheduler::changes() const {
  uint64_t all = 0;
  for (const auto& shard : parts_.shards) all += shard->store().log().changes();
  return all;
}

// Checks the `save` points, as serverCron() does in Redis.
void DumpScheduler::save_if_due() {
  constexpr uint64_t kRetryMs = 5000;
  const redis::DumpStats last = stats();
  const uint64_t now_ms = parts_.clock.wall_ms();
  const bool failed = last.failed && now_ms < save_tried_ms_ + kRetryMs;
  if (last.began_ms != 0 || failed || parts_.keys_are_missing()) return;
  const uint64_t since_ms = now_ms - std::max(last.saved_ms, parts_.info.started_ms);
  for (const SavePoint& point : parts_.config.current()->save) {
    if (last.changes < point.changes || since_ms < point.after_s * 1000ull) continue;
    spdlog::info("{} changes in {} seconds. Saving...", point.changes, point.after_s);
    save([](const runtime::Status&) {});
    return;
  }
}

void DumpScheduler::apply(const Config& config) {
  if (config.save.empty()) {
    save_points_ = nullptr;
  } else if (save_points_ == nullptr) {
    save_points_ = parts_.loop.start_timer(kSaveCheckUs, kSaveCheckUs, [this] { save_if_due(); });
  }
}

}  // namespace quorate::server
