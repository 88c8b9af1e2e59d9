// Colocation rules move keys while the cluster serves, and no client can tell.
#include <algorithm>
#include <boost/algorithm/string/replace.hpp>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <ranges>
#include <set>
#include <string>
#include <vector>

#include "quorate/dispatch/routing/gathered_reply.h"

#include "scenarios/cluster_setup_fixture.h"
#include "simulator/sim_client.h"
#include "simulator/sim_regions.h"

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
using PlacementPhase = redis::KeyPlacement::Phase;

// It uses a key that it has not declared, as the scripts of BullMQ do.
constexpr const char* kAddJob = R"(
  local id = redis.call('incr', KEYS[1])
  redis.call('hincrby', ARGV[1] .. id, 'n', 1)
  return id)";

class ColocationFixture : public ClusterSetupFixture {
 protected:
  ColocationFixture(unsigned nodes, unsigned shards) : cluster_(1, nodes), shards_(shards) {}

  void SetUp() override {
    ClusterSetupFixture::SetUp();
    cluster_.set_up({MembershipKind::gossip, shards_, cluster::Coordinators::single});
    cluster_.options().key_event_classes = "EAn";
    cluster_.start();
    run_for(3 * kSecond);
  }
  void run_for(uint64_t us) { cluster_.world().run_for(us); }
  SimClient connect() { return {cluster_, next_node_++ % cluster_.size()}; }
  std::string run(const Words& request) { return connect().run(request); }
  std::string change(const char* action) { return run({"DYN.COLOCATE", action, "app:q:"}); }
  PlacementPhase phase_of(unsigned node) {
    return cluster_.node(node).shards()[0].engine->placement().phase();
  }
  void await_phase(unsigned node, PlacementPhase phase) {
    ASSERT_TRUE(cluster_.world().run_until([&] { return phase_of(node) == phase; },
                                           cluster_.world().now_us() + 60 * kSecond));
  }
  // Returns the operator's connection to node 0.
  SimClient begin_change(const char* action, PlacementPhase until = PlacementPhase::moving) {
    SimClient client(cluster_, 0);
    client.send({{"DYN.COLOCATE", action, "app:q:"}});
    await_phase(0, until);
    return client;
  }
  static std::string job(int number) { return fmt::format("app:q:{}", number); }
  void add_jobs(int count) {
    std::vector<Words> requests;
    for (int i = 1; i <= count; ++i) requests.push_back({"HSET", job(i), "n", "1"});
    ASSERT_THAT(connect().pipeline(requests), testing::Each(integer(1)));
  }
  uint64_t scan_page(uint64_t cursor, std::set<std::string>& found) {
    const std::string reply = run({"SCAN", std::to_string(cursor), "COUNT", "100"});
    const auto page = redis::ScanPage::parse(reply).value_or(redis::ScanPage());
    for (redis::ReplyReader keys(page.keys); !keys.finished();) found.emplace(keys.bulk());
    return page.cursor;
  }

  SimCluster cluster_;
  const unsigned shards_;
  unsigned next_node_ = 0;
};

// The parameter is the number of nodes. Five have one shard each, and fewer have two.
class MovingKeys : public ColocationFixture, public testing::WithParamInterface<unsigned> {
 protected:
  MovingKeys() : ColocationFixture(GetParam(), GetParam() == 5 ? 1 : 2) {}
};

INSTANTIATE_TEST_SUITE_P(Nodes, MovingKeys, testing::Values(1U, 3U, 5U),
                         testing::PrintToStringParamName());

TEST_P(MovingKeys, KeepSiblingsAndExpiryAndRaiseNoEvent) {
  for (const char* const value : {"older", "newer"}) run({"DYN.PUT", "app:q:cart", "", value});
  run({"SET", "app:q:lock", "v", "PXAT", "4000000000000"});
  SimClient subscriber = connect();
  run_for(kSecond);
  subscriber.run({"PSUBSCRIBE", "*"});
  for (const char* const action : {"ADD", "REMOVE"}) {
    ASSERT_EQ(change(action), kOk);
    EXPECT_THAT(run({"DYN.GET", "app:q:cart"}),
                testing::EndsWith(array({bulk("newer"), bulk("older")})));
    EXPECT_EQ(run({"PEXPIRETIME", "app:q:lock"}), integer(4'000'000'000'000));
    EXPECT_EQ(run({"MGET", "app:q:lock", "app:q:cart", "other"}),
              array({bulk("v"), bulk("newer"), "$-1\r\n"}));
    EXPECT_EQ(run({"DBSIZE"}), integer(2));
  }
  EXPECT_THAT(subscriber.messages(), testing::IsEmpty());
}

TEST_P(MovingKeys, AreFollowedByBlockedClientsAndQueuedTransactions) {
  for (const char* const action : {"ADD", "REMOVE"}) {
    SimClient popper = connect(), reader = connect(), queued = connect(), watcher = connect();
    popper.send({{"BZPOPMIN", "app:q:a", "app:q:b", "0"}});
    reader.send({{"XREAD", "BLOCK", "0", "STREAMS", "app:q:events", "$"}});
    queued.pipeline({{"SET", "app:q:n", "1"}, {"MULTI"}, {"INCR", "app:q:n"}});
    watcher.pipeline({{"WATCH", "app:q:brief"}, {"MULTI"}, {"PING"}});
    connect().pipeline({{"SET", "app:q:brief", "v"}, {"DEL", "app:q:brief"}});
    ASSERT_EQ(change(action), kOk);
    connect().pipeline(
        {{"ZADD", "app:q:b", "1", action}, {"XADD", "app:q:events", "*", "f", action}});
    run_for(100 * kMs);
    EXPECT_THAT(popper.messages(), ElementsAre(HasSubstr(action)));
    EXPECT_THAT(reader.messages(), ElementsAre(HasSubstr(action)));
    EXPECT_EQ(queued.run({"EXEC"}), array({integer(2)}));
    EXPECT_EQ(watcher.run({"EXEC"}), kNullArray);
  }
  SimClient watcher = connect();
  watcher.pipeline({{"WATCH", "app:q:n"}, {"MULTI"}, {"INCR", "app:q:n"}});
  begin_change("ADD", PlacementPhase::closing);
  run_for(100 * kMs);
  EXPECT_EQ(watcher.run({"EXEC"}), array({integer(3)}));
}

TEST_P(MovingKeys, AreSeenOnceByCommandsOverAllKeys) {
  constexpr int kJobs = 3000;
  add_jobs(kJobs);
  ASSERT_EQ(run({"FT.CREATE", "jobs", "SCHEMA", "n", "NUMERIC"}), kOk);
  for (const char* const action : {"ADD", "REMOVE"}) {
    std::set<std::string> found;
    uint64_t cursor = scan_page(0, found);
    while (cursor != 0 && found.size() < kJobs * 4 / 5) cursor = scan_page(cursor, found);
    SimClient admin = begin_change(action);
    do {
      ASSERT_EQ(run({"DBSIZE"}), integer(kJobs));
      ASSERT_EQ(run({"FT.SEARCH", "jobs", "@n:[1 1]", "LIMIT", "0", "0"}), array({integer(kJobs)}));
      ASSERT_EQ(run({"EVAL", "return #redis.call('keys', '*')", "0"}), integer(kJobs));
      run_for(kMs);
    } while (!admin.has_all_replies());
    while (cursor != 0) cursor = scan_page(cursor, found);
    EXPECT_EQ(found.size(), kJobs);
  }
  SimClient admin = begin_change("ADD");
  EXPECT_EQ(run({"HGET", job(1), "n"}), bulk("1"));
  EXPECT_EQ(run({"FLUSHDB"}), kOk);
  EXPECT_THAT(admin.replies(), ElementsAre(kOk));
  EXPECT_EQ(run({"DBSIZE"}), integer(0));
}

// Each case has keys of its own, whose names begin with what replaces the '@'. It runs first on
// keys that stay, and then on keys that have not moved yet.
TEST_P(MovingKeys, AreFoundByCommandsThatDoNotNameThem) {
  const std::vector<Words> setup{{"TS.CREATE", "@raw"},
                                 {"TS.CREATE", "@sum", "LABELS", "of", "@"},
                                 {"TS.CREATE", "@max"},
                                 {"TS.CREATERULE", "@raw", "@sum", "AGGREGATION", "sum", "10"},
                                 {"TS.MADD", "@raw", "1", "1", "@raw", "11", "2"},
                                 {"RPUSH", "@list", "a", "b"},
                                 {"MSET", "@weight:a", "2", "@weight:b", "1"}};
  const std::vector<std::vector<Words>> cases{
      {{"TS.ADD", "@raw", "21", "4"}},
      {{"TS.MADD", "@raw", "2", "4", "@raw", "21", "4"}},
      {{"TS.INCRBY", "@raw", "4", "TIMESTAMP", "21"}},
      {{"TS.DEL", "@raw", "0", "5"}},
      {{"TS.GET", "@sum", "LATEST"}},
      {{"TS.RANGE", "@sum", "-", "+", "LATEST"}},
      {{"TS.MGET", "LATEST", "FILTER", "of=@"}},
      {{"TS.DELETERULE", "@raw", "@sum"}},
      {{"TS.CREATERULE", "@raw", "@max", "AGGREGATION", "max", "10"}},
      {{"RENAME", "@sum", "@other"}, {"RENAME", "@other", "@sum"}},
      {{"MULTI"}, {"TS.MGET", "FILTER", "of=@"}, {"TS.ADD", "@raw", "21", "4"}, {"EXEC"}},
      {{"EVAL", "return redis.call('TS.ADD', KEYS[1], 21, 4)", "1", "@raw"}},
      {{"SORT", "@list", "BY", "@weight:*", "GET", "@weight:*"}}};
  const std::vector<Words> check{{"TS.ADD", "@raw", "31", "8"}, {"TS.RANGE", "@sum", "-", "+"}};
  const auto run_at = [this](const std::string& prefix, std::vector<Words> requests) {
    for (std::string& word : requests | std::views::join) boost::replace_all(word, "@", prefix);
    std::string replies = fmt::to_string(fmt::join(connect().pipeline(requests), ""));
    boost::replace_all(replies, prefix, "@");
    return replies;
  };
  const auto moving = [](size_t i) { return fmt::format("app:q:{:02}:", i); };
  add_jobs(1000);
  for (size_t i = 0; i < cases.size(); ++i) {
    const std::string staying = fmt::format("app:x:{:02}:", i);
    ASSERT_EQ(run_at(moving(i), setup), run_at(staying, setup));
    const std::string expected = run_at(staying, cases[i]);
    SimClient admin = begin_change(i % 2 == 0 ? "ADD" : "REMOVE");
    EXPECT_EQ(run_at(moving(i), cases[i]), expected) << "case " << i;
    ASSERT_THAT(admin.replies(), ElementsAre(kOk));
    EXPECT_EQ(run_at(moving(i), check), run_at(staying, check)) << "case " << i;
  }
}

TEST_P(MovingKeys, ArriveAfterACrashOfAllNodes) {
  add_jobs(2000);
  begin_change("ADD");
  EXPECT_EQ(run({"EVAL", kAddJob, "1", "app:q:id", "app:q:"}), integer(1));
  for (unsigned node = 0; node < cluster_.size(); ++node) cluster_.crash(node);
  for (unsigned node = 0; node < cluster_.size(); ++node) cluster_.start(node);
  run_for(5 * kSecond);
  await_phase(0, PlacementPhase::stable);
  EXPECT_EQ(run({"DYN.COLOCATE", "LIST"}), array({bulk("app:q:")}));
  EXPECT_EQ(run({"HGET", job(1), "n"}), bulk("2"));
  EXPECT_EQ(run({"HGET", job(2000), "n"}), bulk("1"));
  EXPECT_EQ(run({"DBSIZE"}), integer(2001));
}

TEST_P(MovingKeys, BelongToAQueueThatGetsItsRuleAutomatically) {
  SimClient producer = connect();
  for (int id = 1; id <= 600; ++id) {
    ASSERT_EQ(producer.run({"EVAL", kAddJob, "1", "app:q:id", "app:q:"}), integer(id));
    run_for(4 * kMs);
  }
  run_for(2 * kSecond);
  EXPECT_EQ(run({"DYN.COLOCATE", "LIST"}), array({bulk("app:q:")}));
  EXPECT_EQ(run({"DBSIZE"}), integer(601));
}

class RuleChangeFaults : public ColocationFixture {
 protected:
  RuleChangeFaults() : ColocationFixture(5, 1) {}
};

TEST_F(RuleChangeFaults, OtherNodesCancelTheChangeOfANodeThatHasCrashed) {
  add_jobs(10);
  begin_change("ADD", PlacementPhase::sealed);
  cluster_.crash(0);
  const uint64_t crashed_us = cluster_.world().now_us();
  EXPECT_EQ(cluster_.run(1, {"HINCRBY", job(1), "n", "1"}), integer(2));
  EXPECT_LT(cluster_.world().now_us() - crashed_us, 2 * kSecond);
  EXPECT_EQ(cluster_.run(1, {"DYN.COLOCATE", "LIST"}), "*0\r\n");
  EXPECT_THAT(cluster_.run(1, {"DYN.COLOCATE", "ADD", "app:q:"}), StartsWith("-TRYAGAIN"));
}

TEST_F(RuleChangeFaults, ANodeThatHasMissedTheMoveUsesNoOldCopy) {
  add_jobs(50);
  SimClient admin = begin_change("ADD", PlacementPhase::sealed), late(cluster_, 4);
  const auto has_proposal = [this, digest = cluster_.node(0).view()->definitions().digest()] {
    return cluster_.node(0).view()->definitions().digest() != digest;
  };
  ASSERT_TRUE(cluster_.world().run_until(has_proposal, cluster_.world().now_us() + kSecond));
  ASSERT_EQ(phase_of(4), PlacementPhase::sealed);
  cluster_.pause(4, 6 * kSecond);
  EXPECT_THAT(admin.replies(), ElementsAre(kOk));
  for (int i = 1; i <= 50; ++i) late.send({{"HINCRBY", job(i), "n", "1"}});
  EXPECT_EQ(late.replies(), std::vector<std::string>(50, integer(2)));
  EXPECT_EQ(run({"DBSIZE"}), integer(50));
}

TEST_F(RuleChangeFaults, ALargeListSurvivesTheLeaderOfItsNewSlot) {
  SimClient producer = connect();
  for (int i = 0; i < 2000; ++i)
    producer.send({{"RPUSH", "app:q:list", fmt::format("{:2000}", i)}});
  producer.replies();
  const std::string before = run({"LRANGE", "app:q:list", "0", "-1"});
  begin_change("ADD");
  const unsigned victim = cluster_.leader_of(0, "{app:q:}"), survivor = (victim + 1) % 5;
  redis::ShardEngine& engine = *cluster_.node(victim).shards()[0].engine;
  const auto has_a_part = [&] {
    return engine.store().find(engine.placement().new_copy("app:q:list")) != nullptr;
  };
  ASSERT_TRUE(cluster_.world().run_until(has_a_part, cluster_.world().now_us() + kSecond));
  cluster_.crash(victim);
  EXPECT_TRUE(cluster_.run(survivor, {"LRANGE", "app:q:list", "0", "-1"}) == before);
  await_phase(survivor, PlacementPhase::stable);
  EXPECT_EQ(cluster_.run(survivor, {"DBSIZE"}), integer(1));
}

TEST_F(RuleChangeFaults, KeysAreCountedOnceAfterTheirMoverHasCrashed) {
  add_jobs(100);
  begin_change("ADD");
  const unsigned mover = cluster_.leader_of(0, "{06S}"), survivor = (mover + 1) % 5;
  ASSERT_EQ(object::Key::of("{06S}", 0, 0).slot, 0);
  auto& engine = *cluster_.node(cluster_.leader_of(0, "{app:q:}")).shards()[0].engine;
  const uint16_t slot = engine.placement().new_copy(job(1)).slot;
  ASSERT_TRUE(
      cluster_.world().run_until([&] { return engine.store().core().count_keys(slot) != 0; },
                                 cluster_.world().now_us() + kSecond));
  cluster_.crash(mover);
  SimClient client(cluster_, survivor);
  for (int i = 0; i < 1000 && phase_of(survivor) != PlacementPhase::stable; ++i)
    ASSERT_EQ(client.run({"DBSIZE"}), integer(100));
}

using ColocatedRegions = ClusterSetupFixture;

TEST_F(ColocatedRegions, AnEmptyOneAdoptsTheRules) {
  SimRegions regions(1, {1, 3});
  regions.start();
  ASSERT_EQ(regions.run(0, "SET app:q:1 first"), kOk);
  ASSERT_EQ(regions.run(0, "DYN.COLOCATE ADD app:q:"), kOk);
  ASSERT_TRUE(regions.link());
  EXPECT_EQ(regions.run(1, "SET app:q:1 second GET"), bulk("first"));
  ASSERT_TRUE(regions.settle());
  EXPECT_EQ(regions.run(0, "GET app:q:1"), bulk("second"));
  EXPECT_THAT(regions.run(1, "DYN.COLOCATE REMOVE app:q:"), HasSubstr("linked region"));
}

}  // namespace
}  // namespace quorate::sim
