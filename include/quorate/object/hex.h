// These functions convert between bytes and pairs of hexadecimal digits. Thread: pure functions.
#pragma once

#include <algorithm>
#include <boost/algorithm/hex.hpp>
#include <cctype>
#include <iterator>
#include <optional>
#include <string>
#include <string_view>

namespace quorate::object {

// The digits are in lower case.
std::string to_hex(const auto& bytes) {
  std::string text;
  boost::algorithm::hex_lower(bytes, std::back_inserter(text));
  return text;
}

// Returns nothing unless the text consists of pairs of digits, in either case.
inline std::optional<std::string> from_hex(std::string_view text) {
  const auto is_digit = [](unsigned char c) { return std::isxdigit(c) != 0; };
  if (text.size() % 2 != 0 || !std::ranges::all_of(text, is_digit)) return std::nullopt;
  return boost::algorithm::unhex(std::string(text));
}

}  // namespace quorate::object
