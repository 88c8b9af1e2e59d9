// A Decimal is a fixed-point number with 36 decimal places, in which counters add up fractional
// increments (counter.h). Unlike floating-point addition, its addition is exact and associative, so
// all replicas compute the same sum in any order and on any processor. Thread: values.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "quorate/object/codec.h"

namespace quorate::object {

struct Decimal {
  static constexpr int kPlaces = 36;
  static constexpr Int128 kOne = Int128{1'000'000'000'000'000'000} * 1'000'000'000'000'000'000;

  Int128 whole = 0;     // The number rounded down, so -0.25 is -1 + 0.75.
  Int128 fraction = 0;  // 0 <= fraction < kOne

  // Parses text such as "-1.5" or "2e-7". Returns nothing for a magnitude of 1e18 or more, for more
  // than kPlaces decimal places, and for a negative zero.
  static std::optional<Decimal> parse(std::string_view text);
  // Returns the number without an exponent or trailing zeros.
  std::string text() const;

  friend Decimal operator+(const Decimal& a, const Decimal& b) {
    const bool carries = a.fraction + b.fraction >= kOne;
    return {a.whole + b.whole + (carries ? 1 : 0), a.fraction + b.fraction - (carries ? kOne : 0)};
  }
  friend Decimal operator-(const Decimal& a, const Decimal& b) {
    const bool borrows = a.fraction < b.fraction;
    return {a.whole - b.whole - (borrows ? 1 : 0), a.fraction - b.fraction + (borrows ? kOne : 0)};
  }
  friend bool operator==(const Decimal&, const Decimal&) = default;
};

}  // namespace quorate::object
