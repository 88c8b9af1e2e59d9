// MOVED: under `cluster-enabled yes` a node sends clients to the node for a key, as one of Redis
// Cluster does, instead of asking that node itself. Thread: the connection's shard.
#pragma once

#include <optional>
#include <string>

#include "quorate/coordinator/shard_cluster.h"
#include "quorate/dispatch/engine/client_state.h"
#include "quorate/dispatch/engine/request.h"

namespace quorate::redis {

// The text of the error. Nothing if this node serves the request: it is the node to ask, that node
// does not seem well, or the keys are of several slots.
std::optional<std::string> moved_reply(const coordinator::ShardCluster& cluster,
                                       const ClientState& client, const Request& request);

}  // namespace quorate::redis
