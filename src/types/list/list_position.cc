#include "quorate/types/list/list_position.h"

#include <algorithm>
#include <array>
#include <optional>

#include "quorate/object/codec.h"

namespace quorate::redis {
namespace {

constexpr size_t kDigitBytes = 6;
constexpr uint64_t kDigits = uint64_t{1} << (8 * kDigitBytes);  // The number of distinct digits.

// Returns the i-th digit, or nothing if the position is shorter.
std::optional<uint64_t> digit_at(std::string_view position, size_t i) {
  if ((i + 1) * kDigitBytes > position.size()) return std::nullopt;
  std::array<char, sizeof(uint64_t)> bytes{};
  position.copy(bytes.data() + bytes.size() - kDigitBytes, kDigitBytes, i * kDigitBytes);
  return object::get_big_endian<uint64_t>(bytes.data());
}

void add_digit(std::string& position, uint64_t digit) {
  std::array<char, sizeof(uint64_t)> bytes{};
  object::put_big_endian(bytes.data(), digit);
  position.append(bytes.data() + bytes.size() - kDigitBytes, kDigitBytes);
}

// Pushes take neighboring numbers as their first digit. Inserts leave room on both sides, so that
// further inserts at the same place seldom need another digit.
uint64_t step_within(uint64_t gap, size_t digit) {
  constexpr uint64_t kStepMax = uint64_t{1} << 24;
  return digit == 0 ? 1 : std::min(gap / 2, kStepMax);
}

}  // namespace

std::string position_between(std::string_view low, std::string_view high, uint64_t mark) {
  std::string position;
  bool bounded = !high.empty();  // Whether `high` limits the next digit.
  // No position ends in the digit 0, so there is always a free position before it.
  for (size_t i = 0;; ++i) {
    const auto above = digit_at(low, i);
    const uint64_t below = bounded ? digit_at(high, i).value_or(0) : kDigits;
    std::optional<uint64_t> digit;
    if (above) {
      if (*above + 1 < below) digit = *above + step_within(below - *above, i);
    } else if (!bounded) {
      digit = kDigits / 2;
    } else if (below > 1) {
      digit = below - step_within(below, i);
    }
    if (digit) {
      add_digit(position, *digit);
      break;
    }
    add_digit(position, above.value_or(0));
    bounded = bounded && below == above.value_or(0);
  }
  if (mark != 0) add_digit(position, mark % kDigits | 1);
  return position;
}

}  // namespace quorate::redis
