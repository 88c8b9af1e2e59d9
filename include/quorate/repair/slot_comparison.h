// SlotComparison: finds replicas that show something else than others although their clocks say the
// same, and mends them (docs/internals/cluster.md, "Comparing").
//
// All slots are compared one after the other, in the background, which takes a small part of the
// time; compare() does it now. A slot that changes all the while cannot be compared. Thread: the
// shard's.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/repair/slot_puller.h"
#include "quorate/runtime/progress.h"

namespace quorate::repair {

class SlotComparison {
 public:
  // What became of slots.
  struct Report {
    uint64_t slots = 0, keys = 0;  // compared; keys as the coordinator has them
    uint64_t differing = 0;        // slots that were not the same, or are not yet
    uint64_t left_out = 0;         // slots that changed all the while, or a replica was away

    void add(const Report& other);
  };
  using Done = std::move_only_function<void(const Report&)>;

  // Serves PeerService::compare_slot from now on. REQUIRES: the parts outlive it.
  SlotComparison(const RepairParts& parts, SlotPuller& puller);
  SlotComparison(const SlotComparison&) = delete;
  SlotComparison& operator=(const SlotComparison&) = delete;

  void set_view(std::shared_ptr<const cluster::ClusterView> view) { view_ = std::move(view); }
  // Compares those of the slots that this node coordinates.
  void compare(std::deque<uint16_t> slots, Done done);
  // Since the start.
  const Report& total() const { return total_; }
  // Of comparisons of several slots, which an operator has asked for.
  runtime::ProgressStats progress() const { return progress_.stats(); }

 private:
  // What a slot shows.
  struct Sum {
    uint64_t digest = 0, keys = 0;
    friend bool operator==(const Sum&, const Sum&) = default;
  };
  using Summed = std::move_only_function<void(const std::optional<Sum>&)>;
  struct Run;
  struct Adding;
  struct Slot;
  using SlotRef = std::shared_ptr<Slot>;

  void compare_next();
  void go_on(const std::shared_ptr<Run>& run);
  void look(const SlotRef& slot);
  void judge(const SlotRef& slot);
  void bring_together(const SlotRef& slot, size_t next);
  void look_again(const SlotRef& slot);
  void leave_out(const SlotRef& slot);
  void end(const SlotRef& slot);
  void serve(const object::NodeId& from, std::string_view body, cluster::PeerCalls::Reply reply);
  void add_up(uint16_t slot, const object::CausalContext& clock, Summed done);

  const RepairParts parts_;
  SlotPuller& puller_;
  std::shared_ptr<const cluster::ClusterView> view_;
  Report total_;
  runtime::Progress progress_{parts_.loop.clock(), "Comparing slots", "slots"};
  unsigned next_slot_;
  std::vector<SlotRef> later_;
  // Of those, if there are any; of the next slot in the background, unless one is compared.
  std::unique_ptr<runtime::Timer> look_again_, timer_;
};

}  // namespace quorate::repair
