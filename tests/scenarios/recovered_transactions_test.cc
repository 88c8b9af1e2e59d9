// A node completes the commit records that a release before 0.14.0 has left on its disk.
#include <gtest/gtest.h>
#include <string>

#include "quorate/coordinator/values/prepared_changes.h"
#include "quorate/object/wire.h"
#include "quorate/storage/store/recovery/commit_records.h"

#include "redis/reply_text.h"
#include "simulator/sim_cluster.h"

namespace quorate::sim {
namespace {

class RecoveredTransactions : public testing::Test {
 protected:
  static constexpr unsigned kNodes = 3, kOrigin = 0, kKeys = 12;
  static constexpr uint64_t kTransaction = 77;

  // Prepares a write of keys on all nodes, and applies none of it.
  void SetUp() override {
    cluster_.start();
    cluster_.world().run_for(3 * kSecond);
    SimNode& node = cluster_.node(kOrigin);
    SimNode::Shard& shard = node.shards()[0];
    shard.loop->post([&] {
      coordinator::PreparedChanges prepared(*shard.store, shard.store->core().actors());
      prepared.begin();
      for (unsigned i = 0; i < kKeys; ++i) {
        const std::string name = key_of(static_cast<int>(i));
        shard.store->preparer().use(node.key(name));
        shard.store->put(node.key(name), nullptr, {storage::Form::raw, 0, "new"});
      }
      prepared.end();
      wire::Writer{body_}(node.identity().node, prepared.take_new());
    });
    cluster_.world().run_for(kSecond);
  }
  storage::CommitRecords& records(unsigned node) {
    return cluster_.node(node).shards()[0].store->commit_records();
  }
  void plant(unsigned node, bool committed) {
    cluster_.node(node).shards()[0].loop->post(
        [=, this] { records(node).put(kTransaction, {committed, body_}); });
    cluster_.world().run_for(kSecond);
  }
  void restart(unsigned first) {
    for (unsigned node = 0; node < kNodes; ++node) cluster_.crash(node);
    for (unsigned node = first; node < kNodes; ++node) cluster_.start(node);
    cluster_.world().run_for(15 * kSecond);
  }
  void expect_values(const std::string& reply) {
    for (unsigned i = 0; i < kKeys; ++i)
      EXPECT_EQ(cluster_.run(2, {"GET", key_of(static_cast<int>(i))}), reply) << i;
    EXPECT_TRUE(records(1).all().empty());
  }

 private:
  SimCluster cluster_{7, kNodes};
  std::string body_;
};

TEST_F(RecoveredTransactions, TakeEffectIfTheyHaveCommitted) {
  plant(kOrigin, true);
  plant(1, false);
  restart(0);
  expect_values(redis::bulk("new"));
  EXPECT_TRUE(records(kOrigin).all().empty());
}

TEST_F(RecoveredTransactions, AreDroppedIfTheirCoordinatorHasNoRecord) {
  plant(1, false);
  restart(0);
  expect_values("$-1\r\n");
}

TEST_F(RecoveredTransactions, TakeEffectIfTheirCoordinatorStaysDown) {
  plant(1, false);
  restart(1);
  expect_values(redis::bulk("new"));
}

}  // namespace
}  // namespace quorate::sim
