// SlotTransfer moves slots to this node while a member joins or leaves, and runs the stages of that
// change if this node is in charge of it (docs/internals/membership.md, "Joining").
//
// In each stage, the node in charge polls every member that stores slots until all have confirmed
// the new ring. A joining node then pulls its slots from all their previous replicas that respond,
// and from at least N - W + 1 of them, so it misses no write that has W copies. If fewer remain
// because the others are being removed, those are enough. Parts::done is called at the end of the
// stage.
//
// With elections, writes go only to the replicas of one ring. So each node that gains slots pulls
// them in the handover, after the groups of the new ring have taken over.
//
// Thread: the shard's. Units: microseconds.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <span>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/cluster/peer_calls.h"
#include "quorate/repair/slot_puller.h"
#include "quorate/runtime/loop.h"
#include "quorate/runtime/progress.h"

namespace quorate::coordinator {

class SlotTransfer {
 public:
  static constexpr uint64_t kRetryUs = 200'000;
  static constexpr size_t kAtATimeMax = 256;  // slots that are pulled concurrently

  enum class Stage : uint8_t { none, confirming, electing, pulling, done };
  struct Progress {
    Stage stage = Stage::none;
    size_t slots = 0, pulled = 0;  // slots to take over, and how many of them are here
    uint64_t failed = 0;           // failed pulls, under all rings
  };
  struct Parts {
    runtime::Loop& loop;
    cluster::PeerCalls& calls;
    repair::SlotPuller& puller;
    // Whether the changes that this node made under earlier rings have reached their replicas.
    std::function<bool()> changes_delivered;
    // Called when a stage that this node is in charge of has ended. It may be null.
    std::function<void(uint64_t ring_digest)> done;
    // Whether the groups of earlier rings can commit nothing more in this node's slots.
    std::function<bool()> has_handed_over = [] { return true; };
  };

  // Works for shard number `shard` of `shards`, and serves PeerService::confirm_stage from now on.
  // REQUIRES: the parts outlive it.
  SlotTransfer(Parts parts, unsigned shard, unsigned shards);
  SlotTransfer(const SlotTransfer&) = delete;
  SlotTransfer& operator=(const SlotTransfer&) = delete;

  void set_view(std::shared_ptr<const cluster::ClusterView> view);
  // Returns the progress under the current ring.
  const Progress& progress() const { return progress_; }
  runtime::ProgressStats pulling() const { return pulling_.stats(); }
  uint64_t ring_digest() const { return view_ == nullptr ? 0 : view_->ring_digest(); }

 private:
  void serve(std::string_view body, cluster::PeerCalls::Reply reply);
  void begin();
  bool is_current(uint64_t attempt) const { return attempt == attempt_; }
  void check_members();
  void confirm();
  void confirmed(const object::NodeId& member, bool has_confirmed);
  void all_confirmed();
  std::span<const cluster::ClusterView::Place> holders(uint16_t slot) const;
  bool lacks(uint16_t slot) const;
  void pull_slots();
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
  uint64_t attempt_ = 0;                     // callbacks of earlier attempts are ignored
  bool in_charge_ = false;                   // whether this node is in charge of the join or leave
  std::vector<object::NodeId> confirmed_;    // members that have confirmed the ring
  std::vector<object::NodeId> unconfirmed_;  // members with slots that have not
  std::vector<object::NodeId> requested_;    // members with a request in flight
  std::deque<uint16_t> waiting_;             // slots that are still to be pulled
  std::vector<uint16_t> failed_;
  size_t retries_ = 0;  // how often the failed slots were queued again
  size_t pulls_in_flight_ = 0;
  bool starting_ = false;  // start_slots() is running
  // If this node is in charge of a handover, this says whether it has pulled the slots that it
  // gains itself.
  bool has_own_ = false;
  std::unique_ptr<runtime::Timer> retry_;
};

}  // namespace quorate::coordinator
