// Group is this replica's consensus state machine for one group of slots. Its leader commits turns
// (Raft's log entries), each with the changes of one pass of the event loop. An election adopts or
// discards the previous leader's uncommitted changes for good (docs/internals/elections.md).
//
// There are no election timeouts: the node that the cluster view names campaigns (Candidate). Its
// term is *proposed* until a majority (Voter) has installed it (Followers). It then leads until the
// view changes, a voter promises a higher ballot, or a turn fails to commit (TermLog).
//
//   follower ──> candidate ──> proposed ──> established
//       ^────────────┴─────────────┴─────────────┘
//
// A change of the ring replaces the group. A last election then *closes* it, which fixes the state
// that its successors begin with (inheritance.h). tail.h defines the *tail* (the uncommitted keys)
// and *strict* and *loose* changes (with and without a majority). Thread: the shard's.
#pragma once

#include <boost/unordered/unordered_flat_set.hpp>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/coordinator/election/receipts.h"
#include "quorate/coordinator/election/terms.h"
#include "quorate/runtime/async.h"

#include "coordinator/election/candidate.h"
#include "coordinator/election/election_event.h"
#include "coordinator/election/election_parts.h"
#include "coordinator/election/followers.h"
#include "coordinator/election/mixed_writes.h"
#include "coordinator/election/tail.h"
#include "coordinator/election/tail_repair.h"
#include "coordinator/election/term_leases.h"
#include "coordinator/election/term_log.h"
#include "coordinator/election/voter.h"

namespace quorate::coordinator {

class Group;

struct OpenedTurn {
  Group* group = nullptr;
  std::shared_ptr<TermLog> log;
  TurnHeader header;  // It points into buffers that are valid until the group changes.
};

class Group {
 public:
  // REQUIRES: both outlive it.
  Group(ShardElectionParts& shard, storage::ElectionState& state);
  Group(const Group&) = delete;
  Group& operator=(const Group&) = delete;

  // Moves the group to `phase`, and steps down if the phase has changed or the view names another
  // leader. REQUIRES: ShardElectionParts::view is already the new view.
  void follow_view(Phase phase);
  // Starts a campaign if the view names this node, and sends due InstallRequests and receipts. Call
  // it after each event loop pass has sent its changes, unless has_work() is false.
  void end_turn();
  void tick();
  bool has_work() const;
  // Ends this replica's part in the group. Its remaining uncommitted changes can only be discarded.
  void retire();
  // Closes the group if the request says so, and returns what this replica knows about the closure.
  Vote exchange_closure(const ClosureRequest& request);
  // Steps down and cancels any catch-up. REQUIRES: the slots have just been marked as damaged.
  void note_damage();

  const ElectionParts& parts() const { return parts_; }
  const storage::HardState& hard_state() const { return parts_.hard_state(); }
  Tail& tail() { return tail_; }
  const Tail& tail() const { return tail_; }
  Voter& voter() { return voter_; }
  const Voter& voter() const { return voter_; }
  ReplicaRecovery& recovery() { return recovery_; }
  Receipts& receipts() { return receipts_; }
  bool is_current() const { return parts_.is_current(); }
  // Returns the term's log if this node is the leader, a majority has installed its term, and no
  // ring change has replaced the group. Returns null otherwise.
  const TermLog* served() const {
    return role_ == Role::established && is_current() ? log_.get() : nullptr;
  }
  std::optional<TermId> served_term() const {
    if (served() == nullptr) return std::nullopt;
    return TermId{parts_.id(), log_->term().round};
  }
  // The leader's record of the other voters. REQUIRES: served() is not null.
  const Followers& followers() const { return *followers_; }
  GroupLease& lease() { return lease_; }
  const GroupLease& lease() const { return lease_; }
  // Whether this node is allowed to coordinate writes, assuming that its view names it as the
  // leader. It is once it is elected, except during doubt_term(). It also is if no majority is
  // healthy or the election takes long, but then only writes that need no majority can run.
  bool may_order_writes() const;
  // Suspends writes until an empty turn has committed, which proves that this node still leads.
  void doubt_term();
  void add_statistics(ElectionStats& stats) const;

  // ---- writes of both kinds
  // What a write must wait for. Among its changes that have not reached a majority, a key must
  // never have both one that needs a majority and one that does not (mixed_writes.h).
  enum class Obstacle : uint8_t {
    none,
    commit,       // the commit of this term's turns
    quorum_read,  // a read repair of the changes that this node made while it was not the leader
    election,
  };
  // Returns what a write of the key must wait for. With `has_waited`, the write has been through
  // await_commit() already, and need not queue behind the key's other waiting writes.
  Obstacle obstacle_to(const object::Key& key, Durability durability, bool has_waited);
  bool may_have_loose_changes() const { return mixed_.is_tracking() || !loose_keys_.empty(); }
  // Queues a write until the turns so far have committed or failed. REQUIRES: served().
  void await_commit(const object::Key& key, Terms::Committed done);
  void note_spread(const object::Key& key) { loose_keys_.erase(key.hash); }

  // ---- turns
  // Notes a change that this node has made in the current turn, before the turn is sent.
  void add(uint64_t turn, const object::Change& change, uint64_t key_hash, Durability durability);
  // These implement Terms::write(), confirm(), erase() and when_committed(). REQUIRES: served().
  void write(const storage::RecordId& id, std::string_view record);
  void confirm(size_t record_bytes = 0);
  void replicate_erasure(const storage::RecordId& id);
  void when_committed(Terms::Committed done);
  // Adds the turn with the unsent changes to the term's log, and returns the header to send with
  // it. REQUIRES: the group is among GroupTable::unopened().
  OpenedTurn open(uint64_t turn);
  void acknowledge(TermLog& log, const object::NodeId& voter, uint64_t turn);
  // The voter has refused a turn of the term. It has promised a higher ballot, or is not ready.
  void on_refused(const TermLog& log, const object::NodeId& voter, bool is_superseded);
  // Call it when turns have reached their quorum or timed out, before their replies are released.
  void on_turns_resolved();

  // ---- other replicas
  void confirm_term_with(const object::NodeId& node);
  void share(const object::NodeId& with, ShareRequest request, cluster::Responder<bool> respond);
  // Whether the node is allowed to fetch the slot's keys. If the slot is damaged here, only the
  // candidate that has this replica's promise is, after its ShareRequest.
  bool shares_with(const object::NodeId& node, uint16_t slot) const;
  // Commits an empty log entry, and passes its number to `done`. `done` gets nothing if this node
  // does not lead `term`, or if the entry does not commit.
  void commit_barrier(const Ballot& term, ReplicaRecovery::BarrierDone done);

 private:
  enum class Role : uint8_t { follower, candidate, proposed, established };
  struct CommitWaiter {
    std::shared_ptr<const TermLog> log;
    uint64_t turn = 0;
    Terms::Committed done;
  };

  // A group with a single voter commits each turn at once, so it need not track uncommitted keys.
  bool has_followers() const { return parts_.voters().size() > 1; }
  bool is_stuck() const;
  bool is_chosen() const { return parts_.is_chosen(parts_.view().self_id()); }
  bool is_final() const;
  bool must_keep_tail() const;
  void step_down(std::string_view reason);
  void request_barrier(const Ballot& term, ReplicaRecovery::BarrierDone done);
  runtime::Async<runtime::Status> campaign();
  void on_promise();
  void on_followers_changed();
  void close(const Ballot& term);
  void spread_closure();
  void extend_turn(Durability durability);

  Tail tail_;
  ElectionParts parts_;
  Receipts receipts_;
  TailRepair repair_;
  ReplicaRecovery recovery_;
  Divergence divergence_;
  Voter voter_;
  Candidate candidate_;
  Role role_ = Role::follower;
  uint64_t role_since_us_ = 0;  // when this node has last become a candidate
  runtime::Async<runtime::Status> campaign_;
  std::optional<Candidature> candidature_;  // It lasts while the view names this node.
  // The log of the last term that this node has won. It outlives the term,
  // because turns in flight may still commit.
  std::shared_ptr<TermLog> log_;
  std::shared_ptr<Followers> followers_;      // null unless the role is `proposed` or `established`
  std::vector<ReceiptLog> adopted_receipts_;  // for Receipts::keep_decided()
  std::optional<Durability> unopened_;        // the strictest kind among the unsent changes, if any
  std::string unsent_records_, sent_records_;  // updates of IntentTable
  std::unique_ptr<runtime::Timer> erasure_timer_;
  std::vector<CommitWaiter> commit_waiters_;
  // The hashes of the keys that this node changed while not the leader, until a majority has them.
  boost::unordered_flat_set<uint64_t> loose_keys_;
  uint64_t last_loose_turn_ = 0;
  MixedWrites mixed_;
  GroupLease lease_;
  unsigned doubts_ = 0;  // the calls of doubt_term() whose turns are pending
  uint64_t won_ = 0;
};

}  // namespace quorate::coordinator
