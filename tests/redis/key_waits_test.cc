// Which waiters are woken for the elements of a key.
#include "redis/listeners/key_waits.h"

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
  for (const auto comes : {KeyWaits::Took::later, KeyWaits::Took::many}) {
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

}  // namespace
}  // namespace quorate::redis
