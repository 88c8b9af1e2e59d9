// Messages, watches and waits survive a failover, as keys do.
#include <algorithm>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <string>
#include <vector>

#include "quorate/storage/store/consensus/election_store.h"

#include "scenarios/cluster_setup_fixture.h"
#include "scenarios/connection_history.h"
#include "simulator/seeds.h"

namespace quorate::sim {
namespace {

using redis::array;
using redis::bulk;
using redis::integer;
using redis::kNullArray;
using redis::kOk;
using redis::Words;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::StartsWith;

class ConnectionHistories : public ClusterSetupFixture {
 protected:
  static void expect_no_violation(ConnectionHistory::Options options, uint64_t usual_seeds) {
    const Seeds seeds = Seeds::from_environment(usual_seeds);
    size_t messages = 0;
    for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
      ConnectionHistory history(seed, options);
      EXPECT_EQ(history.run(), "") << "QUORATE_SEED=" << seed;
      messages += history.checked_messages();
    }
    // The last faults of a single history may close all its subscribers.
    if (seeds.count > 1 || options.has_single_fault) EXPECT_GT(messages, 50 * seeds.count);
  }
};

TEST_F(ConnectionHistories, HoldOnThreeNodes) { expect_no_violation({}, 16); }

TEST_F(ConnectionHistories, HoldWithTwoShards) { expect_no_violation({.shards = 2}, 8); }

TEST_F(ConnectionHistories, HoldOnFiveNodes) { expect_no_violation({.nodes = 5}, 8); }

// A timer without a delay would keep the simulated time from advancing.
TEST_F(ConnectionHistories, AdvanceWhileAnOverdueTurnWaitsForALeaseHolder) {
  EXPECT_EQ(ConnectionHistory(9'100'541, {.nodes = 5}).run(), "");
}

TEST_F(ConnectionHistories, HoldWhileANodeTakesTheLeaderForDead) {
  EXPECT_EQ(ConnectionHistory(9'301'688, {.shards = 2}).run(), "");
}

TEST_F(ConnectionHistories, HoldWhileANodeLacksAnAcknowledgedMessage) {
  EXPECT_EQ(ConnectionHistory(9'301'051, {.nodes = 5}).run(), "");  // It wins an election.
  EXPECT_EQ(ConnectionHistory(9'301'801, {.nodes = 5}).run(), "");  // It can only receive.
  EXPECT_EQ(ConnectionHistory(10'100'953, {}).run(), "");           // It loses the majority.
}

TEST_F(ConnectionHistories, HideThePauseOfAParticipantFromAScriptThatWaitsForTheScriptLock) {
  const ConnectionHistory::Options options{
      .nodes = 5, .shards = 2, .has_single_fault = true, .has_few_subscribers = true};
  EXPECT_EQ(ConnectionHistory(528'075'567, options).run(), "");
}

TEST_F(ConnectionHistories, HideOneFaultOnThreeNodes) {
  expect_no_violation({.has_single_fault = true}, 16);
}

TEST_F(ConnectionHistories, HideOneFaultOnFiveNodes) {
  expect_no_violation({.nodes = 5, .has_single_fault = true}, 8);
}

TEST_F(ConnectionHistories, HoldWithFewSubscribers) {
  expect_no_violation({.nodes = 5, .has_few_subscribers = true}, 8);
}

TEST_F(ConnectionHistories, HideOneFaultFromFewSubscribers) {
  expect_no_violation(
      {.nodes = 5, .shards = 2, .has_single_fault = true, .has_few_subscribers = true}, 8);
}

using JoiningNodes = ClusterSetupFixture;

TEST_F(JoiningNodes, CloseSubscribersThatHaveMissedAMessage) {
  SimCluster cluster(9, 3, {}, {.delay = {100, 500}}, 1);
  cluster.set_up({.membership = MembershipKind::gossip});
  cluster.start();
  cluster.part({3}, {0, 1, 2});
  cluster.join(3);
  SimClient subscriber(cluster, 3);
  ASSERT_THAT(subscriber.run({"SUBSCRIBE", "news"}), HasSubstr("subscribe"));
  ASSERT_EQ(cluster.run(0, {"PUBLISH", "news", "missed"}), integer(0));
  cluster.heal();
  cluster.world().run_for(10 * kSecond);
  ASSERT_TRUE(cluster.joined(3));
  EXPECT_TRUE(subscriber.is_closed());
}

// Node 0 leads at first, and node 1 takes over from it.
class Connections : public ClusterSetupFixture {
 protected:
  void SetUp() override {
    ClusterSetupFixture::SetUp();
    cluster_.set_up({MembershipKind::gossip, 1, cluster::Coordinators::single});
    cluster_.set_weights({3, 2, 1});
    cluster_.start();
    run_for(4 * kSecond);
  }
  void run_for(uint64_t us) { cluster_.world().run_for(us); }
  SimClient blocked(unsigned node, const Words& request) {
    SimClient client(cluster_, node);
    client.send({request});
    run_for(100 * kMs);
    return client;
  }
  SimClient subscriber(unsigned node) {
    SimClient client(cluster_, node);
    client.run({"SUBSCRIBE", "news"});
    return client;
  }
  // What the node has not delivered yet is lost.
  void crash(unsigned node) {
    cluster_.crash(node);
    for (unsigned other = 1; other < 3; ++other) cluster_.cut(node, (node + other) % 3);
    cluster_.heal();
    run_for(3 * kSecond);
  }
  static std::string exec(SimClient& client) {
    return client.pipeline({{"MULTI"}, {"PING"}, {"EXEC"}}).at(2);
  }

  SimCluster cluster_{9, 3, {}, {.delay = {100, 500}}};
};

TEST_F(Connections, ServeABlockedClientBeforeTheNextCommand) {
  const std::vector<std::vector<Words>> cases{
      {{"BLPOP", "other", "key", "0"}, {"RPUSH", "key", "job"}},
      {{"BLMOVE", "key", "taken", "LEFT", "LEFT", "0"}, {"RPUSH", "key", "job"}},
      {{"BZPOPMIN", "key", "0"}, {"ZADD", "key", "1", "job"}},
      {{"XREAD", "BLOCK", "0", "STREAMS", "key", "$"}, {"XADD", "key", "*", "job", "1"}}};
  for (const unsigned node : {0U, 1U}) {
    for (const std::vector<Words>& requests : cases) {
      SimClient worker = blocked(node, requests[0]);
      SimClient(cluster_, 2).pipeline({requests[1], {"DEL", "key"}});
      EXPECT_THAT(worker.replies(), ElementsAre(HasSubstr("job"))) << requests[0][0];
    }
  }
}

TEST_F(Connections, GetAPoppedElementFromItsReceipt) {
  SimClient worker = blocked(2, {"BLPOP", "jobs", "0"});
  cluster_.block(0, 2);
  blocked(1, {"RPUSH", "jobs", "a", "b"});
  crash(0);
  EXPECT_THAT(worker.replies(), ElementsAre(array({bulk("jobs"), bulk("a")})));
  EXPECT_EQ(cluster_.run(1, {"LRANGE", "jobs", "0", "-1"}), array({bulk("b")}));
}

TEST_F(Connections, PutBackElementsThatAreNotCollected) {
  blocked(2, {"BLMPOP", "0", "1", "list", "RIGHT", "COUNT", "2"});
  blocked(2, {"BZPOPMIN", "zset", "0"});
  cluster_.block(0, 2);
  SimClient(cluster_, 1).send({{"RPUSH", "list", "a", "b", "c"}, {"ZADD", "zset", "1.5", "a"}});
  run_for(50 * kMs);
  crash(2);
  EXPECT_EQ(cluster_.run(1, {"LRANGE", "list", "0", "-1"}),
            array({bulk("a"), bulk("b"), bulk("c")}));
  EXPECT_EQ(cluster_.run(1, {"ZSCORE", "zset", "a"}), bulk("1.5"));
}

// The node returns before it is suspected, and the element arrives before or after that.
TEST_F(Connections, PassOnAnElementThatWasPoppedForANodeBeforeItsRestart) {
  for (const bool is_pushed_while_down : {false, true}) {
    blocked(2, {"BLPOP", "jobs", "0"});
    SimClient worker = blocked(1, {"BLPOP", "jobs", "0"});
    cluster_.crash(2);
    SimClient producer(cluster_, 0);
    if (is_pushed_while_down) producer.send({{"RPUSH", "jobs", "a"}});
    run_for(10 * kMs);
    cluster_.start(2);
    run_for(kSecond);
    if (!is_pushed_while_down) producer.send({{"RPUSH", "jobs", "a"}});
    run_for(100 * kMs);
    EXPECT_TRUE(worker.has_all_replies()) << is_pushed_while_down;
    EXPECT_THAT(worker.replies(), ElementsAre(array({bulk("jobs"), bulk("a")})));
    run_for(5 * kSecond);
  }
}

TEST_F(Connections, FailABlockedMoveToAnotherTypeAndServeTheNextWorker) {
  cluster_.run(0, {"SET", "{q}text", "value"});
  for (const unsigned node : {0U, 1U}) {
    SimClient first = blocked(node, {"BRPOPLPUSH", "{q}jobs", "{q}text", "0"});
    SimClient second = blocked(2, {"BRPOPLPUSH", "{q}jobs", "{q}done", "0"});
    cluster_.run(0, {"RPUSH", "{q}jobs", "a"});
    run_for(100 * kMs);
    ASSERT_TRUE(first.has_all_replies()) << node;
    EXPECT_THAT(first.replies(), ElementsAre(StartsWith("-WRONGTYPE")));
    EXPECT_THAT(second.replies(), ElementsAre(bulk("a")));
  }
}

TEST_F(Connections, DeliverAnElementOnceAfterAPauseOfTheWorkersNode) {
  SimClient worker = blocked(2, {"BLPOP", "jobs", "0"});
  cluster_.pause(2, 4 * kSecond);
  cluster_.run(1, {"RPUSH", "jobs", "a"});
  run_for(2 * kSecond);
  EXPECT_EQ(cluster_.run(1, {"LPOP", "jobs"}), bulk("a"));
  run_for(5 * kSecond);
  cluster_.run(1, {"RPUSH", "jobs", "b"});
  EXPECT_THAT(worker.replies(), ElementsAre(array({bulk("jobs"), bulk("b")})));
}

TEST_F(Connections, KeepWaitingThroughAFailoverAfterAllFollowersHaveRestarted) {
  cluster_.run(0, {"SET", "key", "value"});
  for (const unsigned node : {1U, 2U}) {
    crash(node);
    cluster_.start(node);
    run_for(5 * kSecond);
  }
  SimClient worker = blocked(2, {"BLPOP", "jobs", "0"});
  const SimClient listener = subscriber(2);
  crash(0);
  cluster_.run(1, {"RPUSH", "jobs", "a"});
  EXPECT_THAT(worker.replies(), ElementsAre(array({bulk("jobs"), bulk("a")})));
  EXPECT_FALSE(listener.is_closed());
}

// A voter forwards the write under a ballot that never becomes a term.
TEST(ForwardedWrite, GetsItsReplyIfTheCandidateCrashes) {
  SimCluster cluster{9, 3, {}, {.delay = {100, 500}}};
  cluster.start();
  SimWorld& world = cluster.world();
  const unsigned candidate = cluster.leader_of(0, "count"), voter = (candidate + 1) % 3;
  ASSERT_EQ(cluster.run(voter, {"SET", "count", "0"}), kOk);
  cluster.crash(candidate);
  world.run_for(3 * kSecond);
  cluster.start(candidate);
  const uint16_t slot = cluster.slot_of("count");
  const auto is_electing = [slot](const auto& group) {
    const storage::HardState& hard_state = group.second.hard_state();
    return group.second.group().slots.contains(slot) && hard_state.promised != hard_state.installed;
  };
  const auto& groups = cluster.node(voter).store_of(slot).elections().groups();
  ASSERT_TRUE(world.run_until([&] { return std::ranges::any_of(groups, is_electing); },
                              world.now_us() + 30 * kSecond));
  SimClient client(cluster, voter);
  client.send({{"INCR", "count"}});
  world.run_for(100);
  cluster.crash(candidate);
  EXPECT_THAT(client.replies(), ElementsAre(integer(1)));
}

// Each of them holds the key for several round trips.
TEST(ContendedTransactions, WaitForTheirKeyOnASlowLink) {
  SimCluster cluster{9, 5, {}, {.delay = {10 * kMs, 12 * kMs}}};
  cluster.start();
  cluster.world().run_for(4 * kSecond);
  std::vector<SimClient> clients;
  for (unsigned i = 0; i < 80; ++i) {
    clients.emplace_back(cluster, i % 5)
        .send({{"MULTI"}, {"SET", std::to_string(i), "data"}, {"INCR", "jobs"}, {"EXEC"}});
  }
  for (SimClient& client : clients) EXPECT_THAT(client.replies().at(3), StartsWith("*2"));
  EXPECT_EQ(cluster.run(0, {"GET", "jobs"}), bulk("80"));
}

TEST_F(Connections, NoticeAWatchedKeyThatTheNextLeaderHasNeverSeen) {
  SimClient changed(cluster_, 2), unchanged(cluster_, 2);
  SimClient(cluster_, 0).pipeline({{"SET", "{k}gone", "v"}, {"DEL", "{k}gone"}});
  changed.run({"WATCH", "{k}brief"});
  unchanged.run({"WATCH", "{k}gone"});
  cluster_.block(0, 1);
  SimClient(cluster_, 0).pipeline({{"SET", "{k}brief", "v"}, {"DEL", "{k}brief"}});
  crash(0);
  EXPECT_EQ(exec(changed), kNullArray);
  EXPECT_EQ(exec(unchanged), "*1\r\n+PONG\r\n");
}

TEST_F(Connections, KeepWatchesBesideAKeyThatIsRemovedOften) {
  SimClient watcher(cluster_, 2), writer(cluster_, 0);
  Words watch{"WATCH"};
  for (int i = 0; i < 2000; ++i) watch.push_back("{k}" + std::to_string(i));
  ASSERT_EQ(watcher.run(watch), kOk);
  for (int i = 0; i < 300; ++i) writer.pipeline({{"LPUSH", "jobs", "a"}, {"RPOP", "jobs"}});
  crash(0);
  EXPECT_EQ(exec(watcher), "*1\r\n+PONG\r\n");
}

TEST_F(Connections, GetAMessageFromAThirdNodeIfItsSenderHasCrashed) {
  SimClient listener = subscriber(2);
  cluster_.block(1, 2);
  blocked(1, {"PUBLISH", "news", "first"});
  blocked(0, {"PUBLISH", "news", "second"});
  crash(1);
  EXPECT_THAT(listener.messages(), ElementsAre(HasSubstr("first"), HasSubstr("second")));
  EXPECT_FALSE(listener.is_closed());
}

TEST_F(Connections, CloseSubscribersOnceWhenTheirNodeIsCutOff) {
  const SimClient first = subscriber(2), healthy = subscriber(1);
  cluster_.part({2}, {0, 1});
  run_for(8 * kSecond);
  EXPECT_TRUE(first.is_closed());
  EXPECT_THAT(cluster_.run(2, {"PUBLISH", "news", "lost"}), StartsWith("-NOQUORUM"));
  SimClient second = subscriber(2);
  EXPECT_EQ(cluster_.run(0, {"PUBLISH", "news", "late"}), integer(1));
  run_for(8 * kSecond);
  cluster_.heal();
  run_for(8 * kSecond);
  EXPECT_THAT(second.messages(), ElementsAre(HasSubstr("late")));
  EXPECT_FALSE(second.is_closed() || healthy.is_closed());
}

TEST_F(Connections, CloseSubscribersThatHaveMissedMoreThanTheBuffer) {
  const SimClient listener = subscriber(2);
  cluster_.pause(2, 6 * kSecond);
  run_for(3 * kSecond);
  for (int i = 0; i < 10; ++i) cluster_.run(0, {"PUBLISH", "news", std::string(1 << 20, 'x')});
  run_for(6 * kSecond);
  EXPECT_TRUE(listener.is_closed());
}

TEST_F(Connections, GetALargeReplyFromItsReceipt) {
  const std::string value(3 << 20, 'x');
  ASSERT_EQ(cluster_.run(2, {"SET", "large", value}), kOk);
  run_for(kSecond);
  cluster_.block(0, 2);
  SimClient client = blocked(2, {"GETDEL", "large"});
  crash(0);
  EXPECT_TRUE(client.replies() == SimClient::Replies{bulk(value)});
}

TEST_F(Connections, CountTheSurvivingReplicaAfterAFailover) {
  SimClient client(cluster_, 2);
  ASSERT_EQ(client.run({"SET", "lock", "1"}), kOk);
  crash(0);
  EXPECT_THAT(
      client.pipeline({{"WAIT", "2", "300"}, {"SET", "other", "1"}, {"WAITAOF", "1", "1", "300"}}),
      ElementsAre(integer(1), kOk, array({integer(1), integer(1)})));
}

}  // namespace
}  // namespace quorate::sim
