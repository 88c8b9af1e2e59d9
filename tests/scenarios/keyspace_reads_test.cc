// KEYS, SCAN, DBSIZE and RANDOMKEY see the changes of their transaction, and commit none of them.
#include <gtest/gtest.h>
#include <string>

#include "redis/reply_text.h"
#include "scenarios/cluster_setup_fixture.h"
#include "simulator/seeds.h"
#include "simulator/sim_client.h"

namespace quorate::sim {
namespace {

using redis::array;
using redis::bulk;
using redis::integer;
using redis::kOk;
using redis::Words;

// It changes random keys, and after each change compares the four commands with what TYPE says.
constexpr const char* kChangeAndListScript = R"(
  local function scan(...)
    local cursor, keys = '0', {}
    repeat
      local page = redis.call('scan', cursor, 'count', 3, ...)
      cursor = page[1]
      for _, key in ipairs(page[2]) do table.insert(keys, key) end
    until cursor == '0'
    return keys
  end
  local function text(keys) table.sort(keys) return table.concat(keys, ' ') end
  math.randomseed(ARGV[1])
  for _ = 1, 12 do
    local key, other, change = 'k' .. math.random(12), 'k' .. math.random(12), math.random(7)
    if change <= 2 then redis.call('del', key)
    elseif change == 3 then redis.call('set', key, 'v', 'ex', 1000)
    elseif change == 4 then redis.call('del', key) redis.call('sadd', key, 'a')
    elseif change == 5 then redis.pcall('srem', key, 'a')
    elseif change == 6 then redis.pcall('rename', key, other)
    else redis.call('select', 1) redis.call('incr', key) redis.call('select', 0) end
    local all, ones, sets = {}, {}, {}
    for number = 1, 12 do
      local name = 'k' .. number
      local kind = redis.call('type', name).ok
      if kind ~= 'none' then table.insert(all, name) end
      if kind ~= 'none' and name:sub(1, 2) == 'k1' then table.insert(ones, name) end
      if kind == 'set' then table.insert(sets, name) end
    end
    local picked = redis.call('randomkey')
    if redis.call('dbsize') ~= #all then return 'DBSIZE' end
    if text(redis.call('keys', 'k1*')) ~= text(ones) then return 'KEYS' end
    if text(scan()) ~= text(all) then return 'SCAN' end
    if text(scan('match', 'k1*')) ~= text(ones) then return 'SCAN MATCH' end
    if text(scan('type', 'set')) ~= text(sets) then return 'SCAN TYPE' end
    if (picked and redis.call('exists', picked) or 0) ~= math.min(#all, 1) then return 'RANDOMKEY' end
  end
  return 'equal')";

// The parameter is the number of nodes.
class KeyspaceReads : public ClusterSetupFixture, public testing::WithParamInterface<unsigned> {
 protected:
  void start(ClusterSetup setup = {MembershipKind::gossip, 2}) {
    cluster_.set_up(setup);
    cluster_.start();
    cluster_.world().run_for(3 * kSecond);
  }
  void expect_own_changes() {
    const Seeds seeds = Seeds::from_environment(48);
    for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
      const Words script{"EVAL", kChangeAndListScript, "0", std::to_string(seed)};
      EXPECT_EQ(cluster_.run(seed % cluster_.size(), script), bulk("equal")) << seed;
    }
  }

  SimCluster cluster_{1, GetParam(), {}, {.delay = {kMs, kMs}}};
};

INSTANTIATE_TEST_SUITE_P(Nodes, KeyspaceReads, testing::Values(3U, 5U),
                         testing::PrintToStringParamName());

TEST_P(KeyspaceReads, SeeTheChangesOfTheirScript) {
  start();
  expect_own_changes();
}

TEST_P(KeyspaceReads, SeeTheChangesOfTheirScriptDuringAnUpgrade) {
  start({.membership = MembershipKind::gossip, .holds_data_format = true});
  expect_own_changes();
}

TEST_P(KeyspaceReads, SeeTheChangesBeforeAndAfterAFlush) {
  start();
  ASSERT_EQ(cluster_.run(0, {"SET", "old", "1"}), kOk);
  const auto replies = SimClient(cluster_, 1)
                           .pipeline({{"MULTI"},
                                      {"DEL", "old"},
                                      {"RANDOMKEY"},
                                      {"MSET", "a", "1", "b", "1"},
                                      {"DBSIZE"},
                                      {"FLUSHDB"},
                                      {"SET", "a", "2"},
                                      {"KEYS", "*"},
                                      {"EXEC"}});
  EXPECT_EQ(replies.back(),
            array({integer(1), redis::kNull, kOk, integer(2), kOk, kOk, array({bulk("a")})}));
}

TEST_P(KeyspaceReads, SeeMoreChangesThanFitInOneResponse) {
  start();
  constexpr const char* kScript = R"(
    for i = 1, 9000 do redis.call('set', '{a}' .. i, i) end
    return {redis.call('dbsize'), #redis.call('keys', '*')})";
  EXPECT_EQ(cluster_.run(0, {"EVAL", kScript, "1", "{a}"}), array({integer(9000), integer(9000)}));
}

// The node of the script crashes while it repeats the read between a debit and its credit.
TEST_P(KeyspaceReads, LeaveNothingOfAScriptThatCrashes) {
  start();
  constexpr const char* kScript = R"(
    redis.call('decrby', KEYS[1], 10)
    for i = 1, 1e6 do redis.call(unpack(ARGV)) end
    redis.call('incrby', KEYS[2], 10))";
  ASSERT_EQ(cluster_.run(0, {"MSET", "a", "100", "b", "100"}), kOk);
  for (const Words& read : {Words{"KEYS", "*"}, {"SCAN", "0"}, {"DBSIZE"}, {"RANDOMKEY"}}) {
    const unsigned victim = cluster_.leader_of(0, "a");
    Words script{"EVAL", kScript, "2", "a", "b"};
    script.append_range(read);
    SimClient(cluster_, victim).send({script});
    cluster_.world().run_for(50 * kMs);
    cluster_.crash(victim);
    cluster_.start(victim);
    cluster_.world().run_for(5 * kSecond);
    ASSERT_EQ(cluster_.run(0, {"MGET", "a", "b"}), array({bulk("100"), bulk("100")})) << read[0];
  }
}

}  // namespace
}  // namespace quorate::sim
