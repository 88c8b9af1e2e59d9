#include "quorate/session/client_line.h"

#include <fmt/format.h>
#include <iterator>
#include <utility>

#include "quorate/acl/acl_user.h"
#include "quorate/dispatch/listeners/subscriptions.h"
#include "quorate/dispatch/listeners/tracking.h"
#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/engine/shard_env.h"

namespace quorate::redis {
namespace {

// Returns the name for the `cmd` field. An EXEC runs internally as DYN.EXEC, but is shown as
// "exec".
std::string_view last_command_of(const ClientState& client) {
  if (client.last_command == nullptr) return "NULL";
  return client.last_command->code == CommandCode::dyn_exec ? "exec"
                                                            : client.last_command->full_name;
}

}  // namespace

std::string client_flags(const Session& session) {
  const ClientState& client = session.client();
  std::string flags;
  if (client.replicates) flags += 'S';
  if (client.topics != nullptr) flags += 'P';
  if (client.transaction != nullptr) flags += 'x';
  if (client.close_after_reply) flags += 'c';
  if (client.local_address.starts_with('/')) flags += 'U';
  if (session.is_reported_blocked() || session.is_paused()) flags += 'b';
  if (client.tracking != nullptr) {
    flags += 't';
    if (client.tracking->broken) flags += 'R';
    if (client.tracking->broadcast) flags += 'B';
  }
  if (client.no_evict) flags += 'e';
  if (client.no_touch) flags += 'T';
  return flags.empty() ? "N" : flags;
}

std::string_view user_name_of(const ClientState& client) {
  return client.user == nullptr ? "(superuser)" : std::string_view(client.user->name());
}

// The line always has fd=-1, because a Stream has no file descriptor. Redis shows the same for a
// client without one.
std::string client_line(const ShardEnv& env, const Session& session, uint64_t now_ms) {
  const ClientState& client = session.client();
  const auto seconds_since = [&](uint64_t ms) { return now_ms > ms ? (now_ms - ms) / 1000 : 0; };
  std::string line;
  const auto to = std::back_inserter(line);
  fmt::format_to(to, "id={} addr={} laddr={} fd=-1 name={} age={} idle={} flags={} db={}",
                 client.id, client.peer_address, client.local_address, client.name,
                 seconds_since(client.connected_ms), seconds_since(client.last_command_ms),
                 client_flags(session), env.databases().shown(client.db));
  for (const auto& [name, topic] : {std::pair("sub", Topic::channel),
                                    {"psub", Topic::pattern},
                                    {"ssub", Topic::shard_channel}}) {
    fmt::format_to(to, " {}={}", name,
                   client.topics == nullptr ? 0 : client.topics->of(topic).size());
  }
  fmt::format_to(to,
                 " multi={} watch={} qbuf={} qbuf-free=0 argv-mem={} multi-mem={} rbs=0"
                 " rbp=0 obl={} oll=0 omem={} tot-mem={}",
                 client.transaction == nullptr
                     ? -1
                     : static_cast<int64_t>(client.transaction->commands.size()),
                 client.watched.size(), session.input_bytes(), session.argument_bytes(),
                 session.transaction_bytes(), session.output_bytes(), session.output_bytes(),
                 session.memory_bytes());
  fmt::format_to(to, " events=r cmd={} user={} redir={} resp={} lib-name={} lib-ver={}",
                 last_command_of(client), user_name_of(client), redirect_of(client),
                 client.protocol, client.library_name, client.library_version);
  fmt::format_to(to, " tot-net-in={} tot-net-out={} tot-cmds={}\n", client.input_bytes,
                 client.output_bytes, client.commands);
  return line;
}

}  // namespace quorate::redis
