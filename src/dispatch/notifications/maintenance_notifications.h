// MOVING: where the clients of a node go that is about to end (CLIENT MAINT_NOTIFICATIONS).
//
// Thread: pure functions. Source: what redis-py 7 and node-redis 5 and 6 do with the message.
#pragma once

#include <cstdint>
#include <string>

#include "quorate/cluster/cluster_view.h"
#include "quorate/dispatch/engine/client_state.h"

namespace quorate::redis {

// The address of a node that serves, as the client's library can follow it; empty if there is none.
std::string moving_target(const cluster::ClusterView& view, const ClientState& client);

// What the client is told. `seconds`: until its connection ends.
std::string moving_message(uint64_t seconds, const std::string& target);

}  // namespace quorate::redis
