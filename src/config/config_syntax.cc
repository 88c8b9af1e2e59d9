#include "quorate/config/config_syntax.h"

#include <fmt/format.h>

#include "quorate/object/hex.h"

namespace quorate::server {
namespace {

constexpr std::string_view kSpaces = " \t\r\n\v\f";

bool is_space(char c) { return kSpaces.find(c) != kSpaces.npos; }

class Splitter {
 public:
  explicit Splitter(std::string_view line) : rest_(line) {}

  std::optional<std::vector<std::string>> split() {
    std::vector<std::string> words;
    for (;;) {
      while (!rest_.empty() && is_space(rest_.front())) rest_.remove_prefix(1);
      if (rest_.empty()) return words;
      words.emplace_back();
      if (!read_word(words.back())) return std::nullopt;
    }
  }

 private:
  bool read_word(std::string& word) {
    while (!rest_.empty() && !is_space(rest_.front())) {
      const char c = rest_.front();
      rest_.remove_prefix(1);
      if (c == '"' || c == '\'') {
        const bool closed = read_quoted(word, c);
        return closed && (rest_.empty() || is_space(rest_.front()));
      }
      word += c;
    }
    return true;
  }

  // Starts after the opening quote, and returns whether it has found the closing one.
  bool read_quoted(std::string& word, char quote) {
    while (!rest_.empty()) {
      const char c = rest_.front();
      rest_.remove_prefix(1);
      if (c == quote) return true;
      const bool is_escape =
          c == '\\' && !rest_.empty() && (quote == '"' || rest_.front() == quote);
      if (is_escape) {
        read_escape(word);
      } else {
        word += c;
      }
    }
    return false;
  }

  void read_escape(std::string& word) {
    const bool has_digits = rest_.size() >= 3 && rest_[0] == 'x';
    if (const auto byte = has_digits ? object::from_hex(rest_.substr(1, 2)) : std::nullopt) {
      word += *byte;
      rest_.remove_prefix(3);
      return;
    }
    constexpr std::string_view kLetters = "nrtba";
    constexpr std::string_view kBytes = "\n\r\t\b\a";
    const size_t known = kLetters.find(rest_.front());
    word += known == kLetters.npos ? rest_.front() : kBytes[known];
    rest_.remove_prefix(1);
  }

  std::string_view rest_;
};

}  // namespace

std::optional<std::vector<std::string>> split_line(std::string_view line) {
  return Splitter(line).split();
}

std::string quoted_word(std::string_view word) {
  std::string result = "\"";
  for (const char c : word) {
    const auto byte = static_cast<unsigned char>(c);
    if (c == '"' || c == '\\') {
      result += '\\';
      result += c;
    } else if (byte < 0x20 || byte == 0x7f) {
      result += fmt::format("\\x{:02x}", byte);
    } else {
      result += c;
    }
  }
  return result + '"';
}

std::string_view trimmed(std::string_view line) {
  const size_t first = line.find_first_not_of(kSpaces);
  if (first == line.npos) return {};
  return line.substr(first, line.find_last_not_of(kSpaces) - first + 1);
}

}  // namespace quorate::server
