#include "quorate/storage/store/recovery/commit_records.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <string>
#include <vector>

#include "simulator/sim_node.h"

namespace quorate::sim {
namespace {

class CommitRecordsTest : public testing::Test {
 protected:
  void start(unsigned shards) {
    SimNode::Options options;
    options.shards = shards;
    ASSERT_TRUE(node_.start(options, [](unsigned, size_t) {}));
  }
  void restart(unsigned shards) {
    node_.crash_process();
    start(shards);
  }
  // Runs the change in a turn of the shard, then lets checkpoints and journal removals end.
  void change(unsigned shard, void (*how)(storage::ShardStore&)) {
    node_.shards()[shard].loop->post(
        [how, store = node_.shards()[shard].store.get()] { how(*store); });
    world_.run_for(kSecond);
  }
  std::vector<std::string> records(unsigned shard) {
    std::vector<std::string> all;
    for (const auto& [transaction, record] : node_.shards()[shard].store->commit_records().all()) {
      all.push_back(std::to_string(transaction) + (record.committed ? "!" : "?") + record.body);
    }
    return all;
  }

 private:
  SimWorld world_{1};
  SimNode node_{world_, 1};
};

TEST_F(CommitRecordsTest, AreRecoveredUntilTheyAreErased) {
  start(1);
  change(0, [](storage::ShardStore& store) {
    store.commit_records().put(1, {false, "one"});
    store.commit_records().put(2, {false, "two"});
    store.commit_records().put(3, {true, "three"});
    store.commit_records().put(2, {true, "two"});
    store.commit_records().erase(3);
  });
  restart(1);
  EXPECT_THAT(records(0), testing::ElementsAre("1?one", "2!two"));
  // The first checkpoint has ended by now, and the journal that had the records is gone.
  change(0, [](storage::ShardStore& store) { store.commit_records().erase(1); });
  restart(1);
  EXPECT_THAT(records(0), testing::ElementsAre("2!two"));
}

TEST_F(CommitRecordsTest, ReachEveryShardAndEndAlsoWithFewerShards) {
  start(3);
  change(2, [](storage::ShardStore& store) {
    store.commit_records().put(7, {true, "seven"});
    store.checkpoint(nullptr);
  });
  restart(2);
  for (const unsigned shard : {0U, 1U}) {
    EXPECT_THAT(records(shard), testing::ElementsAre("7!seven"));
    change(shard, [](storage::ShardStore& store) { store.commit_records().erase(7); });
  }
  restart(2);
  EXPECT_THAT(records(0), testing::IsEmpty());
}

}  // namespace
}  // namespace quorate::sim
