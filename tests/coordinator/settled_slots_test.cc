#include "quorate/coordinator/leadership/settled_slots.h"

#include <gtest/gtest.h>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "quorate/cluster/token_choice.h"

#include "cluster/numbered_nodes.h"
#include "simulator/sim_loop.h"

namespace quorate::coordinator {
namespace {

// The first of four nodes, with three replicas of each slot. Pulls end when a test says so.
class SettledSlotsTest : public testing::Test {
 protected:
  SettledSlotsTest() {
    for (unsigned number = 1; number <= 4; ++number) {
      cluster::Member member;
      member.id = cluster::id_of(number);
      member.status = cluster::MemberStatus::normal;
      member.address = {"10.0.0." + std::to_string(number), 6379, 16379};
      member.epoch = 1;
      member.tokens = cluster::choose_tokens(list_.on_ring(), member.on_ring(), 3);
      list_.merge(member);
    }
  }

  void publish() {
    const auto liveness = [this](const object::NodeId& id) {
      return failed_.contains(id) ? cluster::Liveness::suspected : cluster::Liveness::alive;
    };
    view_ = cluster::ClusterView::make({list_, cluster::id_of(1), liveness}, view_.get());
    slots_.set_view(view_);
    slots_.end_turn();
  }
  void fail(unsigned number) {
    failed_.insert(cluster::id_of(number));
    publish();
  }
  void recover(unsigned number) {
    failed_.erase(cluster::id_of(number));
    publish();
  }
  void finish_pulls(bool succeed = true) {
    slots_.end_turn();
    while (!pulls_.empty()) {
      SettledSlots::Done done = std::move(pulls_.back());
      pulls_.pop_back();
      done(succeed ? runtime::Status{} : runtime::fail("the pull has failed"));
    }
    slots_.end_turn();
  }
  template <class Predicate>
  static std::set<uint16_t> slots_where(Predicate is_wanted) {
    std::set<uint16_t> slots;
    object::SlotSet::all().for_each([&](uint16_t slot) {
      if (is_wanted(slot)) slots.insert(slot);
    });
    return slots;
  }
  std::set<uint16_t> led_slots() const {
    return slots_where([this](uint16_t slot) { return view_->self_leads(slot); });
  }
  std::set<uint16_t> settled() const {
    return slots_where([this](uint16_t slot) { return slots_.settled(slot); });
  }
  bool holds(unsigned number, uint16_t slot) const {
    return view_->holds(slot, view_->find(cluster::id_of(number)));
  }

  sim::SimWorld world_{3};
  std::unique_ptr<sim::SimLoop> loop_ = world_.make_loop(1);
  cluster::MemberList list_;
  std::set<object::NodeId> failed_;
  std::shared_ptr<const cluster::ClusterView> view_;
  std::vector<SettledSlots::Done> pulls_;
  std::set<uint16_t> without_term_;
  SettledSlots slots_{
      {*loop_, [this](uint16_t slot) { return !without_term_.contains(slot); },
       [this](uint16_t, SettledSlots::Done done) { pulls_.push_back(std::move(done)); }},
      0,
      1};
};

TEST_F(SettledSlotsTest, SettlesTheSlotsThatTheNodeLeads) {
  publish();
  EXPECT_TRUE(settled().empty());
  finish_pulls();
  EXPECT_EQ(settled(), led_slots());
  publish();
  slots_.doubt(cluster::id_of(99));
  slots_.end_turn();
  EXPECT_TRUE(pulls_.empty());
  EXPECT_EQ(settled(), led_slots());
}

TEST_F(SettledSlotsTest, AReplicaThatFailsOrRecoversUnsettlesItsSlots) {
  publish();
  finish_pulls();
  for (const bool has_failed : {true, false}) {
    if (has_failed) {
      fail(2);
    } else {
      recover(2);
    }
    EXPECT_FALSE(settled().empty());
    for (const uint16_t slot : settled()) EXPECT_FALSE(holds(2, slot)) << slot;
    finish_pulls();
    EXPECT_EQ(settled(), led_slots());
  }
}

TEST_F(SettledSlotsTest, APullThatBeganBeforeADoubtSettlesNothing) {
  publish();
  auto early = std::exchange(pulls_, {});
  slots_.doubt(cluster::id_of(3));
  for (auto& done : early) done({});
  slots_.end_turn();
  for (const uint16_t slot : settled()) EXPECT_FALSE(holds(3, slot)) << slot;
  finish_pulls();
  EXPECT_EQ(settled(), led_slots());
}

TEST_F(SettledSlotsTest, PullsFromAFailedNodeHoldUpNoSlot) {
  publish();
  auto stuck = std::exchange(pulls_, {});
  EXPECT_LT(stuck.size(), led_slots().size());
  fail(2);
  fail(3);
  finish_pulls();
  EXPECT_EQ(settled(), led_slots());
  for (auto& done : stuck) done(runtime::fail("the node does not respond"));
  finish_pulls();
  EXPECT_EQ(settled(), led_slots());
}

TEST_F(SettledSlotsTest, GivesUpTheSlotsOfAnotherLeader) {
  fail(3);
  auto late = std::exchange(pulls_, {});
  const size_t with_those_of_node_3 = led_slots().size();
  recover(3);
  for (auto& done : late) done({});
  finish_pulls();
  EXPECT_EQ(settled(), led_slots());
  EXPECT_LT(settled().size(), with_those_of_node_3);
}

TEST_F(SettledSlotsTest, RetriesFailedPulls) {
  publish();
  finish_pulls(false);
  EXPECT_TRUE(settled().empty());
  EXPECT_EQ(slots_.statistics().failed, led_slots().size());
  world_.run_for(1'000'000);
  finish_pulls();
  EXPECT_EQ(settled(), led_slots());
}

TEST_F(SettledSlotsTest, SettlesNoSlotBeforeTheNodeMayOrderItsWrites) {
  publish();
  const uint16_t slot = *led_slots().begin();
  without_term_.insert(slot);
  slots_.doubt_all();
  finish_pulls();
  EXPECT_FALSE(slots_.claimed(slot));
  EXPECT_EQ(settled().size() + 1, led_slots().size());
  without_term_.clear();
  world_.run_for(1'000'000);
  finish_pulls();
  EXPECT_EQ(settled(), led_slots());
}

TEST_F(SettledSlotsTest, ACommandWaitsForAClaimForASecond) {
  world_.run_for(1000);
  publish();
  finish_pulls();
  const uint16_t slot = *led_slots().begin();
  unsigned resumed = 0;
  slots_.doubt_all();
  EXPECT_TRUE(slots_.worth_waiting(slot));
  slots_.when_claimed(slot, [&] { ++resumed; });
  slots_.end_turn();
  world_.run_for(1000);
  EXPECT_EQ(resumed, 1U);
  EXPECT_FALSE(slots_.settled(slot));

  without_term_.insert(slot);
  slots_.doubt_all();
  slots_.when_claimed(slot, [&] { ++resumed; });
  finish_pulls();
  world_.run_for(SettledSlots::kWaitUs * 4 / 5);
  EXPECT_EQ(resumed, 1U);
  world_.run_for(SettledSlots::kWaitUs * 2 / 5);
  EXPECT_EQ(resumed, 2U);
  EXPECT_FALSE(slots_.worth_waiting(slot));
}

// Their previous leader may still be at work, however long this node has known the slots.
TEST_F(SettledSlotsTest, SlotsThatComeFromAnotherNodeAreWorthWaitingFor) {
  world_.run_for(10 * SettledSlots::kWaitUs);
  publish();
  finish_pulls();
  const auto before = led_slots();
  without_term_ = slots_where([&](uint16_t slot) { return !before.contains(slot); });
  world_.run_for(2 * SettledSlots::kWaitUs);
  fail(3);
  EXPECT_GT(led_slots().size(), before.size());
  for (const uint16_t slot : led_slots()) {
    ASSERT_EQ(slots_.worth_waiting(slot), !before.contains(slot)) << slot;
  }
}

}  // namespace
}  // namespace quorate::coordinator
