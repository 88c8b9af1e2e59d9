// SlotSweep: lets go what is no longer needed here: removed keys (docs/internals/merging.md,
// "Tombstones and flushes"), slots that other nodes hold now, and slots with a damaged row, to be
// brought anew.
//
// Of each it first asks whether the other members have on disk all that the slot's clock here says.
// All members must be well: one that is away may still have what was removed, or need what is here.
//
// A cache removes a key for each one that it stores, and keeps the tombstones in memory. So it has
// a second series of rounds, for tombstones only, whose pace follows the rate of changes.
// Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/cluster/peer_calls.h"
#include "quorate/repair/slot_messages.h"
#include "quorate/runtime/loop.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::coordinator {

class SlotSweep {
 public:
  static constexpr uint64_t kEveryUs = 10'000'000;

  // `offer` asks a node to catch up with what is here; `renew` drops a slot and brings it from
  // other replicas, which have all of it. REQUIRES: all outlive it.
  SlotSweep(runtime::Loop& loop, cluster::PeerCalls& calls, storage::ShardStore& store,
            const object::ActorTable& actors, std::function<void(const object::NodeId&)> offer,
            std::function<void(uint16_t slot)> renew);

  void set_view(std::shared_ptr<const cluster::ClusterView> view);

 private:
  struct Round {
    std::vector<repair::SlotClock> slots;
    uint64_t ring_digest = 0;
    std::vector<bool> may_go;  // by slot
    size_t missing = 0;        // answers
    bool of_cache = false;
    bool too_early = false;      // a replica did not have the changes of most slots yet
    size_t next = 0;             // slot to be let go
    size_t turn_slots = 0;       // that may still be let go in this turn, …
    uint64_t turn_until_us = 0;  // … and until when
  };
  // Rounds that follow one another through the slots.
  struct Series {
    unsigned next_slot = 0;
    std::vector<repair::SlotClock> noted = {};  // for the next round
    std::weak_ptr<Round> round = {};            // the last one
  };
  // Fewer tombstones, or fewer than one in so many entries, are not worth a walk of their slot.
  struct Threshold {
    uint64_t tombstones = 0, entries_per_tombstone = 0;
  };

  bool all_healthy() const;
  bool held_here(uint16_t slot) const { return view_->holds(slot, view_->self()); }
  void look();
  void note_slots();
  void follow_settings();
  void look_at_cache();
  void note_cache_slots();
  uint16_t take_slot(Series& series) const;
  void ask(Series& series);
  bool has_tombstones(uint16_t slot, Threshold threshold) const;
  void answered(const std::shared_ptr<Round>& round, cluster::ClusterView::Place member,
                const cluster::PeerCalls::Response& answer);
  void keep_what_is_late(Round& round, const repair::CompareRequest& ahead);
  void let_go_in_new_turn(const std::shared_ptr<Round>& round);
  void let_go(const std::shared_ptr<Round>& round);

  runtime::Loop& loop_;
  cluster::PeerCalls& calls_;
  storage::ShardStore& store_;
  const object::ActorTable& actors_;
  const std::function<void(const object::NodeId&)> offer_;
  const std::function<void(uint16_t slot)> renew_;
  std::shared_ptr<const cluster::ClusterView> view_;
  Series regular_, cache_;
  uint64_t cache_changes_ = 0;    // the store's count at the last tick
  uint64_t cache_slots_due_ = 0;  // to be looked at
  // Between noting a round's clocks and asking for them, so that the replicas have the changes.
  unsigned cache_delay_ticks_ = 1, cache_waited_ticks_ = 0;
  struct Swept {
    uint64_t dots = 0;         // in the clock that all had
    uint32_t kept = 0;         // tombstones that could not go yet, …
    uint32_t checkpoints = 0;  // … until another checkpoint has completed
  };
  std::vector<Swept> swept_;  // by slot
  std::unique_ptr<runtime::Timer> timer_, cache_timer_;
};

}  // namespace quorate::coordinator
