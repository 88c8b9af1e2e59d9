// The rules by which a new leader adopts or discards each voter's *tail*, its keys with uncommitted
// changes (tail.h). A replica discards a tail by overwriting those keys with another replica's. An
// *intact* voter has lost no data to a power cut or to damage (storage::Memory).
#include "coordinator/election/election_plan.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "quorate/runtime/assert.h"
#include "quorate/runtime/mutants.h"

namespace quorate::coordinator {
namespace {

using runtime::Mutant;
using Votes = std::vector<const Vote*>;
using storage::Memory;

size_t count_with(const Votes& votes, Memory memory) {
  return static_cast<size_t>(std::ranges::count(votes, memory, &Vote::memory));
}

std::unexpected<runtime::Error> await_absent_voter(const char* reason) {
  return runtime::fail(runtime::ErrorCode::awaits_absent_voter, reason);
}

class Planner {
 public:
  Planner(std::span<const Vote> votes, const Electorate& electorate, bool is_unverified = false)
      : own_(votes.front()), electorate_(electorate), is_unverified_(is_unverified) {
    for (const Vote& vote : votes) {
      all_.push_back(&vote);
      const storage::HardState& of = vote.hard_state;
      last_ = std::max(last_, of.installed);
      if (vote.has_tail && !of.torn) latest_ = std::max(latest_, of.tail_term);
    }
    for (const Vote& vote : votes) {
      if (is_first() || is_of_last_term(vote)) rollback_.add(vote.history.rollback);
    }
    for (const Vote& vote : votes) {
      if (vote.history.rollback.ballot == rollback_.ballot)
        std::erase(rollback_.quarantined, vote.voter);
    }
    latest_ = std::max(latest_, last_);
    Votes others = usable_among(all_);
    std::erase_if(others, [this](const Vote* vote) { return has_forgotten_tail(*vote); });
    // A restarted voter has lost the recorded replies (receipts.h) of its uncommitted writes, so
    // their retries could not be deduplicated. Discard those writes if the other voters suffice for
    // a plan. If the candidate is such a voter, do so only if all have voted and nobody else has
    // uncommitted writes, because the candidate may be the only source for overwriting them.
    const bool has_source = !has_forgotten_tail(own_) || has_only_tail();
    discards_forgotten_tails_ =
        has_source && others.size() >= majority() && check(others).has_value();
  }

  runtime::Result<ElectionPlan> plan() {
    // First try a plan with only the candidate and the voters without uncommitted changes (a tail).
    // If those suffice, they have every committed change, so the other tails can be discarded.
    Votes without_tails{&own_};
    std::ranges::copy_if(all_, std::back_inserter(without_tails),
                         [this](const Vote* vote) { return vote != &own_ && !vote->has_tail; });
    if (check(without_tails)) return plan_with(without_tails);
    const runtime::Status enough = check(all_);
    if (enough) return plan_with(all_);
    if (all_.size() < electorate_.voters) return std::unexpected(enough.error());
    // All voters have responded, so go on even though committed changes may be missing. If all have
    // changes to discard, none could be a source, so keep those of the voter with the latest
    // tail_term, preferring voters without may_have_diverged().
    is_unverified_ = true;
    if (usable_among(all_).empty()) {
      trusted_ = std::ranges::max(all_, {}, [this](const Vote* vote) {
        return std::pair(!may_have_diverged(*vote), vote->hard_state.tail_term);
      });
    }
    return plan_with(all_);
  }

  bool has_witness() const { return has_witness(all_); }

  // Whether the previous leader has voted, and so has every voter on its InSyncList.
  bool has_all_in_sync() const {
    const auto leader = std::ranges::find(all_, last_.node, &Vote::voter);
    if (is_first() || leader == all_.end() || !is_of_last_term(**leader)) return false;
    const auto is_absent = [this](const object::NodeId& node) {
      return !std::ranges::contains(all_, node, &Vote::voter);
    };
    const auto absent = std::ranges::count_if((*leader)->unlisted, is_absent);
    return all_.size() + static_cast<size_t>(absent) == electorate_.voters + electorate_.removed ||
           runtime::mutant(Mutant::listed_voter_ignored);
  }

  // Plans a rollback after a majority has lost power: the group returns to the longest gapless
  // prefix of the last term's log that a voter has. Returns nothing unless that prefix surely has
  // every synced commit, which requires that the previous leader has a gapless prefix too, or that
  // a majority is undamaged and has no later entry.
  std::optional<ElectionPlan> roll_back() const {
    const Vote* best = nullptr;
    bool has_leader = false;
    for (const Vote* const vote : all_) {
      if (is_first() || !is_of_last_term(*vote) || !vote->history.is_whole) continue;
      if (vote->has_tail && vote->hard_state.torn) continue;
      has_leader = has_leader || vote->voter == last_.node;
      if (best == nullptr || vote->history.turn > best->history.turn) best = vote;
    }
    const auto is_not_beyond = [&](const Vote* vote) {
      return vote->memory != Memory::damaged && vote->position() <= best->position();
    };
    if (best == nullptr ||
        (!has_leader && std::cmp_less(std::ranges::count_if(all_, is_not_beyond), majority()))) {
      return std::nullopt;
    }
    ElectionPlan plan;
    plan.previous_leader = last_.node;
    plan.rollback = rollback_;
    plan.rolls_back_to = best->position();
    plan.records = best->records + best->tail_records;
    for (const Vote* const vote : all_) {
      if (vote != &own_) plan.installers.push_back(vote->voter);
    }
    if (best == &own_) return plan;
    plan.sources = {best->voter};
    plan.compares_with = best->voter;
    if (best->has_tail) plan.adopted = {{best->voter, best->tail, best->tail_records}};
    if (own_.has_tail) plan.discards_from = best->voter;
    return plan;
  }

 private:
  size_t majority() const {
    return runtime::mutant(Mutant::no_majority) ? 1 : electorate_.majority;
  }

  bool is_first() const { return last_ == Ballot(); }

  // The smallest number of voters that overlaps with every majority.
  size_t half() const {
    return std::min((electorate_.voters + electorate_.removed + 1) / 2, majority());
  }

  bool is_of_last_term(const Vote& vote) const { return vote.hard_state.installed == last_; }

  // Whether some of these voters is sure to remember each committed change despite power losses. A
  // majority must be undamaged. In addition, the previous leader must be among them and intact, or
  // so many must be intact that they overlap with every majority.
  bool has_witness(const Votes& votes) const {
    const auto is_intact_leader = [this](const Vote* vote) {
      return vote->memory == Memory::intact && vote->voter == last_.node &&
             vote->hard_state.complete == last_;
    };
    return votes.size() - count_with(votes, Memory::damaged) >= majority() &&
           (count_with(votes, Memory::intact) >= half() ||
            std::ranges::any_of(votes, is_intact_leader));
  }

  // Whether the voter may have invalid changes even in keys that it does not list as uncommitted:
  // it is damaged, or may still have log entries that a rollback has undone.
  bool may_have_diverged(const Vote& vote) const {
    return vote.memory == Memory::damaged || rollback_.quarantines(vote.voter);
  }

  // Whether the voter has uncommitted changes, but has lost the recorded replies (receipts.h) of
  // the latest term, as after a restart.
  bool has_forgotten_tail(const Vote& vote) const {
    return vote.has_tail && vote.receipts.term() >= latest_ &&
           vote.receipts.forgotten_until() == UINT64_MAX;
  }

  bool must_discard(const Vote& vote) const {
    if (&vote == trusted_) return false;
    if (may_have_diverged(vote)) return true;
    if (!vote.has_tail || runtime::mutant(Mutant::old_tail_adopted)) return false;
    const Ballot& term = vote.hard_state.tail_term;
    // In a group's first election, uncommitted keys come from an older group (inheritance.h). Keep
    // them if committed changes may be missing, because nothing could replace them.
    if (is_unverified_ && is_first()) return false;
    const bool is_needless = discards_forgotten_tails_ || (&vote != &own_ && has_everything());
    return vote.hard_state.torn || term < latest_ || (is_needless && has_forgotten_tail(vote)) ||
           runtime::mutant(Mutant::tail_never_adopted);
  }

  bool has_only_tail() const {
    return all_.size() >= electorate_.voters && std::ranges::count_if(all_, &Vote::has_tail) == 1;
  }

  // Whether the candidate is the intact previous leader, which has every change already.
  bool has_everything() const {
    return latest_.node == own_.voter && own_.hard_state.complete == latest_ &&
           !must_discard(own_) && own_.memory == Memory::intact && !is_unverified_;
  }

  Votes usable_among(const Votes& votes) const {
    Votes usable = votes;
    std::erase_if(usable, [this](const Vote* vote) { return must_discard(*vote); });
    return usable;
  }

  static const Vote* most_complete(const Votes& votes) {
    return *std::ranges::max_element(votes, {}, [](const Vote* vote) {
      return std::pair(vote->hard_state.complete, vote->hard_state.complete.node == vote->voter);
    });
  }

  // Whether it is safe to overwrite the uncommitted keys of `discarding` with the copies of
  // `complete`, which must then have all committed changes of those keys. It does if it has caught
  // up in a later term than `tail_term`, or if it led that term and has lost no data.
  bool can_replace(const Vote& complete, const Vote& discarding) const {
    const Ballot& term = discarding.hard_state.tail_term;
    return complete.hard_state.complete > term ||
           (complete.hard_state.complete == term && term.node == complete.voter &&
            complete.memory == Memory::intact);
  }

  // Whether the voter has no uncommitted keys to discard, or one of `votes` has copies that can
  // safely overwrite them (can_replace()).
  bool is_covered(const Vote& vote, const Votes& votes) const {
    if (!vote.has_tail || !must_discard(vote)) return true;
    if (runtime::mutant(Mutant::tail_never_adopted)) return true;
    const Votes usable = usable_among(votes);
    return !usable.empty() && can_replace(*most_complete(usable), vote);
  }

  runtime::Status check(const Votes& votes) const {
    if (votes.size() < majority()) {
      return runtime::fail("no majority of the replicas votes for this node");
    }
    if (!has_witness(votes)) return runtime::fail("too many voters may have forgotten changes");
    const Votes usable = usable_among(votes);
    // Except in the group's first election, some voter whose changes are kept must have installed a
    // term. Only such a voter has the data inherited from older groups (inheritance.h).
    const auto has_term = [](const Vote* vote) { return vote->hard_state.installed != Ballot(); };
    if (usable.empty() || (!is_first() && std::ranges::none_of(usable, has_term))) {
      return await_absent_voter("no replica that has all keys can be reached");
    }
    const auto covered = [&](const Vote* vote) { return is_covered(*vote, votes); };
    const bool are_all_intact = count_with(votes, Memory::intact) == votes.size();
    const bool has_majority =
        count_with(usable, Memory::intact) >= (are_all_intact ? majority() : half());
    if (has_majority || std::ranges::all_of(votes, covered)) return {};
    return await_absent_voter("an absent replica may have the last committed changes");
  }

  // Returns the recorded replies (receipts.h) of the previous term's writes that this election
  // keeps, or nothing if some may be lost. It takes the ReceiptLog that reaches furthest, and
  // prepends earlier entries from the other voters' logs.
  std::optional<ReceiptLog> receipts_among(Votes votes) const {
    std::erase_if(votes, [this](const Vote* vote) {
      return must_discard(*vote) && (vote->hard_state.torn || vote->receipts.term() >= latest_);
    });
    const ReceiptLog none(latest_);
    const ReceiptLog* best = &none;
    for (const Vote* const vote : votes) {
      const ReceiptLog& log = vote->receipts;
      if (log.term() == latest_ && log.to() > best->to()) best = &log;
    }
    const auto knows_its_turns = [&](const Vote* vote) {
      const ReceiptLog& log = vote->receipts;
      return log.term() < latest_ || (log.term() == latest_ && log.forgotten_until() <= best->to());
    };
    const auto has_unknown_tail = [&](const Vote* vote) {
      return vote->has_tail && !knows_its_turns(vote);
    };
    if (is_unverified_ || is_first() ||
        std::cmp_less(std::ranges::count_if(votes, knows_its_turns), majority()) ||
        std::ranges::any_of(votes, has_unknown_tail)) {
      return std::nullopt;
    }
    ReceiptLog joined = *best;
    for (const Vote* const vote : votes) joined.prepend(vote->receipts);
    return joined;
  }

  ElectionPlan plan_with(const Votes& votes) const {
    ElectionPlan plan;
    plan.previous_leader = last_.node;
    plan.receipts = receipts_among(votes);
    plan.is_unverified = is_unverified_;
    const Votes usable = usable_among(votes);
    for (const Vote* const vote : votes) {
      const bool is_needed = !must_discard(*vote) || usable.size() < majority();
      if (vote != &own_ && is_needed) plan.installers.push_back(vote->voter);
    }
    for (const Vote* const vote : all_) {
      if (!may_have_diverged(*vote)) plan.records += vote->records;
      const ReceiptLog& log = vote->receipts;
      if (vote->voter == latest_.node && vote->hard_state.installed == latest_ &&
          log.term() < latest_ && log.forgotten_until() <= log.to() && plan.receipts) {
        plan.inherited_receipts = log;
      }
    }
    for (const Vote* const vote : usable) {
      plan.records += vote->tail_records;
      if (vote == &own_) continue;
      plan.sources.push_back(vote->voter);
      if (!vote->has_tail) continue;
      plan.adopted.push_back({vote->voter, has_everything() ? "" : vote->tail, vote->tail_records});
    }
    std::ranges::sort(plan.sources);
    const Vote& best = *most_complete(usable);
    plan.rollback = rollback_;
    if (may_have_diverged(own_) && &best != &own_) plan.compares_with = best.voter;
    if (own_.has_tail && must_discard(own_)) {
      plan.discards_from = best.voter;
      plan.is_discard_final = has_only_tail();
    }
    plan.fetches_all = !has_everything();
    return plan;
  }

  const Vote& own_;
  const Electorate electorate_;
  Votes all_;
  Ballot last_;    // the latest term that a voter has installed
  Ballot latest_;  // the latest term that a voter has installed or has a tail of
  storage::Rollback rollback_;
  bool is_unverified_;
  const Vote* trusted_ = nullptr;
  bool discards_forgotten_tails_ = false;  // See the constructor.
};

// Returns the votes without the damaged ones. A damaged candidate stays first, with an empty vote.
std::vector<Vote> without_damaged(std::span<const Vote> votes) {
  std::vector<Vote> others;
  if (votes.front().memory == Memory::damaged) {
    others.push_back(
        {.voter = votes.front().voter, .is_granted = true, .hard_state = {}, .tail = {}});
    others.back().memory = Memory::damaged;
  }
  std::ranges::copy_if(votes, std::back_inserter(others),
                       [](const Vote& vote) { return vote.memory != Memory::damaged; });
  return others;
}

}  // namespace

runtime::Result<ElectionPlan> plan_election(std::span<const Vote> votes,
                                            const Electorate& electorate) {
  QUORATE_ASSERT(!votes.empty());
  const auto count = [&](Memory memory) {
    return static_cast<size_t>(std::ranges::count(votes, memory, &Vote::memory));
  };
  if (count(Memory::intact) == votes.size() || votes.size() < electorate.majority) {
    return Planner(votes, electorate).plan();
  }
  const bool is_everyone = votes.size() >= electorate.voters;
  const bool has_majority = votes.size() - count(Memory::damaged) >= electorate.majority;
  std::vector<Vote> counted = without_damaged(votes);
  Electorate remaining = electorate;
  if (is_everyone) {
    remaining.voters = counted.size();
    remaining.removed += votes.size() - counted.size();
  }
  Planner planner(counted, remaining);
  if (planner.has_witness()) return planner.plan();
  size_t without_power = count(Memory::recovering);
  if (runtime::mutant(Mutant::unproven_voter_counted)) without_power += count(Memory::unproven);
  const bool has_waited = electorate.has_waited && without_power >= electorate.majority;
  const bool awaits_nobody = is_everyone || has_waited || planner.has_all_in_sync();
  if (electorate.may_roll_back && has_majority && awaits_nobody) {
    if (auto plan = planner.roll_back()) return *std::move(plan);
  }
  if (!is_everyone) {
    return await_absent_voter("an absent replica may have the only copy of an acknowledged write");
  }
  // Nobody is left to wait for, so go on with what the voters have, although writes may be lost.
  if (!has_majority) counted.assign(votes.begin(), votes.end());
  for (Vote& vote : counted) {
    if (!has_majority || vote.memory != Memory::damaged) vote.memory = Memory::intact;
  }
  return Planner(counted, has_majority ? remaining : electorate, true).plan();
}

}  // namespace quorate::coordinator
