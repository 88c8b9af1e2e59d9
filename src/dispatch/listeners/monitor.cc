#include "quorate/dispatch/listeners/monitor.h"

#include <fmt/format.h>
#include <string>
#include <utility>

#include "quorate/engine/arguments.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/profiling/command_times.h"
#include "quorate/protocol/resp/quoted_text.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"

namespace quorate::redis {
namespace {

void monitor_command(CommandContext& context) {
  if (context.transaction != nullptr) {
    return context.reply.error("ERR MONITOR isn't allowed for DENY BLOCKING client");
  }
  context.engine.subscriptions().add(*context.client, Topic::requests, {});
  context.reply.ok();
}

constexpr CommandSpec kMonitorCommands[] = {
    CommandSpec("monitor", 1,
                kDiagnosis | command_flag::kConstantTime | command_flag::kUsesAllDatabases, {},
                &monitor_command, "", "1.0.0", "O(1) for each request of any client",
                "Streams a line for each command that clients send."),
};

std::string monitor_line(ShardEngine& engine, const Request& request, std::string_view sender) {
  const uint64_t now_ms = engine.loop().clock().wall_ms();
  std::string line = fmt::format("+{}.{:03}000 [{} {}]", now_ms / 1000, now_ms % 1000,
                                 engine.databases().shown(request.db), sender);
  for (size_t i = 0; i < request.args.size(); ++i) {
    line += ' ';
    line += quoted(is_secret(*request.spec, request.args, i) ? kRedacted : request.args[i]);
  }
  return line + "\r\n";
}

}  // namespace

void show_request(ShardEngine& engine, const Request& request, const ClientState& client) {
  if (client.is_internal || !client.authenticated) return;
  if (request.spec == nullptr || request.spec->has(command_flag::kAdmin)) return;
  engine.subscriptions().publish(Topic::requests, {},
                                 monitor_line(engine, request, client.peer_address));
  engine.subscriptions().deliver();
}

void ScriptCalls::add(ShardEngine& engine, const Request& request) {
  if (request.spec->has(command_flag::kAdmin)) return;
  lines_.push_back(monitor_line(engine, request, "lua"));
}

void ScriptCalls::show(ShardEngine& engine) {
  if (lines_.empty()) [[likely]]
    return;
  auto publish = [&engine, lines = std::exchange(lines_, {})] {
    for (const std::string& line : lines) engine.subscriptions().publish(Topic::requests, {}, line);
  };
  HeldMessages* const held = engine.subscriptions().held_messages();
  if (held == nullptr) return publish();
  held->emplace_back(std::move(publish));
}

void register_monitor_commands(CommandTable& table) {
  table.add(command_group::kServer, 0, kMonitorCommands);
}

}  // namespace quorate::redis
