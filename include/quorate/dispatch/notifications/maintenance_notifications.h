// These functions build the MOVING push message, which tells clients where to reconnect when their
// node is about to stop (CLIENT MAINT_NOTIFICATIONS).
//
// Thread: any; the functions are pure. Source: how redis-py 7 and node-redis 5 and 6 handle the
// message.
#pragma once

#include <cstdint>
#include <string>

#include "quorate/cluster/cluster_view.h"
#include "quorate/engine/client_state.h"

namespace quorate::redis {

// Returns the address of another healthy node that the client's library can connect to, or an empty
// string if there is none.
std::string moving_target(const cluster::ClusterView& view, const ClientState& client,
                          cluster::EndpointType type);

// Returns the encoded message. `seconds` is the time until the connection is closed.
std::string moving_message(uint64_t seconds, const std::string& target);

}  // namespace quorate::redis
