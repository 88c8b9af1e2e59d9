// Commands in the form in which a master propagates them become commands that a client may send.
#include "quorate/session/internal/propagated_command.h"

#include <gtest/gtest.h>
#include <sstream>
#include <string>
#include <string_view>
#include <vector>

namespace quorate::redis {
namespace {

std::string client_form_text(const std::string& command) {
  std::vector<std::string> given;
  std::istringstream in(command);
  for (std::string word; in >> word;) given.push_back(word);
  const std::vector<std::string_view> words(given.begin(), given.end());
  const auto rewritten = client_form_of(words);
  if (!rewritten) return "unchanged";
  std::string text;
  for (const std::string_view word : *rewritten) text.append(text.empty() ? "" : " ").append(word);
  return text;
}

TEST(PropagatedCommand, DropsOptionsThatHaveTakenEffectAtTheMaster) {
  EXPECT_EQ(client_form_text("XADD s MAXLEN = 5 LIMIT 9 1-1 a b"), "XADD s MAXLEN = 5 1-1 a b");
  EXPECT_EQ(client_form_text("xadd s limit 9 NOMKSTREAM KEEPREF MINID 3 1-1 a b"),
            "xadd s NOMKSTREAM MINID 3 1-1 a b");
  EXPECT_EQ(client_form_text("XADD s IDMP p LIMIT 1-1 a b"), "XADD s DYN.IDMP p LIMIT 1-1 a b");
  EXPECT_EQ(client_form_text("XADD s IDMPAUTO p 1-1 a b"), "XADD s DYN.IDMP p  1-1 a b");
  EXPECT_EQ(client_form_text("XTRIM s MINID = 1-1 LIMIT 0"), "XTRIM s MINID = 1-1");
  EXPECT_EQ(client_form_text("SET k v PXAT 5 IFNE w"), "SET k v PXAT 5");
  EXPECT_EQ(client_form_text("SET k v IFDEQ 0f KEEPTTL"), "SET k v KEEPTTL");
}

TEST(PropagatedCommand, KeepsKeysFieldsAndValuesThatLookLikeOptions) {
  for (const char* command : {"XADD LIMIT 1-1 LIMIT 5", "XADD s MAXLEN = 5 1-1 KEEPREF LIMIT",
                              "SET IFNE IFNE PXAT 5", "HSET h LIMIT 5"}) {
    EXPECT_EQ(client_form_text(command), "unchanged") << command;
  }
}

TEST(PropagatedCommand, LeavesMalformedCommandsToBeRefused) {
  for (const char* command : {"", "XADD", "XADD s LIMIT", "XTRIM s MAXLEN =", "SET k v IFNE"}) {
    EXPECT_EQ(client_form_text(command), "unchanged") << command;
  }
}

}  // namespace
}  // namespace quorate::redis
