// Choosing a joining member's tokens, so that the plain walk over the ring is balanced already.
//
// Of many candidates it takes those that bring all loads, and the first places, closest to their
// shares (docs/internals/cluster.md, "Members"). Members that join at the same time choose without
// knowing of each other; what that costs in balance the bounded load of Ring makes up for.
//
// Thread: pure functions. Takes some tens of milliseconds of CPU.
#pragma once

#include <vector>

#include "quorate/cluster/ring.h"

namespace quorate::cluster {

// For a member of average weight.
inline constexpr unsigned kTokensOfAverage = 32;

// `joining` need not be among `members`; if it is, its old tokens do not count. Never empty, no
// index twice.
std::vector<TokenIndex> choose_tokens(const std::vector<RingMember>& members,
                                      const RingMember& joining, unsigned replicas);

}  // namespace quorate::cluster
