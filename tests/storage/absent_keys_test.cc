#include "quorate/storage/store/absent_keys.h"

#include <gtest/gtest.h>

namespace quorate::storage {
namespace {

// A node empties each slot that it hands over, which must not abort the watches of its other slots.
TEST(AbsentKeys, AFlushConcernsOnlyTheKeysOfItsSlot) {
  const object::ActorTable actors;
  AbsentKeys absent(actors);
  const auto may_be_removed = [&absent](uint16_t slot, uint64_t watched_ms) {
    return absent.may_be_removed_since(object::Key::in_slot(slot, "key", 0, 1),
                                       {object::hlc_at(watched_ms)});
  };
  absent.note_flush(7, 50'000);
  EXPECT_TRUE(may_be_removed(7, 49'000));
  EXPECT_TRUE(may_be_removed(7, 52'000)) << "the clocks of two nodes may differ";
  EXPECT_FALSE(may_be_removed(7, 54'000));
  EXPECT_FALSE(may_be_removed(8, 49'000));
}

}  // namespace
}  // namespace quorate::storage
