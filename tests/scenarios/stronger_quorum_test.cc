// A connection with a higher W than the cluster's keeps its atomicity, and gets its copies.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <string>
#include <vector>

#include "redis/reply_text.h"
#include "scenarios/cluster_setup_fixture.h"
#include "simulator/sim_client.h"

namespace quorate::sim {
namespace {

using redis::kOk;
using redis::Words;
using testing::StartsWith;

class StrongerQuorum : public ClusterSetupFixture {
 protected:
  static constexpr int kKeys = 16;

  void SetUp() override {
    ClusterSetupFixture::SetUp();
    cluster_.set_up({MembershipKind::gossip, 2, cluster::Coordinators::spread});
    cluster_.start();
    cluster_.world().run_for(3 * kSecond);
  }
  SimClient writer() {
    SimClient client(cluster_, 0);
    EXPECT_EQ(client.run({"DYN.QUORUM", "W", "3"}), kOk);
    return client;
  }
  static Words for_all_keys(const std::string& command, const Words& value = {}) {
    Words request{command};
    for (int key = 0; key < kKeys; ++key) {
      request.push_back(key_of(key));
      request.append_range(value);
    }
    return request;
  }
  static std::string all_equal_to(int value) {
    std::string reply = "*" + std::to_string(kKeys) + "\r\n";
    for (int key = 0; key < kKeys; ++key) reply += redis::bulk(std::to_string(value));
    return reply;
  }
  // Returns a key that the node leads.
  std::string key_at(unsigned node) {
    int key = 0;
    while (cluster_.leader_of(0, key_of(key)) != node) ++key;
    return key_of(key);
  }

  SimCluster cluster_{1, 3, {}, {.delay = {100, 3 * kMs}}};
};

TEST_F(StrongerQuorum, KeepsMsetAndMgetAtomic) {
  SimClient writing = writer(), reading = writer();
  ASSERT_EQ(writing.run(for_all_keys("MSET", {"0"})), kOk);
  for (int value = 1; value <= 30; ++value) {
    writing.send({for_all_keys("MSET", {std::to_string(value)})});
    cluster_.world().run_for(value * kMs / 2);
    EXPECT_THAT(reading.run(for_all_keys("MGET")),
                testing::AnyOf(all_equal_to(value - 1), all_equal_to(value)));
    ASSERT_THAT(writing.replies(), testing::ElementsAre(kOk));
  }
}

TEST_F(StrongerQuorum, HoldsForTransactionsOverSeveralGroups) {
  const std::string one = key_at(0), other = key_at(1);
  const std::vector<std::vector<Words>> transactions{
      {{"MSET", one, "1", other, "1"}},
      {{"MULTI"}, {"INCR", one}, {"INCR", other}, {"EXEC"}},
      {{"EVAL", "return redis.call('incr', KEYS[1]) + redis.call('incr', KEYS[2])", "2", one,
        other}}};
  SimClient client = writer();
  for (const std::vector<Words>& transaction : transactions) {
    EXPECT_THAT(client.pipeline(transaction).back(), testing::Not(StartsWith("-")));
    cluster_.pause(2, 8 * kSecond);
    EXPECT_THAT(client.pipeline(transaction).back(), StartsWith("-UNCERTAIN"));
    cluster_.world().run_for(3 * kSecond);
    EXPECT_THAT(client.pipeline(transaction).back(), StartsWith("-NOQUORUM"));
    cluster_.world().run_for(15 * kSecond);
  }
}

}  // namespace
}  // namespace quorate::sim
