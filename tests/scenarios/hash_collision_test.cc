// Keys with the same hash share a row, so a lookup of one may read an outdated copy of the other.
#include <gtest/gtest.h>

#include "redis/reply_text.h"
#include "simulator/driven_node.h"

namespace quorate::sim {
namespace {

TEST(HashCollision, SlowLookupDoesNotBringBackADeletedKey) {
  constexpr uint64_t kReadUs = 5'000'000;
  DrivenNode node(1);
  node.options().store.memory_bytes_max = 1 << 20;  // This is too little to warm any key.
  ASSERT_NO_FATAL_FAILURE(node.start());
  ASSERT_EQ(node.run(0, {"MSET", "{slot}deleted", "1", "{slot}cold", "2"}), redis::kOk);
  ASSERT_NO_FATAL_FAILURE(node.checkpoint());
  node.crash();
  ASSERT_NO_FATAL_FAILURE(node.start());
  ASSERT_EQ(node.run(0, {"DEL", "{slot}deleted"}), ":1\r\n");
  ASSERT_EQ(node.store().cold_rows(), 1U);

  object::Key missing = node.key("{slot}missing");
  missing.hash = node.key("{slot}deleted").hash;
  node.load_slowly(missing, kReadUs);
  node.pass(kReadUs / 10);
  ASSERT_NO_FATAL_FAILURE(node.checkpoint());
  ASSERT_EQ(node.find("{slot}deleted"), nullptr) << "the checkpoint drops the tombstone";

  EXPECT_EQ(node.run(0, {"GET", "{slot}deleted"}), redis::kNull);
  EXPECT_EQ(node.run(0, {"GET", "{slot}cold"}), redis::bulk("2"));
}

}  // namespace
}  // namespace quorate::sim
