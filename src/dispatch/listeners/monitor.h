// MONITOR: clients that see every request of every client of this node.
//
// They are subscribers of one topic. While there are none it costs a request one look. Thread: the
// shard's. Source: Redis 7.2 replicationFeedMonitors.
#pragma once

#include "quorate/dispatch/engine/client_state.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/listeners/subscriptions.h"

namespace quorate::redis {

inline bool is_monitored(ShardEngine& engine) {
  return engine.subscriptions().names(Topic::requests) != 0;
}

// Of a client, or of a script: then `client` is ScriptLibrary::client().
void show_request(ShardEngine& engine, const Request& request, const ClientState& client);

}  // namespace quorate::redis
