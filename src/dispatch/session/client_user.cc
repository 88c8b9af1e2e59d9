#include "dispatch/session/client_user.h"

#include <algorithm>
#include <utility>

#include "quorate/dispatch/acl/acl_log.h"
#include "quorate/dispatch/acl/acl_users.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/listeners/subscriptions.h"

namespace quorate::redis {

void log_in_by_certificate(ShardEngine& engine, ClientState& client, const std::string& name) {
  if (name.empty()) return;
  auto user = engine.users().find(name);
  if (user != nullptr && user->enabled()) return engine.users().log_in(client, std::move(user));
  log_acl_event(engine, {.reason = "tls-cert",
                         .context = "toplevel",
                         .user = name,
                         .client = engine.clients().describe(client.id)});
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

}  // namespace quorate::redis
