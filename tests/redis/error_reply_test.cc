#include "quorate/protocol/resp/error_reply.h"

#include <gtest/gtest.h>
#include <string_view>

namespace quorate::redis {
namespace {

TEST(ErrorReply, BeginsWithTheWordOfItsCode) {
  EXPECT_EQ(error_reply(runtime::Error::with_code(ErrorCode::no_quorum, "why")),
            "-NOQUORUM why\r\n");
  EXPECT_EQ(error_text(runtime::Error::with_code(ErrorCode::locked, "why")), "TRYAGAIN why");
  EXPECT_EQ(error_text(runtime::fail("ERR why").error()), "ERR why");
}

TEST(ErrorReply, HasACodeOnlyInItsFirstWord) {
  EXPECT_EQ(code_in_reply("-TRYAGAIN why\r\n"), ErrorCode::try_again);
  for (const std::string_view reply : {"", "-", "+TRYAGAIN why\r\n", "-ERR TRYAGAIN why\r\n",
                                       "-BUSYKEY why\r\n", "-BUSY\r\n+a b\r\n"}) {
    EXPECT_EQ(code_in_reply(reply), ErrorCode::other) << reply;
  }
}

TEST(ErrorReply, HasSomeCodesInItsWholeText) {
  EXPECT_EQ(code_in_reply(kLacksLinks), ErrorCode::lacks_links);
  EXPECT_TRUE(asks_for_retry(ErrorCode::lacks_links));
  EXPECT_EQ(error_reply(error_in_text(kLacksLinks.substr(1, kLacksLinks.size() - 3))), kLacksLinks);
  EXPECT_EQ(code_in_text("ERR Library not found"), ErrorCode::no_library);
  EXPECT_EQ(code_in_reply("-ERR non scaling filter is full\r\n"), ErrorCode::filter_full);
  EXPECT_EQ(code_in_text("ERR Library not found here"), ErrorCode::other);
}

TEST(ErrorReply, KeepsItsTextWhenItIsPassedOn) {
  for (const std::string_view text :
       {"UNCERTAIN why not", "ERR why", "OOM", "OOM ", "", "ERR Library not found"})
    EXPECT_EQ(error_text(error_in_text(text)), text);
}

}  // namespace
}  // namespace quorate::redis
