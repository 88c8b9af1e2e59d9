#include "quorate/types/json/json_text.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>

namespace quorate::redis::json {
namespace {

// The characters with a short escape, and their letters.
constexpr std::string_view kEscaped = "\"\\\b\f\n\r\t", kEscapeLetters = "\"\\bfnrt";

// Returns the position after the string whose opening quote is at `at`.
size_t end_of_string(std::string_view text, size_t at) {
  while ((at = text.find('"', at + 1)) != text.npos) {
    size_t backslashes = 0;
    while (text[at - 1 - backslashes] == '\\') ++backslashes;
    if (backslashes % 2 == 0) return at + 1;
  }
  return text.size();
}

// As in Redis, a whole number ends in ".0", and an exponent has no plus sign or leading zero.
void append_double(std::string& out, double number) {
  const double size = std::abs(number);
  const bool is_fixed = size == 0 || (size >= 1e-5 && size < 1e16);
  const auto format = is_fixed ? std::chars_format::fixed : std::chars_format::scientific;
  std::array<char, 32> buffer{};
  const std::string_view text(buffer.data(),
                              std::to_chars(buffer.begin(), buffer.end(), number, format).ptr);
  if (is_fixed) {
    out += text;
    if (!text.contains('.')) out += ".0";
    return;
  }
  const size_t sign = text.find('e') + 1;
  out += text.substr(0, text[sign] == '-' ? sign + 1 : sign);
  out += text.substr(text.find_first_not_of('0', sign + 1));
}

}  // namespace

std::string_view first_value(std::string_view text) {
  if (kind_of(text) == Kind::string) return text.substr(0, end_of_string(text, 0));
  size_t at = 0;
  if (!is_container(text)) {
    while (at < text.size() && text[at] != ',' && text[at] != ']' && text[at] != '}') ++at;
    return text.substr(0, at);
  }
  for (size_t depth = 0; at < text.size();) {
    const char c = text[at];
    at = c == '"' ? end_of_string(text, at) : at + 1;
    if (c == '[' || c == '{') ++depth;
    if ((c == ']' || c == '}') && --depth == 0) break;
  }
  return text.substr(0, at);
}

void append_name(std::string& out, std::string_view plain) {
  const auto needs_escape = [](unsigned char c) { return c < ' ' || c == '"' || c == '\\'; };
  while (true) {
    const auto run = static_cast<size_t>(std::ranges::find_if(plain, needs_escape) - plain.begin());
    out += plain.substr(0, run);
    if (run == plain.size()) return;
    const char c = plain[run];
    plain.remove_prefix(run + 1);
    out += '\\';
    if (const size_t known = kEscaped.find(c); known != kEscaped.npos) {
      out += kEscapeLetters[known];
    } else {
      constexpr std::string_view kHexDigits = "0123456789abcdef";
      out.append(c < 16 ? "u000" : "u001") += kHexDigits[c % 16];
    }
  }
}

std::string unescape(std::string_view name) {
  std::string plain;
  while (true) {
    const size_t at = name.find('\\');
    plain += name.substr(0, at);
    if (at == name.npos || at + 1 == name.size()) return plain;
    const size_t known = kEscapeLetters.find(name[at + 1]);
    name.remove_prefix(at + 2);
    if (known != kEscapeLetters.npos) {
      plain += kEscaped[known];
      continue;
    }
    const std::string_view digits = name.substr(0, 4);
    char control = 0;
    std::from_chars(digits.begin(), digits.end(), control, 16);
    plain += control;
    name.remove_prefix(digits.size());
  }
}

Number number_of(std::string_view value) {
  const auto parsed = [value](auto number) {
    std::from_chars(value.begin(), value.end(), number);
    return number;
  };
  if (value.contains('.') || value.contains('e')) return parsed(0.0);
  return value.starts_with('-') ? object::Int128{parsed(int64_t{})} : parsed(uint64_t{});
}

double as_double(const Number& number) {
  return std::visit([](auto value) { return static_cast<double>(value); }, number);
}

std::optional<int64_t> as_int64(const Number& number) {
  const auto* const whole = std::get_if<object::Int128>(&number);
  if (whole == nullptr || *whole > INT64_MAX) return std::nullopt;
  return static_cast<int64_t>(*whole);
}

std::partial_ordering compare(const Number& left, const Number& right) {
  const auto* const one = std::get_if<object::Int128>(&left);
  const auto* const other = std::get_if<object::Int128>(&right);
  if (one != nullptr && other != nullptr) return *one <=> *other;
  return as_double(left) <=> as_double(right);
}

void append_number(std::string& out, const Number& number) {
  const auto* const whole = std::get_if<object::Int128>(&number);
  if (whole == nullptr) return append_double(out, as_double(number));
  if (*whole < 0) out += '-';
  std::array<char, 20> digits{};
  const auto size = static_cast<uint64_t>(*whole < 0 ? -*whole : *whole);
  out += std::string_view(digits.data(), std::to_chars(digits.begin(), digits.end(), size).ptr);
}

std::string lay_out(std::string_view value, const Layout& layout) {
  std::string out;
  size_t depth = 0;
  const auto break_line = [&] {
    check_reply_bytes(out.size() + layout.newline.size() + depth * layout.indent.size());
    out += layout.newline;
    for (size_t i = 0; i < depth; ++i) out += layout.indent;
  };
  while (!value.empty()) {
    const bool is_empty = value.starts_with("[]") || value.starts_with("{}");
    const std::string_view token =
        is_empty || value.front() == '"' ? first_value(value) : value.substr(0, 1);
    value.remove_prefix(token.size());
    if (token == "]" || token == "}") {
      --depth;
      break_line();
    }
    out += token;
    const bool opens = token == "[" || token == "{";
    if (opens) ++depth;
    if (opens || token == ",") break_line();
    if (token == ":") out += layout.space;
  }
  return out;
}

void check_reply_bytes(size_t bytes) {
  if (bytes > kTextBytesMax) throw Refusal("ERR the reply would exceed 512 MiB");
}

}  // namespace quorate::redis::json
