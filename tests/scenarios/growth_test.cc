// In a cluster with more nodes than replicas, requests share their messages, and a node is
// disturbed only by the messages and failures that concern it.
#include <algorithm>
#include <deque>
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "quorate/protocol/resp/reply_reader.h"

#include "scenarios/cluster_setup_fixture.h"
#include "simulator/fault_schedule.h"
#include "simulator/seeds.h"
#include "simulator/sim_client.h"

namespace quorate::sim {
namespace {

using redis::array;
using redis::bulk;
using redis::integer;
using redis::kOk;
using redis::Words;
using testing::ElementsAre;
using testing::HasSubstr;

std::vector<Words> push_to_both(const std::string& one, const std::string& other,
                                const std::string& element) {
  return {{"MULTI"}, {"RPUSH", one, element}, {"RPUSH", other, element}, {"EXEC"}};
}

class SixNodes : public ClusterSetupFixture {
 protected:
  void SetUp() override {
    ClusterSetupFixture::SetUp();
    cluster_.start();
    run_for(3 * kSecond);
  }
  void run_for(uint64_t us) { cluster_.world().run_for(us); }
  uint64_t now_us() { return cluster_.world().now_us(); }
  uint64_t requests_to(unsigned node) {
    return cluster_.node(node).shards()[0].cluster->calls().served();
  }
  bool stores(unsigned node, const std::string& key) {
    const cluster::ClusterView& view = *cluster_.node(node).view();
    return view.holds(object::key_slot(key), view.self());
  }
  // Returns a new key of that leader, of which none of the `avoided` nodes is a replica.
  std::string key_at(unsigned leader, const std::vector<unsigned>& avoided = {}) {
    for (const int end = keys_ + 10'000; keys_ < end;) {
      std::string key = key_of(keys_++);
      const auto is_replica = [&](unsigned node) { return stores(node, key); };
      if (cluster_.leader_of(0, key) == leader && std::ranges::none_of(avoided, is_replica))
        return key;
    }
    return {};
  }
  // Publishes for a second, so that the node takes leases on the interest of the others.
  void publish_often(unsigned node) {
    SimClient publisher(cluster_, node);
    for (const uint64_t end_us = now_us() + kSecond; now_us() < end_us; run_for(20 * kMs)) {
      publisher.run({"PUBLISH", "unwanted", "x"});
    }
  }

  SimCluster cluster_{1, 6, {}, {{100, 100}}};
  int keys_ = 0;
};

// ---- transactions

TEST_F(SixNodes, RunConcurrentTransactionsAsOneAndInOrder) {
  const std::string one = key_at(1), other = key_at(2);
  const uint64_t before = requests_to(1);
  std::deque<SimClient> clients;
  for (int i = 0; i < 50; ++i)
    clients.emplace_back(cluster_, 0).send(push_to_both(one, other, "x"));
  std::set<std::string> replies, serial;
  for (SimClient& client : clients) {
    replies.insert(client.replies().at(3));
    const std::string length = integer(std::ssize(serial) + 1);
    serial.insert(array({length, length}));
  }
  EXPECT_EQ(replies, serial);
  EXPECT_LT(requests_to(1) - before, clients.size());
}

TEST_F(SixNodes, ServeABlockedClientBetweenTwoTransactions) {
  const std::string jobs = key_at(1), log = key_at(2);
  SimClient worker(cluster_, 3), producer(cluster_, 0), rival(cluster_, 0);
  worker.send({{"BLPOP", jobs, "5"}});
  run_for(100 * kMs);
  producer.send(push_to_both(jobs, log, "job"));
  rival.send({{"MULTI"}, {"LPOP", jobs}, {"LLEN", log}, {"EXEC"}});
  EXPECT_THAT(worker.replies(), ElementsAre(array({bulk(jobs), bulk("job")})));
}

TEST_F(SixNodes, FailOnlyTheTransactionThatHasAnError) {
  const std::string kept = key_at(1), absent = key_at(1), other = key_at(2), list = key_at(2);
  cluster_.run(0, {"RPUSH", list, "x"});
  SimClient good(cluster_, 0), bad(cluster_, 0);
  good.send({{"MSET", kept, "1", other, "1"}});
  bad.send({{"MULTI"}, {"DEL", absent}, {"INCR", list}, {"EXEC"}});
  EXPECT_THAT(good.replies(), ElementsAre(kOk));
  EXPECT_THAT(bad.replies().at(3), testing::StartsWith("*2\r\n:0\r\n-WRONGTYPE"));
  EXPECT_EQ(cluster_.run(3, {"MGET", kept, other}), array({bulk("1"), bulk("1")}));
}

TEST_F(SixNodes, LeaveOutTheTransactionsOfAPausedLeader) {
  cluster_.notice_liveness_after(kSecond);
  SimClient apart(cluster_, 0), affected(cluster_, 0);
  cluster_.pause(5, 3 * kSecond);
  const uint64_t began_us = now_us();
  affected.send({{"MSET", key_at(1, {5}), "1", key_at(5), "1"}});
  EXPECT_EQ(apart.run({"MSET", key_at(1, {5}), "1", key_at(2, {5}), "1"}), kOk);
  EXPECT_LT(now_us() - began_us, 250 * kMs);
  EXPECT_THAT(affected.replies(), ElementsAre(kOk));
}

// ---- forwarded requests

TEST_F(SixNodes, ForwardTheRequestsOfATurnTogether) {
  std::vector<Words> requests(100);
  std::ranges::generate(requests, [this] { return Words{"SET", key_at(1), "x"}; });
  SimClient(cluster_, 0).pipeline(requests);  // The node learns the terms.
  const uint64_t before = requests_to(1);
  std::deque<SimClient> clients;
  for (const Words& request : requests) clients.emplace_back(cluster_, 0).send({request});
  for (SimClient& client : clients) EXPECT_THAT(client.replies(), ElementsAre(kOk));
  EXPECT_LT(requests_to(1) - before, 10);
}

// The parameter is how many followers of one key are paused. One holds a read lease, and two leave
// the key without a majority.
class PausedFollowers : public SixNodes, public testing::WithParamInterface<size_t> {
 protected:
  // Returns that key, and another one of its leader that these followers do not store.
  std::pair<std::string, std::string> pause_followers() {
    std::string affected, apart;
    std::vector<unsigned> followers;
    for (unsigned leader = 1; apart.empty(); leader = 1 + leader % 5) {
      affected = key_at(leader, {0});
      followers.clear();
      for (unsigned node = 1; node < cluster_.size(); ++node) {
        if (node != leader && stores(node, affected)) followers.push_back(node);
      }
      if (!affected.empty()) apart = key_at(leader, followers);
    }
    SimClient(cluster_, 0).pipeline({{"SET", affected, "0"}, {"DEL", apart}});
    cluster_.run(followers[0], {"GET", affected});
    run_for(500 * kMs);
    cluster_.notice_liveness_after(kSecond);
    for (size_t i = 0; i < GetParam(); ++i) cluster_.pause(followers[i], 4 * kSecond);
    return {affected, apart};
  }
};

INSTANTIATE_TEST_SUITE_P(Count, PausedFollowers, testing::Values(1, 2));

TEST_P(PausedFollowers, KeepAJobOfTheSameLeaderBehindItsData) {
  const auto [data, queue] = pause_followers();
  SimClient producer(cluster_, cluster_.leader_of(0, data));
  producer.send({{"SET", data, "new"}, {"LPUSH", queue, "job"}});
  run_for(50 * kMs);
  EXPECT_EQ(cluster_.run(0, {"LLEN", queue}), integer(0));
}

TEST_P(PausedFollowers, DelayOnlyTheirOwnKeys) {
  const auto [affected, apart] = pause_followers();
  SimClient waiting(cluster_, 0), undisturbed(cluster_, 0);
  waiting.send({{"INCR", affected}});
  for (int count = 1; count <= 60; ++count, run_for(50 * kMs)) {
    const uint64_t began_us = now_us();
    ASSERT_THAT(undisturbed.pipeline({{"INCR", apart}, {"GET", apart}}),
                ElementsAre(integer(count), bulk(std::to_string(count))));
    ASSERT_LT(now_us() - began_us, 20 * kMs) << count;
    if (count < 4) ASSERT_FALSE(waiting.has_all_replies());
  }
}

// ---- messages

TEST_F(SixNodes, SendMessagesOnlyToTheNodesOfTheirSubscribers) {
  SimClient subscriber(cluster_, 1), other(cluster_, 2), publisher(cluster_, 0);
  subscriber.run({"SUBSCRIBE", "news"});
  other.run({"SUBSCRIBE", "weather"});
  publish_often(0);
  const uint64_t before = requests_to(2);
  for (int i = 0; i < 200; ++i) ASSERT_EQ(publisher.run({"PUBLISH", "news", "x"}), integer(1));
  EXPECT_EQ(subscriber.messages().size(), 200);
  EXPECT_LT(requests_to(2) - before, 50);
  EXPECT_EQ(publisher.run({"PUBLISH", "weather", "rain"}), integer(1));
  EXPECT_THAT(other.messages(), ElementsAre(HasSubstr("rain")));
}

TEST_F(SixNodes, SendANewSubscriberTheNextMessage) {
  unsigned node = 0;
  for (const char* const command : {"SUBSCRIBE", "SSUBSCRIBE", "PSUBSCRIBE"}) {
    publish_often(0);
    SimClient subscriber(cluster_, ++node);
    const uint64_t began_us = now_us();
    subscriber.run({command, command});
    EXPECT_LT(now_us() - began_us, 20 * kMs);
    EXPECT_EQ(cluster_.run(0, {node == 2 ? "SPUBLISH" : "PUBLISH", command, "x"}), integer(1));
  }
}

TEST_F(SixNodes, ConfirmASubscriptionOnlyWhenAnUnreachablePublisherSendsEverything) {
  publish_often(0);
  cluster_.block(1, 0);
  SimClient subscriber(cluster_, 1);
  subscriber.run({"SUBSCRIBE", "news"});
  cluster_.run(0, {"PUBLISH", "news", "first"});
  EXPECT_THAT(subscriber.messages(), ElementsAre(HasSubstr("first")));
}

// The cause reaches node 3 only through two nodes that do not want it.
TEST_F(SixNodes, KeepAReactionBehindAnEarlierMessageOfAnotherChannel) {
  std::deque<SimClient> clients;
  for (unsigned node = 0; node < 4; ++node)
    clients.emplace_back(cluster_, node).run({"SUBSCRIBE", std::to_string(node)});
  for (int i = 0; i < 50; ++i, run_for(20 * kMs)) {
    for (unsigned node = 0; node < 3; ++node) cluster_.run(node, {"PUBLISH", "unwanted", "x"});
  }
  cluster_.block(0, 3);
  clients.emplace_back(cluster_, 0).send({{"PUBLISH", "3", "cause"}});
  for (unsigned node = 0; node < 3; ++node) {
    run_for(5 * kMs);
    ASSERT_EQ(clients[node].messages().size(), node == 0 ? 0 : 1);
    clients.emplace_back(cluster_, node).send({{"PUBLISH", std::to_string(node + 1), "reaction"}});
  }
  run_for(20 * kMs);
  cluster_.crash(0);
  cluster_.cut(0, 3);
  run_for(3 * kSecond);
  EXPECT_THAT(clients[3].messages(), ElementsAre(HasSubstr("cause"), HasSubstr("reaction")));
  EXPECT_FALSE(clients[3].is_closed());
}

TEST_F(SixNodes, SendInvalidationsOnlyToNodesThatMayTrackTheKey) {
  const std::string key = key_at(1, {0});
  SimClient cache(cluster_, 0), writer(cluster_, 1);
  cache.pipeline({{"HELLO", "3"}, {"CLIENT", "TRACKING", "ON"}, {"GET", key_at(0)}});
  const uint64_t before = requests_to(0);
  for (int i = 0; i < 200; ++i) writer.run({"INCR", key});
  EXPECT_LT(requests_to(0) - before, 50);
  run_for(10 * kMs);
  EXPECT_EQ(cache.run({"GET", key}), bulk("200"));
  writer.run({"INCR", key});
  run_for(10 * kMs);
  EXPECT_THAT(cache.messages(), ElementsAre(HasSubstr(key)));
}

// ---- histories

// Each transaction pushes its number to both lists of a pair. So the two must end up equal, and
// have each number at most once, at the position that its reply has named.
class PairedPushes {
 public:
  PairedPushes(SimCluster& cluster, unsigned nodes, size_t clients, uint64_t pairs)
      : cluster_(cluster), pairs_(pairs), clients_(clients) {
    for (size_t i = 0; i < clients; ++i) clients_[i].node = static_cast<unsigned>(i % nodes);
  }

  // Clients begin together, so that they share transactions.
  void step(runtime::Random& random, uint64_t duration_us) {
    for (Client& client : clients_) {
      const SimNode& node = cluster_.node(client.node);
      if (!node.running() || node.identity().epoch != client.epoch) client.connection.reset();
      if (!node.running() || (client.connection && !collect(client))) continue;
      client.epoch = node.identity().epoch;
      if (!client.connection)
        client.connection = std::make_unique<SimClient>(cluster_, client.node);
      client.number = std::to_string(++numbers_);
      const uint64_t pair = random.below(pairs_);
      client.connection->send(push_to_both(name(pair, 0), name(pair, 1), client.number));
    }
    cluster_.world().run_for(duration_us);
  }

  void check() {
    EXPECT_GT(replies_.size(), clients_.size());
    std::map<std::string, std::string> serial;
    SimClient reader(cluster_, 0);
    for (uint64_t pair = 0; pair < pairs_; ++pair) {
      const std::string list = reader.run({"LRANGE", name(pair, 0), "0", "-1"});
      ASSERT_EQ(list, reader.run({"LRANGE", name(pair, 1), "0", "-1"}));
      redis::ReplyReader in(list);
      for (int64_t length = 1, last = static_cast<int64_t>(in.number('*')); length <= last;
           ++length) {
        ASSERT_TRUE(serial.emplace(in.bulk(), array({integer(length), integer(length)})).second);
      }
    }
    for (const auto& [number, reply] : replies_) {
      if (reply.starts_with("-UNCERTAIN")) continue;
      ASSERT_EQ(serial[number], redis::is_error(reply) ? "" : reply) << number << reply;
    }
  }
  auto errors() const {
    return std::ranges::count_if(replies_,
                                 [](const auto& of) { return redis::is_error(of.second); });
  }

 private:
  struct Client {
    unsigned node = 0;
    uint32_t epoch = 0;
    std::unique_ptr<SimClient> connection;
    std::string number;
  };

  static std::string name(uint64_t pair, int side) { return fmt::format("{}:pair:{}", side, pair); }
  bool collect(Client& client) {
    if (!client.connection->has_all_replies()) return false;
    replies_[client.number] = client.connection->take_replies().back();
    return true;
  }

  SimCluster& cluster_;
  const uint64_t pairs_;
  std::vector<Client> clients_;
  uint64_t numbers_ = 0;
  std::map<std::string, std::string> replies_;  // by number
};

class GrowthHistories : public ClusterSetupFixture {};

TEST_F(GrowthHistories, KeepSharedTransactionsAtomicAndSerial) {
  const Seeds seeds = Seeds::from_environment(16);
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
    SCOPED_TRACE(fmt::format("QUORATE_SEED={}", seed));
    const auto random = runtime::make_seeded_random(seed);
    SimCluster cluster(seed, 5, {}, {{0, 4 * kMs}});
    cluster.set_up({MembershipKind::gossip, seed % 3 == 0 ? 2U : 1U});
    cluster.start();
    cluster.world().run_for(3 * kSecond);
    PairedPushes pushes(cluster, 3, 18, seed % 2 == 0 ? 4 : 60);
    for (int i = 0; i < 20; ++i) pushes.step(*random, 25 * kMs);
    FaultSchedule faults(cluster, *random, "0:pair:0");
    for (int i = 0; i < 400; ++i) {
      pushes.step(*random, random->below(50 * kMs));
      faults.step();
    }
    faults.finish();
    cluster.world().run_for(15 * kSecond);
    pushes.check();
  }
}

TEST_F(GrowthHistories, HideJoinsAndFailuresAmongManyNodes) {
  const unsigned nodes = Seeds::is_full_size() ? 100 : 8, entries = 2 + nodes / 10;
  const uint64_t seed = Seeds::from_environment(1).first;
  const auto random = runtime::make_seeded_random(seed);
  SimCluster cluster(seed, nodes - 2, {}, {{0, kMs}}, 2);
  cluster.start();
  cluster.world().run_for(5 * kSecond);
  PairedPushes pushes(cluster, entries, size_t{5} * entries, uint64_t{20} * nodes);
  const auto run_for = [&](uint64_t duration_us) {
    for (uint64_t us = 0; us < duration_us; us += 100 * kMs) pushes.step(*random, 100 * kMs);
  };
  for (const unsigned joining : {nodes - 2, nodes - 1}) {
    cluster.join(joining);
    for (int seconds = 0; seconds < 60 && !cluster.joined(joining); ++seconds) run_for(kSecond);
    ASSERT_TRUE(cluster.joined(joining));
    const auto victim = static_cast<unsigned>(entries + random->below(nodes - entries - 3));
    cluster.crash(victim);
    run_for(3 * kSecond);
    cluster.start(victim);
    run_for(3 * kSecond);
    cluster.pause(victim + 1, 2 * kSecond);
    run_for(5 * kSecond);
  }
  cluster.world().run_for(5 * kSecond);
  pushes.check();
  EXPECT_EQ(pushes.errors(), 0) << "QUORATE_SEED=" << seed;
}

}  // namespace
}  // namespace quorate::sim
