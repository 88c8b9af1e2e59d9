// ReplicaProgress is what a shard knows about one other replica: which of the shard's turns (log
// entries) the replica has stored, and in which state replication to it is. It corresponds to a
// Raft leader's record of a follower. WriteQuorumTracker owns it, and Replicator drives its
// transitions.
//
//   from                     to           when
//   (a node is first seen)   unverified
//   all but probing          replicating  the replica reports that it has caught up (catch_up.h)
//   all but probing          probing      its send queue overflows, it cannot decode a message, or
//                                         it no longer shares a slot with this node
//   probing                  catching_up  it responds to a probe, or shares a slot again
//   all but probing          catching_up  it refuses a turn of a term that has ended
//
// The `missed` range holds the turns that the replica may lack and that will not be sent again.
// Only a catch-up (anti-entropy) repairs them. Thread: the shard's.
#pragma once

#include <algorithm>
#include <cstdint>

#include "quorate/runtime/assert.h"

namespace quorate::coordinator {

class ReplicaProgress {
 public:
  static constexpr uint64_t kNoTurn = UINT64_MAX;

  enum class State : uint8_t {
    // Changes are sent, but the replica may lack what this node stored before it started. The range
    // of missed log entries starts at 0, which stands for that data.
    unverified,
    // Changes are sent, and the replica has every log entry before the first unacknowledged one.
    replicating,
    // No changes are sent or queued, so the replica misses every new log entry.
    probing,
    // Changes are sent again, but the replica may lack log entries from before sending resumed.
    catching_up,
  };

  // `last_turn` is the index of the shard's last log entry before the replica was first seen.
  explicit ReplicaProgress(uint64_t last_turn) : missed_to_(last_turn) {}

  State state() const { return state_; }
  // Whether sending was interrupted and the replica has not caught up since.
  bool is_behind() const { return state_ == State::probing || state_ == State::catching_up; }
  bool has_missed_turns() const { return missed_from_ <= missed_to_; }
  // Whether the replica has acknowledged every message up to this log entry, and did not miss it.
  bool has(uint64_t turn) const {
    return turn < first_unacknowledged_ && (turn < missed_from_ || turn > missed_to_);
  }

  // The oldest log entry in the replica's send queue, or kNoTurn if the queue is empty.
  uint64_t first_unacknowledged() const { return first_unacknowledged_; }
  void set_first_unacknowledged(uint64_t turn) {
    QUORATE_ASSERT(state_ != State::probing);
    first_unacknowledged_ = turn;
  }

  // Marks all unacknowledged and future log entries as missed. The caller drops the send queue.
  void become_probing() {
    QUORATE_ASSERT(state_ != State::probing);
    missed_from_ = std::min(has_missed_turns() ? missed_from_ : kNoTurn, first_unacknowledged_);
    missed_to_ = first_unacknowledged_ = kNoTurn;
    state_ = State::probing;
  }
  void become_catching_up(uint64_t last_turn) {
    QUORATE_ASSERT(state_ == State::probing);
    missed_to_ = last_turn;
    state_ = State::catching_up;
  }
  // Records that the replica has refused the log entry, which will not be sent again.
  void miss(uint64_t turn) {
    QUORATE_ASSERT(state_ != State::probing);
    missed_from_ = has_missed_turns() ? std::min(missed_from_, turn) : turn;
    missed_to_ = std::max(missed_to_, turn);
    state_ = State::catching_up;
  }
  void become_replicating() {
    QUORATE_ASSERT(state_ != State::probing);
    missed_from_ = 1;
    missed_to_ = 0;
    state_ = State::replicating;
  }

 private:
  State state_ = State::unverified;
  uint64_t first_unacknowledged_ = kNoTurn;
  uint64_t missed_from_ = 0, missed_to_;  // both inclusive; empty if missed_to_ is less
};

}  // namespace quorate::coordinator
