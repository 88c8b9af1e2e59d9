#include "dispatch/listeners/monitor.h"

#include <fmt/format.h>
#include <string>

#include "quorate/dispatch/engine/arguments.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/scripts/command_times.h"
#include "quorate/dispatch/scripts/script_library.h"
#include "quorate/protocol/resp/quoted_text.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"

namespace quorate::redis {
namespace {

void monitor_command(CommandContext& context) {
  context.engine.subscriptions().add(*context.client, Topic::requests, {});
  context.reply.ok();
}

// ---- command table entries

constexpr CommandSpec kMonitorCommands[] = {
    CommandSpec("monitor", 1, kDiagnosis | command_flag::kConstantTime, {}, &monitor_command, "",
                "1.0.0", "O(1) for each request of any client",
                "Streams a line for each command that clients send."),
};

}  // namespace

void show_request(ShardEngine& engine, const Request& request, const ClientState& client) {
  if (client.is_internal) return;
  if (request.spec == nullptr) return;
  const bool by_script = &client == &engine.scripts().client();
  const bool hidden = request.spec->has(command_flag::kAdmin) || !client.authenticated;
  if (hidden) return;
  const uint64_t now_ms = engine.loop().clock().wall_ms();
  std::string line =
      fmt::format("+{}.{:03}000 [{} {}]", now_ms / 1000, now_ms % 1000,
                  engine.databases().shown(request.db), by_script ? "lua" : client.peer_address);
  for (size_t i = 0; i < request.args.size(); ++i) {
    line += ' ';
    line += quoted(is_secret(*request.spec, request.args, i) ? kRedacted : request.args[i]);
  }
  line += "\r\n";
  engine.subscriptions().publish(Topic::requests, {}, line);
  if (!by_script) engine.subscriptions().deliver();
}

void register_monitor_commands(CommandTable& table) {
  table.add(command_group::kServer, 0, kMonitorCommands);
}

}  // namespace quorate::redis
