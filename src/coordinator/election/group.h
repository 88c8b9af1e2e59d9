// Group makes sure that one coordinator at a time commits changes of a group of slots, and that the
// last changes of its predecessor are adopted or discarded for good (docs/internals/elections.md).
//
// The view says which node should coordinate. That node stands for election (Candidate), has the
// replicas (Voter) install its term (Followers), and then serves until the view changes, a voter
// promises a higher ballot, or a turn fails to commit (TermLog).
//
//   follower ──> candidate ──> proposed ──> established
//       ^────────────┴─────────────┴─────────────┘
//
// A move replaces the group. Its last election then establishes a term without turns, which closes
// it (Phase). Thread: the shard's.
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
  TurnHeader header;  // It views buffers that stay valid until the next change of the group.
};

class Group {
 public:
  // REQUIRES: both outlive it.
  Group(ShardElectionParts& shard, storage::ElectionState& state);
  Group(const Group&) = delete;
  Group& operator=(const Group&) = delete;

  // REQUIRES: the parts have the new view.
  void follow_view(Phase phase);
  // Call it after the turn's changes were sent. It may be omitted unless has_work().
  void end_turn();
  void tick();
  bool has_work() const;
  // Ends this replica's part in the group. What is left of its tail can only be discarded.
  void retire();
  // Learns from the request whether the group is closed, and returns the response.
  Vote exchange_closure(const ClosureRequest& request);
  // REQUIRES: the group's slots have just been marked as damaged.
  void note_damage();

  const ElectionParts& parts() const { return parts_; }
  const storage::Standing& standing() const { return parts_.standing(); }
  Tail& tail() { return tail_; }
  const Tail& tail() const { return tail_; }
  Voter& voter() { return voter_; }
  const Voter& voter() const { return voter_; }
  ReplicaRecovery& recovery() { return recovery_; }
  Receipts& receipts() { return receipts_; }
  bool is_current() const { return parts_.is_current(); }
  // Returns the log of the term that this node serves, or null.
  const TermLog* served() const {
    return role_ == Role::established && is_current() ? log_.get() : nullptr;
  }
  std::optional<TermId> served_term() const {
    if (served() == nullptr) return std::nullopt;
    return TermId{parts_.id(), log_->term().round};
  }
  // REQUIRES: served().
  const Followers& followers() const { return *followers_; }
  GroupLease& lease() { return lease_; }
  const GroupLease& lease() const { return lease_; }
  // Whether this node may order writes, if its view names it. Without a term they must be loose.
  bool may_order_writes() const;
  // Orders no writes until a further turn has shown that the served term is still the latest.
  void doubt_term();
  void add_statistics(ElectionStats& stats) const;

  // ---- writes of both kinds
  // What a write must wait for, because its key has changes of the other kind that a majority
  // lacks.
  enum class Obstacle : uint8_t {
    none,
    commit,       // of this term's turns
    quorum_read,  // It spreads the changes that this node has made without a term.
    election,
  };
  // `has_waited` says that the write has had its place in the key's queue.
  Obstacle obstacle_to(const object::Key& key, Durability durability, bool has_waited);
  bool may_have_loose_changes() const { return mixed_.is_tracking() || !loose_keys_.empty(); }
  // Queues a write until the turns so far have committed or failed. REQUIRES: served().
  void await_commit(const object::Key& key, Terms::Committed done);
  void note_spread(const object::Key& key) { loose_keys_.erase(key.hash); }

  // ---- turns
  // Notes a change that this node has made in the turn, which is not opened yet.
  void add(uint64_t turn, const object::Change& change, uint64_t key_hash, Durability durability);
  // These are as in Terms. REQUIRES: served().
  void write(const storage::RecordId& id, std::string_view record);
  void confirm(size_t record_bytes = 0);
  void replicate_erasure(const storage::RecordId& id);
  void when_committed(Terms::Committed done);
  // REQUIRES: the group is among GroupTable::unopened().
  OpenedTurn open(uint64_t turn);
  void acknowledge(TermLog& log, const object::NodeId& voter, uint64_t turn);
  // The voter has refused a turn of the term. It has promised a higher ballot, or is not ready.
  void on_refused(const TermLog& log, const object::NodeId& voter, bool is_superseded);
  // Replies no longer wait for some turns. REQUIRES: no reply is released yet.
  void on_turns_resolved();

  // ---- other replicas
  void confirm_term_with(const object::NodeId& node);
  void share(const object::NodeId& with, ShareRequest request, cluster::Responder<bool> respond);
  // Whether the node may have this replica's keys, as far as damage is concerned.
  bool shares_with(const object::NodeId& node, uint16_t slot) const;
  // Commits an empty turn, if this node serves the term.
  void commit_barrier(const Ballot& term, ReplicaRecovery::BarrierDone done);

 private:
  enum class Role : uint8_t { follower, candidate, proposed, established };
  struct CommitWaiter {
    std::shared_ptr<const TermLog> log;
    uint64_t turn = 0;
    Terms::Committed done;
  };

  // The turns of a single voter commit at once, so it has no tail.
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
  // These describe the last term that this node has won. Its turns may commit after it has ended.
  std::shared_ptr<TermLog> log_;
  std::shared_ptr<Followers> followers_;      // null unless the role is `proposed` or `established`
  std::vector<ReceiptLog> adopted_receipts_;  // They are final once a term is established.
  std::optional<Durability> unopened_;  // the strictest change of the term that is not sent yet
  std::string unsent_records_, sent_records_;  // updates of IntentTable
  std::unique_ptr<runtime::Timer> erasure_timer_;
  std::vector<CommitWaiter> commit_waiters_;
  // The hashes of the keys that this node has changed without a term, until a majority has them.
  boost::unordered_flat_set<uint64_t> loose_keys_;
  uint64_t last_loose_turn_ = 0;
  MixedWrites mixed_;
  GroupLease lease_;
  unsigned doubts_ = 0;  // the calls of doubt_term() whose turns are pending
  uint64_t won_ = 0;
};

}  // namespace quorate::coordinator
