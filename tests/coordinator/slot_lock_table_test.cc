// SlotLockTable: exclusive holders alone, everybody in the order of coming.
#include "quorate/coordinator/locks/slot_lock_table.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <string>
#include <vector>

namespace quorate::coordinator {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

// A key of the slot.
object::Key in(uint16_t slot) { return {.name = "key", .hash = slot, .slot = slot}; }

class SlotGatesTest : public testing::Test {
 protected:
  runtime::Task note(std::string what) {
    return [this, what = std::move(what)] { log_.push_back(what); };
  }

  SlotLockTable gates_;
  std::vector<std::string> log_;
};

TEST_F(SlotGatesTest, IdleUntilSomebodyCares) {
  EXPECT_TRUE(gates_.idle());
  EXPECT_FALSE(gates_.closed(in(7)));
  gates_.enter(7);
  EXPECT_FALSE(gates_.idle());
  EXPECT_FALSE(gates_.closed(in(7))) << "commands in flight do not keep others out";
  gates_.leave(7);
  EXPECT_TRUE(gates_.idle());
}

TEST_F(SlotGatesTest, AFreeSlotIsGrantedAtOnce) {
  gates_.acquire(7, {}, note("granted"));
  EXPECT_THAT(log_, ElementsAre("granted"));
  EXPECT_TRUE(gates_.closed(in(7)));
  EXPECT_FALSE(gates_.closed(in(8)));
  gates_.release(7);
  EXPECT_FALSE(gates_.closed(in(7)));
  EXPECT_TRUE(gates_.idle());
}

TEST_F(SlotGatesTest, AHolderWaitsForWhatIsInFlight) {
  gates_.enter(7);
  gates_.enter(7);
  gates_.acquire(7, {}, note("granted"));
  EXPECT_TRUE(gates_.closed(in(7))) << "later commands must not overtake the one that waits";
  gates_.leave(7);
  EXPECT_THAT(log_, IsEmpty());
  gates_.leave(7);
  EXPECT_THAT(log_, ElementsAre("granted"));
  gates_.release(7);
  EXPECT_TRUE(gates_.idle());
}

TEST_F(SlotGatesTest, WhoWaitsRunsInOrder) {
  gates_.acquire(7, {}, note("first holder"));
  gates_.wait(in(7), note("a"));
  gates_.wait(in(7), note("b"));
  gates_.acquire(7, {}, note("second holder"));
  gates_.wait(in(7), note("c"));
  gates_.release(7);
  EXPECT_THAT(log_, ElementsAre("first holder", "a", "b", "second holder"));
  gates_.release(7);
  EXPECT_THAT(log_, ElementsAre("first holder", "a", "b", "second holder", "c"));
  EXPECT_TRUE(gates_.idle());
}

TEST_F(SlotGatesTest, ACommandThatWaitedMaySuspendItself) {
  gates_.acquire(7, {}, note("first holder"));
  gates_.wait(in(7), [this] {
    log_.push_back("enters");
    gates_.enter(7);
  });
  gates_.acquire(7, {}, note("second holder"));
  gates_.release(7);
  EXPECT_THAT(log_, ElementsAre("first holder", "enters"));
  gates_.leave(7);
  EXPECT_THAT(log_, ElementsAre("first holder", "enters", "second holder"));
  gates_.release(7);
  EXPECT_TRUE(gates_.idle());
}

TEST_F(SlotGatesTest, AHolderMayReleaseWhileBeingGranted) {
  for (int i = 0; i < 3; ++i) {
    gates_.acquire(7, {}, [this] {
      log_.push_back("granted");
      gates_.release(7);
    });
  }
  EXPECT_EQ(log_.size(), 3);
  EXPECT_TRUE(gates_.idle());
}

TEST_F(SlotGatesTest, ACommandMayLeaveAndComeAgainWhileTheQueueIsServed) {
  gates_.acquire(7, {}, note("holder"));
  gates_.wait(in(7), [this] {
    gates_.enter(7);
    gates_.leave(7);
    gates_.wait(in(7), note("last"));
    log_.push_back("first");
  });
  gates_.wait(in(7), note("second"));
  gates_.release(7);
  EXPECT_THAT(log_, ElementsAre("holder", "first", "second", "last"));
  EXPECT_TRUE(gates_.idle());
}

TEST_F(SlotGatesTest, SlotsDoNotDisturbEachOther) {
  gates_.acquire(1, {}, note("one"));
  gates_.acquire(2, {}, note("two"));
  gates_.wait(in(1), note("after one"));
  gates_.release(2);
  EXPECT_THAT(log_, ElementsAre("one", "two"));
  gates_.release(1);
  EXPECT_THAT(log_, ElementsAre("one", "two", "after one"));
}

TEST_F(SlotGatesTest, AllSlotsAreOnesAloneWhenOperationsHaveDeparted) {
  gates_.enter(7);
  gates_.arrive(note("operation"));
  gates_.acquire_all(note("all"));
  gates_.arrive(note("later operation"));
  EXPECT_TRUE(gates_.closed(in(8))) << "later commands must not overtake the one that waits";
  gates_.wait(in(8), note("command"));
  gates_.leave(7);
  EXPECT_THAT(log_, ElementsAre("operation"));
  gates_.depart();
  EXPECT_THAT(log_, ElementsAre("operation", "all"));
  gates_.release_all();
  EXPECT_THAT(log_, ElementsAre("operation", "all", "later operation", "command"));
  gates_.depart();
  EXPECT_TRUE(gates_.idle());
}

TEST_F(SlotGatesTest, WhileALongOperationIsWaitedForOthersGoFirst) {
  using Stay = SlotLockTable::Stay;
  gates_.arrive(note("long"), Stay::extended);
  gates_.acquire(7, {}, note("7"));
  gates_.acquire_all(note("all"));
  EXPECT_FALSE(gates_.closed(in(8)));
  gates_.arrive(note("brief"));
  gates_.arrive(note("another long"), Stay::extended);
  EXPECT_THAT(log_, ElementsAre("long", "7", "brief"));
  gates_.release(7);
  gates_.depart(Stay::extended);
  EXPECT_TRUE(gates_.closed(in(8)));
  gates_.arrive(note("late"));
  EXPECT_THAT(log_, ElementsAre("long", "7", "brief"));
  gates_.depart();
  gates_.release_all();
  EXPECT_THAT(log_, ElementsAre("long", "7", "brief", "all", "another long", "late"));
}

TEST_F(SlotGatesTest, ALongOperationKeepsOnlyItsKeys) {
  const object::Key kept{.name = "kept", .hash = 1, .slot = 7};
  const object::Key other{.name = "other", .hash = 2, .slot = 7};
  gates_.acquire(7, {}, note("holder"));
  gates_.wait(kept, note("first on the key"));
  gates_.wait(other, note("other"));
  gates_.keep({kept.id()});
  gates_.release(7);
  EXPECT_THAT(log_, ElementsAre("holder", "other"));
  EXPECT_FALSE(gates_.closed(other));
  EXPECT_TRUE(gates_.closed(kept));
  gates_.acquire(7, {&kept, 1}, note("operation on the key"));
  gates_.acquire(7, {&other, 1}, note("operation on the other"));
  gates_.wait(kept, note("last on the key"));
  gates_.wait(other, note("other again"));
  EXPECT_THAT(log_, ElementsAre("holder", "other", "operation on the other"));
  gates_.unlock({kept.id()});
  gates_.release(7);
  EXPECT_THAT(log_, ElementsAre("holder", "other", "operation on the other", "first on the key",
                                "operation on the key"));
  gates_.release(7);
  EXPECT_EQ(log_.size(), 7);
  EXPECT_TRUE(gates_.idle());
}

}  // namespace
}  // namespace quorate::coordinator
