#include "search/text/words.h"

#include <array>
#include <cstdint>
#include <utf8proc.h>

namespace quorate::redis::search {
namespace {

// Removes the first character. An invalid byte gives its negated value.
int32_t take_character(std::string_view& text) {
  const auto* const bytes = reinterpret_cast<const uint8_t*>(text.data());
  int32_t character = bytes[0];
  const auto size = character < 0x80 ? 1 : utf8proc_iterate(bytes, std::ssize(text), &character);
  text.remove_prefix(size > 0 ? static_cast<size_t>(size) : 1);
  return size > 0 ? character : -bytes[0];
}

// `first` is the first of the 26 ASCII letters that `convert` changes.
std::string with_case(std::string_view text, char first, int32_t (&convert)(int32_t)) {
  std::string result;
  result.reserve(text.size());
  while (!text.empty()) {
    const int32_t character = take_character(text);
    if (character >= first && character < first + 26) {
      result += static_cast<char>(character ^ 0x20);
    } else if (character < 0x80) {
      result += static_cast<char>(character < 0 ? -character : character);
    } else {
      std::array<uint8_t, 4> bytes{};
      const auto size = utf8proc_encode_char(convert(character), bytes.data());
      result.append(bytes.begin(), bytes.begin() + size);
    }
  }
  return result;
}

}  // namespace

const WordSet& default_stop_words() {
  static const WordSet kWords{
      "a",   "an",   "and",  "are", "as",  "at",   "be",    "but",  "by",    "for",   "if",
      "in",  "into", "is",   "it",  "no",  "not",  "of",    "on",   "or",    "such",  "that",
      "the", "then", "they", "to",  "was", "this", "their", "will", "there", "these", "with"};
  return kWords;
}

std::string lower_case(std::string_view text) { return with_case(text, 'A', utf8proc_tolower); }
std::string upper_case(std::string_view text) { return with_case(text, 'a', utf8proc_toupper); }

std::string_view trimmed(std::string_view text) {
  while (!text.empty() && is_space(text.front())) text.remove_prefix(1);
  while (!text.empty() && is_space(text.back())) text.remove_suffix(1);
  return text;
}

std::string take_word(std::string_view& text) {
  std::string word;
  for (; !text.empty(); text.remove_prefix(1)) {
    if (text[0] == '\\' && text.size() > 1) {
      text.remove_prefix(1);
    } else if (!is_word_byte(text[0])) {
      break;
    }
    word += text[0];
  }
  return word;
}

void for_each_word(std::string_view text, const std::function<void(std::string word)>& visit) {
  while (!text.empty()) {
    const std::string word = take_word(text);
    if (word.empty()) {
      text.remove_prefix(1);
    } else {
      visit(lower_case(word));
    }
  }
}

// After their common beginning, it tries the three edits. That is fast for few edits.
bool is_within_edits(std::string_view one, std::string_view other, unsigned edits) {
  while (!one.empty() || !other.empty()) {
    std::string_view one_rest = one, other_rest = other;
    const int32_t first = one.empty() ? INT32_MAX : take_character(one_rest);
    const int32_t second = other.empty() ? INT32_MAX : take_character(other_rest);
    if (first != second) {
      return edits != 0 && (is_within_edits(one_rest, other_rest, edits - 1) ||
                            is_within_edits(one_rest, other, edits - 1) ||
                            is_within_edits(one, other_rest, edits - 1));
    }
    one = one_rest;
    other = other_rest;
  }
  return true;
}

}  // namespace quorate::redis::search
