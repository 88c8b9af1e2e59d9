#include "quorate/server/copy_tool.h"

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <fmt/format.h>
#include <unistd.h>
#include <utility>

#include "quorate/tools/import/import_tool.h"
#include "quorate/tools/status/status_tool.h"
#include "quorate/types/all_types.h"

#include "server/backup_tool.h"
#include "server/tool_runner.h"

namespace quorate::server {
namespace {

runtime::Status show_status_of(const std::string& url, const Config& config) {
  ToolRunner runner(config);
  const auto server = runner.target(url);
  if (!server) return std::unexpected(server.error());
  return runner.run([&](redis::ImportDone done) {
    redis::show_status(runner.loop(), *server, &ToolRunner::say, std::move(done));
  });
}

// Several URLs usually name one node of each region. Each gets its own screen.
runtime::Status run_status(const CommandLine& command_line) {
  if (command_line.more_targets.empty())
    return show_status_of(command_line.target, command_line.config);
  std::vector<std::string> urls{command_line.target};
  urls.insert(urls.end(), command_line.more_targets.begin(), command_line.more_targets.end());
  size_t failed = 0;
  for (const std::string& url : urls) {
    const auto parsed = redis::parse_server_url(url, "", "");
    if (!parsed) return std::unexpected(parsed.error());
    ToolRunner::say("==== " + parsed->address());
    const runtime::Status status = show_status_of(url, command_line.config);
    ToolRunner::say(status ? "" : status.error().message + "\n");
    if (!status) ++failed;
  }
  if (failed == 0) return {};
  return runtime::fail(
      fmt::format("{} of {} servers report problems or do not respond.", failed, urls.size()));
}

runtime::Result<std::unique_ptr<runtime::File>> make_temporary_file(runtime::FileSystem& files) {
  const char* const parent = std::getenv("TMPDIR");
  std::string path = std::string(parent == nullptr ? "/tmp" : parent) + "/quorate-import-XXXXXX";
  const int descriptor = ::mkstemp(path.data());
  if (descriptor < 0) return runtime::fail_errno(errno, "create " + path);
  ::close(descriptor);
  auto file = files.open(path, runtime::OpenMode::read_write);
  if (const auto removed = files.remove(path); !removed) return std::unexpected(removed.error());
  return file;
}

[[noreturn]] void abort_import(const runtime::Error& error) {
  std::fprintf(stderr, "%s\n", error.message.c_str());
  std::_Exit(EXIT_FAILURE);
}

// Users are copied first, so that a refusal is reported before the keys have taken their time.
runtime::Status run_import(const CommandLine& command_line, ToolRunner& runner,
                           const redis::ImportJob& job) {
  if (command_line.follow && !command_line.copy_keys) {
    return runtime::fail("--follow copies keys, so it needs --users instead of --users-only");
  }
  const auto files = runtime::make_posix_file_system();
  std::function<void()> stop = [] { abort_import({.message = "The import was interrupted"}); };
  if (command_line.follow) {
    if (auto caught = runner.on_stop_signal([&stop] { stop(); }); !caught) return caught;
  }
  const auto copy_keys = [&](redis::ImportDone done) {
    if (!command_line.follow) return redis::import_keys(job, std::move(done));
    stop = redis::follow_keys(
        {job, [&files] { return make_temporary_file(*files); }, &abort_import}, std::move(done));
  };
  return runner.run([&](const redis::ImportDone& done) {
    if (!command_line.copy_users) return copy_keys(done);
    redis::import_users(job, [&, done](const runtime::Status& status) {
      if (!status || !command_line.copy_keys) return done(status);
      copy_keys(done);
    });
  });
}

}  // namespace

runtime::Status run_copy_tool(const CommandLine& command_line) {
  using Action = CommandLine::Action;
  if (command_line.action == Action::back_up) return run_backup(command_line);
  if (command_line.action == Action::restore) return run_restore(command_line);
  if (command_line.action == Action::list_backup || command_line.action == Action::verify_backup)
    return inspect_backup(command_line);
  if (command_line.action == Action::show_status) return run_status(command_line);
  ToolRunner runner(command_line.config);
  const auto source = runner.source(command_line.source);
  if (!source) return std::unexpected(source.error());
  const auto target = runner.target(command_line.target);
  if (!target) return std::unexpected(target.error());
  if (target->url.db && target->url.db != source->url.db) {
    return runtime::fail("Keys stay in their database: name it in the first URL");
  }
  const redis::ImportJob job{.loop = runner.loop(),
                             .types = redis::all_types(),
                             .source = *source,
                             .target = *target,
                             .keys_per_second = command_line.keys_per_second,
                             .say = &ToolRunner::say,
                             .pattern = command_line.pattern,
                             .delete_extra_keys = command_line.delete_extra_keys};
  if (command_line.action == Action::compare_keys) {
    return runner.run([&](redis::ImportDone done) { redis::compare_keys(job, std::move(done)); });
  }
  return run_import(command_line, runner, job);
}

}  // namespace quorate::server
