// A leader that stood still while others took over: what reached it meanwhile is done to what the
// key is now, not to what it was.
#include <algorithm>
#include <gtest/gtest.h>
#include <memory>
#include <string>

#include "redis/reply_text.h"
#include "simulator/seeds.h"
#include "simulator/sim_cluster.h"

namespace quorate::sim {
namespace {

using redis::bulk;
using redis::integer;
using redis::kOk;

constexpr uint64_t kSeeds = 5;

// Three nodes, of which the leader of a key stands still.
class PausedLeader {
 public:
  explicit PausedLeader(uint64_t seed) : cluster_(seed, 3, {}, {.delay = {50, 3000}}) {
    cluster_.start();
    cluster_.world().run_for(5 * kSecond);
    paused_ = cluster_.leader_of(0, kKey);
    other_ = (paused_ + 1) % 3;
  }

  std::string run(const redis::Words& words) { return cluster_.run(other_, words); }
  // To the leader, before it stands still.
  std::shared_ptr<redis::Wire> send_there(const redis::Words& words) {
    auto wire = cluster_.connect(paused_);
    SimNode::send(*wire, redis::encode_request(words));
    cluster_.world().run_for(100 * kMs);
    return wire;
  }
  // Stops the leader with the command on its way to it, from a client and through another node,
  // until others have taken over.
  void pause(const redis::Words& late) {
    cluster_.pause(paused_, 2 * kSecond);
    for (const unsigned through : {paused_, other_}) {
      late_.push_back(cluster_.connect(through));
      SimNode::send(*late_.back(), redis::encode_request(late));
    }
    while (cluster_.leader_of(other_, kKey) == paused_) cluster_.world().run_for(10 * kMs);
  }
  // Until it leads the key again and the late commands were answered.
  void resume() {
    cluster_.world().run_for(5 * kSecond);
    ASSERT_EQ(cluster_.leader_of(other_, kKey), paused_);
    for (const auto& late : late_) ASSERT_NE(late->to_client, "");
  }
  std::string reply_of_paused_node() const { return late_[0]->to_client; }
  std::string reply_of_other_node() const { return late_[1]->to_client; }
  std::string value_at(unsigned node) { return cluster_.run(node, {"GET", kKey}); }

  static constexpr const char* kKey = "key";

 private:
  SimCluster cluster_;
  unsigned paused_ = 0, other_ = 0;
  std::vector<std::shared_ptr<redis::Wire>> late_;
};

TEST(Pause, LateAppendKeepsWhatOthersAppended) {
  const auto [first, count] = Seeds::from_environment(kSeeds);
  for (uint64_t seed = first; seed < first + count; ++seed) {
    SCOPED_TRACE(seed);
    PausedLeader cluster(seed);
    ASSERT_EQ(cluster.run({"APPEND", cluster.kKey, "a"}), integer(1));
    cluster.pause({"APPEND", cluster.kKey, "z"});
    const std::string after_b = cluster.run({"APPEND", cluster.kKey, "b"});
    const std::string after_c = cluster.run({"APPEND", cluster.kKey, "c"});
    ASSERT_NO_FATAL_FAILURE(cluster.resume());
    // Both late requests are sent again, and may come before these two.
    const std::string reply = cluster.value_at(0), value = reply.substr(4, 5);
    EXPECT_TRUE(std::ranges::is_permutation(value, std::string("abczz"))) << reply;
    EXPECT_EQ(after_b, integer(static_cast<int64_t>(value.find('b') + 1)));
    EXPECT_EQ(after_c, integer(static_cast<int64_t>(value.find('c') + 1)));
    for (unsigned node = 0; node < 3; ++node)
      EXPECT_EQ(cluster.value_at(node), bulk(value)) << node;
  }
}

// Nobody tells the node of the element: it comes with what others had changed.
TEST(Pause, WhoWaitsThereGetsWhatWasPushedElsewhere) {
  const auto [first, count] = Seeds::from_environment(kSeeds);
  for (uint64_t seed = first; seed < first + count; ++seed) {
    SCOPED_TRACE(seed);
    PausedLeader cluster(seed);
    const auto waiting = cluster.send_there({"BLPOP", cluster.kKey, "0"});
    cluster.pause({"EXISTS", "other"});
    ASSERT_EQ(cluster.run({"LPUSH", cluster.kKey, "job"}), integer(1));
    ASSERT_NO_FATAL_FAILURE(cluster.resume());
    ASSERT_NO_FATAL_FAILURE(cluster.resume());
    EXPECT_EQ(waiting->to_client, "*2\r\n" + bulk(cluster.kKey) + bulk("job"));
  }
}

TEST(Pause, LateSetNxLeavesTheLockToItsHolder) {
  const auto [first, count] = Seeds::from_environment(kSeeds);
  for (uint64_t seed = first; seed < first + count; ++seed) {
    SCOPED_TRACE(seed);
    PausedLeader cluster(seed);
    cluster.pause({"SET", cluster.kKey, "late", "NX"});
    // The other node sends its late request again, which may then come first.
    const bool is_granted = cluster.run({"SET", cluster.kKey, "holder", "NX"}) == kOk;
    ASSERT_NO_FATAL_FAILURE(cluster.resume());
    EXPECT_EQ(cluster.reply_of_paused_node(), "$-1\r\n");
    EXPECT_EQ(cluster.reply_of_other_node(), is_granted ? "$-1\r\n" : kOk);
    for (unsigned node = 0; node < 3; ++node) {
      EXPECT_EQ(cluster.value_at(node), bulk(is_granted ? "holder" : "late")) << node;
    }
  }
}

}  // namespace
}  // namespace quorate::sim
