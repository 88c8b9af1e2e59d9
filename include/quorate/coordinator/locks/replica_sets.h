// A *replica set* is the nodes that store a slot. A reply waits only for the replica sets of its
// own keys (docs/internals/cluster.md, "A request").
#pragma once

#include <cstdint>

namespace quorate::coordinator {

// One bit for each of a shard's replica sets. If there are more sets than bits, some share one.
using ReplicaSets = uint64_t;
inline constexpr unsigned kReplicaSetBits = 64;
inline constexpr ReplicaSets kAllReplicaSets = UINT64_MAX;

}  // namespace quorate::coordinator
