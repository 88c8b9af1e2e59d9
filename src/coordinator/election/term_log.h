// TermLog is the leader's commit index and match indexes for one term. A turn (Raft's log entry) is
// committed once a majority of the voters has it, and no election can discard it then.
// WriteQuorumTracker decides about replies, which may need more copies.
//
// The class does no I/O. Turns have the numbers of WriteQuorumTracker. Thread: the shard's.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <utility>
#include <vector>

#include "coordinator/election/election_messages.h"

namespace quorate::coordinator {

// Whether followers must track uncommitted changes. With up to three voters they need not, because
// a follower and the leader are already a majority.
inline bool followers_have_tails(const storage::GroupDefinition& group) {
  return group.voters.size() > 3;
}

class TermLog {
 public:
  // `last_turn` is the shard's last turn before the term. REQUIRES: the group outlives it.
  TermLog(const storage::GroupDefinition& group, size_t majority, const Ballot& term,
          uint64_t last_turn)
      : group_(group),
        majority_(majority),
        term_(term),
        committed_(last_turn),
        acknowledged_(group.voters.size(), last_turn) {}

  const storage::GroupDefinition& group() const { return group_; }
  size_t majority() const { return majority_; }
  const Ballot& term() const { return term_; }
  uint64_t committed() const { return committed_; }
  // The term's last turn, or 0 if it has none yet.
  uint64_t last() const { return last_; }
  bool has_uncommitted() const { return committed_ < last_; }
  // Whether the last turn (log entry) is uncommitted, and has only writes that need no majority.
  bool has_uncommitted_loose_turn() const {
    return has_uncommitted() && (strict_.empty() || strict_.back() != last_);
  }

  // Appends the turn (log entry), counts the leader's own acknowledgement, and returns the header
  // to send with it. The caller fills in `keys`.
  TurnHeader open(uint64_t turn, bool is_strict, uint64_t now_us) {
    uncommitted_.emplace_back(turn, now_us);
    if (is_strict) strict_.push_back(turn);
    TurnHeader header{committed_, term_, turn, std::exchange(last_, turn), {}};
    header.group = group_.id;
    acknowledge(term_.node, turn);
    return header;
  }
  // Notes that the voter has accepted the turn, which implies that it has all uncommitted turns
  // before it. This may advance the commit index.
  void acknowledge(const object::NodeId& voter, uint64_t turn) {
    const auto at = std::ranges::find(group_.voters, voter);
    if (at == group_.voters.end()) return;
    uint64_t& highest = acknowledged_[static_cast<size_t>(at - group_.voters.begin())];
    highest = std::max(highest, turn);
    const auto copies = std::ranges::count_if(acknowledged_, [&](auto of) { return of >= turn; });
    if (turn <= committed_ || static_cast<size_t>(copies) < majority_) return;
    committed_ = turn;
    while (!uncommitted_.empty() && uncommitted_.front().first <= turn) uncommitted_.pop_front();
    while (!strict_.empty() && strict_.front() <= turn) strict_.pop_front();
  }

  // Whether some turn has failed to commit: it is before `first_pending_turn`, so no reply waits
  // for it any more, and yet no majority has it. A turn whose changes need no majority fails only
  // if it was also opened before `opened_before_us`.
  bool has_failed(uint64_t first_pending_turn, uint64_t opened_before_us) const {
    if (uncommitted_.empty() || uncommitted_.front().first >= first_pending_turn) return false;
    return (!strict_.empty() && strict_.front() < first_pending_turn) ||
           uncommitted_.front().second < opened_before_us;
  }

 private:
  const storage::GroupDefinition& group_;
  const size_t majority_;
  const Ballot term_;
  uint64_t committed_, last_ = 0;
  std::vector<uint64_t> acknowledged_;                     // by voter
  std::deque<std::pair<uint64_t, uint64_t>> uncommitted_;  // turns, and when they were opened
  std::deque<uint64_t> strict_;                            // those of them with strict changes
};

}  // namespace quorate::coordinator
