// Readiness: whether a node serves all of its data, for load balancers and operators.
//
// A node that is not ready may still answer many commands. Thread: the shard's.
#pragma once

#include <string_view>

namespace quorate::redis {

class ShardEngine;

inline constexpr std::string_view kReady = "ready";

// kReady, or why not: loading, load_interrupted, conflict, joining, leaving, returning, impaired or
// cut_off.
std::string_view readiness_of(ShardEngine& engine);

}  // namespace quorate::redis
