#include "search/text/words.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace quorate::redis::search {
namespace {

TEST(Words, AreSeparatedByPunctuationUnlessItIsEscaped) {
  std::vector<std::string> words;
  for_each_word("ÄPFEL, a_b\\-c--Ω\xff 42\\",
                [&](const std::string& word) { words.push_back(word); });
  EXPECT_THAT(words, testing::ElementsAre("äpfel", "a_b-c", "ω\xff", "42"));
}

TEST(Words, AreSeparatedByUnicodePunctuationAndSymbols) {
  std::vector<std::string> words;
  for_each_word("“Red” fox\u00a0runs—far🦊❤\ufe0fyes €5 a\\’b",
                [&](const std::string& word) { words.push_back(word); });
  EXPECT_THAT(words,
              testing::ElementsAre("red", "fox", "runs", "far", "🦊", "❤", "yes", "€", "5", "a’b"));
}

TEST(Words, EditsAreCountedInCharacters) {
  EXPECT_TRUE(is_within_edits("grün", "grun", 1));
  EXPECT_TRUE(is_within_edits("", "ab", 2));
  EXPECT_TRUE(is_within_edits("kitten", "sitting", 3));
  EXPECT_FALSE(is_within_edits("kitten", "sitting", 2));
  EXPECT_FALSE(is_within_edits("ab", "ba", 1));
}

}  // namespace
}  // namespace quorate::redis::search
