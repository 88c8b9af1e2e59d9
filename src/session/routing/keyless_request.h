// run_keyless() runs a client's request that names no key: on the connection's shard, on all shards
// or nodes, or at the single leader if it is a script.
//
// Thread: the connection's shard.
#pragma once

#include "quorate/session/routing/request_router.h"

namespace quorate::redis {

Dispatch run_keyless(Connection& connection, RequestRouter& router, const Request& request);

}  // namespace quorate::redis
