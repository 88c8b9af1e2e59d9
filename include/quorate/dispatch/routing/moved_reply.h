// With `cluster-enabled yes` a node redirects a client to the key's node with -MOVED, as Redis
// Cluster does, instead of forwarding the request. Thread: the connection's shard.
#pragma once

#include <optional>
#include <string>

#include "quorate/coordinator/shard_cluster.h"
#include "quorate/engine/client_state.h"
#include "quorate/engine/request.h"

namespace quorate::redis {

// Returns the text of the -MOVED error, or nothing if this node serves the request: it is the right
// node, the right node is unhealthy, or the keys span slots or fall under a colocation rule.
std::optional<std::string> moved_reply(const coordinator::ShardCluster& cluster,
                                       const ClientState& client, const Request& request,
                                       cluster::EndpointType type);

}  // namespace quorate::redis
