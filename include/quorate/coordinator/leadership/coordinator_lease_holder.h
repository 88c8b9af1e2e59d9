// CoordinatorLeaseHolder: the settled slots that no other node can change now, so that this node
// answers for them without asking another node (docs/internals/cluster.md, "Leases").
//
// All settled slots are asked for in rounds, one message to each replica, long before the last one
// ends. When a slot was unsettled another round begins at once and the earlier ones are void, since
// the question also tells replicas what they may lease to others again. Thread: the shard's. Units:
// microseconds.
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
  // Of the slots that it was asked to keep, those that the replica does not lease; nothing if there
  // was no answer.
  using Refused = std::move_only_function<void(const std::optional<object::SlotSet>& refused)>;
  using Ask = std::function<void(const object::NodeId& replica,
                                 const CoordinatorLeaseRequest& question, Refused done)>;

  // Of one shard of `shards`. REQUIRES: the loop and `settled` outlive it; nothing that `ask` was
  // given is called afterwards.
  CoordinatorLeaseHolder(runtime::Loop& loop, const SettledSlots& settled, Ask ask, unsigned shard,
                         unsigned shards)
      : loop_(loop), settled_(settled), ask_(std::move(ask)), shard_(shard), shards_(shards) {}

  // After `settled` has it.
  void set_view(std::shared_ptr<const cluster::ClusterView> view);
  // This node answers for nothing any more; the next end_turn() tells the others.
  void give_up() {
    given_up_ = true;
    rounds_ = {};
  }

  // `now_us` is Clock::latest_us(), not before the client's request came.
  bool hold(uint16_t slot, uint64_t now_us) const;
  // By how many other replicas a slot must be leased.
  unsigned needed() const;
  // Calls `done` soon, when the slot is held, or with false.
  using Held = std::move_only_function<void(bool held)>;
  void when_leased(uint16_t slot, Held done);
  // When all that the turn did has been sent.
  void end_turn();

 private:
  static constexpr uint64_t kRenewUs = 100'000;
  // Between rounds while slots are being settled; if one of them takes longer it is not waited for.
  static constexpr uint64_t kNextUs = 20'000;
  // Clocks do not run at the same speed.
  static constexpr uint64_t kHeldUs = SlotPromises::kLeaseUs / 100 * 99;

  struct Round {
    uint64_t number = 0, asked_us = 0;
    uint64_t settled = 0, unsettled = 0;  // slots, until then
    object::SlotSet asked, held;
    std::vector<object::SlotSet> granted;  // by more than so many replicas
    unsigned open = 0;                     // questions
  };
  struct Waiter {
    uint16_t slot = 0;
    uint64_t since_us = 0;
    bool settled = false;  // since then
    Held done;
  };

  bool is_valid(const Round& round, uint64_t now_us) const {
    if (runtime::mutant(runtime::Mutant::lease_for_ever)) return true;
    return now_us < round.asked_us + kHeldUs && round.unsettled == settled_.statistics().unsettled;
  }
  bool is_due(uint64_t now_us) const;
  void renew(uint64_t now_us);
  void ask(Round& round, cluster::ClusterView::Place replica, const object::SlotSet& slots);
  void answered(uint64_t number, const object::SlotSet& slots,
                const std::optional<object::SlotSet>& refused);
  bool waits(Waiter& waiter, uint64_t now_us) const;
  void release_waiters(uint64_t now_us);

  runtime::Loop& loop_;
  const SettledSlots& settled_;
  const Ask ask_;
  const unsigned shard_, shards_;
  std::shared_ptr<const cluster::ClusterView> view_;
  std::vector<object::SlotSet> slots_of_;  // each member's, of this shard
  bool given_up_ = false;
  uint64_t last_ = 0;                                            // round
  std::array<Round, SlotPromises::kLeaseUs / kRenewUs> rounds_;  // by their numbers
  std::map<object::NodeId, object::SlotSet> asked_;              // last, of each replica
  std::vector<Waiter> waiters_;
};

}  // namespace quorate::coordinator
