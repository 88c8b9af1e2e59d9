// CoordinatorLeaseHolder is the coordinator's side of its lease: it requests and renews leases on
// its settled slots (docs/internals/leases.md, "Coordinator leases"). While N - W other replicas
// have granted a lease (coordinator_lease_grantor.h), no other node can commit a change in the
// slot, so this node reads it without a quorum. This corresponds to a leader lease in Raft.
//
// Leases on all settled slots are requested in rounds, with one message to each replica, long
// before the previous round expires. When a slot is unsettled, all earlier rounds become invalid
// and a new one begins at once, because a request also releases the slots that it no longer names.
// Thread: the shard's. Units: microseconds.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/coordinator/leadership/coordinator_lease_grantor.h"
#include "quorate/coordinator/leadership/settled_slots.h"
#include "quorate/coordinator/leadership/slot_promises.h"
#include "quorate/object/slot_set.h"
#include "quorate/runtime/loop.h"
#include "quorate/runtime/mutants.h"

namespace quorate::coordinator {

class CoordinatorLeaseHolder {
 public:
  // Receives the requested slots that the replica refused to lease, or nothing if it did not
  // respond.
  using Refused = std::move_only_function<void(const std::optional<object::SlotSet>& refused)>;
  using SendRequest = std::function<void(const object::NodeId& replica,
                                         const CoordinatorLeaseRequest& request, Refused done)>;

  // Works for shard number `shard` of `shards`. REQUIRES: the loop and `settled` outlive it, and no
  // callback that was passed to `send_request` runs after its destruction.
  CoordinatorLeaseHolder(runtime::Loop& loop, const SettledSlots& settled, SendRequest send_request,
                         unsigned shard, unsigned shards)
      : loop_(loop),
        settled_(settled),
        send_request_(std::move(send_request)),
        shard_(shard),
        shards_(shards) {}

  // REQUIRES: `settled` has the view already.
  void set_view(std::shared_ptr<const cluster::ClusterView> view);
  // Gives up all leases for good. The next end_turn() releases them at the replicas.
  void give_up() {
    given_up_ = true;
    rounds_ = {};
  }

  // Whether this node has a valid lease on the slot. REQUIRES: `now_us` is from Clock::latest_us(),
  // and not earlier than the arrival of the client's request.
  bool holds(uint16_t slot, uint64_t now_us) const;
  // Returns all slots for which holds() is true.
  object::SlotSet held(uint64_t now_us) const;
  // How many other replicas must grant the lease on a slot.
  unsigned needed() const;
  // Calls `done` with true once the slot is leased, or with false if that does not happen soon.
  using Held = std::move_only_function<void(bool held)>;
  void when_leased(uint16_t slot, Held done);
  // Call it after the turn's changes were sent.
  void end_turn();

 private:
  static constexpr uint64_t kRenewUs = 100'000;
  // The interval between rounds while slots are being settled. A round that takes longer is not
  // waited for.
  static constexpr uint64_t kNextUs = 20'000;
  // The holder ends its lease 1 % early, to allow for clock drift.
  static constexpr uint64_t kHeldUs = SlotPromises::kLeaseUs / 100 * 99;

  struct Round {
    uint64_t number = 0, requested_us = 0;
    uint64_t settled = 0, unsettled = 0;  // the counters of SettledSlots when the round began
    object::SlotSet requested, held;
    // Element i has the slots that more than i replicas have granted.
    std::vector<object::SlotSet> granted;
    unsigned open = 0;  // requests in flight
  };
  struct Waiter {
    uint16_t slot = 0;
    uint64_t since_us = 0;
    bool settled = false;  // whether the slot has been settled since since_us
    Held done;
  };

  bool is_valid(const Round& round, uint64_t now_us) const {
    if (runtime::mutant(runtime::Mutant::lease_never_expires)) return true;
    return now_us < round.requested_us + kHeldUs &&
           round.unsettled == settled_.statistics().unsettled;
  }
  bool is_due(uint64_t now_us) const;
  void renew(uint64_t now_us);
  void request_from(Round& round, cluster::ClusterView::Place replica,
                    const object::SlotSet& slots);
  void on_response(uint64_t number, const object::SlotSet& slots,
                   const std::optional<object::SlotSet>& refused);
  bool waits(Waiter& waiter, uint64_t now_us) const;
  void release_waiters(uint64_t now_us);

  runtime::Loop& loop_;
  const SettledSlots& settled_;
  const SendRequest send_request_;
  const unsigned shard_, shards_;
  std::shared_ptr<const cluster::ClusterView> view_;
  std::vector<object::SlotSet> slots_of_;  // by member: its slots in this shard
  bool given_up_ = false;
  uint64_t last_ = 0;                                            // the number of the last round
  std::array<Round, SlotPromises::kLeaseUs / kRenewUs> rounds_;  // a ring buffer, indexed by number
  std::map<object::NodeId, object::SlotSet>
      last_requested_;  // the slots last requested from each replica
  std::vector<Waiter> waiters_;
};

}  // namespace quorate::coordinator
