// run_keyless() runs a client's request that names no key: on the connection's shard, on all shards
// or nodes, or at the single coordinator if it is a script.
//
// Thread: the session's shard.
#pragma once

#include "quorate/session/session.h"

namespace quorate::redis {

Dispatch run_keyless(Session& session, const Request& request);

}  // namespace quorate::redis
