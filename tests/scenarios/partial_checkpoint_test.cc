// A checkpoint that saves a slot in several parts, and a crash or a write between any two of them.
#include <gtest/gtest.h>
#include <string>

#include "simulator/driven_node.h"
#include "simulator/mutated_run.h"

namespace quorate::sim {
namespace {

// A node whose keys are all in the slot of the key "other" of database 1.
class SlotInParts {
 public:
  static constexpr unsigned kKeys = 40;
  // The checkpoint has a part for each key at most, and a few steps before and after them.
  static constexpr unsigned kSteps = kKeys + 10;
  static constexpr uint64_t kStepUs = 10'000;

  SlotInParts() {
    node_.options().store.checkpoint_whole_slot_keys = 0;
    node_.options().store.checkpoint_batch_bytes = 64;
    node_.start();
  }

  DrivenNode& node() { return node_; }

  void set_all(const redis::Words& options) {
    for (unsigned i = 0; i < kKeys; ++i) {
      redis::Words command{"SET", tag() + std::to_string(i), "v"};
      command.insert(command.end(), options.begin(), options.end());
      ASSERT_EQ(node_.run(0, command), redis::kOk);
    }
  }

  void begin_checkpoint_for(unsigned steps) {
    node_.checkpoint_worker().set_duration({kStepUs, kStepUs});
    node_.begin_checkpoint([] {});
    node_.pass(steps * kStepUs);
  }

  void restart() {
    node_.crash();
    node_.start();
  }

 private:
  static const std::string& tag() {
    static const std::string found = [] {
      for (unsigned number = 0;; ++number) {
        std::string tag = "{" + std::to_string(number) + "}";
        if (object::key_slot(tag, 0) == object::key_slot("other", 1)) return tag;
      }
    }();
    return found;
  }

  DrivenNode node_{1};
};

TEST(PartialCheckpoints, CountOnlyTheExpiriesOfTheirRows) {
  for (unsigned steps = 0; steps < SlotInParts::kSteps; steps += 7) {
    SlotInParts slot;
    slot.set_all({});
    slot.node().checkpoint();
    slot.set_all({"EX", "1000"});
    slot.begin_checkpoint_for(steps);
    slot.restart();
    ASSERT_EQ(slot.node().store().core().counters().volatile_keys(0), SlotInParts::kKeys) << steps;
  }
}

TEST(PartialCheckpoints, CountTheKeyOfADatabaseThatBeginsBetweenTwoParts) {
  for (unsigned steps = 0; steps < SlotInParts::kSteps; ++steps) {
    SlotInParts slot;
    slot.set_all({});
    slot.begin_checkpoint_for(steps);
    ASSERT_EQ(slot.node().run(1, {"SET", "other", "v"}), redis::kOk);
    slot.node().pass(SlotInParts::kSteps * SlotInParts::kStepUs);
    slot.restart();
    ASSERT_EQ(slot.node().run(1, {"DBSIZE"}), redis::integer(1)) << steps;
  }
}

#ifdef QUORATE_MUTANTS

TEST(CheckpointMutants, SavedExpiriesOfDirtyKeysAreCaught) {
  expect_failure_with(runtime::Mutant::dirty_expiries_saved, "PartialCheckpoints.CountOnlyTheExp*");
}
TEST(CheckpointMutants, TrustInANewDatabaseIsCaught) {
  expect_failure_with(runtime::Mutant::new_database_trusted, "PartialCheckpoints.CountTheKeyOf*");
}

#endif

}  // namespace
}  // namespace quorate::sim
