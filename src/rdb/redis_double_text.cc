#include "rdb/redis_double_text.h"

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <string>

#include "quorate/object/score.h"

namespace quorate::redis {
namespace {

using GrisuWide = __uint128_t;

// 10^decimal is about significand * 2^binary.
struct PowerOfTen {
  uint64_t significand;
  int binary, decimal;
};
constexpr PowerOfTen kGrisuPowers[] = {{0xBCE5086492111AEB, -130, -20},
                                       {0x8CBCCC096F5088CC, -103, -12},
                                       {0xD1B71758E219652C, -77, -4},
                                       {0x9C40000000000000, -50, 4},
                                       {0xE8D4A51000000000, -24, 12}};
// The powers cover the numbers between these.
constexpr double kGrisuMin = 1e-8, kGrisuMax = 1e25;

// The number is digits * 10^exponent.
struct GrisuDecimal {
  uint64_t digits = 0;
  int exponent = 0;
};

// REQUIRES: kGrisuMin < value < kGrisuMax.
GrisuDecimal grisu2(double value) {
  constexpr int kShiftMax = 60;
  constexpr uint64_t kTopBit = uint64_t{1} << 63, kHalfStep = 1024;
  int binary = 0;
  const auto significand = static_cast<uint64_t>(std::ldexp(std::frexp(value, &binary), 64));
  const PowerOfTen power = *std::ranges::find_if(
      kGrisuPowers, [&](const PowerOfTen& of) { return -binary - of.binary <= kShiftMax; });
  const auto scaled = [&](uint64_t number) {
    return (GrisuWide{number} * power.significand + kTopBit) >> 64;
  };
  // Digits of the upper boundary are produced until the rest is within the rounding interval.
  const uint64_t below = significand - (significand == kTopBit ? kHalfStep / 2 : kHalfStep);
  GrisuWide rest = scaled(significand + kHalfStep) - 1;
  GrisuWide interval = rest - (scaled(below) + 1), distance = rest - scaled(significand);
  const GrisuWide one = GrisuWide{1} << (-binary - power.binary);
  GrisuWide unit = one * 1'000'000'000;
  GrisuDecimal decimal{.exponent = 9 - power.decimal};
  while (true) {
    decimal.digits = decimal.digits * 10 + static_cast<uint64_t>(rest / unit);
    rest %= unit;
    if (rest <= interval) break;
    --decimal.exponent;
    if (unit > one) {
      unit /= 10;
    } else {
      rest *= 10;
      interval *= 10;
      distance *= 10;
    }
  }
  // The last digit moves towards the value for as long as it stays within the interval.
  for (; rest < distance && interval - rest >= unit; rest += unit) {
    if (rest + unit >= distance && distance - rest <= rest + unit - distance) break;
    --decimal.digits;
  }
  return decimal;
}

}  // namespace

std::string redis_double_text(double value) {
  char shortest[object::kDoubleBytesMax];
  std::string text(shortest, object::format_double(value, shortest));
  const double size = std::fabs(value);
  const bool is_integer = size <= 0x1p62 && size == std::trunc(size);
  const bool is_in_range = size > kGrisuMin && size < kGrisuMax;  // It is false for NaN.
  if (is_integer || !is_in_range) return text;
  const GrisuDecimal decimal = grisu2(size);
  // An additional digit can bring a large number below Redis's threshold for an exponent.
  constexpr int kPaddingZerosMax = 7;
  const bool is_padded = decimal.exponent >= 0 && decimal.exponent <= kPaddingZerosMax;
  if (text.contains('e') && !is_padded) return text;
  text = std::to_string(decimal.digits);
  const auto places = static_cast<size_t>(std::abs(decimal.exponent));
  if (decimal.exponent >= 0) {
    text.append(places, '0');
  } else {
    if (text.size() <= places) text.insert(0, places + 1 - text.size(), '0');
    text.insert(text.size() - places, 1, '.');
  }
  return value < 0 ? "-" + text : text;
}

}  // namespace quorate::redis
