// Admission decides when a command may use its keys in a cluster (docs/internals/cluster.md, "A
// request").
//
// admit() checks each key, waits for whatever is missing, and checks again until nothing is:
//
//   replicas do not keep up (writes)            wait for the send window, in order of arrival
//   another node leads, too few replicas        refuse (writes)
//   read leases are being revoked               wait until they have ended
//   the key is on disk or locked                load it, or wait for the lock
//   its row is damaged                          refuse, and fetch the slot from other replicas
//   an undecided transaction has changed it     refuse
//   this node may not order writes yet          wait for the election
//   it would mix strict and loose writes        wait until a majority has the earlier ones
//   the local copy of the key may be stale      run a quorum read
//
// Invariant: `run` is called in the same turn as the last check, so all conditions hold when the
// command runs. Errors: the message is the complete error reply, and the command must not run.
// Thread: the shard's.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/coordinator/leadership/quorum_choice.h"
#include "quorate/coordinator/leadership/settled_slots.h"
#include "quorate/coordinator/locks/shard_scheduler.h"
#include "quorate/coordinator/reads/quorum_reads.h"
#include "quorate/coordinator/reads/replica_reads.h"
#include "quorate/coordinator/replication/catch_up.h"
#include "quorate/coordinator/replication/replicator.h"
#include "quorate/coordinator/replication/send_window_queue.h"
#include "quorate/object/slot_set.h"
#include "quorate/repair/slot_puller.h"
#include "quorate/runtime/heartbeat.h"

namespace quorate::storage {
class IntentTable;
}

namespace quorate::coordinator {

class Elections;
class SlotSweep;

class Admission {
 public:
  enum class Need : uint8_t {
    read,
    // `change` is for a command that always writes. It needs no quorum read if this node has every
    // acknowledged change of the slot, because its commit proves that this node still leads. A
    // command that may write nothing gets no such proof, so it needs `read_and_change`.
    change,
    read_and_change,
  };
  // How sure this node must be that its copy of a key is current. At the leader, each level
  // includes the previous ones. At a follower, a read lease gives all levels except to_change.
  enum class Certainty : uint8_t {
    to_change,  // This node has every acknowledged change of the slot (SettledSlots).
    // This node also has a lease on the slot. If shows_uncommitted() is true, the reply must wait
    // for the commit.
    to_read_after_commit,
    // As to_read_after_commit, but the slot has no uncommitted change, or the key is a collection.
    to_read,
    // As to_read, but without the exception for collections, so the reply need not wait.
    to_reply,
  };
  struct Parts {
    ShardScheduler& scheduler;
    Replicator& replicator;
    QuorumReads& reads;
    SettledSlots& settled;
    ReplicaReads& replica_reads;
    const CatchUp& catch_up;
    repair::SlotPuller& puller;
    Elections& elections;
    SlotSweep& sweep;
    bool settles = true;                            // ShardCluster::Settings::settles
    const runtime::Heartbeat* heartbeat = nullptr;  // ShardCluster::Settings::heartbeat
  };
  struct Ticket;
  using TicketRef = std::shared_ptr<Ticket>;

  // REQUIRES: everything that `parts` refers to outlives this object.
  explicit Admission(Parts parts);

  // Sets the cluster view. REQUIRES: the first call precedes all other calls. The caller gives each
  // view to this object before the objects in Parts, which may wake waiting commands, and finally
  // calls send_window().resume().
  void set_view(std::shared_ptr<const cluster::ClusterView> view) { view_ = std::move(view); }
  SendWindowQueue& send_window() { return send_window_; }
  // Refuses all commands from now on, because the node is shutting down.
  void close() { closed_ = true; }
  // Discards the cached time, so that leases are checked against a time after the requests arrived.
  void on_requests_arrived() { now_us_ = 0; }
  // Detects a pause of the process that was long enough for a failover. The node must then confirm
  // its terms and catch up again (settled_slots.h) before it trusts its own copies.
  void check_for_pause();
  uint64_t pauses() const { return pauses_; }
  void end_turn();

  // Calls `run`, possibly at once, when the command is allowed to run or has been refused.
  // REQUIRES: the keys belong to this shard, and their names stay valid until `run` is called.
  void admit(std::span<const object::Key> keys, Need need, QuorumChoice own,
             ShardScheduler::Run run);
  // Starts the disk loads and quorum reads of a pipelined command early, so that they overlap with
  // those of earlier commands. The caller later passes the ticket to admit(), or drops it.
  TicketRef look_ahead(std::span<const object::Key> keys, Need need, QuorumChoice own);
  void admit(const TicketRef& ticket, ShardScheduler::Run run);
  // The fast path. It returns true if the command may run now; otherwise the caller uses admit().
  bool pass(const object::Key& key, Need need, QuorumChoice own);
  // Whether a write must wait, so that the key never has uncommitted changes both with a majority
  // quorum (strict) and with a smaller W (loose).
  bool meets_other_kind(const object::Key& key, QuorumChoice own);
  // Whether a transaction that has locked keys in these slots may change them now. This node must
  // lead the slots, have all their acknowledged changes, reach W replicas, and have a trusted clock
  // and writable storage. If the result is false, the catch-up of the slots is prioritized.
  bool rely_on(std::span<const uint16_t> slots);

  // Whether the local copy of the key is known to be current, without a quorum read.
  bool is_current(const object::Key& key, Certainty wanted) const;
  // Whether this node has a leader lease on the slot and has caught up, so that no other node can
  // have committed a change since the current requests arrived.
  bool has_lease(uint16_t slot) const;
  // Returns the slots on which this node has a leader lease at that time, and needs no quorum read.
  object::SlotSet leased_slots(uint64_t now_us) const;
  // Whether a distributed transaction that is being committed has locked the key.
  bool has_intent(const object::Key& key) const;
  // Whether a read without a quorum may show a change that has not committed yet.
  bool shows_uncommitted(const object::Key& key) const;

  // Succeeds if this node leads the slots, and this shard has every acknowledged key of those that
  // it owns. The error code is `unsettled` while it is still catching up. If too few replicas are
  // healthy for a catch-up, it succeeds anyway if there are enough for the lowered R in `own`.
  runtime::Status has_all_keys(const object::SlotSet& slots, QuorumChoice own);
  static constexpr std::string_view kUnsettled =
      "the coordinator of some slots is still catching up with their replicas";
  // Whether this shard has a leader lease or a read lease on each of its slots, and so has every
  // acknowledged change of them. It may also have changes that have not committed yet. Missing read
  // leases are requested.
  bool leases_all_slots();

  // Moves the slot to the front of the catch-up queue, because a command waits for it.
  void hurry(uint16_t slot);
  // Fails with the reason if this node may not run a FLUSHDB or FLUSHALL on the slots now.
  runtime::Status may_change(const object::SlotSet& slots) const;

 private:
  struct LargeRead;
  struct Progress;

  static TicketRef make_ticket(std::span<const object::Key> keys, Need need, QuorumChoice own);
  void check(const TicketRef& ticket);
  void resume(const TicketRef& ticket);
  void finish(Ticket& ticket);
  // Each of these returns true if the command has to wait.
  bool check_key(const TicketRef& ticket, Progress& at);
  bool await_revocation(const TicketRef& ticket, Progress& at);
  bool await_load(const TicketRef& ticket, Progress& at);
  bool await_claim(const TicketRef& ticket, Progress& at);
  bool await_other_kind(const TicketRef& ticket, Progress& at);
  bool await_read(const TicketRef& ticket, Progress& at);
  bool await_lease(const TicketRef& ticket, Progress& at);
  void confirm_term(const TicketRef& ticket, Progress& at);
  bool await_quorum(const TicketRef& ticket, Progress& at, unsigned read);

  bool lacks_term(const Ticket& ticket, const object::Key& key) const;
  bool has_orphan_in(const object::SlotSet& slots) const;
  bool waits_for_intent(const Ticket& ticket, const object::Key& key) const;
  bool is_stale(const Ticket& ticket, const Progress& at) const;
  runtime::Status refusal(const Ticket& ticket, const object::Key& key) const;
  bool has_stand_ins(const Ticket& ticket, const object::Key& key) const;
  unsigned read_quorum(const Ticket& ticket, const Progress& at) const;
  uint64_t now_us() const;
  bool trusts_clock() const { return view_->trusts(clock_); }
  bool is_closed() const { return closed_ || !trusts_clock(); }
  bool belongs_to_leader(const Ticket& ticket, const object::Key& key) const;
  bool lease_counts(const object::Key& key) const;
  bool is_collection(const object::Key& key) const;
  bool has_expired(const object::Key& key) const;
  void end_large_reads();

  const Parts parts_;
  const runtime::Clock& clock_;
  const storage::IntentTable& intents_;
  std::shared_ptr<const cluster::ClusterView> view_;
  bool closed_ = false;
  mutable uint64_t now_us_ = 0;  // cached; 0 if the clock must be read
  uint64_t last_turn_us_ = 0, pauses_ = 0;
  std::vector<std::shared_ptr<LargeRead>> large_reads_;
  SendWindowQueue send_window_;
};

}  // namespace quorate::coordinator
