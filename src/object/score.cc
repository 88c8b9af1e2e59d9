#include "quorate/object/score.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <cstdlib>
#include <cstring>

namespace quorate::object {
namespace {

// A double in this range that is integral is printed as an integer, exactly.
constexpr double kIntegralMax = 4611686018427387904.0;  // 2^62, as Redis 7.2

// Digits d1 d2 ... of a number 0.d1d2... x 10^(point): `point` digits stand before the decimal
// point.
struct ShortestDigits {
  char digits[20] = {};
  int count = 0;
  int point = 0;
};

// The fewest digits that read back as `value`, a finite positive number.
ShortestDigits shortest(double value) {
  char text[kDoubleBytesMax];
  const char* const end =
      std::to_chars(text, text + sizeof(text), value, std::chars_format::scientific).ptr;
  ShortestDigits decimal;
  const char* at = text;
  for (; at < end && *at != 'e'; ++at) {
    if (*at != '.') decimal.digits[decimal.count++] = *at;
  }
  ++at;  // the 'e'
  if (*at == '+') ++at;
  std::from_chars(at, end, decimal.point);
  ++decimal.point;
  return decimal;
}

char* put_scientific(char* to, const ShortestDigits& decimal) {
  *to++ = decimal.digits[0];
  if (decimal.count > 1) {
    *to++ = '.';
    to = std::copy_n(decimal.digits + 1, decimal.count - 1, to);
  }
  const int exponent = decimal.point - 1;
  *to++ = 'e';
  *to++ = exponent < 0 ? '-' : '+';
  return std::to_chars(to, to + 4, std::abs(exponent)).ptr;
}

// Chooses between plain and scientific notation exactly where Redis 7.2 does.
char* put_decimal(char* to, const ShortestDigits& decimal) {
  const int trailing_zeros = decimal.point - decimal.count;  // negative: digits after the point
  const int magnitude = std::abs(decimal.point - 1);
  if (trailing_zeros >= 0 && magnitude < decimal.count + 7) {
    to = std::copy_n(decimal.digits, decimal.count, to);
    return std::fill_n(to, trailing_zeros, '0');
  }
  if (trailing_zeros >= 0 || (trailing_zeros <= -7 && magnitude >= 4))
    return put_scientific(to, decimal);
  if (decimal.point > 0) {
    to = std::copy_n(decimal.digits, decimal.point, to);
    *to++ = '.';
    return std::copy_n(decimal.digits + decimal.point, decimal.count - decimal.point, to);
  }
  *to++ = '0';
  *to++ = '.';
  to = std::fill_n(to, -decimal.point, '0');
  return std::copy_n(decimal.digits, decimal.count, to);
}

size_t put_text(std::string_view text, char* to) {
  std::memcpy(to, text.data(), text.size());
  return text.size();
}

}  // namespace

size_t format_double(double value, char* to) {
  if (std::isnan(value)) return put_text("nan", to);
  if (std::isinf(value)) return put_text(value < 0 ? "-inf" : "inf", to);
  if (value == 0) return put_text(std::signbit(value) ? "-0" : "0", to);
  char* at = to;
  if (value >= -kIntegralMax && value <= kIntegralMax && value == std::trunc(value)) {
    at = std::to_chars(at, at + kDoubleBytesMax, static_cast<int64_t>(value)).ptr;
  } else {
    if (value < 0) *at++ = '-';
    at = put_decimal(at, shortest(std::fabs(value)));
  }
  return static_cast<size_t>(at - to);
}

double score_of(std::string_view text) {
  double score = 0;
  std::from_chars(text.data(), text.data() + text.size(), score);
  return score;
}

}  // namespace quorate::object
