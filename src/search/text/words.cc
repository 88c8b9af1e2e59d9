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

enum class CharacterClass : uint8_t { letter, joiner, symbol, separator };

// Removes the first character, and returns its class.
CharacterClass take_class(std::string_view& text) {
  constexpr int32_t kZeroWidthSpace = 0x200b, kZeroWidthJoiner = 0x200d, kByteOrderMark = 0xfeff;
  constexpr int32_t kTextStyle = 0xfe0e, kEmojiStyle = 0xfe0f;
  const char first = text[0];
  const int32_t character = take_character(text);
  if (character < 0x80)
    return is_word_byte(first) ? CharacterClass::letter : CharacterClass::separator;
  if (character == kZeroWidthJoiner) return CharacterClass::joiner;
  if (character == kZeroWidthSpace || character == kByteOrderMark || character == kTextStyle ||
      character == kEmojiStyle) {
    return CharacterClass::separator;
  }
  const utf8proc_category_t category = utf8proc_category(character);
  if (category < UTF8PROC_CATEGORY_PD || category > UTF8PROC_CATEGORY_ZP)
    return CharacterClass::letter;
  const bool is_symbol = category == UTF8PROC_CATEGORY_SM || category == UTF8PROC_CATEGORY_SC ||
                         category == UTF8PROC_CATEGORY_SO;
  return is_symbol ? CharacterClass::symbol : CharacterClass::separator;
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

std::string take_name(std::string_view& text) {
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

size_t separator_bytes(std::string_view text) {
  if (text[0] == '\\' && text.size() > 1) return 0;
  std::string_view rest = text;
  const CharacterClass first = take_class(rest);
  const bool separates = first == CharacterClass::separator || first == CharacterClass::joiner;
  return separates ? text.size() - rest.size() : 0;
}

std::string take_word(std::string_view& text) {
  std::string word;
  while (!text.empty()) {
    const bool is_escaped = text[0] == '\\' && text.size() > 1;
    if (is_escaped) text.remove_prefix(1);
    std::string_view rest = text;
    const CharacterClass found = take_class(rest);
    const CharacterClass next = is_escaped ? CharacterClass::letter : found;
    if (next == CharacterClass::separator || (next == CharacterClass::symbol && !word.empty()))
      break;
    word.append(text.begin(), rest.begin());
    text = rest;
    if (next == CharacterClass::symbol) break;
  }
  return word;
}

void for_each_word(std::string_view text, const std::function<void(std::string word)>& visit) {
  while (!text.empty()) {
    if (const size_t bytes = separator_bytes(text); bytes != 0) {
      text.remove_prefix(bytes);
    } else {
      visit(lower_case(take_word(text)));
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
