#include "coordinator/replication/change_message.h"

#include <gtest/gtest.h>
#include <string>

namespace quorate::coordinator {
namespace {

TEST(ChangeMessage, IsReadAsItWasWritten) {
  ChangeMessage message;
  message.is_copy = true;
  std::string bytes;
  wire::append(bytes, message);
  bytes += "batch";
  const auto read = wire::decode<ChangeMessage>(bytes);
  ASSERT_TRUE(read);
  EXPECT_TRUE(read->is_copy);
  EXPECT_EQ(read->batch, "batch");
  std::string shortest;
  wire::append(shortest, ChangeMessage{});
  EXPECT_EQ(shortest, std::string(4, '\0'));
  EXPECT_FALSE(wire::decode<ChangeMessage>(shortest)->is_copy);
}

TEST(ChangeMessage, RefusesWhatIsNone) {
  std::string bytes;
  wire::append(bytes, ChangeMessage{.is_copy = true, .batch = {}});
  for (size_t size = 0; size < bytes.size(); ++size) {
    EXPECT_FALSE(wire::decode<ChangeMessage>(bytes.substr(0, size))) << size;
  }
}

}  // namespace
}  // namespace quorate::coordinator
