// SlotTransfer: a node that joins gets its slots (docs/internals/cluster.md, "Joining"). A node
// that leaves conducts its stages in the same way.
//
// In each stage the node asks every member that holds slots whether it goes along, until all do.
// While it joins it then pulls its slots from all nodes that held them and answer, N - W + 1 at
// least: so it misses no write that has its W copies. done() is told at the end of the stage.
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
  static constexpr size_t kAtATimeMax = 256;  // slots

  enum class Stage : uint8_t { none, confirming, pulling, done };
  struct Progress {
    Stage stage = Stage::none;
    size_t slots = 0, pulled = 0;  // to be taken over
    uint64_t failed = 0;           // attempts, ever
  };
  struct Parts {
    runtime::Loop& loop;
    cluster::PeerCalls& calls;
    repair::SlotPuller& puller;
    // Whether what this node changed under other rings has its copies.
    std::function<bool()> at_rest;
    // May be null.
    std::function<void(uint64_t ring_digest)> done;
  };

  // Of one shard of `shards`. Serves PeerService::confirm_stage from now on. REQUIRES: the parts
  // outlive it.
  SlotTransfer(Parts parts, unsigned shard, unsigned shards);
  SlotTransfer(const SlotTransfer&) = delete;
  SlotTransfer& operator=(const SlotTransfer&) = delete;

  void set_view(std::shared_ptr<const cluster::ClusterView> view);
  // Under this ring.
  const Progress& progress() const { return progress_; }
  runtime::ProgressStats pulling() const { return pulling_.stats(); }
  uint64_t ring_digest() const { return view_ == nullptr ? 0 : view_->ring_digest(); }

 private:
  void serve(std::string_view body, cluster::PeerCalls::Reply reply);
  void begin();
  bool is_current(uint64_t attempt) const { return attempt == attempt_; }
  void note_unconfirmed();
  void look_again();
  void confirm();
  void confirmed(const object::NodeId& member, bool goes_along);
  void all_confirmed();
  bool coordinates_stages() const;  // this node does
  std::span<const cluster::ClusterView::Place> holders(uint16_t slot) const;
  bool lacks(uint16_t slot) const;
  void pull_slots();
  void start_slots();
  void pulled(uint16_t slot, const runtime::Status& status);
  std::vector<object::NodeId> sources_of(uint16_t slot) const;
  void finish();
  void retry_later();

  Parts parts_;
  const unsigned shard_, shards_;
  std::shared_ptr<const cluster::ClusterView> view_;
  Progress progress_;
  runtime::Progress pulling_{parts_.loop.clock(), "Taking over slots", "slots"};
  uint64_t attempt_ = 0;  // what is under way for another is void
  bool conducts_ = false;
  std::vector<object::NodeId> along_;        // joining nodes that go along
  std::vector<object::NodeId> unconfirmed_;  // of those that hold slots
  std::vector<object::NodeId> asked_;        // of them
  std::deque<uint16_t> waiting_;             // slots
  std::vector<uint16_t> failed_;
  size_t under_way_ = 0;
  bool starting_ = false;  // slots
  // If this node conducts the leaving of another: whether it has the slots that it gets itself.
  bool has_own_ = false;
  std::unique_ptr<runtime::Timer> retry_;
};

}  // namespace quorate::coordinator
