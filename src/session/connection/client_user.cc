#include "session/connection/client_user.h"

#include <algorithm>
#include <utility>

#include "quorate/acl/access_control.h"
#include "quorate/acl/acl_users.h"
#include "quorate/dispatch/listeners/subscriptions.h"
#include "quorate/dispatch/listeners/tracking.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/engine/shard_env.h"
#include "quorate/runtime/log.h"

namespace quorate::redis {

void log_in_by_certificate(ShardEnv& env, AccessControl& access, ClientState& client,
                           const std::string& name) {
  if (name.empty()) return;
  auto user = access.users().find(name);
  if (user != nullptr && user->enabled()) return access.users().log_in(client, std::move(user));
  access.report({.reason = "tls-cert",
                 .context = "toplevel",
                 .user = name,
                 .client = env.clients().describe(client.id)});
}

bool may_keep_topics(const AclUser& user, const ClientTopics& topics) {
  const auto allowed = [&](Topic topic, AclSelector::Name kind) {
    return std::ranges::all_of(topics.of(topic),
                               [&](const auto& name) { return user.may_listen(name, kind); });
  };
  return allowed(Topic::channel, AclSelector::Name::channel) &&
         allowed(Topic::shard_channel, AclSelector::Name::channel) &&
         allowed(Topic::pattern, AclSelector::Name::pattern);
}

bool watches_all_databases(const ClientState& client) {
  return client.replicates || (client.tracking != nullptr && client.tracking->broadcast) ||
         (client.topics != nullptr && !client.topics->of(Topic::requests).empty());
}

bool needs_definitions(const Request& request, const ClientState& client) {
  if (request.spec == nullptr || client.is_internal) return false;
  return request.spec->uses_data() || request.spec->has(command_flag::kNoAuth) ||
         client.transaction != nullptr;
}

bool passes_checks(ShardEnv& env, AccessControl& access, ClientState& client,
                   const Request& request, OutputBuffer& out) {
  if (request.spec == nullptr && is_http(request.args)) {
    spdlog::warn("Closing the connection of {}: it sent HTTP, which may be a cross-protocol attack",
                 client.peer_address);
    client.close_after_reply = true;
    return false;
  }
  ReplyWriter reply(out, client.protocol);
  // `last_command` is set during the check, so that an entry of ACL LOG shows the refused command.
  const CommandSpec* const admitted = std::exchange(client.last_command, request.spec);
  const bool passes = check_request(request, client, env, access, reply);
  client.last_command = admitted;
  return passes;
}

}  // namespace quorate::redis
