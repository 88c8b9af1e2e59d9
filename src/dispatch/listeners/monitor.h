// MONITOR streams every request of this node's clients to the clients that have run it.
//
// Monitoring clients are subscribers of Topic::requests. While there are none, the cost per request
// is one check. Thread: the shard's. Source: Redis 7.2 replicationFeedMonitors.
#pragma once

#include "quorate/dispatch/engine/client_state.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/listeners/subscriptions.h"

namespace quorate::redis {

inline bool is_monitored(ShardEngine& engine) {
  return engine.subscriptions().names(Topic::requests) != 0;
}

// Publishes a request to the monitors. For a script's command, `client` is ScriptLibrary::client().
void show_request(ShardEngine& engine, const Request& request, const ClientState& client);

}  // namespace quorate::redis
