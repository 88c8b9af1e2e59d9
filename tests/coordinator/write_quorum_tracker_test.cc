#include "quorate/coordinator/replication/write_quorum_tracker.h"

#include <algorithm>
#include <gtest/gtest.h>
#include <memory>
#include <set>

#include "quorate/runtime/random.h"

namespace quorate::coordinator {
namespace {

using Group = WriteQuorumTracker::Requirement;
using Peer = WriteQuorumTracker::Peer;

constexpr uint64_t kNever = UINT64_MAX;

TEST(WriteQuorumTracker, CommitsATurnOnceEnoughOfEachGroupHaveIt) {
  WriteQuorumTracker tracker;
  EXPECT_EQ(tracker.pending_from(), WriteQuorumTracker::kNothingPending);
  const std::vector<Group> groups = {{{0, 1}, 1}, {{1, 2, 3}, 2}};
  EXPECT_EQ(tracker.open(10, groups, kNever), 1);
  EXPECT_EQ(tracker.pending_from(), 0);
  tracker.acknowledged(0, 1);
  tracker.acknowledged(3, 1);
  tracker.acknowledged(3, 1);  // again: it counts once
  EXPECT_EQ(tracker.pending_from(), 0);
  tracker.acknowledged(2, 1);
  EXPECT_EQ(tracker.pending_from(), WriteQuorumTracker::kNothingPending);
}

TEST(WriteQuorumTracker, HoldsBackWhatCameAfterAPendingTurn) {
  WriteQuorumTracker tracker;
  const std::vector<Group> first = {{{0}, 1}}, second = {{{1}, 1}};
  tracker.open(10, first, kNever);
  tracker.open(25, second, kNever);
  tracker.acknowledged(1, 2);
  EXPECT_EQ(tracker.pending_from(), 0);
  tracker.acknowledged(0, 1);
  EXPECT_EQ(tracker.pending_from(), WriteQuorumTracker::kNothingPending);
  tracker.open(30, first, kNever);
  EXPECT_EQ(tracker.pending_from(), 25);
}

TEST(WriteQuorumTracker, WhoMissedATurnDoesNotAcknowledgeItByALaterOne) {
  WriteQuorumTracker tracker;
  const std::vector<Group> groups = {{{0, 1}, 1}};
  tracker.open(10, groups, 100);
  tracker.missed(0);
  tracker.open(20, groups, 200);
  tracker.acknowledged(0, 2);
  EXPECT_EQ(tracker.pending_from(), 0);
  tracker.acknowledged(1, 1);
  EXPECT_EQ(tracker.pending_from(), WriteQuorumTracker::kNothingPending);
  EXPECT_EQ(tracker.turns_timed_out(), 0U);
}

TEST(WriteQuorumTracker, NeedsNobodyWhereOneCopyIsEnough) {
  WriteQuorumTracker tracker;
  const std::vector<Group> alone = {{{0, 1}, 0}};
  EXPECT_EQ(tracker.open(10, alone, kNever), 1);
  EXPECT_EQ(tracker.pending_from(), WriteQuorumTracker::kNothingPending);
}

TEST(WriteQuorumTracker, GivesUpATurnAtItsDeadlineAndRemembersIt) {
  WriteQuorumTracker tracker;
  const std::vector<Group> groups = {{{0, 1}, 1}};
  tracker.open(10, groups, 100);
  tracker.open(20, groups, 200);
  EXPECT_EQ(tracker.next_deadline_us(), 100);
  tracker.acknowledged(0, 1);
  tracker.expire(150);
  EXPECT_FALSE(tracker.timed_out(0, 10));
  EXPECT_EQ(tracker.pending_from(), 10);
  tracker.expire(200);
  EXPECT_EQ(tracker.pending_from(), WriteQuorumTracker::kNothingPending);
  EXPECT_TRUE(tracker.timed_out(10, 20));
  EXPECT_TRUE(tracker.timed_out(19, 40));
  EXPECT_FALSE(tracker.timed_out(0, 10));
  EXPECT_FALSE(tracker.timed_out(20, 40));
  EXPECT_EQ(tracker.turns_timed_out(), 1);
  tracker.acknowledged(1, 2);  // late: nobody can take it back
  EXPECT_TRUE(tracker.timed_out(10, 20));
}

TEST(WriteQuorumTracker, RemembersHoweverManyItGivesUpAtOnce) {
  constexpr uint64_t kTurns = 5'000;
  WriteQuorumTracker tracker;
  const std::vector<Group> groups = {{{0}, 1}};
  for (uint64_t i = 0; i < kTurns; ++i) tracker.open(10 * (i + 1), groups, 100);
  tracker.expire(100);
  EXPECT_EQ(tracker.turns_timed_out(), kTurns);
  for (uint64_t i = 0; i < kTurns; ++i) {
    ASSERT_TRUE(tracker.timed_out(10 * i, 10 * (i + 1))) << i;
  }
}

TEST(WriteQuorumTracker, DoesNotCountWhoIsRefused) {
  WriteQuorumTracker tracker;
  const std::vector<Group> groups = {{{0, 1}, 1}};
  tracker.open(10, groups, kNever);
  tracker.open(20, groups, kNever);
  tracker.rejected(0, 1);
  tracker.acknowledged(0, 2);
  EXPECT_EQ(tracker.pending_from(), 0);
  tracker.acknowledged(1, 1);
  EXPECT_EQ(tracker.pending_from(), WriteQuorumTracker::kNothingPending);
  EXPECT_FALSE(tracker.timed_out(0, 20));
}

TEST(WriteQuorumTracker, GivesUpATurnForWhichTooFewCanCount) {
  WriteQuorumTracker tracker;
  const std::vector<Group> one = {{{0, 1}, 1}}, two = {{{0, 1, 2}, 2}, {{3}, 1}};
  tracker.open(10, one, kNever);
  tracker.open(20, two, kNever);
  tracker.rejected(0, 2);
  tracker.rejected(0, 2);
  tracker.rejected(0, 1);
  tracker.rejected(4, 1);  // of no group
  tracker.rejected(0, 9);  // never was
  EXPECT_FALSE(tracker.timed_out(0, 20));
  tracker.rejected(1, 1);
  EXPECT_TRUE(tracker.timed_out(0, 10));
  EXPECT_EQ(tracker.pending_from(), 10);
  tracker.rejected(1, 1);  // is past
  tracker.rejected(2, 2);
  EXPECT_TRUE(tracker.timed_out(10, 20));
  EXPECT_EQ(tracker.pending_from(), WriteQuorumTracker::kNothingPending);
  EXPECT_EQ(tracker.turns_timed_out(), 2U);
}

TEST(WriteQuorumTracker, WaitsForNobodyWhoIsDownOnceAnotherRefused) {
  WriteQuorumTracker tracker;
  const std::vector<Group> groups = {{{0, 1}, 1}};
  for (const uint64_t end : {10, 20, 30}) tracker.open(end, groups, kNever);
  tracker.rejected(0, 1);
  EXPECT_EQ(tracker.pending_from(), 0) << "the other one may have it yet";
  tracker.set_down(1, true);
  EXPECT_TRUE(tracker.timed_out(0, 10));
  EXPECT_EQ(tracker.pending_from(), 10) << "nobody refused the second: its deadline ends it";
  tracker.rejected(0, 2);
  EXPECT_TRUE(tracker.timed_out(10, 20));
  tracker.set_down(1, false);
  tracker.rejected(0, 3);
  EXPECT_FALSE(tracker.timed_out(20, 30));
  tracker.acknowledged(1, 3);
  EXPECT_EQ(tracker.pending_from(), WriteQuorumTracker::kNothingPending);
  EXPECT_EQ(tracker.turns_timed_out(), 2U);
}

TEST(WriteQuorumTracker, IgnoresWordOfTurnsThatNeverWere) {
  WriteQuorumTracker tracker;
  const std::vector<Group> groups = {{{0}, 1}};
  tracker.open(10, groups, kNever);
  tracker.acknowledged(0, 7);
  EXPECT_EQ(tracker.pending_from(), 0);
  tracker.acknowledged(9, 1);  // of no group
  EXPECT_EQ(tracker.pending_from(), 0);
}

// The same, written so that it cannot be wrong.
struct Model {
  struct Turn {
    uint64_t end, deadline_us;
    std::vector<Group> groups;
    bool timed_out = false;
  };
  std::vector<Turn> turns;
  std::vector<uint64_t> heard = std::vector<uint64_t>(6);

  bool has_outcome(size_t i) const {
    const Turn& turn = turns[i];
    return turn.timed_out || std::ranges::all_of(turn.groups, [&](const Group& group) {
             return std::ranges::count_if(group.peers, [&](Peer peer) {
                      return heard[peer] >= i + 1;
                    }) >= group.needed;
           });
  }
  uint64_t position() const {
    for (size_t i = 0; i < turns.size(); ++i) {
      if (!has_outcome(i)) return i == 0 ? 0 : turns[i - 1].end;
    }
    return WriteQuorumTracker::kNothingPending;
  }
};

TEST(WriteQuorumTracker, AgreesWithItsModel) {
  for (uint64_t seed = 1; seed <= 200; ++seed) {
    const auto random = runtime::make_seeded_random(seed);
    WriteQuorumTracker tracker;
    Model model;
    uint64_t end = 0, now = 0;
    for (int step = 0; step < 300; ++step) {
      switch (random->below(4)) {
        case 0: {
          std::vector<Group> groups(1 + random->below(3));
          for (Group& group : groups) {
            std::set<Peer> peers;
            for (int i = 0; i < 3; ++i) peers.insert(static_cast<Peer>(random->below(6)));
            group.peers.assign(peers.begin(), peers.end());
            group.needed = static_cast<unsigned>(random->below(peers.size() + 1));
          }
          end += 1 + random->below(100);
          const uint64_t deadline = now + 1 + random->below(50);
          model.turns.push_back({end, deadline, groups});
          ASSERT_EQ(tracker.open(end, groups, deadline), model.turns.size());
          break;
        }
        case 1:
          now += random->below(10);
          tracker.expire(now);
          for (size_t i = 0; i < model.turns.size(); ++i) {
            if (!model.has_outcome(i) && model.turns[i].deadline_us <= now) {
              model.turns[i].timed_out = true;
            }
          }
          break;
        default: {
          const auto peer = static_cast<Peer>(random->below(6));
          const uint64_t turn = random->below(model.turns.size() + 3);
          tracker.acknowledged(peer, turn);
          if (turn <= model.turns.size()) {
            model.heard[peer] = std::max(model.heard[peer], turn);
          }
        }
      }
      ASSERT_EQ(tracker.pending_from(), model.position()) << "seed " << seed << " step " << step;
      for (size_t i = 0; i < model.turns.size(); ++i) {
        const uint64_t begin = i == 0 ? 0 : model.turns[i - 1].end;
        ASSERT_EQ(tracker.timed_out(begin, model.turns[i].end), model.turns[i].timed_out);
      }
    }
  }
}

}  // namespace
}  // namespace quorate::coordinator
