#include "quorate/dispatch/routing/client_events.h"

#include <fmt/format.h>
#include <string>
#include <utility>

#include "quorate/acl/acl_user.h"
#include "quorate/protocol/resp/quoted_text.h"
#include "quorate/runtime/events.h"
#include "quorate/runtime/log.h"
#include "quorate/runtime/utc_time.h"

namespace quorate::redis {

std::string sender_text(const ClientState* client) {
  if (client != nullptr && client->is_internal) return "a load or the master";
  if (client == nullptr || client->peer_address.empty()) return "a script";
  return fmt::format("the client id={} addr={} name={} user={}", client->id, client->peer_address,
                     redacted(redis::quoted(client->name)),
                     redacted(redis::quoted(client->user == nullptr ? "" : client->user->name())));
}

void log_flush(ShardEnv& env, const CommandSpec& spec, uint16_t db, const ClientState* client) {
  const std::string what = spec.code == CommandCode::flushall
                               ? "FLUSHALL"
                               : fmt::format("FLUSHDB of database {}", env.databases().shown(db));
  std::string text = fmt::format("{} at {} by {}", what,
                                 runtime::format_utc_time(env.loop().clock().wall_ms() / 1000),
                                 sender_text(client));
  spdlog::info("{}", text);
  // An internal flush is reported too, so that a restore learns of one that its backup has missed.
  if (client != nullptr && client->is_internal) {
    return runtime::report_event(
        {runtime::EventKind::flush, runtime::Severity::notice, std::move(text)});
  }
  text += ". Only a backup or a dump from before that time can bring the keys back";
  runtime::report_event({runtime::EventKind::flush, runtime::Severity::warning, std::move(text)});
}

}  // namespace quorate::redis
