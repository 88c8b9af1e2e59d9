// SlotSweep is the garbage collector of a shard in a cluster. It removes tombstones
// (docs/internals/merging.md, "Tombstones and flushes"), drops slots of which this node is no
// longer a replica, and drops slots with a damaged row, which are then pulled again.
//
// For each slot it first checks that the other members have on disk everything that the slot's
// local version vector covers. All members must be healthy, because one that is down may still have
// a removed key, or may need the local data. The exception is a member that has to restart empty
// (superseded_member.h). Tombstones also wait for all linked regions, but not for a joining node.
//
// A full cache evicts a key for each one that it stores, and each eviction leaves a tombstone in
// memory. So with eviction, SlotSweep also runs faster rounds for tombstones only, whose pace
// follows the rate of changes. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/cluster/peer_calls.h"
#include "quorate/coordinator/rebalancing/linked_regions.h"
#include "quorate/repair/replica_access.h"
#include "quorate/repair/slot_messages.h"
#include "quorate/runtime/loop.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::coordinator {

class SlotSweep {
 public:
  static constexpr uint64_t kEveryUs = 10'000'000;

  // `offer` tells a node to catch up with this one. `renew` drops a slot and pulls it from the
  // other replicas, which have all of it. REQUIRES: `parts` outlives this object.
  SlotSweep(const repair::RepairParts& parts, std::function<void(const object::NodeId&)> offer,
            std::function<void(uint16_t slot)> renew);

  void set_view(std::shared_ptr<const cluster::ClusterView> view);
  // REQUIRES: this is called before a view with linked regions is set.
  void set_regions(LinkedRegions* regions) { regions_ = regions; }
  // Starts to replace the damaged slots from other replicas, if all members are healthy and no such
  // attempt is running. Returns false only if there is no other replica.
  bool repair_damage();

 private:
  // One request to all members about a list of slots, and the sweep of those slots that follows.
  struct Round {
    std::vector<repair::SlotClock> slots;
    uint64_t ring_digest = 0;
    std::vector<bool> may_sweep;  // for each of `slots`: no response so far forbids sweeping it
    size_t missing = 0;           // responses that have not arrived
    bool of_cache = false;
    bool too_early = false;      // a replica did not have the changes of most slots yet
    size_t next = 0;             // the index of the next slot to sweep
    size_t turn_slots = 0;       // how many more slots to sweep before yielding
    uint64_t turn_until_us = 0;  // when to yield to the event loop
  };
  // A series of rounds that cycles through the slots.
  struct Series {
    unsigned next_slot = 0;
    std::vector<repair::SlotClock> noted = {};  // the slots and clocks of the next round
    std::weak_ptr<Round> round = {};            // the last round; expired once it has ended
  };
  // A slot is swept only if it has at least `tombstones` tombstones, and at least one for every
  // `entries_per_tombstone` entries.
  struct Threshold {
    uint64_t tombstones = 0, entries_per_tombstone = 0;
  };

  bool has_other_copies() const {
    return view_ != nullptr && (!view_->alone() || view_->regions().is_linked());
  }
  bool all_healthy() const;
  bool may_drop_slots() const;
  bool is_replica_of(uint16_t slot) const { return view_->holds(slot, view_->self()); }
  void tick();
  void note_slots();
  void apply_settings();
  void tick_cache();
  void note_cache_slots();
  uint16_t next_slot_of(Series& series) const;
  void send_round(Series& series);
  bool has_tombstones(uint16_t slot, Threshold threshold) const;
  void on_response(const std::shared_ptr<Round>& round, cluster::ClusterView::Place member,
                   const cluster::PeerCalls::Response& response);
  void keep_slots_with_late_changes(Round& round, const repair::CompareRequest& ahead);
  void query_regions(const std::shared_ptr<Round>& round);
  void end_queries(const std::shared_ptr<Round>& round);
  void sweep_in_new_turn(const std::shared_ptr<Round>& round);
  void sweep(const std::shared_ptr<Round>& round);

  const repair::RepairParts& parts_;
  storage::ShardStore& store_;
  const std::function<void(const object::NodeId&)> offer_;
  const std::function<void(uint16_t slot)> renew_;
  std::shared_ptr<const cluster::ClusterView> view_;
  LinkedRegions* regions_ = nullptr;
  Series regular_, cache_, damaged_;
  uint64_t cache_changes_ = 0;    // the store's count of changes at the last tick
  uint64_t cache_slots_due_ = 0;  // how many slots are due to be checked
  // With eviction, the other members are queried this many timer ticks after the slots' version
  // vectors were recorded, so that the replicas can catch up.
  unsigned cache_delay_ticks_ = 1, cache_waited_ticks_ = 0;
  // The result of a slot's last sweep.
  struct Swept {
    uint64_t dots = 0;         // the number of dots in the clock that all members covered
    uint32_t kept = 0;         // tombstones that must stay until the next checkpoint completes
    uint32_t checkpoints = 0;  // the count of completed checkpoints at that time
  };
  std::vector<Swept> swept_;  // by slot
  std::unique_ptr<runtime::Timer> timer_, cache_timer_;
};

}  // namespace quorate::coordinator
