#include "quorate/acl/acl_text.h"

#include <gtest/gtest.h>

namespace quorate::redis {
namespace {

TEST(AclText, APasswordForEverythingIsThatOfWhoMayDoEverything) {
  using Digests = std::vector<std::string>;
  EXPECT_EQ(full_passwords({}, ""), Digests{""});
  EXPECT_EQ(full_passwords({}, "own"), Digests{password_digest("own")});
  const std::string all = " ~* &* +@all";
  EXPECT_EQ(full_passwords({{"default", "on nopass" + all}, {"a", "on #1" + all}}, "own"),
            Digests{""});
  EXPECT_EQ(full_passwords({{"a", "on #3" + all}, {"default", "on #1 #2" + all}}, "own"),
            (Digests{"2", "1", "3"}))
      << "the default user's newest comes first";
  // Who is off, or may do less, does not count, however others log in.
  EXPECT_EQ(full_passwords({{"default", "off #1" + all},
                            {"a", "on #2 ~a* &* +@all"},
                            {"b", "on #3" + all + " -debug"},
                            {"confined", "on #5 ~* &* db=1 +@all"},
                            {"c", "on nopass ~* &* -@all +get"},
                            {"d", "on #4" + all}},
                           ""),
            Digests{"4"});
  EXPECT_EQ(
      full_passwords({{"default", "on nopass ~public* &* -@all +get"}, {"a", "on" + all}}, ""),
      Digests{});
}

TEST(AclText, FindsThePasswordsThatAFileHasInPlainText) {
  EXPECT_EQ(plain_passwords("user a on >one #1f >two\r\n\nuser b <three >four"),
            (std::vector<std::string>{"one", "two", "four"}));
}

}  // namespace
}  // namespace quorate::redis
