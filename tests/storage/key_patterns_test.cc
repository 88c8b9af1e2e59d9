#include "quorate/storage/compression/key_patterns.h"

#include <gtest/gtest.h>
#include <optional>
#include <string>

#include "storage/sample_patterns.h"

namespace quorate::storage {
namespace {

// A dictionary that was trained under `patterns`, on keys like `key` that begin with `prefix`.
Dictionary trained_under(const KeyPatterns& patterns, const std::string& key,
                         const std::string& prefix) {
  const Family family{.prefix = {}, .patterns = patterns.covering(key).value()};
  return {.family = family, .bytes = {}, .keys = patterns.describe(family, prefix)};
}

TEST(KeyPatterns, ListsAllThatCoverAKeyInOneOrder) {
  const KeyPatterns patterns = patterns_of({"t:1:*", "*:secret", "t:*", "t:1:*", "t:12:*", "u"});
  EXPECT_EQ(patterns.covering("t:1:secret"), "*:secret t:* t:1:* ");
  EXPECT_EQ(patterns.covering("t:12:a"), "t:* t:12:* ");
  EXPECT_EQ(patterns.covering("u"), "u ");
  EXPECT_EQ(patterns.covering("uu"), "");
  EXPECT_EQ(patterns.covering(""), "");
  EXPECT_EQ(patterns, patterns_of({"u", "t:12:*", "t:*", "*:secret", "t:1:*"}));
}

TEST(KeyPatterns, ALiteralPrefixEndsAtAnySpecialCharacter) {
  for (const char* glob : {"ab", "ab*c", "ab?c", "ab[c]", "ab\\c"}) {
    EXPECT_EQ(KeyPatterns::literal_prefix_of(glob), "ab") << glob;
  }
}

TEST(KeyPatterns, AKeyThatSomeUserMayOnlyWriteGetsNoDictionary) {
  const KeyPatterns patterns({{"log:*", false}, {"log:*", true}}, matches_glob);
  EXPECT_EQ(patterns.covering("log:1"), std::nullopt);
  EXPECT_EQ(patterns.covering("other"), "");
  EXPECT_EQ(patterns.covering(trained_under({}, "log:1", "log:")), std::nullopt);
}

TEST(KeyPatterns, ADictionaryOutlivesANewPatternThatCoversAllOrNoneOfItsKeys) {
  const Dictionary dictionary = trained_under({}, "t:1:a", "t:1:");
  EXPECT_EQ(patterns_of({"t:1:*", "t:2:*", "t:*", "x*y"}).covering(dictionary), "t:* t:1:* ");
  for (const char* glob : {"t:1:a*", "t:1:a", "*:a", "t:?:a", "t:*a"}) {
    EXPECT_EQ(patterns_of({glob}).covering(dictionary), std::nullopt) << glob;
  }
}

TEST(KeyPatterns, ADictionaryRemembersThePatternsUnderWhichItWasTrained) {
  const KeyPatterns patterns = patterns_of({"*:a", "*:b", "t:1:*"});
  const Dictionary dictionary = trained_under(patterns, "t:2:a", "t:");
  EXPECT_EQ(patterns.covering(dictionary), "*:a ");
  EXPECT_EQ(patterns_of({"*:b"}).covering(dictionary), "");
  EXPECT_EQ(patterns_of({"*:a", "*:c"}).covering(dictionary), std::nullopt);
}

}  // namespace
}  // namespace quorate::storage
