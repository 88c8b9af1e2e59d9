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

// Whether the byte belongs to a word. White space and ASCII punctuation other than '_' do not.
constexpr bool is_word_byte(char byte) {
  return static_cast<unsigned char>(byte) >= 0x80 || byte == '_' || (byte >= '0' && byte <= '9') ||
         ((byte | 0x20) >= 'a' && (byte | 0x20) <= 'z');
}
constexpr bool is_space(char byte) { return byte == ' ' || (byte >= '\t' && byte <= '\r'); }

std::string lower_case(std::string_view text);
std::string upper_case(std::string_view text);
std::string_view trimmed(std::string_view text);

// Removes the word with which `text` begins, and returns it without escapes. A backslash makes the
// next byte a part of the word. The result is empty if `text` begins with a separator.
std::string take_word(std::string_view& text);
// Calls `visit` with each word of the text, in lower case.
void for_each_word(std::string_view text, const std::function<void(std::string word)>& visit);

// Whether the Levenshtein distance of the two words, in characters, is at most `edits`.
bool is_within_edits(std::string_view one, std::string_view other, unsigned edits);

}  // namespace quorate::redis::search
