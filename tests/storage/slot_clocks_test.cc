#include "quorate/storage/store/slot_clocks.h"

#include <gtest/gtest.h>

namespace quorate::storage {
namespace {

constexpr object::ActorId kSelf{3};
constexpr object::ActorId kEarlier{1};

TEST(SlotClocks, IssuesEachDotOnceAndCoversIt) {
  SlotClocks clocks(1, 2, kSelf);
  EXPECT_EQ(clocks.issue(5), (object::Dot{kSelf, 1}));
  EXPECT_EQ(clocks.issue(5), (object::Dot{kSelf, 2}));
  EXPECT_EQ(clocks.issue(7), (object::Dot{kSelf, 1})) << "counted per slot";
  EXPECT_TRUE(clocks.covers(5, {kSelf, 2}));
  EXPECT_FALSE(clocks.covers(5, {kSelf, 3}));
  EXPECT_FALSE(clocks.covers(5, {kEarlier, 1}));
}

TEST(SlotClocks, ReplayedDotsOfAnEarlierLifeCountAsChange) {
  SlotClocks clocks(0, 1, kSelf);
  EXPECT_FALSE(clocks.changed(9));
  clocks.add(9, {kEarlier, 4});
  EXPECT_TRUE(clocks.changed(9));
  EXPECT_TRUE(clocks.covers(9, {kEarlier, 4}));
  EXPECT_FALSE(clocks.covers(9, {kEarlier, 3})) << "a gap is a gap";
  clocks.mark_saved(9);
  EXPECT_FALSE(clocks.changed(9));
  clocks.issue(9);
  EXPECT_TRUE(clocks.changed(9));
}

TEST(SlotClocks, ContinuesWhereASavedClockEnds) {
  SlotClocks before(0, 1, kSelf);
  before.add(100, {kEarlier, 1});
  before.add(100, {kEarlier, 3});
  for (int i = 0; i < 5; ++i) before.issue(100);
  const object::CausalContext saved = before.clock(100);
  SlotClocks after(0, 1, kSelf);
  after.restore(100, saved);
  EXPECT_FALSE(after.changed(100));
  EXPECT_EQ(after.clock(100), saved);
  EXPECT_EQ(after.issue(100), (object::Dot{kSelf, 6}));
  SlotClocks new_epoch(0, 1, object::ActorId{8});
  new_epoch.restore(100, saved);
  EXPECT_TRUE(new_epoch.covers(100, {kSelf, 5}));
  EXPECT_EQ(new_epoch.issue(100), (object::Dot{object::ActorId{8}, 1}));
}

TEST(SlotClocks, GoesBackToAMarkButIssuesNoDotTwice) {
  SlotClocks clocks(0, 1, kSelf);
  for (int i = 0; i < 4; ++i) clocks.issue(7);
  for (int round = 0; round < 2; ++round) {  // the second time the dot comes back in between
    const SlotClocks::Mark mark = clocks.mark(7);
    const object::Dot tried = round == 0 ? clocks.issue(7) : object::Dot{kSelf, 5};
    object::CausalContext one;
    one.add(tried);
    clocks.join(7, one);
    EXPECT_TRUE(clocks.covers(7, tried));
    clocks.roll_back(7, mark);
    EXPECT_FALSE(clocks.covers(7, tried));
    EXPECT_TRUE(clocks.covers(7, {kSelf, 4}));
  }
  EXPECT_EQ(clocks.issue(7), (object::Dot{kSelf, 6}));
  clocks.add(7, {kSelf, 5});
  clocks.close_gap(7);
  EXPECT_EQ(clocks.forgotten(7), 0U);
  EXPECT_TRUE(clocks.covers(7, {kSelf, 6}));
  EXPECT_FALSE(clocks.covers(7, {kSelf, 7}));
}

TEST(SlotClocks, CoversForgottenDotsOnceTheyComeBack) {
  SlotClocks clocks(0, 1, kSelf);
  for (int i = 0; i < 8; ++i) clocks.issue(7);
  clocks.forget(7, 8);
  EXPECT_TRUE(clocks.clock(7).empty());
  clocks.add(7, {kSelf, 5});
  EXPECT_TRUE(clocks.covers(7, {kSelf, 5}));
  EXPECT_FALSE(clocks.covers(7, {kSelf, 4}) || clocks.covers(7, {kSelf, 8}));
  object::CausalContext two;
  two.add_run({kSelf, 2, 3});
  clocks.join(7, two);
  EXPECT_EQ(clocks.issue(7), (object::Dot{kSelf, 9}));
  const object::CausalContext expected{{kSelf, 2}, {kSelf, 3}, {kSelf, 5}, {kSelf, 9}};
  EXPECT_EQ(clocks.clock(7), expected);
  SlotClocks after(0, 1, kSelf);
  after.restore(7, clocks.clock(7), clocks.forgotten(7));
  EXPECT_EQ(after.clock(7), expected);
  EXPECT_EQ(after.issue(7), (object::Dot{kSelf, 10}));
}

// As when a slot with many keys is fetched.
TEST(SlotClocks, TakesDotsInAnyOrder) {
  constexpr uint64_t kDots = 3000;
  constexpr uint64_t kStep = 1201;  // shares no factor with kDots
  SlotClocks clocks(0, 1, kSelf);
  clocks.issue(7);
  object::CausalContext expected{{kSelf, 1}};
  bool scattered = false;
  for (uint64_t i = 0; i < kDots; ++i) {
    const uint64_t n = 1 + i * kStep % kDots;
    const object::ActorId actor{static_cast<uint32_t>(n % 2 == 0 ? 1 : 5)};
    ASSERT_FALSE(clocks.covers(7, object::Dot{actor, n / 2 + 1}));
    object::CausalContext dots;
    dots.add_run({actor, n / 2 + 1, n / 2 + 1});
    i % 3 == 0 ? clocks.join(7, dots) : clocks.add(7, {actor, n / 2 + 1});
    expected.join(dots);
    ASSERT_TRUE(clocks.covers(7, dots));
    ASSERT_EQ(clocks.clock(7), expected) << "after " << i;
    scattered = scattered || clocks.is_scattered(7);
  }
  EXPECT_TRUE(scattered && !clocks.is_scattered(7));
  EXPECT_EQ(clocks.clock(7), expected);
  EXPECT_EQ(expected.runs().size(), 3) << "no dot is missing";
}

TEST(SlotClocks, HasEverySlotOfUnevenShards) {
  SlotClocks clocks(2, 3, kSelf);
  EXPECT_EQ(clocks.issue(2), (object::Dot{kSelf, 1}));
  EXPECT_EQ(clocks.issue(16382), (object::Dot{kSelf, 1}));
}

}  // namespace
}  // namespace quorate::storage
