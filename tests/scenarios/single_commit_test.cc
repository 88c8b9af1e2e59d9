// A transaction commits once, also if it has a large value, a flush or a query over all keys.
#include <gtest/gtest.h>
#include <string>
#include <utility>
#include <vector>

#include "quorate/storage/store/consensus/election_store.h"

#include "redis/reply_text.h"
#include "scenarios/cluster_setup_fixture.h"
#include "simulator/sim_client.h"

namespace quorate::sim {
namespace {

using redis::array;
using redis::bulk;
using redis::integer;
using redis::kOk;
using redis::Words;

constexpr int kLargeMembers = 600;
// A replica that has missed the erasure of an intent keeps it for as long as the outcome is kept.
constexpr uint64_t kTidyUs = 45 * kSecond;
constexpr const char* kFillScript = R"(
  redis.call('flushall')
  for i = 1, ARGV[1] do redis.call('sadd', 'next', string.format('%040d', i)) end
  redis.call('sadd', 'live', 'old')
  redis.call('mset', 'a', 100, 'b', 100))";
constexpr const char* kStateScript = R"(
  return table.concat({redis.call('scard', 'next'), redis.call('scard', 'live'),
      redis.call('get', 'a') or '-', redis.call('get', 'b') or '-', redis.call('dbsize')}, ' '))";
constexpr const char* kFilledState = "600 1 100 100 4";

class SingleCommit : public ClusterSetupFixture, public testing::WithParamInterface<unsigned> {
 protected:
  using Requests = std::vector<Words>;

  void start(ClusterSetup setup = {}) {
    cluster_.set_up(setup);
    cluster_.options().store.large_collection_bytes = 2048;
    cluster_.start();
    cluster_.world().run_for(3 * kSecond);
  }
  void fill() {
    ASSERT_EQ(cluster_.run(0, {"EVAL", kFillScript, "0", std::to_string(kLargeMembers)}),
              redis::kNull);
  }
  std::string state() { return cluster_.run(0, {"EVAL", kStateScript, "0"}); }
  std::string last_reply(const Requests& requests) {
    return SimClient(cluster_, 1).pipeline(requests).back();
  }
  // Whether no node has an intent, and so none has a spill key either.
  bool is_tidy() {
    for (unsigned node = 0; node < cluster_.size(); ++node) {
      for (const SimNode::Shard& shard : cluster_.node(node).shards()) {
        for (const auto& record : shard.store->elections().intents().all()) {
          if (storage::Intent::decode(record.second)) return false;
        }
      }
    }
    return true;
  }
  // Reads the size of `live` through the other nodes, for so long.
  void expect_whole_values(unsigned victim, uint64_t for_us, const std::string& size_after) {
    std::vector<SimClient> readers;
    for (unsigned node = 0; node < cluster_.size(); ++node) {
      if (node != victim) readers.emplace_back(cluster_, node).send({{"SCARD", "live"}});
    }
    for (const uint64_t end_us = now_us() + for_us; now_us() < end_us;) {
      cluster_.world().run_for(2 * kMs);
      for (SimClient& reader : readers) {
        if (!reader.has_all_replies()) continue;
        const std::string size = reader.take_replies().at(0);
        ASSERT_TRUE(size == integer(1) || size == size_after || size.starts_with("-TRYAGAIN"))
            << size;
        reader.send({{"SCARD", "live"}});
      }
    }
  }
  // Crashes a node at several moments of the requests, which are sent to node 0.
  void expect_all_or_nothing(const Requests& requests, const std::string& after, int64_t live) {
    constexpr uint64_t kMoments = 6;
    const uint64_t began_us = now_us();
    ASSERT_FALSE(SimClient(cluster_, 0).pipeline(requests).back().starts_with('-'));
    const uint64_t duration_us = now_us() - began_us;
    ASSERT_EQ(state(), bulk(after));
    for (uint64_t moment = 1; moment < 2 * kMoments && !HasFailure(); ++moment) {
      fill();
      const unsigned victim = moment % 2 == 0 ? 0 : cluster_.leader_of(0, "live");
      SimClient client(cluster_, 0);
      client.send(requests);
      expect_whole_values(victim, duration_us * moment / (2 * kMoments), integer(live));
      cluster_.crash(victim);
      expect_whole_values(victim, moment % 3 == 0 ? kMs : kSecond, integer(live));
      cluster_.start(victim);
      cluster_.world().run_for(3 * kSecond);
      const bool is_acknowledged =
          victim != 0 && client.has_all_replies() && !client.replies().back().starts_with('-');
      const std::string found = state();
      EXPECT_TRUE(found == bulk(after) || (found == bulk(kFilledState) && !is_acknowledged))
          << found << " at moment " << moment;
      EXPECT_TRUE(cluster_.world().run_until([this] { return is_tidy(); }, now_us() + kTidyUs));
    }
  }
  uint64_t now_us() { return cluster_.world().now_us(); }

  SimCluster cluster_{1, GetParam(), {}, {.delay = {kMs, kMs}}};
};

INSTANTIATE_TEST_SUITE_P(Nodes, SingleCommit, testing::Values(3U, 5U),
                         testing::PrintToStringParamName());

TEST_P(SingleCommit, RenamesALargeValue) {
  start();
  fill();
  expect_all_or_nothing({{"RENAME", "next", "live"}}, "0 600 100 100 3", kLargeMembers);
}

TEST_P(SingleCommit, RestoresALargeValue) {
  start();
  fill();
  const std::string dump = cluster_.run(0, {"DUMP", "next"});
  const size_t begin = dump.find('\n') + 1;
  const std::string payload = dump.substr(begin, dump.size() - begin - 2);
  expect_all_or_nothing({{"RESTORE", "live", "0", payload, "REPLACE"}}, "600 600 100 100 4",
                        kLargeMembers);
}

TEST_P(SingleCommit, CopiesAndChangesALargeValueBetweenOtherWrites) {
  start({.coordinators = cluster::Coordinators::single});
  fill();
  expect_all_or_nothing({{"MULTI"},
                         {"DECRBY", "a", "10"},
                         {"COPY", "next", "live", "REPLACE"},
                         {"SADD", "live", "one more"},
                         {"INCRBY", "b", "10"},
                         {"EXEC"}},
                        "600 601 90 110 4", kLargeMembers + 1);
}

TEST_P(SingleCommit, MovesALargeValueInPiecesAlsoWithinOneGroup) {
  start({.coordinators = cluster::Coordinators::single});
  fill();
  ASSERT_TRUE(cluster_.world().run_until([this] { return is_tidy(); }, now_us() + kTidyUs));
  for (const unsigned node : {0, 1, 2}) {
    SimClient client(cluster_, node);
    client.send(
        {{"MULTI"}, {"COPY", "next", "{next}", "REPLACE"}, {"EXPIRE", "{next}", "99"}, {"EXEC"}});
    EXPECT_TRUE(cluster_.world().run_until([this] { return !is_tidy(); }, now_us() + kSecond));
    EXPECT_EQ(client.replies().back(), array({integer(1), integer(1)}));
    EXPECT_EQ(client.run({"SCARD", "{next}"}), integer(kLargeMembers));
    ASSERT_TRUE(cluster_.world().run_until([this] { return is_tidy(); }, now_us() + kTidyUs));
  }
}

TEST_P(SingleCommit, FlushesBetweenOtherWrites) {
  start({.shards = 2});
  fill();
  constexpr const char* kScript = R"(
    redis.call('decrby', 'a', 10)
    redis.call('flushall')
    redis.call('sadd', 'live', 'one', 'two')
    redis.call('incrby', 'b', 10))";
  expect_all_or_nothing({{"EVAL", kScript, "0"}}, "0 2 - 10 2", 2);
}

// The last commands remove the value, replace it, and use it as the source of another copy.
TEST_P(SingleCommit, KeepsWhatLaterCommandsMakeOfALargeValue) {
  start();
  const std::vector<std::pair<Words, Words>> changes_and_checks{
      {{"DEL", "live"}, {"EXISTS", "live"}},
      {{"SET", "live", "text", "EX", "1000"}, {"GET", "live"}},
      {{"PEXPIREAT", "live", "9999999999999"}, {"PEXPIRETIME", "live"}},
      {{"RENAME", "live", "a"}, {"SCARD", "a"}},
      {{"MOVE", "live", "1"}, {"DBSIZE"}},
      {{"FLUSHDB"}, {"DBSIZE"}}};
  const std::vector<std::string> expected{integer(0),   bulk("text"), integer(9'999'999'999'999),
                                          integer(600), integer(2),   integer(0)};
  for (size_t i = 0; i < expected.size(); ++i) {
    const auto& [change, check] = changes_and_checks[i];
    fill();
    const std::string reply =
        last_reply({{"MULTI"}, {"RENAME", "next", "live"}, change, check, {"EXEC"}});
    EXPECT_TRUE(reply.ends_with(expected[i])) << change[0] << " " << reply;
    EXPECT_EQ(cluster_.run(2, check), expected[i]) << change[0];
    EXPECT_TRUE(cluster_.world().run_until([this] { return is_tidy(); }, now_us() + kTidyUs));
  }
}

TEST_P(SingleCommit, ReportsTheRenameOfALargeValueOnce) {
  cluster_.options().key_event_classes = "KAn";
  start();
  fill();
  ASSERT_EQ(cluster_.run(0, {"EXPIRE", "next", "1000"}), integer(1));
  const std::string channel = "__keyspace@0__:live";
  SimClient subscriber(cluster_, 2);
  subscriber.run({"SUBSCRIBE", channel});
  cluster_.world().run_for(kSecond);
  EXPECT_EQ(last_reply({{"RENAME", "next", "live"}, {"SCARD", "live"}}), integer(kLargeMembers));
  EXPECT_EQ(last_reply({{"SADD", "live", "one more"}, {"PERSIST", "live"}}), integer(1));
  cluster_.world().run_for(kSecond);
  const auto event = [&](const char* name) {
    return array({bulk("message"), bulk(channel), bulk(name)});
  };
  EXPECT_EQ(subscriber.messages(), (Words{event("rename_to"), event("sadd"), event("persist")}));
}

TEST_P(SingleCommit, DoesNotRenameAPartOfAValueThatIsFlushed) {
  start();
  for (uint64_t delay_us = 5 * kMs; delay_us < 120 * kMs; delay_us += 10 * kMs) {
    fill();
    SimClient client(cluster_, 0);
    client.send({{"RENAME", "next", "live"}});
    cluster_.world().run_for(delay_us);
    EXPECT_EQ(cluster_.run(1, {"FLUSHALL"}), kOk);
    client.replies();
    const std::string size = cluster_.run(2, {"SCARD", "live"});
    EXPECT_TRUE(size == integer(0) || size == integer(kLargeMembers)) << size;
  }
}

TEST_P(SingleCommit, FlushesOneDatabaseAndKeepsTheWritesOfAnother) {
  start();
  fill();
  const std::string reply = last_reply({{"MULTI"},
                                        {"INCR", "a"},
                                        {"MOVE", "next", "1"},
                                        {"FLUSHDB"},
                                        {"INCR", "a"},
                                        {"SCAN", "0"},
                                        {"EXEC"}});
  EXPECT_EQ(reply, array({integer(101), integer(1), kOk, integer(1),
                          array({bulk("0"), array({bulk("a")})})}));
  EXPECT_EQ(state(), bulk("0 0 1 - 1"));
  EXPECT_EQ(last_reply({{"SELECT", "1"}, {"SCARD", "next"}}), integer(kLargeMembers));
}

TEST_P(SingleCommit, ShowsItsSeriesToItsQueriesByLabel) {
  start();
  fill();
  constexpr const char* kScript = R"(
    redis.call('decrby', 'a', 10)
    redis.call('del', 'gone')
    redis.call('ts.add', 'new', 1, 5, 'labels', 'kind', 'x')
    redis.call('ts.add', 'old', 2, 7)
    local seen = {table.concat(redis.call('ts.queryindex', 'kind=x'), ' ')}
    for _ = 1, ARGV[1] do
      for i, series in ipairs(redis.call('ts.mget', 'filter', 'kind=x')) do seen[i + 1] = series[3][1] end
    end
    redis.call('incrby', 'b', 10)
    return table.concat(seen, ' '))";
  for (const char* const name : {"gone", "old"})
    ASSERT_EQ(cluster_.run(0, {"TS.ADD", name, "1", "1", "LABELS", "kind", "x"}), integer(1));
  const unsigned victim = cluster_.leader_of(0, "a");
  SimClient(cluster_, victim).send({{"EVAL", kScript, "1", "a", "1000000"}});
  cluster_.world().run_for(200 * kMs);
  cluster_.crash(victim);
  cluster_.start(victim);
  cluster_.world().run_for(5 * kSecond);
  EXPECT_EQ(state(), bulk("600 1 100 100 6"));
  EXPECT_EQ(cluster_.run(0, {"EVAL", kScript, "1", "a", "1"}), bulk("new old 1 2"));
}

TEST_P(SingleCommit, SearchesItsOwnDocumentsOnlyAfterItsLastWrite) {
  start();
  ASSERT_EQ(cluster_.run(0, {"FT.CREATE", "i", "PREFIX", "1", "doc", "SCHEMA", "n", "NUMERIC"}),
            kOk);
  cluster_.world().run_for(kSecond);
  const Words search{"FT.SEARCH", "i", "*", "LIMIT", "0", "0"};
  EXPECT_EQ(last_reply({{"MULTI"}, {"HSET", "doc1", "n", "1"}, search, {"EXEC"}}),
            array({integer(1), array({integer(1)})}));
  EXPECT_EQ(last_reply({{"MULTI"}, {"HSET", "other", "n", "1"}, search, {"INCR", "a"}, {"EXEC"}}),
            array({integer(1), array({integer(1)}), integer(1)}));
  EXPECT_TRUE(last_reply({{"MULTI"}, {"DEL", "doc1"}, search, {"INCR", "a"}, {"EXEC"}})
                  .contains("only after its last write"));
  EXPECT_EQ(last_reply({{"MULTI"}, {"FLUSHALL"}, {"INCR", "a"}, {"EXEC"}}),
            array({kOk, integer(1)}));
  for (unsigned node = 0; node < cluster_.size(); ++node)
    EXPECT_EQ(cluster_.run(node, {"FT._LIST"}), array({}));
}

TEST_P(SingleCommit, StillRenamesAndFlushesDuringAnUpgrade) {
  start({.membership = MembershipKind::gossip, .holds_data_format = true});
  fill();
  EXPECT_EQ(last_reply({{"MULTI"}, {"INCR", "a"}, {"RENAME", "next", "live"}, {"EXEC"}}),
            array({integer(101), kOk}));
  EXPECT_EQ(state(), bulk("0 600 101 100 3"));
}

}  // namespace
}  // namespace quorate::sim
