#include "quorate/coordinator/rebalancing/slot_transfer.h"

#include <functional>
#include <gtest/gtest.h>
#include <pthread.h>

#include "coordinator/replicator_rig.h"

namespace quorate::coordinator {
namespace {

class SlotTransferTest : public ReplicatorRig {
 protected:
  // A view of this node, which is to copy all slots from a dead one.
  static std::shared_ptr<const cluster::ClusterView> nobody_holds_slots() {
    const cluster::RingMember own{id_of(1), 1, "", "", {0}}, dead{id_of(2), 1, "", "", {0}};
    const cluster::Configuration copying{.number = 1,
                                         .stage = cluster::Configuration::Stage::copying,
                                         .active = {{dead}, {}},
                                         .other = {{own, dead}, {}}};
    cluster::MemberList list;
    list.merge(copying.setting());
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
  SlotTransfer transfer({*shard.loop, puller, [] { return true; }, {}}, 0, 1);
  run_with_small_stack([&] { transfer.set_view(nobody_holds_slots()); });
  EXPECT_EQ(transfer.progress().stage, SlotTransfer::Stage::pulling);
  EXPECT_EQ(transfer.progress().failed, object::kSlots);
  rig_.world.run_for(SlotTransfer::kRetryUs * 3 / 2);
  EXPECT_EQ(transfer.progress().failed, 2 * object::kSlots);
}

}  // namespace
}  // namespace quorate::coordinator
