// SettledSlots: the slots of which this node, coordinating them, has every acknowledged change, so
// that a command need not ask other replicas before it changes a key (docs/internals/cluster.md).
//
// A slot is `promised` once all other healthy replicas have promised it (slot_promises.h), and
// `settled` once it was also brought up to them. Whatever may mean that another node coordinated it
// unsettles it; then this node asks for it again.
//
// Invariant: slots become promised and settled only between turns, because all changes of a turn
// leave with the same numbers of promises. Thread: the shard's.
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
  // How long a slot is worth waiting for from when it was unsettled: until others have learned of a
  // node that comes back and takes itself for the coordinator, which takes them up to a second.
  static constexpr uint64_t kPatienceUs = 1'000'000;

  using Done = std::move_only_function<void(runtime::Status)>;
  // Nothing if there was no answer.
  using Promised = std::move_only_function<void(std::optional<SlotPromises::Response>)>;
  struct Parts {
    runtime::Loop& loop;
    // Asks a replica to promise slots, or whether it is ready to.
    std::function<void(const object::NodeId& replica, SlotPromises::Ask what,
                       std::span<const uint16_t> slots, Promised done)>
        ask;
    // Brings a slot up to its other replicas, as many as a settled one needs.
    std::function<void(uint16_t slot, Done done)> settle;
    // Tells a node that this one has changed its mind about its health.
    std::function<void(const object::NodeId& node)> tell;
    // Whether this node may coordinate the slot: it has not leased it to another one.
    std::function<bool(uint16_t slot)> claim;
  };
  struct Statistics {
    uint64_t settled = 0;  // slots, each time
    uint64_t unsettled = 0;
    uint64_t failed = 0;  // attempts
    uint64_t doubts = 0;
  };

  // Of one shard of `shards`. REQUIRES: the loop outlives it; nothing that settle() was given is
  // called afterwards.
  SettledSlots(Parts parts, unsigned shard, unsigned shards);

  // After what ask(), settle() and tell() use has it.
  void set_view(std::shared_ptr<const cluster::ClusterView> view);
  // A command wants the slot settled: if it is promised, it need not wait for those before it.
  void hurry(uint16_t slot);
  // The other node may have coordinated what both hold.
  void doubt(const object::NodeId& node);
  // Any other node may have coordinated any slot.
  void doubt_all();
  // The replica does not keep the promise of that number. Says nothing of later promises: what was
  // sent before them may be answered after them, thousands of messages to a node that was away for
  // long.
  void broken(const object::NodeId& replica, uint64_t number);

  // Changes of the turn have left.
  void end_turn() {
    if (!fresh_.empty()) take_effect();
  }

  bool settled(uint16_t slot) const { return settled_.contains(slot); }
  const object::SlotSet& all() const { return settled_; }
  // By every other replica that is healthy.
  bool promised(uint16_t slot) const { return promised_[slot]; }
  // Changes whenever the slot is unsettled.
  uint32_t generation(uint16_t slot) const { return generation_[slot]; }
  // Whether it is settled or may soon be.
  bool may_settle(uint16_t slot) const { return settled_.contains(slot) || is_fresh(slot); }
  // Whether the slot may come to be promised soon.
  bool worth_waiting(uint16_t slot) const { return !promised_[slot] && is_fresh(slot); }
  // Calls `task` when the slot is promised or not worth waiting for any more.
  void when_promised(uint16_t slot, runtime::Task task);
  // Of the last promise that the replica gave for slots that were settled before this turn; 0 if
  // there is none.
  uint64_t number_of(const object::NodeId& replica) const;
  size_t count() const { return settled_.size(); }
  const Statistics& statistics() const { return statistics_; }

 private:
  static constexpr unsigned kAtATimeMax = 1024;
  // Between attempts, first and at most: commands wait for what changes hands.
  static constexpr uint64_t kRetryFirstUs = 10'000, kRetryUs = 200'000;

  // A slot as it was when something began.
  struct Moment {
    uint16_t slot = 0;
    uint32_t generation = 0;
    bool settled = false;  // else promised
  };
  struct Waiter {
    uint16_t slot = 0;
    runtime::Task task;
  };
  struct Batch {
    SlotPromises::Ask what = SlotPromises::Ask::ready;
    std::vector<Moment> slots;
    std::vector<bool> refused;  // by some replica
    size_t missing = 0;         // answers
  };

  bool is_fresh(uint16_t slot) const;
  void unsettle(uint16_t slot);
  void start();
  void ask(const std::shared_ptr<Batch>& batch);
  void ask(const std::shared_ptr<Batch>& batch, cluster::ClusterView::Place replica);
  void asked(const Batch& batch);
  void settle_some();
  void settle(Moment moment);
  // Else the slot has been queued again, or is another's.
  bool is_current(const Moment& moment) const {
    return moment.generation == generation_[moment.slot];
  }
  void ended(Moment moment, const runtime::Status& status);
  void take_effect();
  void try_later(uint16_t slot);
  void retry_later();
  void release_waiters();

  Parts parts_;
  const unsigned shard_, shards_;
  std::shared_ptr<const cluster::ClusterView> view_;
  object::SlotSet settled_;
  std::bitset<object::kSlots> promised_;
  std::bitset<object::kSlots> queued_;     // in queue_ or failed_
  std::bitset<object::kSlots> preferred_;  // put at the front of queue_ since it was unsettled
  std::vector<uint32_t> generation_;       // counts how often a slot was unsettled
  std::vector<uint64_t> since_us_;         // by slot: when it was unsettled first since it is here
  std::vector<Waiter> waiters_;            // in the order of asking
  std::unique_ptr<runtime::Timer> patience_;
  uint64_t patience_until_us_ = 0;
  std::vector<Moment> fresh_;                                  // from the next turn on
  std::map<object::NodeId, uint64_t> numbers_, next_numbers_;  // by replica
  std::deque<uint16_t> queue_;
  std::vector<uint16_t> failed_;   // to be asked for again
  std::vector<Moment> unsettled_;  // to be settled again
  size_t under_way_ = 0;
  std::deque<Moment> promised_queue_;     // to be settled
  std::bitset<object::kSlots> settling_;  // since they were unsettled last
  std::bitset<object::kSlots> failing_;   // in unsettled_
  size_t settling_count_ = 0;
  bool settling_some_ = false;
  bool starting_ = false;
  std::unique_ptr<runtime::Timer> retry_;
  uint64_t retry_us_ = kRetryFirstUs;
  Statistics statistics_;
};

}  // namespace quorate::coordinator
