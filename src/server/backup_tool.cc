#include "server/backup_tool.h"

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <fmt/format.h>
#include <memory>
#include <optional>
#include <utility>

#include "quorate/http/http_site.h"
#include "quorate/runtime/progress.h"
#include "quorate/runtime/random.h"
#include "quorate/runtime/utc_time.h"
#include "quorate/server/log.h"
#include "quorate/tools/backup/backup_listing.h"
#include "quorate/tools/backup/backup_tools.h"
#include "quorate/types/all_types.h"

#include "server/listeners.h"
#include "server/staging_node.h"
#include "server/tool_runner.h"

namespace quorate::server {
namespace {

// Serves the health checks of a backup at `http-port`. The backup is ready while its last restore
// point is recent. A node sends one every second, also when nothing is written.
class BackupHealth {
 public:
  BackupHealth(runtime::UvLoop& loop, const Config& config)
      : loop_(loop),
        site_(redis::HttpSite::make_health_checks(
            loop, [this] { return loop_.clock().monotonic_us() < ready_until_us_; })),
        listeners_(loop) {
    if (config.http_port == 0) return;
    listeners_.open_for_http(config, [this](int descriptor) {
      if (auto stream = loop_.adopt_socket(descriptor, 0)) site_->accept(std::move(*stream), {});
    });
  }

  void note_restore_point() { ready_until_us_ = loop_.clock().monotonic_us() + kPointAgeMaxUs; }

 private:
  static constexpr uint64_t kPointAgeMaxUs = 15'000'000;

  runtime::UvLoop& loop_;
  const std::unique_ptr<redis::HttpSite> site_;
  Listeners listeners_;
  uint64_t ready_until_us_ = 0;
};

redis::BackupFolder::Progress verification_progress(runtime::UvLoop& loop) {
  constexpr uint64_t kReportUs = 2'000'000;
  return [&loop, began_us = loop.clock().latest_us(), reported_us = loop.clock().latest_us()](
             uint64_t done, uint64_t all) mutable {
    const uint64_t now_us = loop.clock().latest_us();
    if (now_us < reported_us + kReportUs) return;
    reported_us = now_us;
    const runtime::ProgressStats progress{true, done, all, (now_us - began_us) / 1000};
    ToolRunner::say("Verifying the backup: " + progress.percent_text());
    loop.run_ready();  // It handles signals.
  };
}

// Verifies the backup, and makes it the file that the staging node loads.
runtime::Result<redis::RestorePoint> stage_backup(const redis::BackupFolder& folder,
                                                  std::optional<uint64_t> until_s,
                                                  StagingNode& staging, runtime::UvLoop& loop) {
  const auto file = staging.create_file();
  if (!file) return std::unexpected(file.error());
  return folder.extract(until_s, **file, verification_progress(loop));
}

// Returns the job without its source.
runtime::Result<redis::RestoreJob> restore_job(const CommandLine& command_line, ToolRunner& runner,
                                               runtime::FileSystem& files) {
  const auto target = runner.target(command_line.target);
  if (!target) return std::unexpected(target.error());
  if (target->url.db && command_line.pattern.empty()) {
    return runtime::fail("A restore replaces all databases: add --match '*' to copy only one");
  }
  return redis::RestoreJob{.copying = {.loop = runner.loop(),
                                       .types = redis::all_types(),
                                       .source = {},
                                       .target = *target,
                                       .keys_per_second = command_line.keys_per_second,
                                       .say = &ToolRunner::say,
                                       .pattern = command_line.pattern,
                                       .delete_extra_keys = command_line.delete_extra_keys,
                                       .needs_a_match = !command_line.pattern.empty()},
                           .files = files,
                           .upload_id = runtime::make_system_random()->next() >> 1};
}

// A wrong URL or password is reported before the replay, which may take long.
runtime::Status check_target(const CommandLine& command_line, runtime::FileSystem& files) {
  ToolRunner runner(command_line.config);
  const auto job = restore_job(command_line, runner, files);
  if (!job) return std::unexpected(job.error());
  return runner.run([&](auto done) { check_restore_target(*job, std::move(done)); });
}

}  // namespace

runtime::Status run_backup(const CommandLine& command_line) {
  ToolRunner runner(command_line.config);
  const auto source = runner.source(command_line.source);
  if (!source) return std::unexpected(source.error());
  if (source->url.db) return runtime::fail("A backup has all databases: name none in the URL");
  const auto files = runtime::make_posix_file_system();
  const auto say = [&clock = runner.loop().clock()](const std::string& line) {
    ToolRunner::say(runtime::format_utc_time(clock.wall_ms() / 1000) + " " + line);
  };
  if (auto log = set_up_log("", LogLevel::warning); !log) return log;  // for the listeners
  BackupHealth health(runner.loop(), command_line.config);
  std::function<void()> stop;
  if (auto caught = runner.on_stop_signal([&stop] { stop(); }); !caught) return caught;
  return runner.run([&](redis::ImportDone done) {
    stop = redis::keep_backup({.loop = runner.loop(),
                               .folder = {*files, command_line.folder},
                               .source = *source,
                               .base_every_s = command_line.base_every_s,
                               .keep_s = command_line.keep_s,
                               .say = say,
                               .on_restore_point = [&health] { health.note_restore_point(); }},
                              std::move(done));
  });
}

runtime::Status inspect_backup(const CommandLine& command_line) {
  ToolRunner runner(command_line.config);
  const auto files = runtime::make_posix_file_system();
  const redis::BackupFolder folder(*files, command_line.folder);
  const bool verifies = command_line.action == CommandLine::Action::verify_backup;
  const auto generations = verifies
                               ? folder.verified_generations(verification_progress(runner.loop()))
                               : folder.generations();
  if (!generations) return std::unexpected(generations.error());
  if (generations->empty()) return runtime::fail("'" + folder.path() + "' has no backup");
  for (const std::string& line : redis::backup_listing(*generations)) ToolRunner::say(line);
  if (!std::ranges::all_of(*generations, &std::string::empty, &redis::BackupGeneration::damage))
    return runtime::fail("The backup is damaged.");
  if (verifies) ToolRunner::say("The backup is intact.");
  return {};
}

runtime::Status run_restore(const CommandLine& command_line) {
  const auto files = runtime::make_posix_file_system();
  runtime::Status status = check_target(command_line, *files);
  if (status) status = set_up_log("", LogLevel::warning);  // for the staging node
  if (!status) return status;
  ToolRunner runner(command_line.config);
  auto job = restore_job(command_line, runner, *files);
  if (!job) return std::unexpected(job.error());
  std::optional<StagingNode> staging(*files);
  status = runner.on_stop_signal([&staging] {
    staging.reset();
    std::fputs("The restore was interrupted. A load that the server has begun goes on.\n", stderr);
    std::_Exit(EXIT_FAILURE);
  });
  if (!status) return status;

  const redis::BackupFolder folder(*files, command_line.folder);
  const auto point = stage_backup(folder, command_line.until_s, *staging, runner.loop());
  if (!point) return std::unexpected(point.error());
  std::string time = runtime::format_utc_time(point->second());
  time.insert(time.size() - 1, fmt::format(".{:03}", point->time_ms % 1000));
  const auto users = command_line.copy_users ? folder.users_at(*point) : std::string();
  if (!users) return std::unexpected(users.error());
  if (command_line.copy_keys) {
    auto rules = folder.rules_at(*point);
    if (!rules) return std::unexpected(rules.error());
    ToolRunner::say("The backup is intact. Replaying it up to " + time);
    const auto url = staging->start(command_line.config, runner.loop());
    if (!url) return std::unexpected(url.error());
    job->copying.source = {*url, &runner.loop()};
    job->copying.source.url.db = job->copying.target.url.db;
    job->rules = *std::move(rules);
    job->staging_dump = staging->dump_path();
    const auto restore = command_line.dry_run ? &redis::preview_restore : &redis::restore_keys;
    status = runner.run([&](auto done) { restore(*job, std::move(done)); });
  }
  if (status && command_line.dry_run) {
    if (command_line.copy_users)
      ToolRunner::say(fmt::format("It would write {} users.", std::ranges::count(*users, '\n')));
    ToolRunner::say("The restore would go to " + time + ". Nothing was changed.");
    return status;
  }
  if (status && command_line.copy_users) {
    ToolRunner second(command_line.config);  // A loop runs only once.
    const auto again = restore_job(command_line, second, *files);
    if (!again) return std::unexpected(again.error());
    status = second.run([&](auto done) { write_users(again->copying, *users, std::move(done)); });
  }
  if (status) ToolRunner::say("Restored to " + time);
  return status;
}

}  // namespace quorate::server
