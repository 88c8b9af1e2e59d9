#include "quorate/coordinator/rebalancing/slot_transfer.h"

#include <functional>
#include <gtest/gtest.h>
#include <pthread.h>

#include "quorate/cluster/token_choice.h"

#include "coordinator/replicator_rig.h"

namespace quorate::coordinator {
namespace {

class SlotTransferTest : public ReplicatorRig {
 protected:
  // A view of this node, which comes to a cluster where nobody holds slots.
  static std::shared_ptr<const cluster::ClusterView> nobody_holds_slots() {
    cluster::Member own;
    own.id = own.admitted = id_of(1);
    own.status = cluster::MemberStatus::joining;
    own.tokens = cluster::choose_tokens({}, own.on_ring(), 3);
    cluster::MemberList list;
    list.merge(own);
    return cluster::ClusterView::make(
        {list, own.id, [](const NodeId&) { return cluster::Liveness::alive; }}, nullptr);
  }
  static void run_with_small_stack(std::function<void()> task) {
    constexpr size_t kStackBytes = 1 << 20;
    pthread_attr_t attributes;
    pthread_attr_init(&attributes);
    pthread_attr_setstacksize(&attributes, kStackBytes);
    const auto run = [](void* of) -> void* {
      (*static_cast<std::function<void()>*>(of))();
      return nullptr;
    };
    pthread_t thread{};
    ASSERT_EQ(pthread_create(&thread, &attributes, run, &task), 0);
    pthread_join(thread, nullptr);
    pthread_attr_destroy(&attributes);
  }
};

// One slot after the other, not each within the failure of the one before: that took more stack
// than a thread has.
TEST_F(SlotTransferTest, SlotsThatNobodyHoldsAreTriedAgainLater) {
  ShardRig::Shard& shard = rig_.shards[0];
  const repair::RepairParts parts{*shard.loop, *shard.random,        *calls_, *calls_, *shard.store,
                                  rig_.actors, replicator_->access()};
  repair::RangePuller ranges(parts, true);
  repair::SlotPuller puller(parts, ranges);
  SlotTransfer transfer({*shard.loop, *calls_, puller, [] { return true; }, {}}, 0, 1);
  run_with_small_stack([&] { transfer.set_view(nobody_holds_slots()); });
  EXPECT_EQ(transfer.progress().stage, SlotTransfer::Stage::pulling);
  EXPECT_EQ(transfer.progress().failed, object::kSlots);
  rig_.world.run_for(SlotTransfer::kRetryUs * 3 / 2);
  EXPECT_EQ(transfer.progress().failed, 2 * object::kSlots);
}

}  // namespace
}  // namespace quorate::coordinator
