// These functions divide text into words and compare words, by the rules of RediSearch.
//
// Text is UTF-8, but bytes that are not valid UTF-8 are kept as they are. Thread: pure functions.
#pragma once

#include <functional>
#include <set>
#include <string>
#include <string_view>

namespace quorate::redis::search {

using WordSet = std::set<std::string, std::less<>>;
// The English words that an index leaves out unless it has STOPWORDS.
const WordSet& default_stop_words();

// Whether the byte may belong to a word. White space and ASCII punctuation other than '_' do not.
constexpr bool is_word_byte(char byte) {
  return static_cast<unsigned char>(byte) >= 0x80 || byte == '_' || (byte >= '0' && byte <= '9') ||
         ((byte | 0x20) >= 'a' && (byte | 0x20) <= 'z');
}
constexpr bool is_space(char byte) { return byte == ' ' || (byte >= '\t' && byte <= '\r'); }

std::string lower_case(std::string_view text);
std::string upper_case(std::string_view text);
std::string_view trimmed(std::string_view text);

// Removes the name with which `text` begins, and returns it without escapes. A backslash makes the
// next byte a part of the name. The result is empty if `text` begins with an ASCII separator.
std::string take_name(std::string_view& text);
// The same for a word. Unlike in RediSearch, all spaces and punctuation of Unicode end it, and an
// emoji or another symbol is a word of its own.
std::string take_word(std::string_view& text);
// Returns the size of the character with which `text` begins if that separates words, or else 0.
// REQUIRES: the text is not empty.
size_t separator_bytes(std::string_view text);
// Calls `visit` with each word of the text, in lower case.
void for_each_word(std::string_view text, const std::function<void(std::string word)>& visit);

// Whether the Levenshtein distance of the two words, in characters, is at most `edits`.
bool is_within_edits(std::string_view one, std::string_view other, unsigned edits);

}  // namespace quorate::redis::search
