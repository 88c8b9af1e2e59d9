// run_region_history() has three regions take random writes while nodes lose power or join and
// links are cut. Afterwards all regions and replicas must be equal, counters must be exact, and no
// deleted key may be back. It reports violations to GoogleTest.
#pragma once

#include <cstdint>

namespace quorate::sim {

void run_region_history(uint64_t seed);

}  // namespace quorate::sim
