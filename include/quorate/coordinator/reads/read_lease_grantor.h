// ReadLeaseGrantor is the leader's side of read leases: it grants them to other replicas, and
// revokes them (docs/internals/leases.md, "Read leases"). A holder (read_lease_holder.h) serves
// reads from its own copy, without a quorum.
//
// Invariant: while a replica holds a lease on a slot, this node reveals no state of the slot that
// the holder lacks, unless the holder knows that the key is pending.
// - This node's changes commit only when every holder has applied them (WriteQuorumTracker).
// - An intent names the keys that a distributed transaction will change.
// - Any other change of the slot revokes the leases, and this node stops until they end (fenced()).
//
// Holders are told the last turn (Raft's log entry) up to which all turns have committed, or have
// timed out but reached every holder. A `term` here is not an election term: it is the ID of one
// uninterrupted lease, which lasts until it expires or the holder gives it up. Thread: the shard's.
// Units: microseconds.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string_view>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/cluster/peer_calls.h"
#include "quorate/coordinator/leadership/settled_slots.h"
#include "quorate/coordinator/replication/catch_up.h"
#include "quorate/coordinator/replication/replicator.h"
#include "quorate/object/slot_set.h"
#include "quorate/repair/slot_puller.h"
#include "quorate/runtime/loop.h"
#include "quorate/runtime/random.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::coordinator {

class Elections;
struct LeaseRequest;
struct LeaseResponse;

// The duration of a read lease. A holder that has stopped delays writes for at most this long.
inline constexpr uint64_t kReadLeaseUs = 400'000;

// Whether the cluster's settings allow read leases: N <= 3, W = 2, R >= 2, and no change of the
// ring is under way. The protocol relies on every quorum containing the leader or the holder, and
// on a change being durable once both have it.
inline bool allows_read_leases(const cluster::ClusterView& view) {
  const cluster::Quorum& quorum = view.quorum();
  return view.configured().replicas <= 3 && quorum.write == 2 && quorum.read >= 2 &&
         !view.is_moving();
}

// The objects that the grantor and the holder use. REQUIRES: they outlive both.
struct ReadLeaseParts {
  runtime::Loop& loop;
  runtime::Random& random;
  cluster::PeerCalls& calls;
  const storage::ShardStore& store;
  const object::ActorTable& actors;
  Replicator& replicator;
  repair::SlotPuller& puller;
  const CatchUp& catch_up;
  const Elections& elections;
  const SettledSlots& settled;
};

class ReadLeaseGrantor {
 public:
  // Serves lease requests from now on.
  explicit ReadLeaseGrantor(const ReadLeaseParts& parts);
  ReadLeaseGrantor(const ReadLeaseGrantor&) = delete;
  ReadLeaseGrantor& operator=(const ReadLeaseGrantor&) = delete;

  // Sets the cluster view, and revokes all leases if the ring or the leader of a leased slot has
  // changed. The first view revokes those that this node may have granted before it restarted.
  void set_view(std::shared_ptr<const cluster::ClusterView> view);
  void set_enabled(bool enabled);
  // Schedules commit notices for the holders, and resumes the tasks of after_holders(). REQUIRES:
  // the changes of this pass of the event loop have been sent.
  void end_turn();

  // Reports that a repair or another node's write has changed the slot. If any replica has a lease
  // on that slot, all leases of this shard are revoked, and fenced() becomes true.
  void merged(uint16_t slot);
  // Whether this node waits for revoked leases to end. A holder may then lack a change that is
  // here, so the node must run no command, cast no vote, and acknowledge nothing.
  bool fenced() const { return fenced_; }
  // Runs `task`, perhaps at once, when !fenced() and all lease holders have the log up to `turn`.
  void after_holders(uint64_t turn, runtime::Task task);

  // Returns the lease id and the commit index for the message that carries `turn` to a holder.
  LeaseStamp stamp(const object::NodeId& holder, uint64_t turn);

  size_t holders() const { return holders_.size(); }
  uint64_t revocations() const { return revocations_; }

 private:
  struct Holder {
    uint64_t term = 0;
    object::SlotSet slots;
    bool revoked = false;   // the revocation is sent, but not confirmed yet
    uint64_t notified = 0;  // the last commit index that the holder was told
    std::unique_ptr<runtime::Timer> expiry, retry;
  };
  struct Waiter {
    uint64_t turn = 0;
    runtime::Task task;
  };

  void serve(const object::NodeId& from, const LeaseRequest& request,
             cluster::Responder<LeaseResponse> reply);
  bool may_grant(const object::NodeId& to, const LeaseRequest& request) const;
  object::SlotSet grantable(const object::NodeId& to, object::SlotSet slots) const;
  void pull(const object::NodeId& from, const object::SlotSet& slots);
  Holder& extend(const object::NodeId& node);
  void revoke(const object::NodeId& node);
  void revoke_all();
  void fence();
  void send_revocation(const object::NodeId& node, uint64_t term);
  Holder* find(const object::NodeId& node, uint64_t term);
  void end_term(const object::NodeId& node);
  uint64_t committed() const {
    return parts_.replicator.write_quorum().last_turn_readable_by_holders();
  }
  void notify_commit();
  bool must_wait(uint64_t turn) const {
    return fenced_ || !parts_.replicator.write_quorum().holders_have(turn);
  }

  const ReadLeaseParts parts_;
  std::shared_ptr<const cluster::ClusterView> view_;
  bool enabled_ = true;
  bool fenced_ = false;
  uint64_t last_term_;
  std::map<object::NodeId, Holder> holders_;
  object::SlotSet pulling_;
  std::vector<Waiter> waiters_;
  std::unique_ptr<runtime::Timer> commit_timer_;
  uint64_t revocations_ = 0;
};

}  // namespace quorate::coordinator
