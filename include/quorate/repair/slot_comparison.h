// SlotComparison is background anti-entropy by digests. It finds replicas whose visible data
// differs although their slot clocks (version vectors) are equal, and repairs them
// (docs/internals/anti-entropy.md, "Comparison").
//
// In the background, all slots are compared one after another, using a small fraction of the time.
// compare() starts a comparison immediately. A slot that changes constantly cannot be compared.
// Thread: the shard's.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/repair/slot_messages.h"
#include "quorate/repair/slot_puller.h"
#include "quorate/runtime/async.h"
#include "quorate/runtime/progress.h"

namespace quorate::repair {

class SlotComparison {
 public:
  // The outcome of comparing some slots.
  struct Report {
    uint64_t slots = 0, keys = 0;  // slots found equal, and their keys on the leader
    uint64_t differing = 0;        // slots that differed, whether or not they are repaired now
    uint64_t left_out = 0;         // slots skipped because they kept changing or a replica was down

    void add(const Report& other);
  };
  using Done = std::move_only_function<void(const Report&)>;

  // Registers PeerService::compare_slot.
  // REQUIRES: `puller` and everything that `parts` refers to outlive this object.
  SlotComparison(const RepairParts& parts, SlotPuller& puller);
  SlotComparison(const SlotComparison&) = delete;
  SlotComparison& operator=(const SlotComparison&) = delete;

  void set_view(std::shared_ptr<const cluster::ClusterView> view) { view_ = std::move(view); }
  // Compares those of the slots that this node leads.
  void compare(std::deque<uint16_t> slots, Done done);
  // Returns the totals since the process started.
  const Report& total() const { return total_; }
  // Returns the progress of comparisons of several slots, which only an operator requests.
  runtime::ProgressStats progress() const { return progress_.stats(); }

 private:
  // The digest and the number of a slot's visible keys.
  struct Sum {
    uint64_t digest = 0, keys = 0;
    friend bool operator==(const Sum&, const Sum&) = default;
    void fields(this auto& self, auto& io) { io(wire::fixed(self.digest), self.keys); }
  };
  using Summed = std::move_only_function<void(const std::optional<Sum>&)>;
  using Sums = std::vector<std::optional<Sum>>;  // one for each replica
  struct Run;

  void compare_next();
  void proceed(const std::shared_ptr<Run>& run);
  runtime::Async<void> compare_slot(std::shared_ptr<Run> run, uint16_t slot);
  runtime::Async<Sums> request_sums(const SlotClock& of,
                                    const std::vector<object::NodeId>& replicas);
  runtime::Async<void> reconcile(SlotClock of, std::vector<object::NodeId> replicas);
  void serve(const object::NodeId& from, std::string_view body, cluster::PeerCalls::Reply reply);
  runtime::Async<void> compute_sum(uint16_t slot, object::CausalContext clock, Summed done);

  const RepairParts parts_;
  SlotPuller& puller_;
  std::shared_ptr<const cluster::ClusterView> view_;
  Report total_;
  runtime::Progress progress_{parts_.loop.clock(), "Comparing slots", "slots"};
  unsigned next_slot_;
  std::vector<runtime::Signal::Sender> retries_;
  // The first timer retries the slots in retries_, if there are any. The second starts the next
  // background comparison, unless one is running.
  std::unique_ptr<runtime::Timer> retry_timer_, timer_;
  runtime::AsyncSet coroutines_;
};

}  // namespace quorate::repair
