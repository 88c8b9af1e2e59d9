// Runs plan_election() in a model of one group, in which every election and installation may be
// interrupted after any step. The simulator needs seconds for a history with a few elections, and
// this model runs thousands of them in that time.
//
// A key is the set of the turns that have changed it. The steps follow Candidate, TailRepair and
// Voter, with one slot for each key. As in a slot clock, a replica still counts a discarded turn as
// seen, and a merge takes a turn that is seen but absent for removed.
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
#include "simulator/seeds.h"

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
    Keys keys;
    std::array<Turns, kKeys> read;
  };
  struct Replica {
    object::NodeId id{};
    storage::HardState hard_state;
    std::array<Turns, kKeys> data, seen;
    Keys adopted;               // The tail has these keys,
    Turns uncommitted;          // and those of these turns.
    bool has_discards = false;  // It counts only while `adopted` has keys.
    // A restart resets the rest.
    bool is_source = false;
    ReceiptLog receipts;
    Role role = Role::follower;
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
  static void resolve(Replica& at, const Ballot& term, Keys keys) {
    at.hard_state.tail_term = term;
    at.hard_state.torn = false;
    at.adopted = keys;
    at.uncommitted.reset();
  }
  bool has_foreign_tail(const Replica& at) const {
    return tail(at).any() &&
           (at.hard_state.torn || at.hard_state.tail_term != at.hard_state.promised);
  }
  static void promise(Replica& at, const Ballot& ballot) {
    if (ballot <= at.hard_state.promised) return;
    at.hard_state.promised = ballot;
    at.is_source = false;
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
    } else {
      write(*leader);
    }
  }

  void note(const Replica& at, std::string_view what) {
    history_ += fmt::format("{} {:<12}", at.id[0], what);
    for (const Replica& of : replicas_) {
      const storage::HardState& hard_state = of.hard_state;
      history_ +=
          fmt::format(" | installed {} complete {} tail {:3} of {}{}", hard_state.installed.round,
                      hard_state.complete.round, text_of(tail(of)), hard_state.tail_term.round,
                      hard_state.torn ? '!' : ' ');
    }
    history_ += '\n';
  }

  void restart(Replica& at) {
    at.is_source = false;
    at.role = Role::follower;
    at.receipts = ReceiptLog(at.hard_state.promised, UINT64_MAX);
    note(at, "restarts");
  }

  // ---- elections

  std::vector<Vote> votes_of(const Replicas& voters) const {
    std::vector<Vote> votes;
    for (const Replica* const of : voters) {
      votes.push_back(
          {of->id, true, of->hard_state, tail(*of).any(), text_of(tail(*of)), of->receipts});
    }
    return votes;
  }

  void stand(Replica& at) {
    const Replicas voters = reachable_from(at);
    const auto plan = plan_election(votes_of(voters), {majority(), replicas_.size()});
    if (voters.size() == replicas_.size() && (!plan || plan->is_unverified))
      violation_ = fmt::format("replica {} has no plan although all have voted", at.id[0]);
    if (!plan) return;
    const Ballot ballot{++rounds_, at.id};
    for (Replica* const voter : voters) promise(*voter, ballot);
    Replicas sources;
    for (const object::NodeId& source : plan->sources) sources.push_back(&replica(source));
    Keys adopted;
    for (const AdoptedTail& of : plan->adopted) {
      adopted |= keys_of(of.keys);
      replica(of.source).is_source = true;
    }
    Replica* replacement = plan->discards_from ? &replica(*plan->discards_from) : nullptr;
    Replica dropped_slots;
    for (const Replica* const source : sources) {
      if (replacement == nullptr || source == replacement) continue;
      if ((tail(at) & (tail(*source) | tail(*replacement))).any()) replacement = &dropped_slots;
      if (replacement != &dropped_slots) merge(*replacement, *source, tail(at));
    }
    if (repair(at, adopted, sources, replacement) &&
        (!plan->fetches_all || pull(at, sources, ~Keys()))) {
      resolve(at, ballot, plan->is_discard_final ? Keys() : tail(at));
      at.hard_state.installed = ballot;
      at.hard_state.complete = ballot;
      at.role = Role::proposed;
      at.installers = plan->installers;
    }
    std::string asked;
    for (const Replica* const voter : voters) asked += std::to_string(voter->id[0]);
    note(at, "asks " + asked);
  }

  static void merge(Replica& into, const Replica& from, Keys keys) {
    for (size_t key = 0; key < kKeys; ++key) {
      if (!keys[key]) continue;
      const Turns removed = (into.seen[key] & ~into.data[key]) | (from.seen[key] & ~from.data[key]);
      into.data[key] = (into.data[key] | from.data[key]) & ~removed;
      into.seen[key] |= from.seen[key];
    }
  }

  // These return false if they are interrupted.
  bool pull(Replica& at, const Replicas& sources, Keys keys) {
    const size_t first = random_->below(kKeys);
    for (size_t i = 0; i < kKeys; ++i) {
      const Keys key = Keys().set((first + i) % kKeys) & keys;
      for (const Replica* const source : sources) {
        if (key.any() && is_interrupted() && one_in(3)) return false;
        merge(at, *source, key);
      }
    }
    return true;
  }

  // This is TailRepair::run(). A replacement without an ID stands for dropping the slots.
  bool repair(Replica& at, Keys adopted, const Replicas& sources, const Replica* replacement) {
    if (replacement == nullptr && adopted.none()) return true;
    const Keys own = replacement != nullptr ? tail(at) : Keys();
    const auto has_discards = [](const Replica* of) {
      return of->has_discards && of->adopted.any();
    };
    at.has_discards =
        replacement != nullptr || has_discards(&at) || std::ranges::any_of(sources, has_discards);
    at.adopted |= adopted | own;
    at.hard_state.tail_term = std::max(at.hard_state.tail_term, at.hard_state.installed);
    if (at.has_discards) at.hard_state.torn = true;
    for (const Replica* const source : sources) {
      if ((adopted & tail(*source)).none()) continue;
      if (is_interrupted()) return false;
      if (is_interrupted()) at.hard_state.torn = true;  // The tail is too large to stage.
      if (at.hard_state.torn) continue;
      const auto before = at.data;
      merge(at, *source, tail(*source));
      if (at.data != before) at.receipts = ReceiptLog(at.hard_state.tail_term, UINT64_MAX);
    }
    const size_t first = random_->below(kKeys);
    for (size_t i = 0; i < kKeys && replacement != nullptr; ++i) {
      const size_t key = (first + i) % kKeys;
      if (!own[key]) continue;
      if (is_interrupted()) return false;
      at.data[key] = replacement->data[key];
      at.seen[key] |= replacement->seen[key];
      if (replacement->id == object::NodeId()) at.seen[key].reset();
    }
    return pull(at, sources, own | adopted);
  }

  void install(Replica& leader, Replica& at) {
    const Ballot ballot = leader.hard_state.installed;
    const bool is_proposed = leader.role == Role::proposed;
    if (is_proposed && std::ranges::count(leader.installers, at.id) == 0) return;
    promise(at, ballot);
    if (at.hard_state.promised != ballot) return;
    if (at.hard_state.installed != ballot || has_foreign_tail(at)) {
      const bool discards = has_foreign_tail(at) && (at.hard_state.torn || !at.is_source);
      const Keys copied = is_proposed ? tail(leader) : Keys();
      if (discards && !is_proposed && (tail(at) & tail(leader)).any()) return;
      const bool catches_up = is_proposed;
      if (!repair(at, copied, {&leader}, discards ? &leader : nullptr) ||
          (catches_up && !pull(at, {&leader}, ~Keys()))) {
        return note(at, "fails");
      }
      resolve(at, ballot, is_proposed && followers_have_tails() ? tail(at) : Keys());
      at.hard_state.installed = leader.hard_state.installed;
      if (catches_up) at.hard_state.complete = ballot;
    } else if (is_proposed || tail(leader).none()) {
      merge(at, leader, ~Keys());
      at.hard_state.complete = ballot;
    }
    const auto installed = std::ranges::count_if(
        replicas_, [&](const Replica& of) { return of.hard_state.installed == ballot; });
    if (is_proposed && std::cmp_greater_equal(installed, majority()) && !is_interrupted()) {
      leader.role = Role::established;
      for (size_t key = 0; key < kKeys; ++key) {
        if (leader.adopted[key]) acknowledged_ |= leader.data[key];
      }
      leader.adopted.reset();
    }
    note(at, "installs");
  }

  // ---- turns

  void write(Replica& leader) {
    const Keys keys(1 + random_->below((1U << kKeys) - 1));
    const size_t number = turns_.size();
    turns_.push_back({keys, leader.data});
    apply(leader, number, true);
    const Ballot ballot = leader.hard_state.promised;
    size_t copies = 1;
    for (Replica& at : replicas_) {
      if (&at == &leader || one_in(2)) continue;
      promise(at, ballot);
      if (at.hard_state.promised != ballot || at.hard_state.installed != ballot) continue;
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
      if (!turns_[turn].keys[key]) continue;
      at.data[key].set(turn);
      at.seen[key].set(turn);
    }
    at.uncommitted[turn] = is_in_tail;
    at.receipts = ReceiptLog(at.hard_state.promised);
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
