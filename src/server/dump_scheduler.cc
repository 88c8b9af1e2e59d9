#include "server/dump_scheduler.h"

#include <algorithm>
#include <fmt/format.h>

#include "quorate/cluster/left_out.h"
#include "quorate/runtime/events.h"
#include "quorate/runtime/log.h"

namespace quorate::server {
namespace {

constexpr uint64_t kSaveCheckUs = 1'000'000;
constexpr const char* kKeysAreMissing = "a load is under way or was interrupted";
constexpr const char* kNodeStops = "the node is stopping";

}  // namespace

// ---- saves

redis::DumpStats DumpScheduler::stats() const {
  return {changes() - changes_saved_, began_ms_.load(), failed_.load(),
          saved_ms_.load(),           saves_.load(),    last_ms_.load()};
}

std::string DumpScheduler::dump_path() const {
  return parts_.directory + "/" + parts_.config.current()->dbfilename;
}

runtime::Status DumpScheduler::check(Takeover::Targets targets) const {
  if (stopping_) return runtime::fail(kNodeStops);
  if (parts_.keys_are_missing()) return runtime::fail(kKeysAreMissing);
  const runtime::Status is_complete = cluster::LeftOut::of(parts_.cluster->members()).check_none();
  return is_complete ? parts_.takeover.check(targets) : is_complete;
}

bool DumpScheduler::save(Ended ended) {
  if (began_ms_ != 0 || stopping_) return false;
  save_tried_ms_ = parts_.clock.wall_ms();
  const Takeover::Targets targets{.dump = true};
  if (const runtime::Status allowed = check(targets); !allowed) {
    report_failure(allowed.error());
    ended(allowed);
    return true;
  }
  running_.start(run_save(targets, Occasion::request, std::move(ended)));
  return true;
}

bool DumpScheduler::save_in_background(Ended begun) {
  if (began_ms_ != 0 || stopping_) return false;
  begun_ = std::move(begun);
  return save([this](runtime::Status status) { report_begun(std::move(status)); });
}

void DumpScheduler::report_begun(runtime::Status status) {
  if (begun_) std::exchange(begun_, nullptr)(std::move(status));
}

void DumpScheduler::save_at_stop(Takeover::Targets targets, Ended ended) {
  if (state_at_stop_) return ended({});
  if (stopping_) return ended(runtime::fail(kNodeStops));
  if (began_ms_ == 0) return running_.start(run_save(targets, Occasion::stop, std::move(ended)));
  after_save_.emplace_back([this, targets, ended = std::move(ended)]() mutable {
    save_at_stop(targets, std::move(ended));
  });
}

runtime::Async<void> DumpScheduler::run_save(Takeover::Targets targets, Occasion occasion,
                                             Ended ended) {
  began_ms_ = parts_.clock.wall_ms();
  const uint64_t changes_before = changes();
  const uint64_t state =
      co_await collect_data_state(parts_.loop, parts_.shards, parts_.cluster->members());
  const bool is_unchanged = occasion == Occasion::stop ? parts_.takeover.is_as_loaded(state)
                                                       : parts_.takeover.has_loaded_dump(state);
  runtime::Status status;
  if (is_unchanged) {
    spdlog::info("No file is written, because nothing has changed since the load");
  } else {
    status = co_await write(targets, state);
  }
  if (status) {
    saved_ms_ = parts_.clock.wall_ms();
    last_ms_ = saved_ms_ - began_ms_;
    ++saves_;
    changes_saved_ = changes_before;
    failed_ = false;
    last_failure_.clear();
    if (occasion == Occasion::stop) state_at_stop_ = state;
  } else {
    report_failure(status.error());
  }
  began_ms_ = 0;
  ended(std::move(status));
  for (runtime::Task& task : std::exchange(after_save_, {})) task();
}

runtime::Async<runtime::Status> DumpScheduler::write(Takeover::Targets targets,
                                                     uint64_t data_state) {
  if (runtime::Status allowed = check(targets); !allowed) co_return allowed;
  // A file that may lack keys must never count as having all data of this node.
  if (!parts_.config.current()->rdb_module_keys) data_state = 0;
  DumpSave save = dump_save(redis::DumpFor::tool, dump_path() + ".unfinished");
  save.origin = parts_.takeover.origin();
  if (begun_) save.begun = [this] { parts_.loop.post([this] { report_begun({}); }); };
  save.use = [this, path = save.path, targets, data_state] {
    return parts_.takeover.publish(path, targets, data_state);
  };
  runtime::Status status = co_await save_dump(std::move(save));
  if (!status) co_return status;
  std::string files = targets.dump ? "'" + dump_path() + "'" : "";
  if (targets.append_only) files += targets.dump ? " and the AOF" : "the AOF";
  runtime::log_event(
      runtime::EventKind::backup, runtime::Severity::notice,
      fmt::format("Saved all keys to {} in {} ms", files, parts_.clock.wall_ms() - began_ms_));
  co_return status;
}

// A `save` point retries every few seconds, so a reason is logged only once.
void DumpScheduler::report_failure(const runtime::Error& error) {
  failed_ = true;
  if (std::exchange(last_failure_, error.message) == error.message) return;
  runtime::log_event(runtime::EventKind::backup, runtime::Severity::critical,
                     fmt::format("Can't save all keys to '{}': {}", dump_path(), error.message));
}

void DumpScheduler::record_stop() {
  if (!state_at_stop_) return;
  const uint64_t state = data_state(parts_.shards, parts_.cluster->members());
  const runtime::Status recorded = parts_.takeover.equate(*state_at_stop_, state);
  if (!recorded) spdlog::warn("{}", recorded.error().message);
}

DumpSave DumpScheduler::dump_save(redis::DumpFor purpose, std::string path) {
  return {parts_.loop, parts_.files, *parts_.shards[0], parts_.clients.next_client_id(),
          purpose,     std::nullopt, std::move(path),   nullptr};
}

// ---- copies

void DumpScheduler::make_copy(redis::DumpFor purpose, redis::ServerControl::DumpMade made) {
  if (stopping_) return made(runtime::fail(kNodeStops));
  if (parts_.keys_are_missing()) return made(runtime::fail(kKeysAreMissing));
  if (!is_copying_) return running_.start(run_copy(purpose, std::move(made)));
  // The current copy may lack this client's writes.
  copies_wanted_.emplace_back(
      [this, purpose, made = std::move(made)]() mutable { make_copy(purpose, std::move(made)); });
}

// The file is unlinked at once, so its space is freed when the last reader closes it.
runtime::Async<void> DumpScheduler::run_copy(redis::DumpFor purpose,
                                             redis::ServerControl::DumpMade made) {
  is_copying_ = true;
  runtime::Result<std::shared_ptr<runtime::File>> copy;
  DumpSave save = dump_save(purpose, parts_.directory + "/replica.rdb.unfinished");
  save.use = [this, &copy, path = save.path] {
    copy = parts_.files.open(path, runtime::OpenMode::read_only);
    return runtime::Status();
  };
  const runtime::Status status = co_await save_dump(std::move(save));
  if (!status) copy = std::unexpected(status.error());
  is_copying_ = false;
  made(std::move(copy));
  if (copies_wanted_.empty()) co_return;
  runtime::Task next = std::move(copies_wanted_.front());
  copies_wanted_.pop_front();
  next();
}

// ---- the `save` points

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
    if (!last.failed) {
      spdlog::info("{} changes in {} seconds. Saving...", point.changes, point.after_s);
    }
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
