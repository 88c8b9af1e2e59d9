// Which waiters are woken for the elements of a key.
#include "quorate/dispatch/listeners/key_waits.h"

#include <cstdint>
#include <gtest/gtest.h>
#include <string>
#include <vector>

#include "redis/command_harness.h"
#include "redis/reply_text.h"

namespace quorate::redis {
namespace {

// Two that were woken for one element would race, and the later one might win.
TEST(KeyWaitsOrder, AnElementTakenAtOnceWakesNoSecondWaiterForTheNext) {
  for (const auto comes : {KeyWaits::WakeResult::later, KeyWaits::WakeResult::many}) {
    std::vector<uint64_t> woken;
    CommandHarness harness;
    const auto first = harness.connect();
    first->send({"BLPOP", "queue", "0"});
    harness.settle();
    for (const uint64_t id : {102, 103}) {  // of other threads
      harness.engine().key_waits().add(harness.rig().key("queue"), storage::ElementType::list,
                                       harness.now_ms(), id, [&woken, id, comes] {
                                         woken.push_back(id);
                                         return comes;
                                       });
    }
    EXPECT_EQ(harness.run({"RPUSH", "queue", "a", "b"}), integer(2));
    EXPECT_EQ(first->reply(), array({bulk("queue"), bulk("a")}));
    EXPECT_EQ(woken, (std::vector<uint64_t>{102}));
    EXPECT_EQ(harness.run({"LPOP", "queue"}), bulk("b"));
    EXPECT_EQ(harness.run({"RPUSH", "queue", "c"}), integer(1));
    EXPECT_EQ(woken, (std::vector<uint64_t>{102, 103}));
  }
}

// Waiters that pop later, as those of other shards and nodes do.
class PromisedElements : public testing::Test {
 protected:
  using Ids = std::vector<uint64_t>;

  void SetUp() override {
    for (uint64_t id = 1; id <= 9; ++id) {
      waits().add(key_, storage::ElementType::list, harness_.now_ms(), id, [this, id] {
        woken_.push_back(id);
        return KeyWaits::WakeResult::later;
      });
    }
  }
  KeyWaits& waits() { return harness_.engine().key_waits(); }
  void push() { harness_.run({"RPUSH", "queue", "job"}); }

  Ids woken_;
  CommandHarness harness_;
  const object::Key key_ = harness_.rig().key("queue");
};

TEST_F(PromisedElements, EachJobWakesOneWaiterInOrder) {
  EXPECT_TRUE(waits().remove(key_, 2));
  EXPECT_FALSE(waits().remove(key_, 2));
  for (int i = 0; i < 3; ++i) push();
  EXPECT_EQ(woken_, (Ids{1, 3, 4}));
  harness_.run({"LPOP", "queue"});
  EXPECT_EQ(woken_, (Ids{1, 3, 4}));
  push();
  EXPECT_EQ(woken_, (Ids{1, 3, 4, 5}));
}

TEST_F(PromisedElements, GoToTheNextWaiterIfOneDeclinesOrNeverComes) {
  push();
  waits().wake(key_);
  waits().serve();
  EXPECT_EQ(woken_, (Ids{1, 2}));
  harness_.advance_ms(300);
  EXPECT_EQ(woken_, (Ids{1, 2, 3}));
}

TEST_F(PromisedElements, ARotatedElementWakesTheNextWaiterAtOnce) {
  push();
  harness_.run({"LMOVE", "queue", "queue", "LEFT", "RIGHT"});
  EXPECT_EQ(woken_, (Ids{1, 2}));
}

}  // namespace
}  // namespace quorate::redis
