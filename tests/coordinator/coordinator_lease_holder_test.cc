#include "quorate/coordinator/leadership/coordinator_lease_holder.h"

#include <gtest/gtest.h>
#include <optional>
#include <utility>
#include <vector>

#include "coordinator/settled_rig.h"

namespace quorate::coordinator {
namespace {

using cluster::id_of;
using object::SlotSet;

// Copies: three, of which a write needs two. So one other replica's lease is enough.
class CoordinatorLeaseHolderTest : public SettledRig {
 protected:
  void start() {
    publish();
    finish_all();
    leases_.set_view(view_);
    leases_.end_turn();
  }
  // Of the slot, by its replicas other than those that `refuse` it.
  void answer(std::optional<SlotSet> refused = SlotSet()) {
    for (LeaseAsked& question : std::exchange(lease_questions_, {})) question.done(refused);
  }
  bool holds_all() {
    const uint64_t now = loop_->clock().monotonic_us();
    return std::ranges::all_of(coordinated(),
                               [&](uint16_t slot) { return leases_.holds(slot, now); });
  }
  bool holds_any() {
    const uint64_t now = loop_->clock().monotonic_us();
    return std::ranges::any_of(coordinated(),
                               [&](uint16_t slot) { return leases_.holds(slot, now); });
  }

  struct LeaseAsked {
    object::NodeId to{};
    CoordinatorLeaseRequest question;
    CoordinatorLeaseHolder::Refused done;
  };
  std::vector<LeaseAsked> lease_questions_;
  CoordinatorLeaseHolder leases_{*loop_, slots_,
                                 [this](const auto& to, const auto& question, auto done) {
                                   lease_questions_.push_back({to, question, std::move(done)});
                                 },
                                 0, 1};
};

TEST_F(CoordinatorLeaseHolderTest, HoldsWhatOneOtherReplicaLeases) {
  start();
  EXPECT_EQ(lease_questions_.size(), 3U);
  EXPECT_FALSE(holds_any());
  answer();
  EXPECT_TRUE(holds_all());
  const uint16_t elsewhere = [&] {
    for (uint16_t slot = 0;; ++slot) {
      if (!view_->self_coordinates(slot)) return slot;
    }
  }();
  EXPECT_FALSE(leases_.holds(elsewhere, loop_->clock().monotonic_us()));
}

TEST_F(CoordinatorLeaseHolderTest, EndsWithItsTimeUnlessItIsRenewed) {
  start();
  const uint64_t asked_us = loop_->clock().monotonic_us();
  world_.run_for(SlotPromises::kLeaseUs / 2);
  answer();
  const uint16_t slot = *coordinated().begin();
  EXPECT_TRUE(leases_.holds(slot, asked_us + SlotPromises::kLeaseUs / 2));
  EXPECT_FALSE(leases_.holds(slot, asked_us + SlotPromises::kLeaseUs))
      << "it counts since asked for";
  leases_.end_turn();
  answer();
  EXPECT_TRUE(leases_.holds(slot, asked_us + SlotPromises::kLeaseUs));
}

TEST_F(CoordinatorLeaseHolderTest, NotWhatAllRefuseOrDoNotAnswer) {
  start();
  const uint16_t slot = *coordinated().begin();
  SlotSet refused;
  refused.add(slot);
  answer(refused);
  EXPECT_FALSE(leases_.holds(slot, loop_->clock().monotonic_us()));
  EXPECT_TRUE(holds_any());
  world_.run_for(SlotPromises::kLeaseUs);
  leases_.end_turn();
  answer(std::nullopt);
  EXPECT_FALSE(holds_any());
}

TEST_F(CoordinatorLeaseHolderTest, AnUnsettledSlotEndsAllUntilTheNextRound) {
  start();
  answer();
  const auto before = settled();
  slots_.doubt(id_of(2));
  EXPECT_FALSE(holds_any());
  leases_.end_turn();
  const auto still_settled = settled();
  unsigned released = 0;
  for (const LeaseAsked& asked : lease_questions_) {
    for (const uint16_t slot : before) {
      EXPECT_EQ(asked.question.kept.contains(slot),
                still_settled.contains(slot) && holds(asked.to[0], slot));
      released += asked.question.released.contains(slot) ? 1 : 0;
    }
  }
  EXPECT_GT(released, 0U);
  answer();
  const uint64_t now = loop_->clock().monotonic_us();
  const auto after = settled();
  for (const uint16_t slot : before) EXPECT_EQ(leases_.holds(slot, now), after.contains(slot));
}

TEST_F(CoordinatorLeaseHolderTest, WhoWaitsIsToldWhenItIsHeldOrCannotBe) {
  start();
  const uint16_t slot = *coordinated().begin();
  std::vector<bool> told;
  leases_.when_leased(slot, [&](bool held) { told.push_back(held); });
  leases_.end_turn();
  world_.run_for(1000);
  EXPECT_TRUE(told.empty());
  answer();
  leases_.end_turn();
  world_.run_for(1000);
  EXPECT_EQ(told, std::vector<bool>{true});

  world_.run_for(SlotPromises::kLeaseUs);
  leases_.when_leased(slot, [&](bool held) { told.push_back(held); });
  leases_.end_turn();
  world_.run_for(SlotPromises::kLeaseUs);
  leases_.end_turn();
  world_.run_for(1000);
  EXPECT_EQ(told, (std::vector<bool>{true, false}));
}

TEST_F(CoordinatorLeaseHolderTest, WhoGivesUpReleasesAll) {
  start();
  answer();
  leases_.give_up();
  EXPECT_FALSE(holds_any());
  world_.run_for(SlotPromises::kLeaseUs / 2);
  leases_.end_turn();
  SlotSet released;
  for (const LeaseAsked& asked : lease_questions_) {
    EXPECT_TRUE(asked.question.kept.empty());
    released.add(asked.question.released);
  }
  EXPECT_EQ(released.size(), coordinated().size());
  answer();
  EXPECT_FALSE(holds_any());
}

}  // namespace
}  // namespace quorate::coordinator
