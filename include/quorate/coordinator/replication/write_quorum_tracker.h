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
  // Uncommitted log entries keep the requirements that they were created with.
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
  // Returns the peer's state, and adds it if it is new. The reference lives as long as the tracker.
  ReplicaProgress& progress(Peer peer) { return replica(peer).progress; }
  // Marks a peer as down, as the failure detector reports it. A log entry still waits for such a
  // peer until the entry's deadline, unless some replica has rejected the entry.
  void set_down(Peer peer, bool down);
  bool is_down(Peer peer) const { return peer < replicas_.size() && replicas_[peer].down; }
  // Sets whether the peer holds a read lease. Takes effect with the next update_holder_limit().
  void set_lease_holder(Peer peer, bool holds) { replica(peer).holds_lease = holds; }
  bool holds_lease(Peer peer) const {
    return peer < replicas_.size() && replicas_[peer].holds_lease;
  }

  // ---- events

  // Adds a log entry whose changes end at the journal position `end`, and returns its index, which
  // counts up from 1. REQUIRES: positions ascend, and no requirement needs more peers than it has.
  uint64_t open(uint64_t end, std::span<const Requirement> requirements, uint64_t deadline_us);
  // Records that the peer has stored everything that it was sent up to the log entry `turn`. Stale
  // acknowledgements, and those of entries that do not exist, are ignored.
  void acknowledged(Peer peer, uint64_t turn);
  // Records that the peer has refused the log entry, so that its copy does not count. The entry
  // times out at once if too few peers remain that are not down. REQUIRES: this is called before
  // acknowledged() for the same peer and entry.
  void rejected(Peer peer, uint64_t turn);
  // Stops counting the peer for the log entries that are pending now, as it was not sent them all.
  void missed(Peer peer);
  // Finds the first log entry that a holder of a read lease lacks; it and all later ones stay
  // pending. `has_unsent_changes(peer)` says whether the next entry has changes for a peer.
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
  // Times out the log entries that have reached their deadline without a quorum.
  void expire(uint64_t now_us);
  // When expire() must be called next, or UINT64_MAX if no log entry is pending.
  uint64_t next_deadline_us() const {
    return turns_.empty() ? UINT64_MAX : turns_.front().deadline_us;
  }

  // ---- outcomes under the cluster's W

  // The journal position at which the first pending log entry begins, or kNothingPending. A change
  // before it is committed unless timed_out() says otherwise.
  uint64_t pending_from() const { return turns_.empty() ? kNothingPending : begin_; }
  // Whether a change at a journal position in (after, end] has timed out. Only the last kRemembered
  // ranges of timed-out turns are remembered.
  bool timed_out(uint64_t after, uint64_t end, ReplicaSets sets = kAllReplicaSets) const;
  // Returns the first log entry that has neither committed nor timed out, or else the next index.
  uint64_t first_pending_turn() const { return first_; }
  // Like first_pending_turn() and pending_from(), but only for one result of set_of_slot().
  uint64_t first_pending_turn_in(ReplicaSets set) const;
  uint64_t pending_in(ReplicaSets set) const;
  // The index of the newest log entry, or 0 if there is none.
  uint64_t last_turn() const { return first_ + turns_.size() - 1; }
  // Whether every holder of a read lease has all log entries up to `turn`.
  bool holders_have(uint64_t turn) const { return turn < holder_limit_; }
  // The last log entry that has committed or timed out, and that all holders of read leases have.
  uint64_t last_turn_readable_by_holders() const { return std::min(first_, holder_limit_) - 1; }
  uint64_t turns_timed_out() const { return turns_timed_out_; }
  // No log entry after this one has timed out. It is 0 if none has at all.
  uint64_t last_timed_out() const { return last_timed_out_; }

  // ---- outcomes under a request's own W, and for WAIT

  // Whether the log up to `turn` has the needed copies, and is at all holders of read leases.
  bool is_committed(std::span<const Need> needs, uint64_t turn) const;
  // How many other replicas of the slot have stored this shard's log up to the entry `turn`.
  unsigned copies(uint16_t slot, uint64_t turn) const;

 private:
  static constexpr size_t kRemembered = 1024;

  struct Replica {
    ReplicaProgress progress;
    uint64_t acknowledged = 0;  // the highest log entry that it has acknowledged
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
    // The unmet quorums. Empty once all are met, or the log entry has timed out.
    boost::container::small_vector<OpenQuorum, 2> quorums;
  };
  // The commit progress of one replica set.
  struct SetState {
    boost::container::small_vector<Peer, 4> peers;
    mutable uint64_t first_pending = 0;  // No earlier log entry is pending in this set.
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
  std::deque<Turn> turns_;        // the log entries that wait to commit
  uint64_t first_ = 1;            // the number of the first of them
  uint64_t begin_ = 0;            // the position at which it begins
  uint64_t end_ = 0;              // the position at which the newest log entry ends
  uint64_t holder_limit_ = UINT64_MAX;
  bool is_divided_ = false;
  std::array<SetState, kReplicaSetBits> sets_;
  // The log entries up to this one may use an earlier assignment of bits to replica sets. While one
  // of them is pending, every reply waits for all sets.
  uint64_t renumbered_turn_ = 0;
  std::deque<Range> timed_out_;
  uint64_t turns_timed_out_ = 0, last_timed_out_ = 0;
};

}  // namespace quorate::coordinator
