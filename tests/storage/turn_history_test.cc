#include "quorate/storage/store/consensus/turn_history.h"

#include <gtest/gtest.h>
#include <random>
#include <string>

namespace quorate::storage {
namespace {

object::SlotSet set_of(std::initializer_list<uint16_t> slots) {
  object::SlotSet set;
  for (const uint16_t slot : slots) set.add(slot);
  return set;
}

TEST(TurnHistory, NotesALossOnlyOncePerStart) {
  TurnHistory history;
  history.note_loss(3, Memory::recovering);
  EXPECT_EQ(history.memory_of(7), Memory::recovering);
  history.set_memory(object::SlotSet::all(), Memory::intact);
  history.note_loss(3, Memory::recovering);
  EXPECT_TRUE(history.forgetful().empty());
}

TEST(TurnHistory, KeepsDamageThroughALaterPowerLoss) {
  TurnHistory history;
  history.set_memory(set_of({7}), Memory::damaged);
  history.note_loss(3, Memory::recovering);
  EXPECT_EQ(history.memory_of(7), Memory::damaged);
  EXPECT_EQ(history.memory_of(set_of({8, 9})), Memory::recovering);
}

TEST(TurnHistory, IsRebuiltFromItsUpdatesAndFromItsEncoding) {
  std::mt19937_64 random(1);
  TurnHistory history, replayed;
  for (uint64_t turn = 1; turn < 300; ++turn) {
    const auto slot = static_cast<uint16_t>(random() % 8);
    history.mark(slot, turn);
    history.advance(slot % 2, turn);
    const uint64_t kind = random() % 12;
    if (kind == 0) history.mark_repaired(slot);
    if (kind == 1) history.resolve_repairs(set_of({slot}), turn);
    if (kind == 2) history.reset_marks(set_of({slot, 9}));
    if (kind == 3) history.set_memory(set_of({slot}), static_cast<Memory>(random() % 4));
    if (kind == 4) history.save(slot % 2, {turn, true, {{turn, {1}}, {{1, {2}}, 5}, {{1}, {3}}}});
    if (kind == 5) history.forget(slot % 2);
    if (kind == 6) history.set_unlisted(std::vector<object::NodeId>(slot % 2, {7}));
    if (random() % 2 == 0) continue;
    ASSERT_TRUE(replayed.replay(history.take_updates()));
    ASSERT_EQ(replayed.encoded(), history.encoded()) << turn;
  }
  TurnHistory decoded;
  ASSERT_TRUE(decoded.replay(history.encoded()));
  EXPECT_EQ(decoded.encoded(), history.encoded());
}

}  // namespace
}  // namespace quorate::storage
