// A seeded history of searches beside writes, while nodes crash, pause, are partitioned, join and
// leave. Thread: the simulator's one.
#pragma once

#include <cstdint>
#include <string>

namespace quorate::sim {

// Returns the first violation, or an empty string if every search that succeeded has found each key
// once, and at least as new as its last write that was acknowledged before the search.
std::string search_under_faults(uint64_t seed);
// A replica with a slow link searches its own index as soon as each write is acknowledged.
std::string search_at_a_distant_holder(uint64_t seed);

}  // namespace quorate::sim
