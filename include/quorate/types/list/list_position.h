// Positions of list elements: strings whose bytes sort as the elements stand.
//
// A position is a sequence of 48-bit digits, big-endian, that never changes. An element pushed at
// an end takes the next number; one inserted between two neighbours takes a number between theirs
// or, where none is left, theirs and a further digit. While there are replicas each position ends
// in a digit of its own, its mark: so two nodes that insert at one place without knowledge of each
// other make two elements, in the same order everywhere. Thread: pure functions.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace quorate::redis {

// Behind `low` and before `high`; empty: there is no neighbour on that side. `mark`: 0, or a number
// that no other change has. REQUIRES: low < high if there are both.
[[nodiscard]] std::string position_between(std::string_view low, std::string_view high,
                                           uint64_t mark);

}  // namespace quorate::redis
