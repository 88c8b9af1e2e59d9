// Admission: decides when a command may use its keys in a cluster (docs/internals/cluster.md, "A
// request").
//
// admit() looks at each key, waits for what is missing, and looks again until nothing is:
//
//   replicas do not keep up (changes)           wait for room, in the order of arrival
//   another node coordinates, too few replicas  refuse
//   read leases are being revoked               wait until they have ended
//   the key is on disk or behind a gate         load it
//   the slot is not promised (changes)          wait for the promises
//   this node may lack something of the key     read it from a quorum
//
// Invariant: `run` is called in the same turn as the last look, so all of this holds when the
// command runs. Errors: the whole text of a reply; the command must not run. Thread: the shard's.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/coordinator/leadership/coordinator_lease_holder.h"
#include "quorate/coordinator/leadership/quorum_choice.h"
#include "quorate/coordinator/leadership/settled_slots.h"
#include "quorate/coordinator/leadership/slot_promises.h"
#include "quorate/coordinator/locks/shard_coordinator.h"
#include "quorate/coordinator/reads/quorum_reads.h"
#include "quorate/coordinator/reads/replica_reads.h"
#include "quorate/coordinator/replication/catch_up.h"
#include "quorate/coordinator/replication/replicator.h"
#include "quorate/object/slot_set.h"
#include "quorate/repair/slot_puller.h"

namespace quorate::coordinator {

class Admission {
 public:
  enum class Need : uint8_t {
    read,
    // In a settled slot this asks no replica. The copies of the change show whether the promises
    // held, so a command that changes nothing has shown nothing: it needs the third kind.
    change,
    read_and_change,
  };
  // How sure this node must be that it has every acknowledged change. At the coordinator each
  // includes those before. A read lease gives another replica the last two.
  enum class Certainty : uint8_t {
    to_change,  // the slot is settled
    to_read,    // and leased; of a collection the reply must still wait, if shows_uncopied()
    to_answer,  // and all that is here has its copies
  };
  struct Parts {
    ShardCoordinator& coordinator;
    Replicator& replicator;
    QuorumReads& reads;
    const SlotPromises& promises;
    SettledSlots& settled;
    CoordinatorLeaseHolder& leases;
    ReplicaReads& replica_reads;
    const CatchUp& catch_up;
    repair::SlotPuller& puller;
    bool settles = true;  // ShardCluster::Settings::settles
  };

  // REQUIRES: the parts outlive it.
  explicit Admission(Parts parts);

  // Before the parts have it, because they may end waits; then let_waiters_in(). REQUIRES: called
  // before all that follows.
  void set_view(std::shared_ptr<const cluster::ClusterView> view) { view_ = std::move(view); }
  // Calls `task`, at once or later, when the replicas of the slot have room for more changes.
  void when_send_window_opens(uint16_t slot, runtime::Task task);
  // Changes that wait for room go on, as far as there is some.
  void let_waiters_in();
  // The node will stop: everything is refused from now on.
  void close() { closed_ = true; }
  // To be called when requests have come: a lease counts if it held at some time after that.
  void requests_came() { now_us_ = 0; }
  // Unsettles all slots if the shard has had no turn for so long that others may have taken over.
  void look_for_pause();
  void end_turn();

  // Calls `run`, perhaps at once. REQUIRES: the keys are of this shard, and their names stay until
  // then.
  void admit(std::span<const object::Key> keys, Need need, QuorumChoice own,
             ShardCoordinator::Run run);
  // The short way for what need not wait: true admits the command, false says to ask admit().
  bool pass(const object::Key& key, Need need, QuorumChoice own);
  // For an operation that holds keys of these slots: true if it may use them in this turn.
  bool rely_on(std::span<const uint16_t> slots);

  bool has_everything(const object::Key& key, Certainty wanted) const;
  // Whether a read that asked no replica may show a change that has not its copies yet.
  bool shows_uncopied(const object::Key& key) const;

  // Succeeds if this shard has every acknowledged key of its part of these slots. The error is
  // kUnsettled if it will have them soon. A connection that has lowered R gets the local keys of
  // slots that cannot be settled because too few replicas are healthy.
  runtime::Status has_all_keys(const object::SlotSet& slots, QuorumChoice own);
  static constexpr std::string_view kUnsettled =
      "TRYAGAIN the coordinator of some slots is still catching up with their replicas";

  // Why these slots cannot be flushed here and now.
  runtime::Status may_change(const object::SlotSet& slots) const;
  // Why they cannot be changed at any node.
  runtime::Status enough_replicas(const object::SlotSet& slots) const;

 private:
  struct LargeRead;
  struct Progress;
  struct Ticket;
  using TicketRef = std::shared_ptr<Ticket>;

  void look(const TicketRef& ticket);
  void resume(const TicketRef& ticket);
  void finish(Ticket& ticket);
  // Each returns whether the ticket waits now.
  bool look_at_key(const TicketRef& ticket, Progress& at);
  bool await_revocation(const TicketRef& ticket, Progress& at);
  bool await_load(const TicketRef& ticket, Progress& at);
  bool await_promise(const TicketRef& ticket, Progress& at);
  bool await_read(const TicketRef& ticket, Progress& at);
  bool await_lease(const TicketRef& ticket, Progress& at);
  bool await_quorum(const TicketRef& ticket, Progress& at, unsigned read);

  runtime::Status refusal(const Ticket& ticket, const object::Key& key) const;
  runtime::Status enough_replicas(uint16_t slot, unsigned write, std::string_view of) const;
  bool has_stand_ins(const Ticket& ticket, const object::Key& key) const;
  unsigned read_quorum(const Ticket& ticket, const Progress& at) const;
  uint64_t now_us() const;
  bool belongs_to_coordinator(const Ticket& ticket, const object::Key& key) const;
  bool lease_counts(const object::Key& key) const;
  bool is_collection(const object::Key& key) const;
  bool has_expired(const object::Key& key) const;
  bool has_room(const Ticket& ticket) const;
  void watch_waiters();
  void end_large_reads();
  void hurry(uint16_t slot);

  const Parts parts_;
  std::shared_ptr<const cluster::ClusterView> view_;
  bool closed_ = false;
  mutable uint64_t now_us_ = 0;  // 0: to be read
  uint64_t last_turn_us_ = 0;
  std::vector<std::shared_ptr<LargeRead>> large_reads_;
  std::deque<TicketRef> room_waiters_;
  std::unique_ptr<runtime::Timer> room_timer_;  // while there are any
};

}  // namespace quorate::coordinator
