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

// The number of tokens of a member of average weight. Each token adds about one group.
inline constexpr unsigned kTokensOfAverage = 4;

// Returns at least one token, without duplicates. `joining` need not be in `members`; if it is, its
// old tokens are ignored.
std::vector<TokenIndex> choose_tokens(const std::vector<RingMember>& members,
                                      const RingMember& joining, unsigned replicas);

// Whether the member has several times the tokens that choose_tokens() would give it, as one of
// release 0.13.0 has. REQUIRES: it is among `members` if it has tokens.
bool has_surplus_tokens(const std::vector<RingMember>& members, const RingMember& member);

}  // namespace quorate::cluster
