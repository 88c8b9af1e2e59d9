#include "quorate/dispatch/listeners/monitor.h"

#include <fmt/format.h>
#include <string>
#include <utility>

#include "quorate/engine/shard_env.h"
#include "quorate/profiling/command_times.h"
#include "quorate/protocol/resp/quoted_text.h"

namespace quorate::redis {
namespace {

std::string monitor_line(ShardEnv& env, const Request& request, std::string_view sender) {
  const uint64_t now_ms = env.loop().clock().wall_ms();
  std::string line = fmt::format("+{}.{:03}000 [{} {}]", now_ms / 1000, now_ms % 1000,
                                 env.databases().shown(request.db), sender);
  for (size_t i = 0; i < request.args.size(); ++i) {
    line += ' ';
    line += quoted(is_secret(*request.spec, request.args, i) ? kRedacted : request.args[i]);
  }
  return line + "\r\n";
}

}  // namespace

void show_request(ShardEnv& env, Subscriptions& subscriptions, const Request& request,
                  const ClientState& client) {
  if (client.is_internal || !client.authenticated) return;
  if (request.spec == nullptr || request.spec->has(command_flag::kAdmin)) return;
  subscriptions.publish(Topic::requests, {}, monitor_line(env, request, client.peer_address));
  subscriptions.deliver();
}

void ScriptCalls::add(ShardEnv& env, const Request& request) {
  if (request.spec->has(command_flag::kAdmin)) return;
  lines_.push_back(monitor_line(env, request, "lua"));
}

void ScriptCalls::show(Subscriptions& subscriptions) {
  if (lines_.empty()) [[likely]]
    return;
  auto publish = [&subscriptions, lines = std::exchange(lines_, {})] {
    for (const std::string& line : lines) subscriptions.publish(Topic::requests, {}, line);
  };
  HeldMessages* const held = subscriptions.held_messages();
  if (held == nullptr) return publish();
  held->emplace_back(std::move(publish));
}

}  // namespace quorate::redis
