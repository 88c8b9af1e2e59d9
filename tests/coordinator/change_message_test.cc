#include "coordinator/replication/change_message.h"

#include <gtest/gtest.h>
#include <string>

namespace quorate::coordinator {
namespace {

TEST(ChangeMessage, IsReadAsItWasWritten) {
  ChangeMessage message;
  message.promise = 12345;
  message.relied = {7, 16383};
  message.is_copy = true;
  std::string bytes;
  encode_head(message, bytes);
  bytes += "batch";
  const auto read = decode_message(bytes);
  ASSERT_TRUE(read);
  EXPECT_EQ(read->promise, 12345U);
  EXPECT_EQ(read->relied, message.relied);
  EXPECT_TRUE(read->is_copy);
  EXPECT_EQ(read->batch, "batch");
  std::string shortest;
  encode_head({}, shortest);
  EXPECT_EQ(shortest, std::string(4, '\0'));
  EXPECT_FALSE(decode_message(shortest)->is_copy);
}

TEST(ChangeMessage, RefusesWhatIsNone) {
  std::string bytes;
  encode_head({.promise = 1, .relied = {2}, .is_copy = true, .batch = {}}, bytes);
  for (size_t size = 0; size < bytes.size(); ++size) {
    EXPECT_FALSE(decode_message(bytes.substr(0, size))) << size;
  }
  std::string slot;
  encode_head({.promise = 1, .relied = {16384}, .batch = {}}, slot);
  EXPECT_FALSE(decode_message(slot));
}

}  // namespace
}  // namespace quorate::coordinator
