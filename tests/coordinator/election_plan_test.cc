#include "coordinator/election/election_plan.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <optional>
#include <string>
#include <vector>

#include "simulator/mutated_run.h"

namespace quorate::coordinator {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

class ElectionPlanTest : public testing::Test {
 protected:
  // The vote of a replica that has installed the term and has caught up in it.
  Vote vote_of(const object::NodeId& voter, const Ballot& term, const std::string& tail = {}) {
    return {voter, true, {term, term, term, term, false}, !tail.empty(), tail};
  }
  ElectionPlan plan(const std::vector<Vote>& votes) {
    return plan_election(votes, electorate_).value();
  }
  std::string refusal(const std::vector<Vote>& votes) {
    const auto planned = plan_election(votes, electorate_);
    return planned ? "" : planned.error().message;
  }

  // Returns the keys of other voters that the candidate copies.
  static std::string copied_by(const ElectionPlan& plan) {
    std::string keys;
    for (const AdoptedTail& tail : plan.adopted) keys += tail.keys;
    return keys;
  }

  const object::NodeId a_{1}, b_{2}, c_{3};
  Electorate electorate_{2, 3};
  const Ballot first_{1, a_}, second_{2, b_};
};

TEST_F(ElectionPlanTest, NeedsAMajority) {
  EXPECT_THAT(refusal({vote_of(b_, first_)}), HasSubstr("no majority"));
  EXPECT_THAT(plan({vote_of(b_, first_), vote_of(c_, first_)}).sources, ElementsAre(c_));
}

class ElectionPlanAfterPowerLoss : public ElectionPlanTest {
 protected:
  ElectionPlanAfterPowerLoss() { electorate_.may_roll_back = true; }

  Vote recovering(const object::NodeId& voter, uint64_t turn, bool is_whole = true) {
    Vote vote = vote_of(voter, first_);
    vote.memory = storage::Memory::recovering;
    vote.history = {turn, is_whole};
    return vote;
  }
  bool waits(const std::vector<Vote>& votes) {
    const auto planned = plan_election(votes, electorate_);
    return !planned && planned.error().code == runtime::ErrorCode::awaits_absent_voter;
  }
};

TEST_F(ElectionPlanAfterPowerLoss, NeedsTheLastWinnerOrTwoIntactVoters) {
  electorate_.has_waited = true;
  EXPECT_TRUE(waits({vote_of(c_, first_), recovering(b_, 5)}));
  EXPECT_FALSE(plan({vote_of(a_, first_), recovering(b_, 5)}).rolls_back_to);
  EXPECT_FALSE(plan({vote_of(b_, first_), vote_of(c_, first_), recovering(a_, 5)}).rolls_back_to);
}

TEST_F(ElectionPlanAfterPowerLoss, RollsBackToTheLongestWholeState) {
  const ElectionPlan planned =
      plan({recovering(a_, 5), recovering(b_, 7), recovering(c_, 9, false)});
  EXPECT_EQ(planned.rolls_back_to, (storage::Position{first_, 7}));
  EXPECT_THAT(planned.sources, ElementsAre(b_));
}

TEST_F(ElectionPlanAfterPowerLoss, RollsBackWithoutAVoterOnlyAfterWaitingForIt) {
  EXPECT_TRUE(waits({recovering(b_, 5), recovering(c_, 7)}));
  electorate_.has_waited = true;
  EXPECT_EQ(plan({recovering(b_, 5), recovering(c_, 7)}).rolls_back_to,
            (storage::Position{first_, 7}));
  // The absent winner and this voter may both have synced turn 7.
  EXPECT_TRUE(waits({recovering(b_, 5), recovering(c_, 7, false)}));
}

TEST_F(ElectionPlanAfterPowerLoss, DoesNotRollBackForAnUnprovenVoter) {
  electorate_.has_waited = true;
  Vote unproven = recovering(b_, 5);
  unproven.memory = storage::Memory::unproven;
  EXPECT_TRUE(waits({unproven, recovering(c_, 5)}));
  EXPECT_TRUE(waits({unproven, vote_of(c_, first_)}));
}

TEST_F(ElectionPlanAfterPowerLoss, WaitsOnlyForTheVotersThatTheLastWinnerHasListed) {
  Vote winner = recovering(a_, 7), follower = recovering(b_, 6);
  follower.unlisted = {c_};
  EXPECT_TRUE(waits({winner, follower}));
  winner.unlisted = {b_};
  EXPECT_TRUE(waits({winner, follower}));
  winner.unlisted = {b_, c_};
  EXPECT_EQ(plan({winner, follower}).rolls_back_to, (storage::Position{first_, 7}));
}

TEST_F(ElectionPlanAfterPowerLoss, CountsNoDamagedVoter) {
  Vote damaged = vote_of(b_, first_);
  damaged.memory = storage::Memory::damaged;
  EXPECT_TRUE(waits({vote_of(a_, first_), damaged}));
  EXPECT_THAT(plan({vote_of(a_, first_), damaged, vote_of(c_, first_)}).sources, ElementsAre(c_));
}

TEST_F(ElectionPlanTest, AdoptsATailOfTheLatestTermIfItsVoterIsNeeded) {
  const ElectionPlan planned = plan({vote_of(b_, first_), vote_of(a_, first_, "keys")});
  EXPECT_EQ(copied_by(planned), "keys");
}

TEST_F(ElectionPlanTest, ReplacesOldAndTornTailsFromTheLastWinner) {
  Vote copier = vote_of(c_, second_, "half");
  copier.hard_state.torn = true;
  const ElectionPlan planned =
      plan({vote_of(a_, first_, "old"), vote_of(b_, second_, "new"), copier});
  EXPECT_FALSE(planned.is_unverified);
  EXPECT_EQ(copied_by(planned), "new");
  EXPECT_EQ(planned.discards_from, b_);
  EXPECT_FALSE(planned.is_discard_final);
}

TEST_F(ElectionPlanTest, MergesNoOldTailAfterTheOnlyCompleteVoterWasGivenUp) {
  Vote behind = vote_of(c_, second_);
  behind.hard_state.complete = first_;
  const std::vector<Vote> votes{behind, vote_of(a_, first_, "old")};
  EXPECT_EQ(plan_election(votes, electorate_).error().code,
            runtime::ErrorCode::awaits_absent_voter);
  electorate_ = {.majority = 2, .voters = 2, .removed = 1};
  EXPECT_TRUE(plan(votes).is_unverified);
  EXPECT_TRUE(plan(votes).sources.empty());
  EXPECT_THAT(plan(votes).installers, ElementsAre(a_));
}

TEST_F(ElectionPlanTest, ProposesTheTermOnlyToTheVotersThatMakeItsMajority) {
  const Vote own = vote_of(b_, second_), old = vote_of(a_, first_, "old");
  EXPECT_THAT(plan({own, old, vote_of(c_, second_, "new")}).installers, ElementsAre(c_));
  EXPECT_THAT(plan({own, old}).installers, ElementsAre(a_));
}

TEST_F(ElectionPlanTest, TakesTheReceiptsOfTheTurnsThatAreKept) {
  const auto with_turns = [this](Vote vote, uint64_t turns, uint64_t forgotten_until = 0) {
    vote.receipts = ReceiptLog(first_, forgotten_until);
    for (uint64_t turn = 1; turn <= turns; ++turn) vote.receipts.append(turn, turn - 1, {});
    return vote;
  };
  const auto last_turn = [this](const std::vector<Vote>& votes) {
    const std::optional<ReceiptLog> receipts = plan(votes).receipts;
    return receipts ? static_cast<int>(receipts->to()) : -1;
  };
  const Vote deposed = with_turns(vote_of(a_, first_, "keys"), 9);
  const Vote own = with_turns(vote_of(b_, first_), 5);
  EXPECT_EQ(last_turn({own, deposed}), 9);
  EXPECT_EQ(last_turn({own, deposed, with_turns(vote_of(c_, first_), 7)}), 7);
  // A voter that has restarted may have had later turns than those that are known.
  EXPECT_EQ(last_turn({own, with_turns(vote_of(c_, first_), 0, 5)}), 5);
  EXPECT_EQ(last_turn({own, with_turns(vote_of(c_, first_), 0, 6)}), -1);
  const Vote restarted = with_turns(vote_of(a_, first_, "keys"), 0, UINT64_MAX);
  EXPECT_EQ(last_turn({own, restarted}), -1);
  // A leader that has restarted discards its own tail if the others are a majority.
  const std::vector<Vote> all{restarted, own, with_turns(vote_of(c_, first_), 7)};
  EXPECT_EQ(last_turn(all), 7);
  EXPECT_EQ(plan(all).discards_from, b_);
}

TEST_F(ElectionPlanTest, LeavesOutATailIfTheOtherVotersAreAMajority) {
  const ElectionPlan planned =
      plan({vote_of(b_, first_), vote_of(a_, first_, "keys"), vote_of(c_, first_)});
  EXPECT_EQ(copied_by(planned), "");
  EXPECT_THAT(planned.sources, ElementsAre(c_));
}

TEST_F(ElectionPlanTest, DiscardsTheCandidatesTailOfAnEarlierTerm) {
  const ElectionPlan planned = plan({vote_of(a_, first_, "keys"), vote_of(c_, second_)});
  EXPECT_EQ(copied_by(planned), "");
  EXPECT_EQ(planned.discards_from, c_);
  EXPECT_FALSE(planned.is_discard_final);
}

TEST_F(ElectionPlanTest, WaitsIfATailMayHideCommittedChangesThatTheOtherVoterLacks) {
  Vote behind = vote_of(c_, second_);
  behind.hard_state.complete = first_;
  EXPECT_THAT(refusal({vote_of(a_, first_, "keys"), behind}), HasSubstr("last committed changes"));
  EXPECT_EQ(refusal({vote_of(a_, first_, "keys"), behind, vote_of(b_, second_)}), "");
}

TEST_F(ElectionPlanTest, NeverAdoptsATornTail) {
  Vote torn = vote_of(c_, first_, "keys");
  torn.hard_state.torn = true;
  const ElectionPlan planned = plan({vote_of(a_, first_), torn});
  EXPECT_EQ(copied_by(planned), "");
  EXPECT_TRUE(planned.sources.empty());
}

TEST_F(ElectionPlanTest, ReplacesTheTailOfAClosedGroupOnlyFromACompleteVoter) {
  const Vote sleeper{a_, true, {first_, {}, {}, {}, true}, true, "keys"};
  Vote successor = vote_of(c_, second_);
  const ElectionPlan planned = plan({sleeper, successor});
  EXPECT_EQ(copied_by(planned), "");
  EXPECT_EQ(planned.discards_from, c_);
  successor.hard_state.complete = {};
  EXPECT_THAT(refusal({sleeper, successor}), HasSubstr("last committed changes"));
}

// Only the voter with the tail has what the closed groups have committed.
TEST_F(ElectionPlanTest, NeedsAVoterOfAFirstTermThatWasOnlyProposed) {
  const Vote own{b_, true, {}, false, {}}, learner{c_, true, {}, false, {}};
  Vote installer = vote_of(a_, first_, "keys");
  EXPECT_THAT(plan({own, learner, installer}).sources, ElementsAre(a_, c_));
  installer.hard_state.torn = true;
  electorate_ = {.majority = 2, .voters = 4};
  EXPECT_THAT(refusal({own, learner, installer}), HasSubstr("has all keys"));
}

TEST_F(ElectionPlanTest, KeepsAnOutcomeOnlyWithItsTail) {
  Vote deposed = vote_of(a_, first_, "keys");
  deposed.records = "intent;";
  deposed.tail_records = "outcome;";
  EXPECT_EQ(plan({vote_of(b_, first_), deposed}).records, "intent;outcome;");
  EXPECT_EQ(plan({vote_of(b_, first_), deposed, vote_of(c_, first_)}).records, "intent;");
}

TEST_F(ElectionPlanTest, NeedsNoCatchUpIfTheLastLeaderWinsAgain) {
  EXPECT_FALSE(plan({vote_of(a_, first_, "keys"), vote_of(b_, first_)}).fetches_all);
  EXPECT_TRUE(plan({vote_of(b_, first_), vote_of(a_, first_)}).fetches_all);
}

#ifdef QUORATE_MUTANTS
TEST(RollbackMutants, ACountedUnprovenVoterIsCaught) {
  sim::expect_failure_with(runtime::Mutant::unproven_voter_counted, "ElectionPlanAfterPowerLoss.*");
}
TEST(RollbackMutants, AnIgnoredListedVoterIsCaught) {
  sim::expect_failure_with(runtime::Mutant::listed_voter_ignored, "ElectionPlanAfterPowerLoss.*");
}
#endif

}  // namespace
}  // namespace quorate::coordinator
