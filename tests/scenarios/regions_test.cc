// Three regions go through the situations that links must survive. Sanitized builds use lone nodes
// and fewer keys where the situation allows it.
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include "quorate/runtime/mutants.h"

#include "scenarios/region_history.h"
#include "simulator/seeds.h"
#include "simulator/sim_regions.h"

namespace quorate::sim {
namespace {

using redis::LinkState;

const bool kFullSize = Seeds::is_full_size();

SimRegions three_regions(uint64_t seed = 1) { return {seed, {kFullSize ? 3U : 1U, 1, 1}}; }

void start_linked(SimRegions& regions) {
  regions.start();
  ASSERT_TRUE(regions.link()) << regions.describe();
}

void expect_in_all(SimRegions& regions, const std::string& command, std::string_view reply) {
  for (unsigned region = 0; region < regions.size(); ++region) {
    EXPECT_EQ(regions.run(region, command), reply) << command << " in region " << region;
  }
}

void heal_and_settle(SimRegions& regions, uint64_t within_us = kPatienceUs) {
  regions.heal();
  ASSERT_TRUE(regions.settle(within_us)) << regions.describe();
}

// Returns the pattern for each number in [first, end), separated by spaces.
std::string numbered_words(const std::string& pattern, unsigned first, unsigned end) {
  std::string words;
  for (unsigned i = first; i < end; ++i) words += " " + fmt::format(fmt::runtime(pattern), i);
  return words;
}

TEST(RegionHistories, RegionsConvergeAfterRandomFaults) {
  const Seeds seeds = Seeds::from_environment(4);
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
    run_region_history(seed);
  }
}

// The wall clocks advance by a day every two seconds.
void stay_away_for_a_week() {
  const unsigned keys_per_day = kFullSize ? 20'000 : 400;
  constexpr unsigned kKeysPerCommand = 200;
  constexpr uint64_t kMemoryBytes = 4 << 20;
  SimRegions regions = three_regions();
  for (unsigned region = 0; region < 3; ++region) {
    regions[region].options().store.memory_bytes_max =
        kMemoryBytes / regions[region].options().shards;
  }
  start_linked(regions);
  regions.run(2, "MSET" + numbered_words("{{t}}old{} v", 0, 100));
  ASSERT_EQ(regions.run(2, "DYN.WAIT 2 1000"), ":2\r\n");
  regions.isolate(2);
  ASSERT_EQ(regions.run(0, "DEL" + numbered_words("{{t}}old{}", 0, 100)), ":100\r\n");
  for (unsigned day = 0; day < 7; ++day) {
    for (unsigned key = day * keys_per_day; key < (day + 1) * keys_per_day;
         key += kKeysPerCommand) {
      const std::string name = "{{" + std::to_string(key % 7) + "}}{}";
      regions.run(day % 2, "MSET" + numbered_words(name + " value", key, key + kKeysPerCommand));
      regions.run(day % 2, "DEL" + numbered_words(name, key, key + kKeysPerCommand));
    }
    for (unsigned region = 0; region < 3; ++region) {
      regions.run(region, "INCR visits");
      regions.run(region, fmt::format("SET {{t}}s{}{} v EX 3600", region, day));
      regions.run(region, fmt::format("HSET {{t}}h{}{} f v", region, day));
      regions.run(region, fmt::format("EXPIRE {{t}}h{}{} 3600", region, day));
      regions.set_wall_offset_ms(region, int64_t{86'400'000} * (day + 1));
    }
    regions.world().run_for(2 * kSecond);
    EXPECT_LE(regions.sum(1, &storage::ShardStore::memory_bytes), kMemoryBytes * 5 / 4);
  }
  regions.world().run_for(8 * kSecond);
  EXPECT_EQ(regions.stats(1, 2).queued_bytes, 0U);
  EXPECT_GE(regions.tombstones(1), 7 * keys_per_day);
  heal_and_settle(regions, 10 * kPatienceUs);
  const auto are_purged = [&] {
    for (unsigned region = 0; region < 3; ++region) regions.run(region, "BGREWRITEAOF");
    regions.world().run_for(5 * kSecond);
    return regions.tombstones(1) + regions.tombstones(2) < 100;
  };
  EXPECT_TRUE(regions.run_until(are_purged, 3 * kPatienceUs)) << regions.tombstones(1);
  expect_in_all(regions, "GET visits", "$2\r\n21\r\n");
  expect_in_all(regions, "DBSIZE", ":1\r\n");
}

TEST(Regions, TombstonesStayForAWeekAndGoAfterwards) { stay_away_for_a_week(); }

void prolong_logins_during_a_cut() {
  SimRegions regions = three_regions();
  start_linked(regions);
  for (const char* const command :
       {"HSET login user 7", "SET token v", "INCRBY count 5", "SADD idle m"}) {
    regions.run(0, command);
  }
  for (const std::string key : {"login", "token", "count", "idle"})
    regions.run(0, "EXPIRE " + key + " 2");
  regions.run(0, "HSETEX fields EX 2 FIELDS 2 kept v idle v");
  ASSERT_EQ(regions.run(0, "DYN.WAIT 2 1000"), ":2\r\n");
  regions.isolate(1);
  for (const std::string key : {"login", "token", "count"})
    regions.run(1, "EXPIRE " + key + " 999");
  regions.run(1, "HEXPIRE fields 999 FIELDS 1 kept");
  regions.world().run_for(7 * kSecond);
  EXPECT_EQ(regions.run(0, "EXISTS login token count idle fields"), ":0\r\n");
  heal_and_settle(regions);
  regions.world().run_for(3 * kSecond);
  expect_in_all(regions, "HGET login user", "$1\r\n7\r\n");
  expect_in_all(regions, "MGET token count", "*2\r\n$1\r\nv\r\n$1\r\n5\r\n");
  expect_in_all(regions, "HKEYS fields", "*1\r\n$4\r\nkept\r\n");
  expect_in_all(regions, "DBSIZE", ":4\r\n");
}

TEST(Regions, ALoginThatWasProlongedDuringACutReturnsWhole) { prolong_logins_during_a_cut(); }

TEST(Regions, AFastClockRemovesNoKeyOfOtherRegions) {
  SimRegions regions = three_regions();
  regions.set_wall_offset_ms(1, 60'000);
  start_linked(regions);
  EXPECT_NEAR(static_cast<double>(regions.stats(0, 1).clock_skew_ms), 60'000, 50);
  regions.run(1, "SET order first");
  regions.run(0, "SET token v EX 4");
  regions.run(0, "HSET login user 7");
  regions.run(0, "EXPIRE login 4");
  regions.world().run_for(3 * kSecond);
  EXPECT_EQ(regions.run(2, "EXISTS token login"), ":2\r\n");
  regions.run(0, "SET order second");
  regions.world().run_for(4 * kSecond);
  expect_in_all(regions, "DBSIZE", ":1\r\n");
  expect_in_all(regions, "GET order", "$6\r\nsecond\r\n");
}

TEST(Regions, StreamIdsDifferAfterAnEntryFromAFastClock) {
  SimRegions regions = three_regions();
  regions.set_wall_offset_ms(1, 60'000);
  start_linked(regions);
  regions.run(1, "XADD events * f v");
  ASSERT_EQ(regions.run(1, "DYN.WAIT 2 1000"), ":2\r\n");
  for (unsigned i = 0; i < 9; ++i) regions.run(i % 3, "XADD events * f v");
  heal_and_settle(regions);
  expect_in_all(regions, "XLEN events", ":10\r\n");
}

TEST(Regions, AWaitIncludesWritesToStandIns) {
  SimRegions regions(1, {5, 1});
  SimCluster& five = regions[0];
  five.set_conflict_rules({{"cart", cluster::ConflictPolicy::sloppy}});
  start_linked(regions);
  std::vector<unsigned> replicas, others;
  for (unsigned i = 0; i < 5; ++i) {
    const cluster::ClusterView& view = *five.node(i).shards()[0].cluster->view();
    (view.holds(five.slot_of("cart"), view.self()) ? replicas : others).push_back(i);
  }
  five.part(replicas, others);
  regions.world().run_for(2 * kSecond);
  ASSERT_EQ(five.run(others[0], {"SET", "cart", "milk"}), "+OK\r\n");
  EXPECT_EQ(five.run(others[0], {"DYN.WAIT", "1", "500"}), ":0\r\n");
  five.heal();
  EXPECT_EQ(five.run(others[0], {"DYN.WAIT", "1", "0"}), ":1\r\n");
  EXPECT_EQ(regions.run(1, "GET cart"), "$4\r\nmilk\r\n");
}

TEST(Regions, ARowThatOneReplicaHasLostIsNotRemovedElsewhere) {
  SimRegions regions(1, {3, 1});
  start_linked(regions);
  regions.run(0, "SET {t}lost v");
  ASSERT_EQ(regions.run(0, "DYN.WAIT 1 1000"), ":1\r\n");
  regions[1].crash(0);
  regions.run(0, "SET {t}new v");
  const unsigned leader = regions[0].leader_of(0, "{t}");
  SimNode& node = regions[0].node(leader);
  node.shards()[0].store->checkpoint([] {});
  regions.world().run_for(2 * kSecond);
  const auto key = object::Key::of("{t}lost", 0, node.shards()[0].store->shape().hash_seed);
  {
    const auto rows = node.rows().begin_write().value();
    ASSERT_TRUE(rows->erase({key.slot, key.db, key.hash}) && rows->commit());
  }
  regions[0].crash(leader);
  regions[0].start(leader);
  regions.world().run_for(3 * kSecond);
  regions[1].start(0);
  ASSERT_TRUE(regions.settle());
  EXPECT_EQ(regions.run(1, "EXISTS {t}lost {t}new"), ":2\r\n");
}

TEST(Regions, AThirdRegionPassesOnChangesAroundACutLink) {
  SimRegions regions = three_regions();
  start_linked(regions);
  regions.cut(0, 1);
  regions.run(0, "INCRBY count 1");
  regions.run(1, "INCRBY count 2");
  EXPECT_EQ(regions.run(1, "DYN.WAIT 2 500"), ":1\r\n");
  regions.world().run_for(13 * kSecond);
  expect_in_all(regions, "GET count", "$1\r\n3\r\n");
  EXPECT_EQ(regions.stats(0, 1).state, LinkState::down);
}

TEST(Regions, ASlowLinkDelaysNoClientAndHasABoundedQueue) {
  SimRegions regions = three_regions();
  regions.network().set_region_options({SimRegions::kOneWay, 128 << 10});  // 1.6 MB/s
  regions[1].options().store.memory_bytes_max = 32 << 20;
  start_linked(regions);
  const std::string value(100'000, 'v');
  for (unsigned i = 0; i < 150; ++i) {
    const uint64_t began_us = regions.world().now_us();
    regions.run(1, fmt::format("SET {{t}}{} {}{}", i % 5, value, i));
    regions.run(1, "INCR {t}count");
    ASSERT_LT(regions.world().now_us() - began_us, 20 * kMs);
    ASSERT_LE(regions.stats(1, 0).queued_bytes, 4U << 20);
    regions.world().run_for(5 * kMs);
  }
  EXPECT_EQ(regions.stats(1, 0).slots_behind, 1U);
  EXPECT_EQ(regions.run(1, "DYN.WAIT 2 0"), ":2\r\n");
  expect_in_all(regions, "GET {t}count", "$3\r\n150\r\n");
  expect_in_all(regions, "GETRANGE {t}4 -3 -1", "$3\r\n149\r\n");
}

void fill_the_receivers_disk() {
  SimRegions regions = three_regions();
  regions[1].options().segment_bytes = 64 << 10;
  start_linked(regions);
  SimFileSystem& disk = regions[1].node(0).disk();
  disk.set_capacity(0);
  for (unsigned i = 0; i < 100; ++i) {
    regions.run(0, fmt::format("SET key{} {}", i, std::string(10'000, 'v')));
    regions.world().run_for(10 * kMs);
  }
  EXPECT_EQ(regions.run(0, "DYN.WAIT 2 1000"), ":1\r\n");
  EXPECT_THAT(regions.stats(0, 1).error, testing::HasSubstr("cannot store"));
  disk.set_capacity(UINT64_MAX);
  EXPECT_EQ(regions.run(0, "DYN.WAIT 2 20000"), ":2\r\n") << regions.describe();
  expect_in_all(regions, "DBSIZE", ":100\r\n");
}

TEST(Regions, AReceiverCatchesUpAfterItsDiskWasFull) { fill_the_receivers_disk(); }

// The keys are on different shards. One shard stalls at some point of the transaction, for longer
// than the other one's changes would take to reach the other regions.
void lose_power_within_transactions() {
  SimRegions regions = three_regions();
  regions[1].options().policy = storage::SyncPolicy::always;
  start_linked(regions);
  ASSERT_NE(object::key_slot("a") % 2, object::key_slot("b") % 2);
  for (unsigned round = 0; round < (kFullSize ? 8 : 2); ++round) {
    SimNode& node = regions[1].node(0);
    const auto wire = node.connect(round / 2 % 2);
    SimNode::send(*wire, "MULTI\r\nINCR a\r\nINCR b\r\nEXEC\r\n");
    const storage::ChangeLog& log = node.shards()[round % 2].store->log();
    ASSERT_TRUE(regions.world().run_until([&] { return !log.open_transactions().empty(); },
                                          regions.world().now_us() + kSecond));
    node.shards()[1 - round % 2].loop->stand_still_until(regions.world().now_us() + kSecond);
    regions.world().run_for(round < 4 ? 200 * kMs : kSecond + 200 * round);
    regions[1].crash(0);
    node.disk().lose_power();
    regions[1].start(0);
    heal_and_settle(regions);
    const std::string count = regions.run(1, "GET a");
    expect_in_all(regions, "GET a", count);
    expect_in_all(regions, "GET b", count);
  }
}

TEST(Regions, ALoneNodeSendsNoPartOfAnUndoneTransaction) { lose_power_within_transactions(); }

TEST(Regions, ChangesOfASlotKeepTheirOrderWhileAKeyIsOnDisk) {
  SimRegions regions(1, {1, 1});
  start_linked(regions);
  regions.run(0, "MSET {t}cold 0 {t}warm 0");
  ASSERT_TRUE(regions.settle());
  regions.run(1, "BGREWRITEAOF");
  regions.world().run_for(kSecond);
  regions[1].crash(0);
  regions[1].options().store.memory_bytes_max = 1;
  regions[1].start(0);
  SimNode& node = regions[1].node(0);
  node.apply(storage::StoreSettings{});
  ASSERT_TRUE(regions.settle());
  regions.run(1, "GET {t}warm");
  ASSERT_EQ(node.find("{t}cold"), nullptr);
  node.cold_worker().set_duration({kSecond, kSecond});
  regions.run(0, "MSET {t}cold 1 {t}warm 1");
  regions.world().run_for(100 * kMs);
  regions.run(0, "SET {t}warm 2");
  regions.run(0, "SET other 1");
  regions.world().run_for(100 * kMs);
  EXPECT_EQ(node.find("{t}warm")->payload(), "0");
  EXPECT_EQ(regions.run(1, "GET other"), "$1\r\n1\r\n");
  EXPECT_EQ(regions.run(0, "DYN.WAIT 1 0"), ":1\r\n");
  expect_in_all(regions, "MGET {t}cold {t}warm", "*2\r\n$1\r\n1\r\n$1\r\n2\r\n");
}

TEST(Regions, ALargeHashChangesEverywhereDuringACatchUp) {
  const unsigned field_count = kFullSize ? 1'000'000 : 3'000;
  SimRegions regions = three_regions();
  for (unsigned region = 0; !kFullSize && region < 3; ++region) {
    regions[region].options().store.large_collection_bytes = 16 << 10;
  }
  start_linked(regions);
  for (unsigned first = 0; first < field_count; first += 1000) {
    if (first == field_count / 2000 * 1000) {
      ASSERT_EQ(regions.run(0, "DYN.WAIT 2 0"), ":2\r\n");
      regions.isolate(1);
      regions.world().run_for(6 * kSecond);
    }
    regions.run(0, "HSET big" + numbered_words("f{} v", first, first + 1000));
    regions.world().run_for(2 * kMs);
  }
  regions.heal();
  unsigned changes = 0;
  const auto change_until_caught_up = [&] {
    for (unsigned region = 0; region < 3; ++region, ++changes) {
      EXPECT_EQ(regions.run(region, fmt::format("HDEL big f{}", changes)), ":1\r\n");
      regions.run(region, fmt::format("HSET big new{} v", changes));
      regions.run(region, "HINCRBY big count 1");
    }
    return regions.stats(0, 1).state == LinkState::up && regions.stats(1, 0).state == LinkState::up;
  };
  ASSERT_TRUE(regions.run_until(change_until_caught_up, 3 * kPatienceUs)) << regions.describe();
  heal_and_settle(regions);
  expect_in_all(regions, "HLEN big", fmt::format(":{}\r\n", field_count + 1));
  expect_in_all(regions, "HINCRBY big count 0", fmt::format(":{}\r\n", changes));
  EXPECT_EQ(regions.run(1, "HDEL big" + numbered_words("f{}", 0, changes)), ":0\r\n");
}

// Restores a lone region from disks of the given age, after the other one has deleted its keys.
void restore_region(SimRegions& regions, uint64_t age_us) {
  regions.run(0, "MSET kept v" + numbered_words("{{t}}{} v", 0, 50));
  ASSERT_TRUE(regions.settle());
  const SimNode::Snapshot disks = regions[1].node(0).snapshot();
  const cluster::MemberList members = regions[1].members();
  regions.run(0, "DEL" + numbered_words("{{t}}{}", 0, 50));
  regions.world().run_for(age_us);
  ASSERT_EQ(regions.tombstones(0), 0U);
  regions[1].crash(0);
  regions[1].node(0).restore(disks);
  regions[1].members() = members;
  regions[1].start(0);
}

TEST(Regions, ARegionFromRecentDisksLosesTheKeysThatWereDeleted) {
  SimRegions regions(1, {1, 1});
  start_linked(regions);
  restore_region(regions, 25 * kSecond);
  heal_and_settle(regions);
  expect_in_all(regions, "DBSIZE", ":1\r\n");
}

TEST(Regions, ARegionFromOldDisksMustReturnEmpty) {
  SimRegions regions(1, {1, 1});
  start_linked(regions);
  restore_region(regions, 200 * kSecond);
  regions.run(1, "SET stale v");
  regions.world().run_for(2 * kSecond);
  for (const unsigned region : {0U, 1U}) {
    EXPECT_EQ(regions.stats(region, 1 - region).error,
              "region r1 was restored from old disks: it must return empty");
  }
  regions[1].crash(0);
  regions.replace(1);
  heal_and_settle(regions);
  expect_in_all(regions, "KEYS *", "*1\r\n$4\r\nkept\r\n");
}

TEST(Regions, ARegionThatOneForgetsIsRefusedByAll) {
  SimRegions regions = three_regions();
  start_linked(regions);
  regions[2].crash(0);
  ASSERT_EQ(regions.run(0, "DYN.REGIONS FORGET r2"), "+OK\r\n");
  regions.run(0, "SET key v");
  regions.world().run_for(2 * kSecond);
  regions[2].start(0);
  regions.world().run_for(2 * kSecond);
  EXPECT_THAT(regions.stats(2, 1).error, testing::HasSubstr("r2 was forgotten by region r1"));
  EXPECT_EQ(regions.run(2, "EXISTS key"), ":0\r\n");
  regions[2].crash(0);
  regions.isolate(2);
  regions[2].start(0);
  regions.world().run_for(2 * kSecond);
  EXPECT_THAT(regions.run(2, "SET lost v"), testing::StartsWith("-READONLY"));
  regions[2].crash(0);
  regions.replace(2);
  heal_and_settle(regions);
  expect_in_all(regions, "EXISTS key", ":1\r\n");
}

#ifdef QUORATE_MUTANTS
TEST(RegionMutants, EachIsCaught) {
  using runtime::Mutant;
  const auto run_with = [](Mutant mutant, void (&situation)()) {
    runtime::selected_mutant = mutant;
    situation();
    ::_exit(HasFailure() ? 42 : 0);
  };
  const testing::ExitedWithCode caught(42);
  EXPECT_EXIT(run_with(Mutant::lost_batch_counts_as_delivered, fill_the_receivers_disk), caught,
              "");
  EXPECT_EXIT(run_with(Mutant::open_transaction_sent_to_region, lose_power_within_transactions),
              caught, "");
  EXPECT_EXIT(run_with(Mutant::expiry_ignores_regions, prolong_logins_during_a_cut), caught, "");
  EXPECT_EXIT(run_with(Mutant::sweep_ignores_regions, stay_away_for_a_week), caught, "");
}
#endif

}  // namespace
}  // namespace quorate::sim
