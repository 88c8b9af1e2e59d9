// Admission decides when a command may use its keys in a cluster (docs/internals/cluster.md, "A
// request").
//
// admit() checks each key, waits for whatever is missing, and checks again until nothing is:
//
//   replicas do not keep up (writes)            wait for the send window, in order of arrival
//   another node coordinates, too few replicas  refuse (writes)
//   read leases are being revoked               wait until they have ended
//   the key is on disk or locked                load it, or wait for the lock
//   its row is damaged                          refuse, and fetch the slot from other replicas
//   an undecided transaction has changed it     refuse
//   the slot is not claimed (writes)            wait for the election
//   it has changes of the other kind (writes)   wait until a majority has them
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
#include "quorate/coordinator/locks/shard_coordinator.h"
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
    // In a settled slot, of which this node has every acknowledged change, a write needs no quorum
    // read: the replicas' acknowledgements prove that its term is the latest. A command that may
    // end up changing nothing gets no such proof, so it needs read_and_change.
    change,
    read_and_change,
  };
  // How sure this node must be that it has every acknowledged change of a key. At the coordinator,
  // each level includes the previous ones. At another replica, a read lease provides all levels
  // except to_change.
  enum class Certainty : uint8_t {
    to_change,  // the slot is settled
    // It is also leased. The reply must wait for the commit if shows_uncommitted().
    to_read_after_commit,
    // In addition, shows_uncommitted() is false unless the key is a collection.
    to_read,
    // In addition, no local change of the slot lacks its quorum.
    to_reply,
  };
  struct Parts {
    ShardCoordinator& coordinator;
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

  // REQUIRES: the parts outlive it.
  explicit Admission(Parts parts);

  // Call it before the parts get the view, because they may wake waiters, and call
  // send_window().resume() afterwards. REQUIRES: called before any of the methods below.
  void set_view(std::shared_ptr<const cluster::ClusterView> view) { view_ = std::move(view); }
  SendWindowQueue& send_window() { return send_window_; }
  // Refuses all commands from now on, because the node is shutting down.
  void close() { closed_ = true; }
  // Call it when new requests have arrived. A lease counts for them if it was valid at any time
  // after that.
  void on_requests_arrived() { now_us_ = 0; }
  // Unsettles all slots if the process was paused for so long that other nodes may have taken over.
  void check_for_pause();
  uint64_t pauses() const { return pauses_; }
  void end_turn();

  // Calls `run` when the command may run or is refused, possibly at once. REQUIRES: the keys belong
  // to this shard, and their names stay valid until then.
  void admit(std::span<const object::Key> keys, Need need, QuorumChoice own,
             ShardCoordinator::Run run);
  // Starts the loads and quorum reads for a command that must run after others, so that they
  // overlap. The ticket may be dropped, or be passed to admit() when it is the command's turn.
  TicketRef look_ahead(std::span<const object::Key> keys, Need need, QuorumChoice own);
  void admit(const TicketRef& ticket, ShardCoordinator::Run run);
  // The fast path. It returns true if the command may run now; otherwise the caller uses admit().
  bool pass(const object::Key& key, Need need, QuorumChoice own);
  // Whether a write must wait, because the key would have uncommitted strict and loose changes.
  bool meets_other_kind(const object::Key& key, QuorumChoice own);
  // Returns true if a transaction that has locked keys in these slots may change them in this turn.
  bool rely_on(std::span<const uint16_t> slots);

  // Whether the local copy of the key is known to be current, without a quorum read.
  bool is_current(const object::Key& key, Certainty wanted) const;
  // Whether no other node can have committed a change of the slot since the requests arrived.
  bool has_lease(uint16_t slot) const;
  // Returns the slots that are settled, and leased at that time.
  object::SlotSet leased_slots(uint64_t now_us) const;
  // Whether a distributed transaction that is being committed has locked the key.
  bool has_intent(const object::Key& key) const;
  // Whether a read without a quorum may show a change that has not committed yet.
  bool shows_uncommitted(const object::Key& key) const;

  // Succeeds if this shard has every acknowledged key of its part of these slots. The code is
  // `unsettled` if it will have them soon. A connection that has lowered R gets the local keys of
  // slots that cannot be settled because too few replicas are healthy.
  runtime::Status has_all_keys(const object::SlotSet& slots, QuorumChoice own);
  static constexpr std::string_view kUnsettled =
      "the coordinator of some slots is still catching up with their replicas";
  // Whether this shard has a coordinator lease or a read lease on each of its slots, and so has
  // every acknowledged change of them. It may also have changes that have not committed yet.
  // Missing read leases are requested.
  bool leases_all_slots();

  // Settles the slot ahead of others, because something waits for it.
  void hurry(uint16_t slot);
  // Fails with the reason if this node cannot flush the slots now.
  runtime::Status may_change(const object::SlotSet& slots) const;

 private:
  struct LargeRead;
  struct Progress;

  static TicketRef make_ticket(std::span<const object::Key> keys, Need need, QuorumChoice own);
  void check(const TicketRef& ticket);
  void resume(const TicketRef& ticket);
  void finish(Ticket& ticket);
  // Each of these returns whether the ticket now waits.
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
  // Whether all commands are refused.
  bool is_closed() const { return closed_ || !trusts_clock(); }
  bool belongs_to_coordinator(const Ticket& ticket, const object::Key& key) const;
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
