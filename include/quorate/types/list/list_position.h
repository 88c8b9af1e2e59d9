// A position names a list element. It is a byte string, and positions sort in the order of their
// elements (fractional indexing, as in sequence CRDTs).
//
// A position is a sequence of big-endian 48-bit digits and never changes. An element that is pushed
// at an end gets the next number. An element that is inserted between two neighbors gets a number
// between theirs or, if none is free, an additional digit. If the store is replicated, each
// position ends in a unique digit, its mark. Two nodes that concurrently insert at the same place
// therefore create two elements, which have the same order on every replica. Thread: any.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace quorate::redis {

// Returns a position after `low` and before `high`. An empty argument means that there is no
// neighbor on that side. `mark` is 0, or a number that no other change has. REQUIRES: low < high if
// both are given.
[[nodiscard]] std::string position_between(std::string_view low, std::string_view high,
                                           uint64_t mark);

}  // namespace quorate::redis
