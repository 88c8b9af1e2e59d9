// Users, functions and indexes change only with a majority of the members, and in one order.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <string>
#include <vector>

#include "redis/reply_text.h"
#include "scenarios/cluster_setup_fixture.h"
#include "scenarios/deposed_leader.h"
#include "simulator/fault_schedule.h"
#include "simulator/seeds.h"
#include "simulator/sim_client.h"

namespace quorate::sim {
namespace {

using redis::bulk;
using redis::integer;
using redis::kOk;
using redis::Words;
using testing::Each;
using testing::HasSubstr;
using testing::Not;
using testing::StartsWith;

Words load_library(const std::string& version) {
  return {"FUNCTION", "LOAD", "REPLACE",
          "#!lua name=shop\nredis.register_function{function_name='version', flags={'no-writes'}, "
          "callback=function() return '" +
              version + "' end}"};
}

void start_gossiping(SimCluster& cluster, unsigned shards = 1) {
  cluster.set_up({MembershipKind::gossip, shards, cluster::Coordinators::single});
  cluster.start();
  cluster.world().run_for(4 * kSecond);
}

class SharedDefinitions : public ClusterSetupFixture {};

TEST_F(SharedDefinitions, AreRefusedInAMinority) {
  SimCluster cluster(1, 3);
  start_gossiping(cluster);
  ASSERT_EQ(cluster.run(0, load_library("first")), bulk("shop"));
  ASSERT_EQ(cluster.run(0, {"ACL", "SETUSER", "ann", "on", ">first"}), kOk);
  cluster.part({0}, {1, 2});
  // The node has not noticed the partition when the first request arrives.
  EXPECT_THAT(SimClient(cluster, 0)
                  .pipeline({load_library("second"),
                             {"ACL", "SETUSER", "ann", ">second"},
                             {"ACL", "DELUSER", "ann"},
                             {"FUNCTION", "FLUSH"},
                             {"FT.CREATE", "index", "SCHEMA", "name", "TAG"}}),
              Each(StartsWith("-NOQUORUM")));
  EXPECT_EQ(SimClient(cluster, 0).run({"AUTH", "ann", "first"}), kOk);
  EXPECT_EQ(cluster.run(1, load_library("newest")), bulk("shop"));
  EXPECT_EQ(cluster.run(1, {"ACL", "DELUSER", "ann"}), integer(1));
  cluster.heal();
  cluster.world().run_for(10 * kSecond);
  for (unsigned node = 0; node < 3; ++node) {
    EXPECT_EQ(cluster.run(node, {"FCALL_RO", "version", "0"}), bulk("newest"));
    EXPECT_THAT(SimClient(cluster, node).run({"AUTH", "ann", "first"}), StartsWith("-WRONGPASS"));
    EXPECT_THAT(cluster.run(node, {"FT._LIST"}), Not(HasSubstr("index")));
  }
}

// A second attempt would report that the library of the first one exists.
TEST_F(SharedDefinitions, AreNotChangedAgainWhenTheirTransactionAborts) {
  Words load = load_library("first");
  std::erase(load, "REPLACE");
  for (uint64_t delay_us = 5 * kMs; delay_us < 20 * kMs; delay_us += 5 * kMs) {
    SimCluster cluster(1, 3, {}, {.delay = {2 * kMs, 2 * kMs}});
    start_gossiping(cluster);
    const unsigned leader = cluster.leader_of(0, "a");
    SimClient client(cluster, (leader + 1) % 3);
    client.send({{"MULTI"}, load, {"INCR", "a"}, {"EXEC"}});
    cluster.world().run_for(delay_us);
    cluster.crash(leader);
    EXPECT_THAT(client.replies().back(),
                testing::AnyOf(redis::array({bulk("shop"), integer(1)}), StartsWith("-UNCERTAIN")));
  }
}

// Nodes 0 and 1 are a majority of the three members that node 0 knows, but not of all five.
TEST_F(SharedDefinitions, AreRefusedInAMinorityThatHasMissedTheJoins) {
  SimCluster cluster(1, 3, {}, {}, 2);
  start_gossiping(cluster);
  SimClient client(cluster, 0);
  cluster.pause(0, 21 * kSecond);
  for (const unsigned node : {3U, 4U}) cluster.join(node);
  cluster.world().run_for(20 * kSecond);
  ASSERT_TRUE(cluster.joined(3) && cluster.joined(4));
  cluster.part({0, 1}, {2, 3, 4});
  for (unsigned node = 1; node < cluster.size(); ++node) cluster.cut(0, node);
  EXPECT_THAT(client.run({"ACL", "SETUSER", "ann", "on"}), StartsWith("-NOQUORUM"));
}

TEST_F(SharedDefinitions, AreFetchedBeforeANodeThatWasAwayServes) {
  for (uint64_t seed = 1; seed <= 3; ++seed) EXPECT_EQ(revoke_while_away(seed), "") << seed;
}

TEST_F(SharedDefinitions, StayAvailableWhereWritesNeedNoMajority) {
  SimCluster cluster(1, 3, {3, 1, 1});
  start_gossiping(cluster);
  cluster.part({0}, {1, 2});
  EXPECT_EQ(cluster.run(0, {"ACL", "SETUSER", "ann", "on", ">first"}), kOk);
}

TEST_F(SharedDefinitions, LoseNoConcurrentChangeOfOneUser) {
  SimCluster cluster(1, 3);
  start_gossiping(cluster, 2);
  std::vector<SimClient> clients;
  for (unsigned i = 0; i < 18; ++i) {
    clients.emplace_back(cluster, i % 3).send({{"ACL", "SETUSER", "ann", fmt::format("~<{}>", i)}});
  }
  for (SimClient& client : clients)
    EXPECT_EQ(client.replies(), SimClient::Replies{std::string(kOk)});
  for (unsigned i = 0; i < 18; ++i) {
    EXPECT_THAT(cluster.run(i % 3, {"ACL", "GETUSER", "ann"}), HasSubstr(fmt::format("~<{}>", i)));
  }
}

// An attempt takes about half a second here, as it does with a disk that syncs in 30 ms.
TEST_F(SharedDefinitions, DoNotKeepDisplacingEachOtherOverSlowLinks) {
  SimCluster cluster(1, 3, {}, {{100 * kMs, 150 * kMs}});
  start_gossiping(cluster);
  std::vector<SimClient> clients;
  for (unsigned i = 0; i < 4; ++i) {
    std::vector<Words> changes(5);
    for (size_t n = 0; n < changes.size(); ++n) {
      changes[n] = {"ACL", "SETUSER", "ann", fmt::format("~<{}.{}>", i, n)};
    }
    clients.emplace_back(cluster, i % 2).send(changes);
  }
  for (SimClient& client : clients) EXPECT_EQ(client.replies(), SimClient::Replies(5, kOk));
}

// Each request adds a key pattern of its own to one user.
void add_patterns_under_faults(uint64_t seed) {
  SimCluster cluster(seed, seed % 2 == 0 ? 5 : 3, {}, {{0, 10 * kMs}});
  start_gossiping(cluster);
  const auto random = runtime::make_seeded_random(seed);
  FaultSchedule faults(cluster, *random, "key"), more_faults(cluster, *random, "key");
  std::vector<SimClient> clients;
  for (const uint64_t end_us = cluster.world().now_us() + 15 * kSecond;
       cluster.world().now_us() < end_us;) {
    cluster.world().run_for(5 * kMs);
    faults.step();
    more_faults.step();
    const auto node = static_cast<unsigned>(random->below(cluster.size()));
    if (random->below(30) != 0 || !cluster.node(node).running()) continue;
    const std::string pattern = fmt::format("~<{}>", clients.size());
    clients.emplace_back(cluster, node).send({{"ACL", "SETUSER", "ann", pattern}});
  }
  faults.finish();
  more_faults.finish();
  cluster.world().run_for(20 * kSecond);
  const std::string user = cluster.run(0, {"ACL", "GETUSER", "ann"});
  for (unsigned node = 1; node < cluster.size(); ++node) {
    EXPECT_EQ(cluster.run(node, {"ACL", "GETUSER", "ann"}), user);
  }
  size_t acknowledged = 0;
  for (size_t i = 0; i < clients.size(); ++i) {
    const SimClient::Replies replies = clients[i].messages();
    if (replies.empty() || replies[0].starts_with("-UNCERTAIN")) continue;
    acknowledged += replies[0] == kOk ? 1 : 0;
    EXPECT_EQ(user.contains(fmt::format("~<{}>", i)), replies[0] == kOk) << i << ": " << replies[0];
  }
  EXPECT_GT(acknowledged, 0U);
}

TEST_F(SharedDefinitions, KeepExactlyTheAcknowledgedChangesUnderFaults) {
  const Seeds seeds = Seeds::from_environment(16);
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
    SCOPED_TRACE("QUORATE_SEED=" + std::to_string(seed));
    add_patterns_under_faults(seed);
  }
}

}  // namespace
}  // namespace quorate::sim
