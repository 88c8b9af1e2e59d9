// TermLog is the coordinator's record of the turns of one term. A turn is committed once a majority
// of the voters has it, and no election can discard it then. WriteQuorumTracker decides about
// replies, which may need more copies.
//
// The class does no I/O. Turns have the numbers of WriteQuorumTracker. Thread: the shard's.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "coordinator/election/election_messages.h"

namespace quorate::coordinator {

class TermLog {
 public:
  // `last_turn` is the shard's last turn before the term.
  TermLog(storage::Term term, uint64_t last_turn)
      : term_(std::move(term)),
        committed_(last_turn),
        acknowledged_(term_.voters.size(), last_turn) {}

  const storage::Term& term() const { return term_; }
  uint64_t committed() const { return committed_; }
  // The term's last turn, or 0 if it has none yet.
  uint64_t last() const { return last_; }
  bool has_uncommitted() const { return committed_ < last_; }
  // Whether a follower cannot tell by its own copy that a turn is committed.
  bool followers_have_tails() const { return term_.majority() > 2; }

  // Returns the header of the turn's messages, without the keys.
  TurnHeader open(uint64_t turn, bool is_strict, uint64_t now_us) {
    uncommitted_.emplace_back(turn, now_us);
    if (is_strict) strict_.push_back(turn);
    const TurnHeader header{committed_, term_.ballot, turn, std::exchange(last_, turn), {}};
    acknowledge(term_.ballot.node, turn);
    return header;
  }
  // The voter has accepted the turn, and so has all uncommitted turns before it.
  void acknowledge(const object::NodeId& voter, uint64_t turn) {
    const auto at = std::ranges::find(term_.voters, voter);
    if (at == term_.voters.end()) return;
    uint64_t& highest = acknowledged_[static_cast<size_t>(at - term_.voters.begin())];
    highest = std::max(highest, turn);
    const auto copies = std::ranges::count_if(acknowledged_, [&](auto of) { return of >= turn; });
    if (turn <= committed_ || static_cast<size_t>(copies) < term_.majority()) return;
    committed_ = turn;
    while (!uncommitted_.empty() && uncommitted_.front().first <= turn) uncommitted_.pop_front();
    while (!strict_.empty() && strict_.front() <= turn) strict_.pop_front();
  }

  // Whether a turn is uncommitted although its replies no longer wait. A turn without strict
  // changes counts only if it was opened before `opened_before_us`.
  bool has_failed(uint64_t first_pending_turn, uint64_t opened_before_us) const {
    if (uncommitted_.empty() || uncommitted_.front().first >= first_pending_turn) return false;
    return (!strict_.empty() && strict_.front() < first_pending_turn) ||
           uncommitted_.front().second < opened_before_us;
  }

 private:
  const storage::Term term_;
  uint64_t committed_, last_ = 0;
  std::vector<uint64_t> acknowledged_;                     // by voter
  std::deque<std::pair<uint64_t, uint64_t>> uncommitted_;  // turns, and when they were opened
  std::deque<uint64_t> strict_;                            // those of them with strict changes
};

}  // namespace quorate::coordinator
