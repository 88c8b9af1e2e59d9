// SettledSlots tracks the slots that this node coordinates and of which it has every acknowledged
// change. A command changes a key in such a slot without a quorum read (docs/internals/leases.md,
// "Settled slots"). Settling a slot corresponds to phase 1 of Multi-Paxos.
//
// A slot is `promised` once all other healthy replicas have promised it to this node
// (slot_promises.h), and `settled` once this node has also pulled their changes. Any sign that
// another node may have coordinated the slot unsettles it, and this node then requests new
// promises.
//
// Invariant: slots become promised and settled only between turns, because all changes of a turn
// are sent with the same promise numbers. Thread: the shard's.
#pragma once

#include <bitset>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/coordinator/leadership/slot_promises.h"
#include "quorate/object/key.h"
#include "quorate/object/slot_set.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/loop.h"

namespace quorate::coordinator {

class SettledSlots {
 public:
  // How long commands wait for a slot, counted from when it was unsettled. Other nodes take up to a
  // second to learn that a node has come back and considers itself the coordinator.
  static constexpr uint64_t kWaitUs = 1'000'000;

  using Done = std::move_only_function<void(runtime::Status)>;
  // The argument is empty if the replica did not respond.
  using Promised = std::move_only_function<void(std::optional<SlotPromises::Response>)>;
  struct Parts {
    runtime::Loop& loop;
    // Requests promises for the slots from a replica, or checks whether it is ready to give them.
    std::function<void(const object::NodeId& replica, SlotPromises::RequestKind what,
                       std::span<const uint16_t> slots, Promised done)>
        send_request;
    // Pulls a slot from as many other replicas as settling requires.
    std::function<void(uint16_t slot, Done done)> settle;
    // Notifies a node that its health has changed in this node's view.
    std::function<void(const object::NodeId& node)> notify;
    // Whether this node may coordinate the slot: it has not leased it to another one.
    std::function<bool(uint16_t slot)> claim;
  };
  struct Statistics {
    uint64_t settled = 0;  // how often a slot became settled
    uint64_t unsettled = 0;
    uint64_t failed = 0;  // failed attempts
    uint64_t doubts = 0;
  };

  // Works for shard number `shard` of `shards`. REQUIRES: the loop outlives it, and no callback
  // that was passed to the parts runs after its destruction.
  SettledSlots(Parts parts, unsigned shard, unsigned shards);

  // REQUIRES: the objects behind the parts' functions have the view already.
  void set_view(std::shared_ptr<const cluster::ClusterView> view);
  // Starts to settle a promised slot at once, ahead of the queue, because a command waits for it.
  void hurry(uint16_t slot);
  // Unsettles all slots that are shared with the node, because it may have coordinated them.
  void doubt(const object::NodeId& node);
  // Unsettles the slots, because any node may have coordinated any of them.
  void doubt_all(const object::SlotSet& slots = object::SlotSet::all());
  // Repeats the attempts that have failed now, because their obstacle is gone.
  void retry_now();
  // The replica has reported that the promise of that number no longer holds. The report is ignored
  // if a later promise exists: a node that was down for long may still respond to thousands of
  // messages that were sent before that promise.
  void broken(const object::NodeId& replica, uint64_t number);

  // Call it after the turn's changes were sent.
  void end_turn() {
    if (!fresh_.empty()) take_effect();
  }

  bool settled(uint16_t slot) const { return settled_.contains(slot); }
  const object::SlotSet& all() const { return settled_; }
  // Whether every other healthy replica has promised the slot.
  bool promised(uint16_t slot) const { return promised_[slot]; }
  // Returns a number that changes whenever the slot is unsettled.
  uint32_t generation(uint16_t slot) const { return generation_[slot]; }
  // Whether it is settled or may soon be.
  bool may_settle(uint16_t slot) const { return settled_.contains(slot) || is_fresh(slot); }
  // Whether the slot may come to be promised soon.
  bool worth_waiting(uint16_t slot) const { return !promised_[slot] && is_fresh(slot); }
  // Calls `task` when the slot is promised or not worth waiting for any more.
  void when_promised(uint16_t slot, runtime::Task task);
  // Returns the number of the replica's last promise that took effect before this turn, or 0 if
  // there is none.
  uint64_t number_of(const object::NodeId& replica) const;
  size_t count() const { return settled_.size(); }
  const Statistics& statistics() const { return statistics_; }

 private:
  static constexpr unsigned kAtATimeMax = 1024;
  // The first and the longest delay between attempts. The first is short because commands wait
  // while a slot changes its coordinator.
  static constexpr uint64_t kRetryFirstUs = 10'000, kRetryUs = 200'000;

  // A slot with the generation that it had when a request or a pull began.
  struct SlotVersion {
    uint16_t slot = 0;
    uint32_t generation = 0;
    bool settled = false;  // false if it is only promised
  };
  struct Waiter {
    uint16_t slot = 0;
    runtime::Task task;
  };
  struct Batch {
    SlotPromises::RequestKind what = SlotPromises::RequestKind::ready;
    std::vector<SlotVersion> slots;
    std::vector<bool> refused;  // by some replica
    size_t missing = 0;         // responses that have not arrived
  };

  bool is_fresh(uint16_t slot) const;
  void unsettle(uint16_t slot);
  void start();
  void request_promises(const std::shared_ptr<Batch>& batch);
  void request_promises(const std::shared_ptr<Batch>& batch, cluster::ClusterView::Place replica);
  void on_batch_complete(const Batch& batch);
  void settle_some();
  void settle(SlotVersion version);
  // If this is false, the slot has been queued again or has another coordinator.
  bool is_current(const SlotVersion& version) const {
    return version.generation == generation_[version.slot];
  }
  void on_pulled(SlotVersion version, const runtime::Status& status);
  void take_effect();
  void try_later(uint16_t slot);
  void retry_later();
  void retry();
  void release_waiters();

  Parts parts_;
  const unsigned shard_, shards_;
  std::shared_ptr<const cluster::ClusterView> view_;
  object::SlotSet settled_;
  std::bitset<object::kSlots> promised_;
  std::bitset<object::kSlots> queued_;     // in queue_ or failed_
  std::bitset<object::kSlots> preferred_;  // moved to the front of queue_ since it was unsettled
  std::vector<uint32_t> generation_;       // counts how often a slot was unsettled
  std::vector<uint64_t> since_us_;         // by slot: when its current unsettled period began
  std::vector<Waiter> waiters_;            // in order of arrival
  std::unique_ptr<runtime::Timer> wait_timer_;
  uint64_t wait_timer_due_us_ = 0;
  std::vector<SlotVersion> fresh_;  // these take effect at the end of the turn
  std::map<object::NodeId, uint64_t> numbers_, next_numbers_;  // by replica
  std::deque<uint16_t> queue_;
  std::vector<uint16_t> failed_;        // their promises must be requested again
  std::vector<SlotVersion> unsettled_;  // their pulls must be retried
  size_t slots_in_flight_ = 0;
  std::deque<SlotVersion> promised_queue_;  // promised slots that wait to be pulled
  std::bitset<object::kSlots> settling_;    // a pull of the current generation is running
  std::bitset<object::kSlots> failing_;     // in unsettled_
  size_t settling_count_ = 0;
  bool settling_some_ = false;
  bool starting_ = false;
  std::unique_ptr<runtime::Timer> retry_;
  uint64_t retry_us_ = kRetryFirstUs;
  Statistics statistics_;
};

}  // namespace quorate::coordinator
