// What damage on disk does to a node: each kind ends as docs/internals/storage.md says.
#include <cerrno>
#include <cstring>
#include <gtest/gtest.h>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "quorate/runtime/crc32c.h"
#include "quorate/storage/value/stored_object.h"

#include "redis/command_harness.h"
#include "redis/reply_text.h"
#include "simulator/sim_cluster.h"
#include "simulator/sim_dump.h"
#include "simulator/sim_node.h"
#include "storage/journal/journal_segment.h"

namespace quorate::sim {
namespace {

class Damage : public testing::Test {
 protected:
  Damage() { options_.policy = storage::SyncPolicy::always; }

  void start() {
    const auto started = try_start();
    ASSERT_TRUE(started) << started.error().message;
  }
  runtime::Status try_start() {
    return node_.start(options_, [](unsigned, size_t) {});
  }
  std::string run(const redis::Words& words) {
    if (wire_ == nullptr || wire_->ended || wire_->stream == nullptr) wire_ = node_.connect(0);
    wire_->to_client.clear();
    SimNode::send(*wire_, redis::encode_request(words));
    world_.run_until([this] { return redis::reply_bytes(wire_->to_client) != 0; },
                     world_.now_us() + kPatienceUs);
    return wire_->to_client;
  }
  void set_some(int count) {
    for (int i = 0; i < count; ++i) {
      ASSERT_EQ(run({"SET", "key-" + std::to_string(i), "value"}), redis::kOk);
    }
  }
  void checkpoint() {
    bool done = false;
    storage::ShardStore& store = *node_.shards()[0].store;
    node_.shards()[0].loop->post([&] { store.checkpoint([&done] { done = true; }); });
    ASSERT_TRUE(world_.run_until([&] { return done; }, world_.now_us() + kPatienceUs));
  }
  std::string segment(uint64_t generation) const {
    return node_.directory() + "/" + storage::format_segment_name({generation, 0, 0});
  }
  SimFileSystem& disk() { return node_.disk(); }

  SimWorld world_{1};
  SimNode::Options options_;
  SimNode node_{world_, 1};
  std::shared_ptr<redis::Wire> wire_;
};

TEST_F(Damage, FlippedBitBelowTheSyncedPositionStopsTheStartWithFileAndOffset) {
  start();
  set_some(10);
  node_.crash_process();
  disk().flip_bit(segment(1), storage::kSegmentHeaderBytes + storage::kBatchHeaderBytes + 5, 3);
  const auto started = try_start();
  ASSERT_FALSE(started);
  EXPECT_NE(started.error().message.find(segment(1)), std::string::npos) << started.error().message;
  EXPECT_NE(started.error().message.find("damaged at offset 64"), std::string::npos)
      << started.error().message;
  // Told to repair, it gives up what lies behind.
  options_.repair = true;
  start();
  ASSERT_EQ(node_.recovery().torn.size(), 1U);
  EXPECT_EQ(run({"GET", "key-9"}), redis::kNull);
}

TEST_F(Damage, TornTailIsCutAndTold) {
  options_.policy = storage::SyncPolicy::no;
  start();
  set_some(10);
  const uint64_t end = node_.shards()[0].store->journal().end_position();
  node_.crash_process();
  disk().flip_bit(segment(1), storage::kSegmentHeaderBytes + end - 1, 0);
  start();
  ASSERT_EQ(node_.recovery().torn.size(), 1U);
  EXPECT_NE(node_.recovery().torn[0].find("torn tail cut"), std::string::npos);
  EXPECT_EQ(run({"GET", "key-8"}), redis::bulk("value"));
  EXPECT_EQ(run({"GET", "key-9"}), redis::kNull);
}

// Not damage, but what follows a crash: a journal of many windows, of keys in a slot that has a
// cold one, so that each window asks for rows and finds none.
TEST_F(Damage, ACrashAloneLosesNothingHoweverLongTheJournal) {
  constexpr int kKeys = 1500;
  start();
  ASSERT_EQ(run({"SET", "{slot}cold", "value"}), redis::kOk);
  checkpoint();
  for (int i = 0; i < kKeys; ++i) {
    ASSERT_EQ(run({"SET", "{slot}" + std::to_string(i), "value"}), redis::kOk);
  }
  node_.crash_process();
  start();
  EXPECT_EQ(node_.recovery().keys, kKeys + 1U);
  EXPECT_EQ(run({"GET", "{slot}0"}), redis::bulk("value"));
  EXPECT_EQ(run({"GET", "{slot}" + std::to_string(kKeys - 1)}), redis::bulk("value"));
}

TEST_F(Damage, DamagedRowIsAnErrorForItsKeyAlone) {
  start();
  set_some(3);
  checkpoint();
  ASSERT_TRUE(node_.stop_cleanly());
  // No memory to warm: what is asked for comes from disk.
  options_.store.memory_bytes_max = 1 << 16;
  start();
  const object::Key key = object::Key::of("key-1", 0, node_.identity().hash_seed);
  node_.rows().faults().damaged.insert({key.slot, key.db, key.hash});
  EXPECT_EQ(run({"GET", "key-0"}), redis::bulk("value"));
  EXPECT_TRUE(run({"GET", "key-1"}).starts_with("-ERR the key could not be read from disk"));
  EXPECT_TRUE(run({"SET", "key-1", "x"}).starts_with("-ERR the key could not be read from disk"));
  EXPECT_EQ(run({"GET", "key-2"}), redis::bulk("value"));

  SimDump dump(*node_.shards()[0].engine);
  dump.resume();
  world_.run_for(kSecond);
  EXPECT_EQ(dump.keys()["error"], "a row of slot " + std::to_string(key.slot) + " is damaged");
}

TEST_F(Damage, JournalMakesNoIncompleteCollectionOfADamagedRow) {
  start();
  ASSERT_EQ(run({"HSET", "hash", "saved", "a value in the row"}), redis::integer(1));
  checkpoint();
  ASSERT_TRUE(node_.stop_cleanly());
  start();
  ASSERT_EQ(run({"HSET", "hash", "journaled", "1"}), redis::integer(1));
  ASSERT_EQ(run({"HINCRBY", "hash", "journaled", "1"}), redis::integer(2));
  ASSERT_EQ(run({"EXPIRE", "hash", "1000"}), redis::integer(1));
  node_.crash_process();
  const std::string rows = node_.snapshot().rows;
  for (size_t at = 0; (at = rows.find("a value in the row", at + 1)) != std::string::npos;) {
    node_.flip_row_bit(at, 0);
  }
  for (int starts = 0; starts < 2; ++starts) {
    start();
    const std::string reply = run({"HGETALL", "hash"});
    EXPECT_TRUE(reply.starts_with("-ERR the key could not be read from disk")) << reply;
    checkpoint();
    ASSERT_TRUE(node_.stop_cleanly());
  }
}

TEST_F(Damage, AFullDiskRefusesWritesAndSaysWhy) {
  options_.store.memory_bytes_max = 1 << 20;
  start();
  ASSERT_EQ(run({"SET", "key", "value"}), redis::kOk);
  node_.rows().faults().commit_percent = 100;
  node_.rows().faults().commit_code = ENOSPC;
  std::string reply = redis::kOk;
  for (int i = 0; i < 200 && reply == redis::kOk; ++i) {
    reply = run({"SET", "fill-" + std::to_string(i), std::string(10'000, 'x')});
  }
  EXPECT_TRUE(reply.starts_with("-MISCONF Errors writing to the AOF file: ")) << reply;
  EXPECT_NE(reply.find("No space left on device"), std::string::npos) << reply;
  EXPECT_EQ(run({"GET", "key"}), redis::bulk("value"));
  node_.rows().faults().commit_percent = 0;
  world_.run_for(3 * kSecond);
  EXPECT_EQ(run({"SET", "key", "new"}), redis::kOk);
}

// The backlog of the failing checkpoints reaches its limit in the middle of a transaction. With a
// hash tag that runs on one shard, and without one it locks both.
TEST_F(Damage, AFullDiskRefusesNoPartOfATransaction) {
  options_.store.memory_bytes_max = 1 << 20;
  options_.shards = 2;
  start();
  for (const std::string tag : {"{tag}", ""}) {
    node_.rows().faults() = {.commit_percent = 100, .commit_code = ENOSPC};
    bool is_refused = false;
    for (int round = 0; round < 100 && !is_refused; ++round) {
      redis::Words exists{"EXISTS"};
      run({"MULTI"});
      for (int i = 0; i < 20; ++i) {
        exists.push_back(tag + std::to_string(round * 20 + i));
        run({"SET", exists.back(), std::string(2'000, 'x')});
      }
      is_refused = run({"EXEC"}).contains("-");
      ASSERT_EQ(run(exists), redis::integer(is_refused ? 0 : 20)) << tag;
      world_.run_for(100'000);
    }
    EXPECT_TRUE(is_refused) << tag;
    node_.rows().faults() = {};
    world_.run_for(3 * kSecond);
  }
}

// Whether the damaged node leads the slot or not.
TEST(DamageInACluster, IsMendedByTheOtherReplicas) {
  SimCluster cluster(1, 3);
  ASSERT_NO_FATAL_FAILURE(cluster.start());
  cluster.world().run_for(3 * kSecond);
  constexpr int kKeys = 10;
  const auto name = [](int i) { return "{slot}" + std::to_string(i); };
  for (int i = 0; i < kKeys; ++i) {
    ASSERT_EQ(cluster.run(0, {"SET", name(i), "v"}), redis::kOk);
  }
  ASSERT_EQ(cluster.run(0, {"DEL", name(0)}), redis::integer(1));
  const std::string unread = name(1);
  int appended = 0;
  const unsigned leader = cluster.leader_of(0, unread);
  for (const unsigned damaged : {leader, (leader + 1) % 3}) {
    cluster.node(damaged).shards()[0].store->checkpoint([] {});
    cluster.world().run_for(5 * kSecond);
    cluster.crash(damaged);
    cluster.world().run_for(2 * kSecond);
    cluster.options().store.memory_bytes_max = 1;  // nothing is read yet
    ASSERT_NO_FATAL_FAILURE(cluster.start(damaged));
    storage::ShardStore& store = *cluster.node(damaged).shards()[0].store;
    const object::Key key = object::Key::of(unread, 0, store.shape().hash_seed);
    cluster.node(damaged).rows().faults().damaged.insert({key.slot, key.db, key.hash});
    store.settings().memory_bytes_max = 0;
    ASSERT_FALSE(store.load_blocking(key));
    SimDump dump(*cluster.node(damaged).shards()[0].engine, redis::DumpFor::replica);
    dump.resume();
    const uint64_t patience_us = cluster.world().now_us() + 30 * kSecond;
    while (store.damage().is_damaged(key.slot) && cluster.world().now_us() < patience_us) {
      ASSERT_EQ(cluster.run(damaged, {"GET", name(2)}), redis::bulk("v"));
      ASSERT_EQ(cluster.run(damaged, {"APPEND", "{slot}more", "x"}).front(), ':');
      ++appended;
      cluster.world().run_for(kSecond / 2);
    }
    EXPECT_EQ(store.flusher().dropped_slots(), 1U);
    EXPECT_FALSE(store.damage().is_damaged(key.slot));
    EXPECT_NE(store.find(key), nullptr);
    cluster.world().run_until([&] { return dump.ended(); }, patience_us);
    ASSERT_EQ(dump.keys()["0:" + unread], "string v");
    EXPECT_EQ(cluster.run(damaged, {"STRLEN", "{slot}more"}), redis::integer(appended));
    for (int i = 0; i < kKeys; ++i) {
      for (unsigned node = 0; node < 3; ++node) {
        EXPECT_EQ(cluster.run(node, {"GET", name(i)}), i == 0 ? redis::kNull : redis::bulk("v"));
      }
    }
  }
}

TEST(DamageInACluster, ChangesNoReply) {
  for (unsigned damaged = 0; damaged < 3; ++damaged) {
    SimCluster cluster(3, 3);
    ASSERT_NO_FATAL_FAILURE(cluster.start());
    cluster.world().run_for(3 * kSecond);
    ASSERT_EQ(cluster.run(0, {"SET", "counter", "1000"}), redis::kOk);
    storage::ShardStore& store = *cluster.node(damaged).shards()[0].store;
    store.checkpoint([] {});
    cluster.world().run_for(2 * kSecond);
    const object::Key key = object::Key::of("counter", 0, store.shape().hash_seed);
    store.settings().memory_bytes_max = 1;
    cluster.world().run_until([&] { return store.needs_load(key); },
                              cluster.world().now_us() + kSecond);
    store.settings().memory_bytes_max = 0;
    ASSERT_TRUE(store.needs_load(key));
    cluster.node(damaged).rows().faults().damaged.insert({key.slot, key.db, key.hash});
    const uint64_t began_us = cluster.world().now_us();
    EXPECT_EQ(cluster.run(damaged, {"GET", "counter"}), redis::bulk("1000")) << damaged;
    EXPECT_EQ(cluster.run(damaged, {"INCR", "counter"}), redis::integer(1001)) << damaged;
    EXPECT_LT(cluster.world().now_us() - began_us, kSecond) << damaged;
  }
}

TEST(DamageInACluster, LeavesTheOnlyCopyAlone) {
  SimCluster cluster(2, 3, {.replicas = 1, .read = 1, .write = 1});
  ASSERT_NO_FATAL_FAILURE(cluster.start());
  cluster.world().run_for(3 * kSecond);
  ASSERT_EQ(cluster.run(0, {"SET", "{slot}unread", "v"}), redis::kOk);
  ASSERT_EQ(cluster.run(0, {"SET", "{slot}other", "v"}), redis::kOk);
  const unsigned holder = cluster.leader_of(0, "{slot}other");
  cluster.node(holder).shards()[0].store->checkpoint([] {});
  cluster.world().run_for(5 * kSecond);
  cluster.crash(holder);
  cluster.options().store.memory_bytes_max = 1;  // nothing is read yet
  ASSERT_NO_FATAL_FAILURE(cluster.start(holder));
  storage::ShardStore& store = *cluster.node(holder).shards()[0].store;
  const object::Key key = object::Key::of("{slot}unread", 0, store.shape().hash_seed);
  cluster.node(holder).rows().faults().damaged.insert({key.slot, key.db, key.hash});
  store.settings().memory_bytes_max = 0;
  ASSERT_FALSE(store.load_blocking(key));
  cluster.world().run_for(30 * kSecond);
  EXPECT_EQ(cluster.run(0, {"GET", "{slot}other"}), redis::bulk("v"));
  EXPECT_EQ(store.flusher().dropped_slots(), 0U);
}

// A disk that loses a row, or gives back an older one, without a word about it.
class SilentDamage : public testing::Test {
 protected:
  void start(unsigned nodes) {
    cluster_ = std::make_unique<SimCluster>(3, nodes);
    ASSERT_NO_FATAL_FAILURE(cluster_->start());
    pass(3 * kSecond);
  }
  void pass(uint64_t us) { cluster_->world().run_for(us); }
  storage::ShardStore& store(unsigned node) { return *cluster_->node(node).shards()[0].store; }
  void checkpoint(unsigned node) {
    pass(kSecond);  // what W others have has come here, too
    store(node).checkpoint([] {});
    pass(5 * kSecond);
  }
  storage::RowKey row_of(unsigned node, const std::string& name) {
    const object::Key key = object::Key::of(name, 0, store(node).shape().hash_seed);
    return {key.slot, key.db, key.hash};
  }
  std::string read_row(unsigned node, const std::string& name) {
    const auto rows = cluster_->node(node).rows().begin_read();
    return std::string((*(*rows)->get(row_of(node, name)))->value);
  }
  // Nothing means that the row is lost. Then the node starts anew.
  void change_row(unsigned node, const std::string& name, const std::optional<std::string>& to) {
    {
      const auto rows = cluster_->node(node).rows().begin_write();
      ASSERT_TRUE(to ? (*rows)->put(row_of(node, name), *to) : (*rows)->erase(row_of(node, name)));
      ASSERT_TRUE((*rows)->commit());
    }
    cluster_->crash(node);
    pass(2 * kSecond);
    cluster_->options().store.memory_bytes_max = 1;  // what is asked for comes from disk
    ASSERT_NO_FATAL_FAILURE(cluster_->start(node));
    store(node).settings().memory_bytes_max = 0;
    pass(3 * kSecond);
  }

  std::unique_ptr<SimCluster> cluster_;
};

// Through a node that is well; then all are.
TEST_F(SilentDamage, IsMendedByTheNextRead) {
  const std::string name = "{slot}key";
  for (const unsigned after : {0U, 1U}) {
    for (const bool lost : {true, false}) {
      SCOPED_TRACE(testing::Message() << after << ", lost: " << lost);
      ASSERT_NO_FATAL_FAILURE(start(3));
      ASSERT_EQ(cluster_->run(0, {"SET", name, "old"}), redis::kOk);
      ASSERT_EQ(cluster_->run(0, {"SET", "{slot}other", "v"}), redis::kOk);
      const unsigned damaged = (cluster_->leader_of(0, name) + after) % 3;
      checkpoint(damaged);
      const std::string old = read_row(damaged, name);
      ASSERT_EQ(cluster_->run(0, {"SET", name, "new"}), redis::kOk);
      checkpoint(damaged);
      ASSERT_NO_FATAL_FAILURE(change_row(damaged, name, lost ? std::nullopt : std::optional(old)));
      for (unsigned i = 1; i <= 3; ++i) {
        EXPECT_EQ(cluster_->run((damaged + i) % 3, {"GET", name}), redis::bulk("new")) << i;
      }
    }
  }
}

// The replica that catches up must not take the key for one whose tombstone was reaped.
TEST_F(SilentDamage, DoesNotSpreadToAReplicaThatCatchesUp) {
  const std::string name = "{slot}key";
  const unsigned damaged = 0, away = 1, intact = 2;
  ASSERT_NO_FATAL_FAILURE(start(3));
  ASSERT_EQ(cluster_->run(0, {"SET", name, "value"}), redis::kOk);
  checkpoint(damaged);
  cluster_->crash(away);
  pass(2 * kSecond);
  ASSERT_EQ(cluster_->run(intact, {"SET", "{slot}missed", "v"}), redis::kOk);
  pass(kSecond);
  // After a restart the intact node has no queued change for the replica either.
  cluster_->crash(intact);
  ASSERT_NO_FATAL_FAILURE(cluster_->start(intact));
  ASSERT_NO_FATAL_FAILURE(change_row(damaged, name, std::nullopt));
  cluster_->options().store.memory_bytes_max = 0;
  cluster_->set_delay(intact, {50'000, 50'000});  // the damaged node responds first
  ASSERT_NO_FATAL_FAILURE(cluster_->start(away));
  pass(15 * kSecond);
  ASSERT_TRUE(storage::is_visible(cluster_->node(away).find("{slot}missed")));
  EXPECT_TRUE(storage::is_visible(cluster_->node(away).find(name)));
  EXPECT_EQ(cluster_->run(intact, {"DYN.QUORUM", "R", "3"}), redis::kOk);
  EXPECT_EQ(cluster_->run(intact, {"GET", name}), redis::bulk("value"));
}

// A field was written where the hash was lost.
TEST_F(SilentDamage, TakesNoElementFromACollection) {
  const std::string name = "{slot}hash";
  for (const unsigned after : {0U, 1U}) {
    SCOPED_TRACE(after);
    ASSERT_NO_FATAL_FAILURE(start(3));
    ASSERT_EQ(cluster_->run(0, {"HSET", name, "a", "1", "b", "2"}), redis::integer(2));
    ASSERT_EQ(cluster_->run(0, {"SET", "{slot}other", "v"}), redis::kOk);
    const unsigned damaged = (cluster_->leader_of(0, name) + after) % 3;
    checkpoint(damaged);
    ASSERT_NO_FATAL_FAILURE(change_row(damaged, name, std::nullopt));
    ASSERT_EQ(cluster_->run(0, {"HSET", name, "c", "3"}), redis::integer(1));
    pass(kSecond);
    cluster_->run(0, {"DYN.REPAIR"});
    for (unsigned node = 0; node < 3; ++node) {
      EXPECT_EQ(cluster_->run(node, {"HLEN", name}), redis::integer(3)) << node;
    }
  }
}

// What is in memory on one replica is on disk on another.
TEST_F(SilentDamage, IsNotSeenWhereThereIsNone) {
  ASSERT_NO_FATAL_FAILURE(start(3));
  redis::Words large = {"HSET", "{slot}large"}, small = {"SADD", "{slot}small"};
  for (int i = 0; i < 2000; ++i) {
    large.push_back("field " + std::to_string(i));
    large.push_back("value");
    if (i < 20) small.push_back(std::to_string(i));
  }
  ASSERT_EQ(cluster_->run(0, large), redis::integer(2000));
  ASSERT_EQ(cluster_->run(0, small), redis::integer(20));
  ASSERT_EQ(cluster_->run(0, {"SET", "{slot}text", "v"}), redis::kOk);
  for (unsigned node = 0; node < 3; ++node) {
    checkpoint(node);
    cluster_->crash(node);
    pass(2 * kSecond);
    cluster_->options().store.memory_bytes_max = node == 2 ? 0 : 1;
    ASSERT_NO_FATAL_FAILURE(cluster_->start(node));
    store(node).settings().memory_bytes_max = 0;
    pass(3 * kSecond);
  }
  EXPECT_EQ(store(0).find(object::Key::of("{slot}large", 0, store(0).shape().hash_seed)), nullptr);
  const std::string slot = std::to_string(object::key_slot("{slot}"));
  const std::string found = cluster_->run(0, {"DYN.REPAIR", slot});
  const auto says = [](const std::string& what, int count) {
    return redis::bulk(what) + redis::integer(count);
  };
  EXPECT_TRUE(found.contains(says("slots", 1) + says("keys", 3) + says("differing", 0))) << found;
}

// Nobody asks for the key. The leader of a slot finds what is wrong there, too.
TEST_F(SilentDamage, IsFoundByComparison) {
  const std::string name = "{slot}key";
  for (const unsigned nodes : {2U, 3U}) {
    for (const unsigned after : {0U, 1U}) {
      for (const bool lost : {true, false}) {
        SCOPED_TRACE(testing::Message() << nodes << " nodes, " << after << ", lost: " << lost);
        ASSERT_NO_FATAL_FAILURE(start(nodes));
        ASSERT_EQ(cluster_->run(0, {"SET", name, "old"}), redis::kOk);
        ASSERT_EQ(cluster_->run(0, {"SET", "{slot}other", "v"}), redis::kOk);
        const unsigned damaged = (cluster_->leader_of(0, name) + after) % nodes;
        checkpoint(damaged);
        const std::string old = read_row(damaged, name);
        ASSERT_EQ(cluster_->run(0, {"SET", name, "new"}), redis::kOk);
        checkpoint(damaged);
        ASSERT_NO_FATAL_FAILURE(
            change_row(damaged, name, lost ? std::nullopt : std::optional(old)));
        const std::string slot = std::to_string(object::key_slot(name));
        const std::string found = cluster_->run(0, {"DYN.REPAIR", slot});
        const auto says = [](const std::string& what, int count) {
          return redis::bulk(what) + redis::integer(count);
        };
        EXPECT_NE(found.find(says("slots", 1) + says("keys", 2) + says("differing", 1)),
                  std::string::npos)
            << found;
        const std::string again = cluster_->run(0, {"DYN.REPAIR"});
        EXPECT_EQ(again.find(says("differing", 1)), std::string::npos) << again;
        for (unsigned node = 0; node < nodes; ++node) {
          EXPECT_EQ(cluster_->run(node, {"GET", name}), redis::bulk("new"));
        }
      }
    }
  }
}

TEST_F(Damage, NewerJournalFormatIsRefused) {
  start();
  set_some(1);
  node_.crash_process();
  // The version stands behind the magic, the checksum at the end of the header.
  std::string bytes = *disk().contents(segment(1));
  constexpr size_t kVersionAt = 8;
  constexpr size_t kChecksumAt = storage::kSegmentHeaderBytes - 4;
  const uint32_t version = storage::kJournalVersion + 1;
  std::memcpy(bytes.data() + kVersionAt, &version, sizeof version);
  const uint32_t checksum = runtime::crc32c(std::string_view(bytes).substr(0, kChecksumAt));
  std::memcpy(bytes.data() + kChecksumAt, &checksum, sizeof checksum);
  disk().put(segment(1), bytes);
  const auto started = try_start();
  ASSERT_FALSE(started);
  EXPECT_NE(started.error().message.find("is newer than this server's"), std::string::npos)
      << started.error().message;
}

TEST_F(Damage, NewerIdentityFormatIsRefused) {
  start();
  ASSERT_TRUE(node_.stop_cleanly());
  disk().put(node_.directory() + "/node.identity", "quorate-node 2\nsomething new\n");
  const auto started = try_start();
  ASSERT_FALSE(started);
  EXPECT_NE(started.error().message.find("its format is newer than this release reads"),
            std::string::npos)
      << started.error().message;
}

}  // namespace
}  // namespace quorate::sim
