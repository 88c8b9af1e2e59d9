// The readiness check for load balancers and operators: whether a node serves all of its data.
//
// A node that is not ready may still serve many commands. Thread: the shard's.
#pragma once

#include <string_view>

namespace quorate::redis {

class ShardEnv;

inline constexpr std::string_view kReady = "ready";

// Returns kReady, or the reason why the node is not ready: loading, load_interrupted, conflict,
// joining, leaving, returning, impaired or cut_off.
std::string_view readiness_of(ShardEnv& env);

}  // namespace quorate::redis
