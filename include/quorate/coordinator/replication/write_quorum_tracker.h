// WriteQuorumTracker decides when a quorum write is committed, so that it may be acknowledged to
// the client (docs/internals/cluster.md). No other class makes that decision: Replicator reports
// the replicas' acknowledgements to it, and ShardScheduler and CopyWaits only hold back replies
// until it has an outcome. Under appendfsync always, replies also wait for the local fsync.
//
// The unit of commit is a turn (Raft's log entry): all changes of one pass of the event loop. A
// turn is opened once the local journal has it, and is then in one of three states:
//
//   pending    Replies that may show its changes must wait.
//   committed  Each set of replicas that it was sent to has acknowledged a write quorum of W
//              copies, and every holder of a read lease has acknowledged it.
//   timed out  Its deadline passed without a quorum, or so many replicas rejected it that waiting
//              is pointless. Its changes may be on some replicas, and may still commit or be
//              discarded by an election, so the client gets -UNCERTAIN.
//
// A reply waits only for the quorums and lease holders among the replicas of its own keys. So a
// failed node delays only the keys that it stores.
//
// Invariants: turns leave the pending state in order, and never return to it. A turn stays pending
// while a holder of a read lease lacks it, even after its deadline. A late acknowledgement does not
// commit a turn that has timed out.
//
// The class does no I/O and has no timer. Positions are offsets in the shard's journal. Thread: the
// shard's. Units: microseconds of the loop's monotonic clock.
#pragma once

#include <algorithm>
#include <array>
#include <boost/container/small_vector.hpp>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <span>
#include <vector>

#include "quorate/coordinator/replication/replica_map.h"
#include "quorate/coordinator/replication/replica_progress.h"

namespace quorate::coordinator {

class WriteQuorumTracker {
 public:
  // Replicator numbers the other nodes densely from 0. A number is never reused.
  using Peer = ReplicaMap::Peer;
  using Requirement = ReplicaMap::Requirement;
  static constexpr uint64_t kNothingPending = UINT64_MAX;

  // The number of copies of a slot's changes that a request needs besides the local one.
  struct Need {
    uint16_t slot = 0;
    unsigned copies = 0;
  };

  // ---- replicas

  // Sets the replicas of each slot. `groups` are the map's groups, with Replicator's peer numbers.
  // Pending turns keep the requirements that they were opened with.
  void set_groups(std::shared_ptr<const ReplicaMap> map, std::vector<ReplicaMap::Group> groups);
  const std::vector<ReplicaMap::Group>& groups() const { return groups_; }
  // Returns the group's bit in ReplicaSets, or all bits if every reply waits for all groups.
  ReplicaSets set_of_group(uint16_t number) const {
    if (!is_divided_ || number == ReplicaMap::kNoGroup) return kAllReplicaSets;
    return ReplicaSets{1} << number % kReplicaSetBits;
  }
  ReplicaSets set_of_slot(uint16_t slot) const {
    return is_divided_ ? set_of_group(map_->group_of_slot[slot]) : kAllReplicaSets;
  }
  // Adds the peer if it is new. The reference stays valid as long as the tracker.
  ReplicaProgress& progress(Peer peer) { return replica(peer).progress; }
  // Marks a peer as down, as the failure detector reports it. A turn still waits for such a peer
  // until the turn's deadline, unless another replica has rejected the turn.
  void set_down(Peer peer, bool down);
  bool is_down(Peer peer) const { return peer < replicas_.size() && replicas_[peer].down; }
  // Takes effect with the next update_holder_limit().
  void set_lease_holder(Peer peer, bool holds) { replica(peer).holds_lease = holds; }
  bool holds_lease(Peer peer) const {
    return peer < replicas_.size() && replicas_[peer].holds_lease;
  }

  // ---- events

  // Opens the turn whose changes end at the journal position `end`, and returns its number. Numbers
  // count up from 1. REQUIRES: positions ascend, and no requirement needs more peers than it has.
  uint64_t open(uint64_t end, std::span<const Requirement> requirements, uint64_t deadline_us);
  // The peer has stored everything that it was sent up to the turn. Stale acknowledgements, and
  // those of turns that were never opened, are ignored.
  void acknowledged(Peer peer, uint64_t turn);
  // The peer's copy of the turn does not count, because it has promised a higher ballot. The turn
  // times out at once if too few peers remain that are not down. REQUIRES: called before the peer's
  // acknowledgement of the turn is reported.
  void rejected(Peer peer, uint64_t turn);
  // The peer was not sent all pending turns, so its later acknowledgements do not count for them.
  void missed(Peer peer);
  // Finds the first turn that a holder of a read lease lacks; it and all later turns stay pending.
  // `has_unsent_changes(peer)` says whether the turn that is not opened yet has changes for a peer.
  template <class HasUnsentChanges>
  void update_holder_limit(HasUnsentChanges has_unsent_changes) {
    holder_limit_ = UINT64_MAX;
    Peer next = 0;
    for (Replica& holder : replicas_) {
      const Peer peer = next++;
      uint64_t& limit = holder.first_lacked;
      limit = UINT64_MAX;
      if (!holder.holds_lease) continue;
      limit = holder.progress.has_missed_turns() ? 1 : holder.progress.first_unacknowledged();
      if (has_unsent_changes(peer)) limit = std::min(limit, last_turn() + 1);
      holder_limit_ = std::min(holder_limit_, limit);
    }
    advance();
  }
  // Times out the turns that have reached their deadline without a quorum.
  void expire(uint64_t now_us);
  // When expire() must be called next, or UINT64_MAX if no turn is pending.
  uint64_t next_deadline_us() const {
    return turns_.empty() ? UINT64_MAX : turns_.front().deadline_us;
  }

  // ---- outcomes under the cluster's W

  // The journal position at which the first pending turn begins, or kNothingPending. A change
  // before it is committed unless timed_out() says otherwise.
  uint64_t pending_from() const { return turns_.empty() ? kNothingPending : begin_; }
  // Whether a change at a journal position in (after, end] has timed out. Only the last kRemembered
  // ranges of timed-out turns are remembered.
  bool timed_out(uint64_t after, uint64_t end, ReplicaSets sets = kAllReplicaSets) const;
  // Returns the first pending turn, or the number of the next turn if none is pending.
  uint64_t first_pending_turn() const { return first_; }
  // Like first_pending_turn() and pending_from(), but only for one result of set_of_slot().
  uint64_t first_pending_turn_in(ReplicaSets set) const;
  uint64_t pending_in(ReplicaSets set) const;
  // The turn that was opened last, or 0 if none was.
  uint64_t last_turn() const { return first_ + turns_.size() - 1; }
  // Whether every holder of a read lease has all turns up to this one.
  bool holders_have(uint64_t turn) const { return turn < holder_limit_; }
  // The last turn that has committed or timed out, and that all holders of read leases have.
  uint64_t last_turn_readable_by_holders() const { return std::min(first_, holder_limit_) - 1; }
  uint64_t turns_timed_out() const { return turns_timed_out_; }
  // No turn after this one has timed out. It is 0 if none has at all.
  uint64_t last_timed_out() const { return last_timed_out_; }

  // ---- outcomes under a request's own W, and for WAIT

  // Whether all changes up to the turn have the needed copies, and are at all lease holders.
  bool is_committed(std::span<const Need> needs, uint64_t turn) const;
  // How many other replicas of the slot have stored all of this shard's changes up to the turn.
  unsigned copies(uint16_t slot, uint64_t turn) const;

 private:
  static constexpr size_t kRemembered = 1024;

  struct Replica {
    ReplicaProgress progress;
    uint64_t acknowledged = 0;  // the highest turn that it has acknowledged
    bool down = false;
    bool holds_lease = false;
    uint64_t first_lacked = UINT64_MAX;  // as of update_holder_limit(), if it holds a lease
  };
  // A requirement that is not met yet.
  struct OpenQuorum {
    boost::container::small_vector<Peer, 4> awaited;  // peers whose acknowledgement would count
    unsigned missing = 0;                             // acknowledgements still needed
    ReplicaSets sets = kAllReplicaSets;
    bool rejected = false;  // by at least one peer
  };
  struct Turn {
    uint64_t begin = 0, end = 0, deadline_us = 0;
    // Empty once all requirements are met, or the turn has timed out.
    boost::container::small_vector<OpenQuorum, 2> quorums;
  };
  // The commit progress of one replica set.
  struct SetState {
    boost::container::small_vector<Peer, 4> peers;
    mutable uint64_t first_pending = 0;  // No earlier turn is pending in this set.
    uint64_t timed_out_end = 0;          // No change after this position has timed out in this set.
  };
  struct Range {
    uint64_t begin = 0, end = 0;
  };

  Replica& replica(Peer peer);
  void renumber_sets();
  bool cannot_reach_quorum(const Turn& turn) const;
  void time_out(Turn& turn);
  void advance();

  std::shared_ptr<const ReplicaMap> map_;
  std::vector<ReplicaMap::Group> groups_;
  std::deque<Replica> replicas_;  // indexed by Peer
  std::deque<Turn> turns_;        // the pending turns
  uint64_t first_ = 1;            // the number of the first of them
  uint64_t begin_ = 0;            // the position at which it begins
  uint64_t end_ = 0;              // the position at which the last opened turn ends
  uint64_t holder_limit_ = UINT64_MAX;
  bool is_divided_ = false;
  std::array<SetState, kReplicaSetBits> sets_;
  // The turns up to this one may use an earlier assignment of bits to replica sets. While one of
  // them is pending, every reply waits for all sets.
  uint64_t renumbered_turn_ = 0;
  std::deque<Range> timed_out_;
  uint64_t turns_timed_out_ = 0, last_timed_out_ = 0;
};

}  // namespace quorate::coordinator
