// Runs plan_election() in a model of one group, in which every election and installation may be
// interrupted after any step. The simulator needs seconds for a history with a few elections, and
// this model runs thousands of them in that time.
//
// A key is the set of the turns that have changed it. The steps follow Candidate, TailRepair and
// Voter, with one slot for each key.
#include <algorithm>
#include <array>
#include <bitset>
#include <cstdint>
#include <fmt/format.h>
#include <functional>
#include <gtest/gtest.h>
#include <memory>
#include <numeric>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/runtime/random.h"

#include "coordinator/election/election_plan.h"
#include "sim/seeds.h"

namespace quorate::coordinator {
namespace {

class ElectionModel {
 public:
  ElectionModel(uint64_t seed, size_t voters)
      : random_(runtime::make_seeded_random(seed)), replicas_(voters) {
    for (size_t i = 0; i < voters; ++i) replicas_[i].id = {static_cast<uint8_t>(i + 1)};
  }

  // Returns the violation and the history, or an empty string.
  std::string run() {
    for (size_t step = 0; step < kSteps && violation_.empty(); ++step) take_random_step();
    if (violation_.empty()) recover();
    if (violation_.empty()) check_turns();
    return violation_.empty() ? "" : violation_ + "\n" + history_;
  }

 private:
  static constexpr size_t kKeys = 3, kSteps = 60;
  using Keys = std::bitset<kKeys>;
  using Turns = std::bitset<kSteps>;
  enum class Role : uint8_t { follower, proposed, established };

  struct Turn {
    uint64_t round = 0;
    Keys keys;
    std::array<Turns, kKeys> read;
  };
  struct Replica {
    object::NodeId id{};
    storage::Standing standing;
    std::array<Turns, kKeys> data;
    Keys adopted;       // The tail has these keys,
    Turns uncommitted;  // and those of these turns.
    Reach adopted_reach;
    // A restart resets the rest.
    bool is_live = false;
    ReceiptLog receipts;
    Role role = Role::follower;
    Keys caught_up;
    std::vector<object::NodeId> installers;
  };
  using Replicas = std::vector<Replica*>;

  bool one_in(uint64_t times) { return random_->below(times) == 0; }
  bool is_interrupted() { return has_faults_ && one_in(6); }
  size_t majority() const { return replicas_.size() / 2 + 1; }
  bool followers_have_tails() const { return replicas_.size() > 3; }
  Replica& replica(const object::NodeId& id) { return replicas_.at(id[0] - 1U); }

  static std::string text_of(Keys keys) {
    std::string text;
    for (size_t key = 0; key < kKeys; ++key) {
      if (keys[key]) text += static_cast<char>('a' + key);
    }
    return text;
  }
  static Keys keys_of(const std::string& text) {
    Keys keys;
    for (const char key : text) keys.set(static_cast<size_t>(key - 'a'));
    return keys;
  }
  Keys tail(const Replica& of) const {
    Keys keys = of.adopted;
    for (size_t turn = 0; turn < turns_.size(); ++turn) {
      if (of.uncommitted[turn]) keys |= turns_[turn].keys;
    }
    return keys;
  }
  Reach reach(const Replica& of) const {
    if (!followers_have_tails()) return {};
    Reach last = of.adopted.any() ? of.adopted_reach : Reach();
    for (size_t turn = 0; turn < turns_.size(); ++turn) {
      if (of.uncommitted[turn]) last = std::max(last, {turns_[turn].round, turn});
    }
    return last;
  }
  static void resolve(Replica& at, const Ballot& term, Keys keys, Reach reach) {
    at.adopted_reach = reach;
    at.standing.tail_term = term;
    at.standing.torn = false;
    at.adopted = keys;
    at.uncommitted.reset();
  }
  bool has_foreign_tail(const Replica& at) const {
    return tail(at).any() && (at.standing.torn || at.standing.tail_term != at.standing.promised);
  }
  static void promise(Replica& at, const Ballot& ballot) {
    if (ballot <= at.standing.promised) return;
    at.standing.promised = ballot;
    at.is_live = false;
    at.role = Role::follower;
  }

  // Returns the replica and some others.
  Replicas reachable_from(Replica& first) {
    Replicas reached{&first};
    for (Replica& other : replicas_) {
      if (&other != &first && !(has_faults_ && one_in(3))) reached.push_back(&other);
    }
    return reached;
  }

  void take_random_step() {
    Replica& at = replicas_[random_->below(replicas_.size())];
    const auto leader = std::ranges::find_if(
        replicas_, [&](const Replica& of) { return of.role != Role::follower && !one_in(3); });
    const uint64_t kind = random_->below(12);
    if (kind == 0) {
      restart(at);
    } else if (kind < 3 || leader == replicas_.end()) {
      stand(at);
    } else if (kind < 6 || leader->role == Role::proposed) {
      if (&at != &*leader) install(*leader, at);
    } else if (kind < 11) {
      write(*leader);
    } else {
      settle(*leader);
    }
  }

  void note(const Replica& at, std::string_view what) {
    history_ += fmt::format("{} {:<12}", at.id[0], what);
    for (const Replica& of : replicas_) {
      const storage::Standing& standing = of.standing;
      history_ +=
          fmt::format(" | installed {} complete {} tail {:3} of {}{}",
                      standing.installed.ballot.round, standing.complete.round, text_of(tail(of)),
                      standing.tail_term.round, standing.torn ? '!' : ' ');
    }
    history_ += '\n';
  }

  void restart(Replica& at) {
    at.is_live = false;
    at.role = Role::follower;
    at.receipts = ReceiptLog(at.standing.promised, UINT64_MAX);
    note(at, "restarts");
  }

  // ---- elections

  std::vector<Vote> votes_of(const Replicas& voters) const {
    std::vector<Vote> votes;
    for (const Replica* const of : voters) {
      votes.push_back({of->id, true, of->standing, tail(*of).any(), text_of(tail(*of)),
                       of->receipts, true, true});
      votes.back().reach = reach(*of);
    }
    return votes;
  }

  void stand(Replica& at) {
    const Replicas voters = reachable_from(at);
    const auto plan = plan_election(votes_of(voters), {majority(), replicas_.size()});
    // Five voters cannot always prove that no tail was discarded, and then adopt all of them.
    const bool is_enough = plan && (!plan->is_forced || followers_have_tails());
    if (voters.size() == replicas_.size() && !is_enough)
      violation_ = fmt::format("replica {} has no plan although all have voted", at.id[0]);
    if (!plan) return;
    const Ballot ballot{++rounds_, at.id};
    for (Replica* const voter : voters) promise(*voter, ballot);
    const bool keeps_own_tail_only = !plan->copies_tail && !plan->discards_from;
    const Keys adopted = keys_of(plan->adopted), urgent = keys_of(plan->urgent);
    Replicas sources;
    for (const object::NodeId& source : plan->sources) sources.push_back(&replica(source));
    Replica* const replacement = plan->discards_from ? &replica(*plan->discards_from) : nullptr;
    Reach longest = replacement != nullptr ? Reach() : reach(at);
    for (const Replica* const source : sources) longest = std::max(longest, reach(*source));
    if (replacement != nullptr && !plan->source_is_complete) {
      for (const Replica* const source : sources)
        merge(*replacement, *source, tail(at) & ~tail(*source));
    }
    if (repair(at, keeps_own_tail_only ? Keys() : adopted, longest, sources, replacement, urgent)) {
      const bool catches_up = plan->needs_complete_majority && !is_interrupted();
      for (const Replica* const source : sources) merge(at, *source, catches_up ? ~Keys() : Keys());
      const bool is_complete = plan->is_complete || catches_up;
      resolve(at, ballot, replacement != nullptr ? adopted : tail(at), longest);
      at.standing.installed = {ballot, {}};
      if (is_complete) at.standing.complete = ballot;
      at.caught_up = is_complete ? ~Keys() : urgent;
      at.role = Role::proposed;
      at.installers = plan->installers;
    }
    std::string asked;
    for (const Replica* const voter : voters) asked += std::to_string(voter->id[0]);
    note(at, "asks " + asked);
  }

  static void merge(Replica& into, const Replica& from, Keys keys) {
    for (size_t key = 0; key < kKeys; ++key) {
      if (keys[key]) into.data[key] |= from.data[key];
    }
  }

  // This is TailRepair::run(). Returns false if it is interrupted.
  bool repair(Replica& at, Keys adopted, Reach longest, const Replicas& sources,
              const Replica* replacement, Keys more, bool has_access = true) {
    const Keys own = replacement != nullptr ? tail(at) : Keys();
    const bool is_longer = replacement == nullptr && longest != Reach() && longest <= reach(at);
    if (!is_longer && (replacement != nullptr || adopted.any())) {
      at.standing.tail_term = std::max(at.standing.tail_term, at.standing.installed.ballot);
      at.standing.torn = true;
      if (replacement == nullptr && longest != Reach())
        at.standing.tail_term = at.standing.promised;
    }
    if (adopted.any()) at.adopted_reach = std::max(reach(at), longest);
    at.adopted |= adopted;
    if (!has_access) return false;
    const size_t first = random_->below(kKeys);
    for (size_t i = 0; i < kKeys; ++i) {
      const size_t key = (first + i) % kKeys;
      if (!own[key]) continue;
      if (is_interrupted()) return false;
      at.data[key] = replacement->data[key];
    }
    for (size_t i = 0; i < kKeys; ++i) {
      const Keys key = Keys().set((first + i) % kKeys) & (own | adopted | more);
      for (const Replica* const source : sources) {
        if (key.any() && is_interrupted()) return false;
        merge(at, *source, key);
      }
    }
    return true;
  }

  void install(Replica& leader, Replica& at) {
    const Ballot ballot = leader.standing.installed.ballot;
    const bool is_proposed = leader.role == Role::proposed;
    if (is_proposed && std::ranges::count(leader.installers, at.id) == 0) return;
    promise(at, ballot);
    if (at.standing.promised != ballot) return;
    if (at.standing.installed.ballot != ballot || has_foreign_tail(at)) {
      const bool discards = has_foreign_tail(at);
      const Keys own = discards ? tail(at) : Keys(), copied = is_proposed ? tail(leader) : Keys();
      const bool has_access =
          (own & ~leader.caught_up).none() && (is_proposed || (own & tail(leader)).none());
      if (!repair(at, copied, reach(leader), {&leader}, discards ? &leader : nullptr, {},
                  has_access))
        return note(at, "is torn");
      if (discards || copied.any())
        resolve(at, ballot, followers_have_tails() ? copied : Keys(), reach(leader));
      at.standing.installed = leader.standing.installed;
      at.standing.tail_term = ballot;
      at.standing.torn = false;
      at.is_live = true;
    } else if (leader.standing.complete == ballot && (is_proposed || tail(leader).none())) {
      merge(at, leader, ~Keys());
      at.standing.complete = ballot;
    }
    const auto installed = std::ranges::count_if(
        replicas_, [&](const Replica& of) { return of.standing.installed.ballot == ballot; });
    if (is_proposed && std::cmp_greater_equal(installed, majority()) && !is_interrupted()) {
      leader.role = Role::established;
      leader.is_live = true;
      for (size_t key = 0; key < kKeys; ++key) {
        if (leader.adopted[key]) acknowledged_ |= leader.data[key];
      }
      leader.adopted.reset();
    }
    note(at, "installs");
  }

  // ---- turns

  // Merges the keys of a majority into the leader's. Returns false if there is none.
  bool read_quorum(Replica& leader, Keys keys) {
    Replicas replicas = reachable_from(leader);
    std::erase_if(replicas, [&](const Replica* of) {
      const bool follows = of->is_live && of->standing.promised == leader.standing.promised;
      return !follows && (tail(*of) & keys).any();
    });
    if (replicas.size() < majority()) return false;
    for (const Replica* const of : replicas) merge(leader, *of, keys);
    return true;
  }

  void settle(Replica& leader) {
    for (size_t key = 0; key < kKeys; ++key) {
      if (read_quorum(leader, Keys().set(key))) leader.caught_up.set(key);
    }
    if (leader.caught_up.all()) leader.standing.complete = leader.standing.installed.ballot;
    note(leader, "settles");
  }

  void write(Replica& leader) {
    const Keys keys(1 + random_->below((1U << kKeys) - 1));
    if ((keys & ~leader.caught_up).any() && !read_quorum(leader, keys)) return;
    const size_t number = turns_.size();
    turns_.push_back({leader.standing.promised.round, keys, leader.data});
    apply(leader, number, true);
    const Ballot ballot = leader.standing.promised;
    size_t copies = 1;
    for (Replica& at : replicas_) {
      if (&at == &leader || one_in(2)) continue;
      promise(at, ballot);
      if (at.standing.promised != ballot || has_foreign_tail(at)) continue;
      if (at.standing.tail_term != ballot || at.standing.torn) resolve(at, ballot, {}, {});
      at.is_live = true;
      at.adopted.reset();
      at.uncommitted &= leader.uncommitted;
      for (size_t turn = 0; turn <= number; ++turn) {
        if (leader.uncommitted[turn]) apply(at, turn, followers_have_tails());
      }
      ++copies;
    }
    if (copies >= majority() && !one_in(4)) acknowledged_ |= std::exchange(leader.uncommitted, {});
    note(leader, fmt::format("writes {}", text_of(keys)));
  }

  void apply(Replica& at, size_t turn, bool is_in_tail) {
    for (size_t key = 0; key < kKeys; ++key) {
      if (turns_[turn].keys[key]) at.data[key].set(turn);
    }
    at.uncommitted[turn] = is_in_tail;
    at.receipts = ReceiptLog(at.standing.promised);
  }

  // ---- checks

  void recover() {
    has_faults_ = false;
    Replica& leader = replicas_[random_->below(replicas_.size())];
    stand(leader);
    for (int round = 0; round < 3 && violation_.empty(); ++round) {
      for (Replica& at : replicas_) {
        if (&at != &leader) install(leader, at);
        if (leader.role == Role::established && !has_foreign_tail(at)) at.adopted.reset();
      }
      if (leader.role == Role::established) settle(leader);
    }
    for (const Replica& of : replicas_) {
      if (violation_.empty() && tail(of).any()) violation_ = "a tail remains";
    }
  }

  // The turns that remain must be whole, and each must have read exactly the earlier ones.
  void check_turns() {
    Replica all;
    for (const Replica& of : replicas_) merge(all, of, ~Keys());
    const Turns kept = std::accumulate(all.data.begin(), all.data.end(), Turns(), std::bit_or());
    if ((acknowledged_ & ~kept).any()) violation_ = "an acknowledged turn is lost";
    std::array<Turns, kKeys> serial;
    for (size_t turn = 0; turn < turns_.size(); ++turn) {
      for (size_t key = 0; key < kKeys && kept[turn]; ++key) {
        if (!turns_[turn].keys[key]) continue;
        if (turns_[turn].read[key] != serial[key]) violation_ = "a turn has read another state";
        serial[key].set(turn);
      }
    }
    if (all.data != serial) violation_ = "a part of a turn is kept";
  }

  const std::unique_ptr<runtime::Random> random_;
  std::vector<Replica> replicas_;
  std::vector<Turn> turns_;
  Turns acknowledged_;
  uint64_t rounds_ = 0;
  bool has_faults_ = true;
  std::string history_, violation_;
};

void expect_serializable_turns(size_t voters, uint64_t usual_seeds) {
  const sim::Seeds seeds = sim::Seeds::from_environment(usual_seeds);
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
    ASSERT_EQ(ElectionModel(seed, voters).run(), "") << "QUORATE_SEED=" << seed;
  }
}

TEST(ElectionModelTest, KeepsTurnsSerializableWithThreeVoters) {
  expect_serializable_turns(3, 40'000);
}

TEST(ElectionModelTest, KeepsTurnsSerializableWithFiveVoters) {
  expect_serializable_turns(5, 24'000);
}

}  // namespace
}  // namespace quorate::coordinator
