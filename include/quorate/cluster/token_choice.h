// choose_tokens() picks the tokens of a joining member so that the ring is balanced even before
// loads are bounded.
//
// From many candidates it greedily picks those that bring each member closest to its share, both of
// all replicas and of first places in preference lists (docs/internals/membership.md, "Members").
// Members that join at the same time choose independently; the bounded loads of Ring correct the
// resulting imbalance.
//
// Thread: a pure function. It takes some tens of milliseconds of CPU time.
#pragma once

#include <vector>

#include "quorate/cluster/ring.h"

namespace quorate::cluster {

// The number of tokens of a member of average weight.
inline constexpr unsigned kTokensOfAverage = 32;

// Returns at least one token, without duplicates. `joining` need not be in `members`; if it is, its
// old tokens are ignored.
std::vector<TokenIndex> choose_tokens(const std::vector<RingMember>& members,
                                      const RingMember& joining, unsigned replicas);

}  // namespace quorate::cluster
