#include "quorate/server/node/copy_tool.h"

#include <utility>

#include "quorate/psync/import/import_tool.h"
#include "quorate/psync/status/status_tool.h"
#include "quorate/types/all_types.h"

#include "server/node/backup_tool.h"
#include "server/node/tool_runner.h"

namespace quorate::server {
namespace {

runtime::Status run_status(const CommandLine& command_line) {
  ToolRunner runner(command_line.config);
  const auto server = runner.target(command_line.target);
  if (!server) return std::unexpected(server.error());
  return runner.run([&](redis::ImportDone done) {
    redis::show_status(runner.loop(), *server, &ToolRunner::say, std::move(done));
  });
}

}  // namespace

runtime::Status run_copy_tool(const CommandLine& command_line) {
  using Action = CommandLine::Action;
  if (command_line.action == Action::back_up) return run_backup(command_line);
  if (command_line.action == Action::restore) return run_restore(command_line);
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
  const auto run =
      command_line.action == Action::import_keys ? &redis::import_keys : &redis::compare_keys;
  return runner.run([&](redis::ImportDone done) { run(job, std::move(done)); });
}

}  // namespace quorate::server
