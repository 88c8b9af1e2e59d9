// A dump of a lone node has all keys as they were at one instant, whatever clients do meanwhile.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <memory>
#include <string>
#include <vector>

#include "quorate/rdb/rdb_reader.h"
#include "quorate/snapshot/snapshot_participant.h"

#include "redis/command_harness.h"
#include "redis/reply_text.h"
#include "simulator/seeds.h"
#include "simulator/sim_dump.h"

namespace quorate::redis {
namespace {

using sim::SimDump;

// A node with keys of all types in two databases. The first key of each type is large.
class SnapshotRig {
 public:
  explicit SnapshotRig(uint64_t seed = 1)
      : random_(runtime::make_seeded_random(seed)),
        harness_({.shards = 1 + static_cast<unsigned>(seed % 3),
                  .store = small_pieces(),
                  .seed = seed,
                  .replicated = seed % 4 == 0}) {}

  CommandHarness& harness() { return harness_; }
  std::string run(const Words& words) { return harness_.run(words); }

  void fill() {
    for (uint64_t i = 0; i < kElements; ++i) {
      const std::string name = element(i);
      run({"RPUSH", "list0", name});
      run({"SADD", "set0", name});
      run({"HSET", "hash0", name, "1"});
      run({"ZADD", "zset0", "1", name});
      run({"XADD", "stream0", "*", "field", name});
    }
    run({"XGROUP", "CREATE", "stream0", "group", "0"});
    for (int i = 0; i < 200; ++i) run(element_write());
  }
  void write_randomly() { run(random_->below(12) == 0 ? key_write() : element_write()); }

  // Returns a dump whose instant has passed, and which has read no key yet.
  std::unique_ptr<SimDump> begin_dump() {
    auto dump = std::make_unique<SimDump>(harness_.engine());
    EXPECT_TRUE(harness_.run_until([&] { return dump->begun(); }));
    return dump;
  }
  SimDump::Keys finish(SimDump& dump) {
    dump.resume();
    harness_.run_until([&] { return dump.ended(); });
    harness_.settle();
    return dump.keys();
  }

  // Reads all keys with ordinary commands.
  SimDump::Keys keys() {
    SimDump::Keys all;
    for (const char* const db : {"1", "0"}) {
      run({"SELECT", db});
      const std::string names = run({"KEYS", "*"});
      ReplyReader reader(names);
      for (auto left = reader.number('*'); left > 0; --left) {
        const std::string name(reader.bulk());
        all[db + (":" + name)] = value_and_expiry(name);
      }
    }
    return all;
  }

 private:
  static constexpr uint64_t kElements = 400;

  static storage::StoreSettings small_pieces() {
    storage::StoreSettings settings;
    settings.large_collection_bytes = 1000;
    return settings;
  }
  static std::string element(uint64_t i) {
    return "an-element-with-the-number-" + std::to_string(i);
  }
  std::string key(const std::string& type) {
    return type + std::to_string(random_->below(2) * random_->below(8));
  }
  std::string any_key() {
    const Words types{"string", "list", "set", "hash", "zset", "stream"};
    return key(types[random_->below(types.size())]);
  }

  Words element_write() {
    const std::string name = element(random_->below(2 * kElements));
    const std::string number = std::to_string(random_->below(kElements));
    const std::vector<Words> all{
        {"SET", "string" + number, name},
        {"INCR", key("string")},
        {"RPUSH", key("list"), name},
        {"LPUSH", key("list"), name},
        {"LPOP", key("list"), "5"},
        {"LSET", key("list"), number, name},
        {"LINSERT", key("list"), "BEFORE", name, number},
        {"LMOVE", key("list"), key("list"), "RIGHT", "LEFT"},
        {"SADD", key("set"), name},
        {"SPOP", key("set"), "5"},
        {"HINCRBY", key("hash"), name, number},
        {"HDEL", key("hash"), name},
        {"HEXPIRE", key("hash"), "5000", "FIELDS", "1", name},
        {"ZINCRBY", key("zset"), number, name},
        {"ZPOPMIN", key("zset"), "5"},
        {"XADD", key("stream"), "MAXLEN", "390", "*", "field", name},
        {"XREADGROUP", "GROUP", "group", number, "COUNT", "3", "STREAMS", "stream0", ">"},
        {"EXPIRE", any_key(), "5000" + number},
        {"MOVE", "string" + number, "1"},
    };
    return all[random_->below(all.size())];
  }
  Words key_write() {
    if (random_->below(25) == 0) return {"FLUSHDB"};
    const std::vector<Words> all{
        {"DEL", any_key()},
        {"SET", any_key(), "replaced"},
        {"RENAME", any_key(), any_key()},
        {"COPY", any_key(), any_key(), "REPLACE"},
        {"LTRIM", key("list"), "0", "1"},
        {"SPOP", key("set"), "350"},
        {"PERSIST", any_key()},
        {"BGREWRITEAOF"},
    };
    return all[random_->below(all.size())];
  }

  std::string value_and_expiry(const std::string& name) {
    const std::string payload(ReplyReader(run({"DUMP", name})).bulk());
    RdbInput input(payload);
    RdbText text;
    read_value(input, static_cast<RdbEncoding>(input.byte()), text);
    const std::string expiry = run({"PEXPIRETIME", name});
    return text.text() + (expiry == integer(-1) ? "" : "@" + expiry.substr(1, expiry.size() - 3));
  }

  std::unique_ptr<runtime::Random> random_;
  CommandHarness harness_;
};

TEST(Snapshot, IsUnaffectedByLaterWrites) {
  const auto seeds = sim::Seeds::from_environment(100);
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
    SnapshotRig rig(seed);
    rig.fill();
    const SimDump::Keys at_first = rig.keys();
    const auto first = rig.begin_dump();
    for (uint64_t i = 0; i < seed % 5 * 20; ++i) rig.write_randomly();
    const SimDump::Keys at_second = rig.keys();
    const auto second = rig.begin_dump();
    first->resume();
    int writes = 0;
    for (; !first->ended() && writes < 10'000; ++writes) rig.write_randomly();
    EXPECT_GT(writes, 5) << "seed " << seed;
    ASSERT_EQ(first->keys(), at_first) << "seed " << seed;
    ASSERT_EQ(rig.finish(*second), at_second) << "seed " << seed;
    EXPECT_EQ(rig.harness().engine().snapshots().size(), 0u);
  }
}

TEST(Snapshot, HasTheKeysOnDisk) {
  SnapshotRig rig;
  rig.fill();
  const SimDump::Keys before = rig.keys();
  rig.harness().restart();
  const auto dump = rig.begin_dump();
  ASSERT_GT(rig.harness().engine().store().cold_rows(), 0u);
  EXPECT_EQ(rig.run({"DEL", "hash0"}), integer(1));
  rig.run({"LPOP", "list0"});
  EXPECT_EQ(rig.finish(*dump), before);
}

TEST(Snapshot, StartsAgainIfKeysOnDiskAreFlushed) {
  SnapshotRig rig;
  rig.fill();
  rig.harness().restart();
  const auto dump = rig.begin_dump();
  rig.run({"FLUSHDB"});
  rig.run({"SET", "later", "value"});
  const SimDump::Keys saved = rig.finish(*dump);
  EXPECT_EQ(saved, rig.keys());
}

TEST(Snapshot, KeepsTheDatabaseNumbersOfItsInstant) {
  SnapshotRig rig;
  rig.run({"SET", "key", "value"});
  EXPECT_EQ(rig.run({"SWAPDB", "0", "1"}), kOk);
  const auto dump = rig.begin_dump();
  EXPECT_EQ(rig.run({"SWAPDB", "1", "2"}), kOk);
  EXPECT_EQ(rig.finish(*dump), (SimDump::Keys{{"1:key", "string value"}}));
}

TEST(Snapshot, LeavesOutWhatExpiresMeanwhile) {
  SnapshotRig rig;
  rig.run({"SET", "string", "value", "EX", "5"});
  rig.run({"HSET", "some", "lasting", "value"});
  for (int i = 0; i < 100; ++i) {
    const char* const small = i == 0 ? "some" : "all";
    const std::string key = i < 2 ? small : "large", field = "field" + std::to_string(i);
    rig.run({"HSET", key, field, "value"});
    rig.run({"HEXPIRE", key, "5", "FIELDS", "1", field});
  }
  const auto dump = rig.begin_dump();
  rig.harness().advance_ms(6000);
  EXPECT_EQ(rig.run({"EXISTS", "string", "some", "all", "large"}), integer(1));
  EXPECT_EQ(rig.finish(*dump), (SimDump::Keys{{"0:some", "hash lasting=value,"}}));
}

TEST(Snapshot, WaitsForARestoreInPiecesWithoutPausingClients) {
  SnapshotRig rig;
  rig.run({"RPUSH", "list", "a"});
  const std::string piece(ReplyReader(rig.run({"DUMP", "list"})).bulk());
  EXPECT_EQ(rig.run({"DYN.RESTORE", "list", "0", piece, "FIRST", "REPLACE"}), kOk);
  SimDump dump(rig.harness().engine());
  for (int ms = 0; ms < 500; ++ms) {
    rig.harness().advance_ms(1);
    ASSERT_FALSE(rig.harness().engine().sessions().pause().applies_to(true));
  }
  EXPECT_EQ(rig.run({"DYN.RESTORE", "list", "0", piece, "LAST"}), kOk);
  EXPECT_EQ(rig.finish(dump), (SimDump::Keys{{"0:list", "list a, a,"}}));
}

TEST(Snapshot, OutlastsASlowDisk) {
  SnapshotRig rig;
  rig.run({"SET", "key", "old"});
  const auto dump = rig.begin_dump();
  rig.run({"SET", "key", "new"});
  rig.harness().advance_ms(2 * kSnapshotLeaseUs / 1000);
  EXPECT_EQ(rig.finish(*dump), (SimDump::Keys{{"0:key", "string old"}}));
}

TEST(Snapshot, StartsAgainIfItsLeaseExpiresDuringARead) {
  for (uint64_t reading_us = 100; reading_us < 2000; reading_us += 300) {
    SnapshotRig rig(3);
    for (int i = 0; i < 50; ++i) rig.run({"SET", std::to_string(i), "value"});
    const SimDump::Keys before = rig.keys();
    rig.harness().restart();
    const auto dump = rig.begin_dump();
    dump->resume();
    sim::SimWorld& world = rig.harness().rig().world;
    world.run_for(reading_us);
    rig.harness().rig().shards[0].loop->stand_still_until(world.now_us() + 2 * kSnapshotLeaseUs);
    rig.harness().advance_ms(2 * kSnapshotLeaseUs / 1000);
    EXPECT_EQ(rig.finish(*dump), before) << reading_us;
  }
}

TEST(Snapshot, EndsByItselfIfItsRequesterFails) {
  SnapshotRig rig;
  ShardEngine& engine = rig.harness().engine();
  for (const auto step : {SnapshotRequest::Step::prepare, SnapshotRequest::Step::capture}) {
    engine.snapshots().send({}, {.step = step, .id = 7, .pause_us = 30'000}, [](const auto&) {});
  }
  rig.harness().advance_ms(20);
  EXPECT_TRUE(engine.sessions().pause().applies_to(false));
  rig.harness().advance_ms(20);
  EXPECT_FALSE(engine.sessions().pause().applies_to(true));
  rig.harness().advance_ms(kSnapshotLeaseUs / 1000);
  EXPECT_EQ(engine.snapshots().size(), 0u);
}

}  // namespace
}  // namespace quorate::redis
