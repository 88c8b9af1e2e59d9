// No client sees a script half done, wherever the keys are that the script does not declare.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <string>
#include <vector>

#include "redis/reply_text.h"
#include "simulator/sim_client.h"

namespace quorate::sim {
namespace {

using redis::bulk;
using redis::integer;

constexpr auto kOneCoordinator = cluster::Coordinators::single;

struct ScriptPlacement {
  const char* name;
  unsigned nodes;
  ClusterSetup setup;
};

class ScriptIsolation : public testing::TestWithParam<ScriptPlacement> {
 protected:
  void SetUp() override {
    cluster_.set_up(GetParam().setup);
    cluster_.start();
    cluster_.world().run_for(5 * kSecond);
  }
  SimClient client(int number) { return {cluster_, static_cast<unsigned>(number) % nodes_}; }

  const unsigned nodes_ = GetParam().nodes;
  SimCluster cluster_{5, nodes_, {}, {.delay = {100, 2 * kMs}}};
};

TEST_P(ScriptIsolation, HoldsForAScriptThatNoNodeHasSeenBefore) {
  for (int i = 0; i < 24; ++i) {
    const std::string declared = key_of(2 * i), other = key_of(2 * i + 1);
    SimClient writer = client(i), reader = client(i / 3);
    writer.send({{"EVAL", "redis.call('incr', KEYS[1]) return redis.call('incr', '" + other + "')",
                  "1", declared}});
    while (!writer.has_all_replies()) {
      ASSERT_THAT(reader.run({"MGET", declared, other}),
                  testing::AnyOf(redis::array({redis::kNull, redis::kNull}),
                                 redis::array({bulk("1"), bulk("1")})));
      cluster_.world().run_for(50);
    }
    EXPECT_THAT(writer.replies(), testing::ElementsAre(integer(1)));
    EXPECT_EQ(reader.run({"GET", declared}), bulk("1"));
  }
}

TEST_P(ScriptIsolation, AScriptThatRunsAgainChangesEveryTypeOnce) {
  const std::string script = R"(
      redis.call('append', KEYS[1], 'x') redis.call('rpush', KEYS[2], 'x')
      redis.call('hincrby', KEYS[3], 'n', 1) redis.call('del', KEYS[4])
      redis.call('expire', KEYS[2], 1000) redis.call('publish', 'channel', ARGV[1])
      return redis.call('incr', ARGV[1]))";
  SimClient subscriber = client(1);
  subscriber.run({"SUBSCRIBE", "channel"});
  cluster_.world().run_for(kSecond);
  for (int i = 0; i < 12; ++i) {
    SimClient writer = client(i);
    writer.run({"SET", "{t}gone", "x"});
    EXPECT_EQ(writer.run({"EVAL", script, "4", "{t}s", "{t}l", "{t}h", "{t}gone", key_of(i)}),
              integer(1));
    EXPECT_THAT(
        writer.pipeline(
            {{"STRLEN", "{t}s"}, {"LLEN", "{t}l"}, {"HGET", "{t}h", "n"}, {"EXISTS", "{t}gone"}}),
        testing::ElementsAre(integer(i + 1), integer(i + 1), bulk(std::to_string(i + 1)),
                             integer(0)));
    cluster_.world().run_for(100 * kMs);
    EXPECT_THAT(subscriber.messages(), testing::ElementsAre(testing::HasSubstr(key_of(i))));
  }
}

TEST_P(ScriptIsolation, AScriptThatRunsAgainIsMonitoredAndCountedOnce) {
  // DBSIZE needs all keys, so a script that runs without locks is undone there.
  const std::string script =
      "redis.call('incr', KEYS[1]) redis.pcall('lpop', KEYS[1]) redis.call('decr', 'other') "
      "return redis.call('dbsize')";
  std::vector<SimClient> monitors;
  for (unsigned node = 0; node < nodes_; ++node) {
    monitors.emplace_back(cluster_, node).run({"MONITOR"});
  }
  cluster_.world().run_for(kSecond);
  client(0).run({"EVAL", script, "1", "key"});
  client(1).pipeline({{"MULTI"}, {"EVAL", script + " + 1", "1", "key"}, {"EXEC"}});
  cluster_.world().run_for(kSecond);

  std::vector<std::string> calls;
  uint64_t increments = 0, errors = 0;
  for (unsigned node = 0; node < nodes_; ++node) {
    for (const std::string& line : monitors[node].messages()) {
      if (const size_t at = line.find("lua] \""); at != std::string::npos) {
        calls.push_back(line.substr(at + 6, 4));
      }
    }
    for (const SimNode::Shard& shard : cluster_.node(node).shards()) {
      const redis::EngineStatistics& statistics = shard.engine->statistics();
      increments += statistics.calls[shard.engine->commands().find("incr")->id];
      errors += statistics.error_replies;
    }
  }
  EXPECT_THAT(calls,
              testing::ElementsAre("incr", "lpop", "decr", "dbsi", "incr", "lpop", "decr", "dbsi"));
  EXPECT_EQ(increments, 2U);
  EXPECT_EQ(errors, 2U);
}

TEST_P(ScriptIsolation, AScriptThatRunsAgainRenamesALargeValueOnce) {
  SimClient writer = client(0);
  for (int i = 0; i < 40; ++i) {
    redis::Words push{"RPUSH", "{t}from"};
    push.resize(102, std::string(1000, 'x'));
    writer.run(push);
  }
  const std::string script = "redis.call('rename', KEYS[1], KEYS[2]) return redis.call('dbsize')";
  EXPECT_EQ(writer.run({"EVAL", script, "2", "{t}from", "{t}to"}), integer(1));
  EXPECT_THAT(writer.pipeline({{"LLEN", "{t}from"}, {"LLEN", "{t}to"}}),
              testing::ElementsAre(integer(0), integer(4000)));
}

TEST_P(ScriptIsolation, AnUndoneTransactionDoesNotTripItsOwnWatch) {
  for (int i = 0; i < 3; ++i) {
    const std::string key = key_of(i);
    const auto replies = client(i).pipeline({{"WATCH", key},
                                             {"MULTI"},
                                             {"SET", key, "v"},
                                             {"EVAL", "return redis.call('dbsize')", "1", key},
                                             {"EXEC"}});
    EXPECT_EQ(replies.back(), redis::array({redis::kOk, integer(i + 1)}));
  }
}

TEST_P(ScriptIsolation, SortReadsTheKeysOfItsPatterns) {
  SimClient writer = client(0);
  writer.run({"RPUSH", "ids", "1", "2", "3"});
  writer.run({"MSET", "rank:1", "30", "rank:2", "10", "rank:3", "20"});
  writer.run({"MSET", "name:1", "ann", "name:2", "bob", "name:3", "eve"});
  const std::string script = "return redis.call('sort', KEYS[1], 'by', 'rank:*', 'get', 'name:*')";
  for (int i = 0; i < 3; ++i) {
    EXPECT_EQ(client(i).run({"EVAL", script, "1", "ids"}),
              redis::array({bulk("bob"), bulk("eve"), bulk("ann")}));
  }
}

// With these quorums there are no leases, so a request that changes nothing runs again after a
// quorum read.
TEST(RepeatedRequests, PublishTheirMessagesOnce) {
  SimCluster cluster(6, 3, {.replicas = 3, .read = 2, .write = 3});
  cluster.set_up({.coordinators = kOneCoordinator});
  cluster.start();
  cluster.world().run_for(5 * kSecond);
  SimClient subscriber(cluster, 0), publisher(cluster, 1);
  subscriber.run({"SUBSCRIBE", "channel"});
  const std::string script = "return redis.call('publish', 'channel', 'text')";
  publisher.pipeline({{"EVAL", script, "0"}, {"EVAL", script, "1", "key"}});
  publisher.pipeline({{"MULTI"}, {"DEL", "key"}, {"PUBLISH", "channel", "text"}, {"EXEC"}});
  cluster.world().run_for(kSecond);
  EXPECT_EQ(subscriber.messages().size(), 3U);
}

INSTANTIATE_TEST_SUITE_P(
    Placements, ScriptIsolation,
    testing::Values(ScriptPlacement{"OneCoordinator", 3, {.coordinators = kOneCoordinator}},
                    ScriptPlacement{"TwoShards", 3, {.shards = 2, .coordinators = kOneCoordinator}},
                    ScriptPlacement{"LoneNodeWithTwoShards", 1, {.shards = 2}},
                    ScriptPlacement{"ThreeCoordinators", 3, {}},
                    ScriptPlacement{"FiveNodes", 5, {}}),
    [](const auto& info) { return info.param.name; });

}  // namespace
}  // namespace quorate::sim
