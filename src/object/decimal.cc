#include "quorate/object/decimal.h"

#include <algorithm>
#include <array>
#include <cstdint>
#include <fmt/format.h>

#include "quorate/runtime/words.h"

namespace quorate::object {
namespace {

constexpr int kWholeDigitsMax = 18;
constexpr size_t kDecimalTextBytesMax = 64;

constexpr auto kPowersOfTen = [] {
  std::array<Int128, Decimal::kPlaces> powers{1};
  for (size_t i = 1; i < powers.size(); ++i) powers[i] = powers[i - 1] * 10;
  return powers;
}();

// Removes the exponent from the end of the text, and returns it.
std::optional<int> take_exponent(std::string_view& text) {
  const size_t at = text.find_first_of("eE");
  if (at == std::string_view::npos) return 0;
  std::string_view digits = text.substr(at + 1);
  text = text.substr(0, at);
  const bool negative = digits.starts_with('-');
  if (negative || digits.starts_with('+')) digits.remove_prefix(1);
  const auto magnitude = runtime::number_in<uint8_t>(digits);
  if (!magnitude) return std::nullopt;
  return negative ? -*magnitude : *magnitude;
}

}  // namespace

std::optional<Decimal> Decimal::parse(std::string_view text) {
  if (text.size() > kDecimalTextBytesMax) return std::nullopt;
  const bool negative = text.starts_with('-');
  if (negative) text.remove_prefix(1);
  const auto exponent = take_exponent(text);
  if (!exponent || text.empty() || text == ".") return std::nullopt;
  const size_t point = std::min(text.find('.'), text.size());
  int power = static_cast<int>(point) + *exponent;
  Decimal number;
  for (size_t at = 0; at < text.size(); ++at) {
    if (at == point) continue;
    --power;
    const int digit = text[at] - '0';
    if (digit == 0) continue;
    if (digit < 0 || digit > 9 || power >= kWholeDigitsMax || power < -kPlaces) return std::nullopt;
    if (power >= 0) {
      number.whole += digit * kPowersOfTen[power];
    } else {
      number.fraction += digit * kPowersOfTen[kPlaces + power];
    }
  }
  if (negative && number == Decimal{}) return std::nullopt;
  return negative ? Decimal{} - number : number;
}

std::string Decimal::text() const {
  if (fraction == 0) return fmt::format("{}", whole);
  if (whole < 0) return "-" + (Decimal{} - *this).text();
  std::string text = fmt::format("{}.{:0{}}", whole, fraction, kPlaces);
  text.resize(text.find_last_not_of('0') + 1);
  return text;
}

}  // namespace quorate::object
