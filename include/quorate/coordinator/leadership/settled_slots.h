// SettledSlots tracks the slots in which this node, as their leader, has every acknowledged change.
// A write to such a slot needs no quorum read first (docs/internals/leases.md, "Settled slots").
// This is local knowledge, and gives the node no authority.
//
// A slot is *claimed* once this node may order its writes, which usually means that it is the
// elected leader of the slot's group. It is *settled* once this node has pulled it from the other
// healthy replicas since then. Any sign that another node may have changed the slot undoes both.
//
// Invariant: slots become claimed and settled only between turns. Thread: the shard's.
#pragma once

#include <bitset>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/object/key.h"
#include "quorate/object/slot_set.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/loop.h"

namespace quorate::coordinator {

class SettledSlots {
 public:
  // How long commands wait for a leader to catch up on a slot, counted from when that became
  // necessary. A node that has come back may consider itself the leader for up to a second before
  // the other nodes learn of it.
  static constexpr uint64_t kWaitUs = 1'000'000;

  using Done = std::move_only_function<void(runtime::Status)>;
  struct Parts {
    runtime::Loop& loop;
    // Returns whether this node may order the slot's writes. After false, the call is retried.
    std::function<bool(uint16_t slot)> claim;
    // Fetches the slot's missing changes from the other replicas.
    std::function<void(uint16_t slot, Done done)> settle;
  };
  struct Statistics {
    uint64_t failed = 0;
    uint64_t doubts = 0;
  };

  // Works for shard number `shard` of `shards`. REQUIRES: the loop outlives it, and no callback
  // that was passed to the parts runs after its destruction.
  SettledSlots(Parts parts, unsigned shard, unsigned shards);

  void set_view(std::shared_ptr<const cluster::ClusterView> view);
  // Pulls the slot from the other replicas ahead of the queue, because a command waits for it. Does
  // nothing unless claimed(slot), or if a pull is running, is unnecessary or has just failed.
  void hurry(uint16_t slot);
  // Requires a new catch-up of all slots shared with the node, because it may have changed them.
  void doubt(const object::NodeId& node);
  // Requires a new catch-up of the slots, because any node may have changed any of them.
  void doubt_all(const object::SlotSet& slots = object::SlotSet::all());
  // Retries the failed claims and pulls now, because the cause of their failure may be gone.
  void retry_now();
  // Advances the slots' states. Call it after each event loop pass, once its changes were sent.
  void end_turn() {
    if (!unclaimed_.empty() || !pulled_.empty()) advance();
  }

  bool settled(uint16_t slot) const { return settled_.contains(slot); }
  const object::SlotSet& all() const { return settled_; }
  bool claimed(uint16_t slot) const { return claimed_[slot]; }
  // Returns a number that changes whenever the slot needs a new catch-up.
  uint32_t generation(uint16_t slot) const { return generation_[slot]; }
  // Whether this leader has caught up on the slot, or began so recently that a command should wait.
  bool may_settle(uint16_t slot) const { return settled_.contains(slot) || is_fresh(slot); }
  // Whether this leader may not order the slot's writes yet, and commands should still wait for it.
  bool worth_waiting(uint16_t slot) const { return !claimed_[slot] && is_fresh(slot); }
  // These two call `task` later, once claimed(slot) or settled(slot) respectively is true. They
  // also call it when the wait times out, or this node no longer leads the slot.
  void when_claimed(uint16_t slot, runtime::Task task);
  void when_settled(uint16_t slot, uint64_t timeout_us, runtime::Task task);
  size_t count() const { return settled_.size(); }
  const Statistics& statistics() const { return statistics_; }

 private:
  static constexpr unsigned kPullsMax = 1024;
  // The bounds of the retry backoff. It begins low, because commands wait during a failover.
  static constexpr uint64_t kRetryFirstUs = 10'000, kRetryUs = 200'000;

  // A slot with its generation() when the catch-up was queued, by which stale results are ignored.
  struct SlotVersion {
    uint16_t slot = 0;
    uint32_t generation = 0;
  };
  struct Waiter {
    uint16_t slot = 0;
    bool needs_settled = false;
    uint64_t until_us = 0;
    runtime::Task task;
  };

  uint64_t now_us() const { return parts_.loop.clock().monotonic_us(); }
  bool is_fresh(uint16_t slot) const;
  void unsettle(uint16_t slot);
  void advance();
  void claim(uint16_t slot);
  void settle_some();
  void settle(SlotVersion version);
  bool is_current(const SlotVersion& version) const {
    return version.generation == generation_[version.slot];
  }
  void on_pulled(SlotVersion version, const runtime::Status& status);
  void retry_later();
  void retry();
  void wait(Waiter waiter);
  void release_waiters();

  Parts parts_;
  const unsigned shard_, shards_;
  std::shared_ptr<const cluster::ClusterView> view_;
  object::SlotSet settled_;
  std::bitset<object::kSlots> claimed_;
  std::bitset<object::kSlots> queued_;  // in unclaimed_ or refused_
  std::vector<uint32_t> generation_;    // by slot: how often it needed a new catch-up
  std::vector<uint64_t> since_us_;      // by slot: since when it has needed a catch-up
  std::vector<Waiter> waiters_;         // in order of arrival
  std::unique_ptr<runtime::Timer> wait_timer_;
  uint64_t wait_timer_due_us_ = 0;
  std::vector<uint16_t> unclaimed_;  // advance() calls Parts::claim for these.
  std::vector<uint16_t> refused_;    // Their claims must be retried.
  std::deque<SlotVersion> unpulled_;
  std::vector<SlotVersion> failed_;       // Their pulls must be retried.
  std::vector<SlotVersion> pulled_;       // pulled; advance() adds them to settled_
  std::bitset<object::kSlots> settling_;  // A pull of the current generation is running.
  std::bitset<object::kSlots> failing_;   // in failed_
  size_t settling_count_ = 0;
  bool settling_some_ = false;
  std::unique_ptr<runtime::Timer> retry_;
  uint64_t retry_us_ = kRetryFirstUs;
  Statistics statistics_;
};

}  // namespace quorate::coordinator
