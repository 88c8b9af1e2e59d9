// MONITOR streams every request of this node's clients to the clients that have run it.
//
// Monitoring clients are subscribers of Topic::requests. While there are none, the cost per request
// is one check. Thread: the shard's. Source: Redis 7.2 replicationFeedMonitors.
#pragma once

#include <string>
#include <vector>

#include "quorate/dispatch/listeners/subscriptions.h"
#include "quorate/engine/client_state.h"
#include "quorate/engine/shard_env.h"

namespace quorate::redis {

inline bool is_monitored(const Subscriptions& subscriptions) {
  return subscriptions.names(Topic::requests) != 0;
}

void show_request(ShardEnv& env, Subscriptions& subscriptions, const Request& request,
                  const ClientState& client);

// ScriptCalls collects the MONITOR lines of a script until it is certain not to be run again.
class ScriptCalls {
 public:
  void add(ShardEnv& env, const Request& request);
  void clear() { lines_.clear(); }
  // Sends the collected lines to the MONITOR clients and clears them. While Subscriptions holds
  // messages back, the lines are held back too.
  void show(Subscriptions& subscriptions);

 private:
  std::vector<std::string> lines_;
};

}  // namespace quorate::redis
