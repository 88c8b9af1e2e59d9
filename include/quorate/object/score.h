// These functions convert sorted-set scores and other doubles to text, which is how scores are both
// stored and sent in replies, and to integers that sort in score order. Thread: pure functions.
#pragma once

#include <bit>
#include <cstddef>
#include <cstdint>
#include <string_view>

namespace quorate::object {

// The longest text format_double() writes.
inline constexpr size_t kDoubleBytesMax = 32;

// Writes `value` as Redis 7.2 prints doubles (the fewest digits that read back as the same number;
// inf, -inf, nan, -0; an exponent only beyond about 21 digits). `to` has kDoubleBytesMax bytes.
// Returns the length.
size_t format_double(double value, char* to);

// Parses a stored score. Returns 0 if the text is not a number.
[[nodiscard]] double score_of(std::string_view text);

constexpr uint64_t kSignOfScore = uint64_t{1} << 63;

// Maps a score to an integer with the same order. 0 and -0 map to the same integer.
constexpr uint64_t score_order(double score) {
  const auto bits = std::bit_cast<uint64_t>(score + 0.0);
  return (bits & kSignOfScore) != 0 ? ~bits : bits | kSignOfScore;
}
constexpr double score_at(uint64_t order) {
  return std::bit_cast<double>((order & kSignOfScore) != 0 ? order & ~kSignOfScore : ~order);
}

}  // namespace quorate::object
