// A history in which two empty nodes join a node that has data, and a dump, DBSIZE and KEYS start
// while the new nodes still lack most keys. All three must wait, and must then be complete.
#pragma once

#include <cstdint>
#include <string>

namespace quorate::sim {

class SimCluster;

// Starts nodes 1 and 2. They receive nothing from node 0 until all three know each other.
void join_two_empty_nodes(SimCluster& cluster);

// Returns what was violated, or an empty string.
std::string dump_after_join(uint64_t seed);

}  // namespace quorate::sim
