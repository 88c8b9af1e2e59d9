// SlotTransfer does a shard's part in each stage of a *move*, which takes the cluster from one ring
// to the next, and reports when that part is done (docs/internals/membership.md, "Moves").
//
// In the first stage, `copying`, the shard pulls the slots that it will gain. It repeats that in
// rounds, because clients must wait in the next stage for whatever the last round has missed.
//
// In that stage, the *handover*, the shard first waits for the elections of the new groups, which
// bring it every write that had a majority. For the other writes it then pulls each slot whose
// replicas or quorums have changed. If W was no majority, N - W + 1 previous replicas must respond,
// or all that remain.
//
// Thread: the shard's. Units: microseconds.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/repair/slot_puller.h"
#include "quorate/runtime/loop.h"
#include "quorate/runtime/progress.h"

namespace quorate::coordinator {

class SlotTransfer {
 public:
  static constexpr uint64_t kRetryUs = 200'000;
  // The first stage of rebalancing, which pulls the new slots repeatedly, is done when one round of
  // pulls takes at most this long, or is hardly shorter than the one before.
  static constexpr uint64_t kCaughtUpUs = 200'000;
  static constexpr size_t kAtATimeMax = 256;  // slots that are pulled concurrently

  enum class Stage : uint8_t { none, electing, pulling, delivering, done };
  struct Progress {
    Stage stage = Stage::none;
    size_t slots = 0, pulled = 0;  // slots to take over, and how many of them are here
    uint64_t failed = 0;           // failed pulls, under all rings
  };
  struct Parts {
    runtime::Loop& loop;
    repair::SlotPuller& puller;
    // Whether the changes that this node made under earlier rings have reached their replicas.
    std::function<bool()> changes_delivered;
    // Called when the shard has done its part in the stage. It may be null.
    std::function<void(uint64_t ring_digest)> done;
    // Whether this replica has everything that the groups of earlier rings have committed.
    std::function<bool()> has_handed_over = [] { return true; };
  };

  // Works for shard number `shard` of `shards`. REQUIRES: the objects in `parts` outlive this one.
  SlotTransfer(Parts parts, unsigned shard, unsigned shards);
  SlotTransfer(const SlotTransfer&) = delete;
  SlotTransfer& operator=(const SlotTransfer&) = delete;

  void set_view(std::shared_ptr<const cluster::ClusterView> view);
  // Returns the progress under the current ring.
  const Progress& progress() const { return progress_; }
  runtime::ProgressStats pulling() const { return pulling_.stats(); }
  uint64_t ring_digest() const { return view_ == nullptr ? 0 : view_->ring_digest(); }

 private:
  bool lacks(uint16_t slot) const;
  void begin_round();
  void end_round();
  void start_slots();
  void pulled(uint16_t slot, const runtime::Status& status);
  std::vector<object::NodeId> sources_of(uint16_t slot) const;
  size_t sources_needed(uint16_t slot) const;
  void finish();
  void retry_later();

  Parts parts_;
  const unsigned shard_, shards_;
  std::shared_ptr<const cluster::ClusterView> view_;
  Progress progress_;
  runtime::Progress pulling_{parts_.loop.clock(), "Taking over slots", "slots"};
  uint64_t attempt_ = 0;          // callbacks of earlier attempts are ignored
  std::deque<uint16_t> waiting_;  // slots that are still to be pulled
  std::vector<uint16_t> failed_;
  std::optional<uint64_t> round_began_us_;  // It is empty between rounds.
  uint64_t last_round_us_ = UINT64_MAX;     // the duration of the previous round, if any
  size_t pulls_in_flight_ = 0;
  bool starting_ = false;  // start_slots() is running
  std::unique_ptr<runtime::Timer> retry_, next_round_, delivery_poll_;
};

}  // namespace quorate::coordinator
