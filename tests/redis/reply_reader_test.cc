// Tests how the end of a reply is found, also in malformed input from another server.
#include "quorate/protocol/resp/reply_reader.h"

#include <gtest/gtest.h>
#include <string>
#include <string_view>

namespace quorate::redis {
namespace {

TEST(ReplyBytes, FindsTheEndOfAReplyOnlyWhenItIsComplete) {
  for (const std::string_view reply :
       {"+OK\r\n", ":-3\r\n", "$-1\r\n", "*-1\r\n", "$2\r\n\r\n\r\n", "*0\r\n",
        "*2\r\n:1\r\n*1\r\n_\r\n", "%1\r\n+key\r\n~1\r\n:1\r\n", "\r\n"}) {
    EXPECT_EQ(reply_bytes(std::string(reply) + "+next\r\n"), reply.size()) << reply;
    for (size_t size = 0; size < reply.size(); ++size) {
      EXPECT_EQ(reply_bytes(reply.substr(0, size)), 0U) << reply.substr(0, size);
    }
  }
}

TEST(ReplyBytes, DoesNotOverflowOnTheLargestLengths) {
  for (const char type : std::string_view("$=!*~>%")) {
    for (const std::string length : {"4611686018427387904", "9223372036854775807"}) {
      EXPECT_EQ(reply_bytes(type + length + "\r\n:1\r\n:2\r\n"), 0U) << type << length;
    }
    const std::string null = type + std::string("-9223372036854775807\r\n");
    EXPECT_EQ(reply_bytes(null + ":1\r\n:2\r\n"), null.size()) << null;
  }
}

TEST(TakeToken, ReturnsHeadersAndScalarsAndLeavesAnIncompleteOne) {
  std::string_view bytes = "*3\r\n:-7\r\n$4\r\na\r\nb\r\n$2\r\nc";
  EXPECT_EQ(take_token(bytes).value().number, 3);
  EXPECT_EQ(take_token(bytes).value().number, -7);
  EXPECT_EQ(take_token(bytes).value().text, "a\r\nb");
  EXPECT_FALSE(take_token(bytes));
  EXPECT_EQ(bytes, "$2\r\nc");
}

}  // namespace
}  // namespace quorate::redis
