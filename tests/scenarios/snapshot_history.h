// A history in which the nodes of a cluster save dumps while clients write and a node restarts.
#pragma once

#include <cstdint>
#include <string>

namespace quorate::sim {

// Some clients transfer amounts between accounts in transactions, so every dump must have the sum
// 0. Others increment a row of counters one after the other, so every dump must have a prefix of
// their writes, which includes all that were acknowledged before it began. Returns the violations.
std::string dump_under_load(uint64_t seed);

}  // namespace quorate::sim
