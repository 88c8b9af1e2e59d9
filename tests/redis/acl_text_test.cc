#include "quorate/dispatch/acl/acl_text.h"

#include <gtest/gtest.h>

namespace quorate::redis {
namespace {

TEST(AclText, APasswordForEverythingIsThatOfWhoMayDoEverything) {
  const std::string own = password_digest("own");
  EXPECT_EQ(full_password({}, ""), "");
  EXPECT_EQ(full_password({}, "own"), own);
  const std::string all = " ~* &* +@all";
  EXPECT_EQ(full_password({{"default", "on nopass" + all}, {"a", "on #1" + all}}, "own"), "");
  EXPECT_EQ(full_password({{"default", "on #1 #2" + all}}, "own"), "2") << "the newest";
  // Who is off, or may do less, does not count, however others log in.
  EXPECT_EQ(full_password({{"default", "off #1" + all},
                           {"a", "on #2 ~a* &* +@all"},
                           {"b", "on #3" + all + " -debug"},
                           {"c", "on nopass ~* &* -@all +get"},
                           {"d", "on #4" + all}},
                          ""),
            "4");
  EXPECT_EQ(full_password({{"default", "on nopass ~public* &* -@all +get"}, {"a", "on" + all}}, ""),
            std::nullopt);
}

}  // namespace
}  // namespace quorate::redis
