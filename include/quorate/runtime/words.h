// These functions split a text into words, and convert a word. Thread: values.
#pragma once

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace quorate::runtime {

// Removes the text up to and including the next separator, and returns it without the separator.
inline std::string_view next_word(std::string_view& text, char separator = ' ') {
  const size_t end = std::min(text.find(separator), text.size());
  const std::string_view word = text.substr(0, end);
  text.remove_prefix(std::min(end + 1, text.size()));
  return word;
}

// These two change only ASCII letters.
inline std::string lower_case(std::string_view text) {
  std::string lower(text);
  for (char& c : lower) c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
  return lower;
}

inline std::string upper_case(std::string_view text) {
  std::string upper(text);
  for (char& c : upper) c = c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c;
  return upper;
}

// Returns nothing unless the whole text is a number in the range of the type. An integer may have
// another base than 10.
template <class Number = uint64_t>
std::optional<Number> number_in(std::string_view text, auto... base) {
  Number number = 0;
  const char* const end = text.data() + text.size();
  const auto [at, error] = std::from_chars(text.data(), end, number, base...);
  if (error != std::errc{} || at != end) return std::nullopt;
  return number;
}

// Decodes the escapes of a URL, such as %40 for @. Returns nothing if one is malformed.
inline std::optional<std::string> percent_decoded(std::string_view text,
                                                  bool plus_is_space = false) {
  std::string decoded;
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] != '%') {
      decoded += plus_is_space && text[i] == '+' ? ' ' : text[i];
      continue;
    }
    const auto byte = number_in<uint8_t>(text.substr(i + 1, 2), 16);
    if (!byte || i + 2 >= text.size()) return std::nullopt;
    decoded += static_cast<char>(*byte);
    i += 2;
  }
  return decoded;
}

}  // namespace quorate::runtime
