// What a Replicator does with replicas that cannot read, or do not answer. Whole clusters are in
// tests/scenarios.
#include "quorate/coordinator/replication/replicator.h"

#include <gtest/gtest.h>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/coordinator/locks/shard_scheduler.h"
#include "quorate/coordinator/replication/catch_up.h"
#include "quorate/coordinator/replication/change_intake.h"
#include "quorate/coordinator/replication/copy_waits.h"

#include "coordinator/replication/change_message.h"
#include "coordinator/replicator_rig.h"

namespace quorate::coordinator {
namespace {

using cluster::PeerCalls;
using object::NodeId;
using Verdict = Replicator::Verdict;

class ReplicatorTest : public ReplicatorRig {
 protected:
  // One of the other node, which has an actor.
  object::Change others_change(std::string_view name) {
    object::Change change;
    change.slot = object::key_slot(name);
    change.key = name;
    change.dot = {rig_.actors.intern({id_of(kOther), 1}), 1};
    return change;
  }
  // What this node answers when the other one sends it the change. `begin` precedes the batch.
  std::optional<Verdict> answer_to(std::string begin, const object::Change& change) {
    object::ChangeWriter writer(rig_.actors);
    writer.add(change);
    std::string message = std::move(begin);
    writer.finish(message);
    told_.reset();
    other_loop_->post([this, message] {
      other_calls_->call(id_of(1), cluster::PeerService::replicate, message, kSecond,
                         [this](PeerCalls::Response answer) {
                           if (answer && answer->size() == 1) {
                             told_ = static_cast<Verdict>(answer->front());
                           }
                         });
    });
    rig_.world.run_for(kSecond / 2);
    return told_;
  }
  std::optional<Verdict> told_;
};

TEST_F(ReplicatorTest, DecidesWhenTheReplicaHasIt) {
  answer_with(Verdict::applied);
  set("a", "1");
  rig_.world.run_for(100);
  EXPECT_FALSE(nothing_pending());
  rig_.world.run_for(kSecond);
  EXPECT_TRUE(nothing_pending());
  EXPECT_EQ(received_.size(), 1U);
  EXPECT_EQ(replicator_->statistics().changes_sent, 1U);
  EXPECT_EQ(replicator_->write_quorum().turns_timed_out(), 0U);
}

TEST_F(ReplicatorTest, SendsAgainUntilTheReplicaIsThere) {
  set("a", "1");
  rig_.world.run_for(3 * kSecond);
  EXPECT_TRUE(nothing_pending());  // given up
  EXPECT_EQ(replicator_->write_quorum().turns_timed_out(), 1U);
  answer_with(Verdict::applied);
  rig_.world.run_for(10 * kSecond);
  EXPECT_EQ(received_.size(), 1U);
  EXPECT_FALSE(replicator_->behind(id_of(kOther)));
}

TEST_F(ReplicatorTest, SendsAgainWhatCouldNotBeAppliedYet) {
  answer_with(Verdict::later);
  set("a", "1");
  rig_.world.run_for(kSecond);
  EXPECT_GE(received_.size(), 3U);
  EXPECT_FALSE(nothing_pending());
  answer_with(Verdict::applied);
  rig_.world.run_for(kSecond / 2);
  EXPECT_TRUE(nothing_pending());
  EXPECT_EQ(received_.front(), received_.back());
  EXPECT_EQ(replicator_->write_quorum().turns_timed_out(), 0U);
}

TEST_F(ReplicatorTest, LetsAReplicaFallBehindThatCannotReadOrDoesNotKeepUp) {
  answer_with(Verdict::malformed);
  set("a", "1");
  rig_.world.run_for(kSecond);
  EXPECT_TRUE(replicator_->behind(id_of(kOther)));
  set("b", "2");
  rig_.world.run_for(kSecond);
  EXPECT_EQ(received_.size(), 1U);  // it hears no more
}

// A node that joins knows other nodes before it shares slots with them.
TEST_F(ReplicatorTest, SendsAtOnceToANodeThatHasBecomeAReplica) {
  answer_with(Verdict::applied);
  auto without = std::make_shared<ReplicaMap>();
  without->group_of_slot.assign(object::kSlots, ReplicaMap::kNoGroup);
  replicator_->set_map(without);
  replicator_->set_map(map_of(1));
  set("a", "1");
  rig_.world.run_for(kSecond / 2);
  EXPECT_EQ(received_.size(), 1U);
  EXPECT_TRUE(nothing_pending());
  EXPECT_TRUE(replicator_->behind(id_of(kOther))) << "until it has caught up";
}

TEST_F(ReplicatorTest, KeepsNoMoreForASilentReplicaThanItMay) {
  answer_with(std::nullopt);
  for (int i = 0; i < 10; ++i) {
    set("key" + std::to_string(i), std::string(1000, 'v'));
    rig_.world.run_for(kSecond / 10);
  }
  EXPECT_TRUE(replicator_->behind(id_of(kOther)));
  EXPECT_LE(received_.size(), 5U);
}

TEST_F(ReplicatorTest, KeepsAPartOfTheMemoryForWhoIsAway) {
  rig_.shards[0].store->settings().memory_bytes_max = 16 << 10;
  answer_with(std::nullopt);
  auto map = std::make_shared<ReplicaMap>(*map_of(1));
  map->down = {true};
  replicator_->set_map(map);
  set("small", "v");
  rig_.world.run_for(kSecond / 10);
  EXPECT_FALSE(replicator_->behind(id_of(kOther)));
  for (int i = 0; i < 5; ++i) {
    set("key" + std::to_string(i), std::string(500, 'v'));
    rig_.world.run_for(kSecond / 10);
  }
  EXPECT_TRUE(replicator_->behind(id_of(kOther)));
}

TEST_F(ReplicatorTest, TellsThoseWhoWaitForCopies) {
  answer_with(Verdict::applied);
  CopyWaits waits(*rig_.shards[0].loop, *calls_, *replicator_);
  const uint16_t slot = object::key_slot("a");
  std::vector<std::pair<int, bool>> told;
  const auto wait = [&](int name, unsigned copies, uint64_t timeout_us) {
    rig_.shards[0].loop->post([&, name, copies, timeout_us] {
      waits.wait({{slot, copies}}, replicator_->turn_of_last_change(), timeout_us,
                 [&told, name](bool reached) { told.emplace_back(name, reached); });
    });
  };
  wait(1, 0, kSecond);
  set("a", "1");
  wait(2, 1, kSecond);
  wait(3, 2, kSecond / 2);
  wait(4, 2, kSecond / 4);
  rig_.world.run_for(kSecond / 5);
  EXPECT_EQ(told, (std::vector<std::pair<int, bool>>{{1, true}, {2, true}}));
  EXPECT_EQ(waits.size(), 2U);
  wait(5, 1, kSecond);
  rig_.world.run_for(kSecond / 2);
  told.erase(told.begin(), told.begin() + 2);
  EXPECT_EQ(told, (std::vector<std::pair<int, bool>>{{5, true}, {4, false}, {3, false}}));
  EXPECT_EQ(waits.size(), 0U);
}

// What is changed under a lower W needs no more than that.
TEST_F(ReplicatorTest, ATurnNeedsWhatItsChangesNeed) {
  set("a", "1");
  rig_.shards[0].loop->post([&] { replicator_->lower_write_quorum(1); });
  set("a", "2");
  rig_.shards[0].loop->post(
      [&] { replicator_->lower_write_quorum(Replicator::kWriteQuorumOfCluster); });
  rig_.world.run_for(kSecond / 100);
  EXPECT_FALSE(nothing_pending()) << "one of them is the cluster's";
  rig_.world.run_for(3 * kSecond);
  EXPECT_TRUE(nothing_pending());
  EXPECT_EQ(replicator_->write_quorum().turns_timed_out(), 1U);
  rig_.shards[0].loop->post([&] { replicator_->lower_write_quorum(1); });
  set("a", "3");
  rig_.world.run_for(kSecond / 100);
  EXPECT_TRUE(nothing_pending());
  EXPECT_EQ(
      replicator_->write_quorum().copies(object::key_slot("a"), replicator_->turn_of_last_change()),
      0U);
}

// What it was not sent must not count as its by an acknowledgement of what came after.
TEST_F(ReplicatorTest, WhoFellBehindAcknowledgesOnlyWhatItWasSent) {
  answer_with(std::nullopt);
  auto progress = CatchUp::State::working;
  other_calls_->serve(cluster::PeerService::catch_up,
                      [&progress](const NodeId&, std::string_view, PeerCalls::Reply reply) {
                        const char byte = static_cast<char>(progress);
                        reply({&byte, 1});
                      });
  rig_.world.run_for(3 * kSecond);
  const uint16_t slot = object::key_slot("a");
  set("a", std::string(5000, 'v'));
  rig_.world.run_for(kSecond / 10);
  ASSERT_TRUE(replicator_->behind(id_of(kOther)));
  const uint64_t dropped = replicator_->turn_of_last_change();
  rig_.world.run_for(kSecond + kSecond / 5);
  answer_with(Verdict::applied);
  set("a", "2");
  rig_.world.run_for(kSecond / 10);
  const uint64_t sent = replicator_->turn_of_last_change();
  ASSERT_GT(sent, dropped);
  EXPECT_EQ(replicator_->write_quorum().copies(slot, sent), 1U);
  EXPECT_EQ(replicator_->write_quorum().copies(slot, dropped), 0U);
  EXPECT_FALSE(nothing_pending());
  rig_.world.run_for(2 * kSecond);
  EXPECT_EQ(replicator_->write_quorum().turns_timed_out(), 1U);
  EXPECT_EQ(replicator_->write_quorum().copies(slot, dropped), 0U);
  progress = CatchUp::State::done;
  rig_.world.run_for(2 * kSecond);
  EXPECT_FALSE(replicator_->behind(id_of(kOther)));
  EXPECT_EQ(replicator_->write_quorum().copies(slot, dropped), 1U);
}

TEST_F(ReplicatorTest, SendsNoFurtherQueueToAReplicaThatStillHoldsTheDroppedOne) {
  answer_with(std::nullopt);
  other_calls_->serve(cluster::PeerService::catch_up,
                      [](const NodeId&, std::string_view, PeerCalls::Reply reply) {
                        reply.with_byte(CatchUp::State::working);
                      });
  rig_.world.run_for(3 * kSecond);
  for (int i = 0; i < 100; ++i) {
    set("key" + std::to_string(i), std::string(1000, 'v'));
    rig_.world.run_for(kSecond / 10);
  }
  EXPECT_FALSE(received_.empty());
  EXPECT_LE(received_.size(), 5U);
}

TEST_F(ReplicatorTest, HasNoRoomWhileHalfOfWhatMayWaitDoes) {
  answer_with(Verdict::applied);
  set("a", "connects");
  rig_.world.run_for(kSecond);
  network_.set_delay(kOther, {kSecond / 5, kSecond / 5});
  const uint16_t slot = object::key_slot("a");
  int told = 0;
  replicator_->on_send_window_open([&] { ++told; });
  EXPECT_TRUE(replicator_->send_window_open(slot));
  bool in_turn = true;
  set("a", std::string(3000, 'v'));
  rig_.shards[0].loop->post([&] { in_turn = replicator_->send_window_open(slot); });
  rig_.world.run_for(kSecond / 10);
  EXPECT_FALSE(in_turn) << "what the turn has changed counts before it is sent";
  EXPECT_FALSE(replicator_->send_window_open(slot));
  EXPECT_EQ(told, 0);
  rig_.world.run_for(kSecond / 2);
  EXPECT_EQ(told, 1);
  EXPECT_TRUE(replicator_->send_window_open(slot));
  set("a", "small");
  rig_.world.run_for(kSecond);
  EXPECT_EQ(told, 1) << "nobody has asked since";
}

// It is let fall behind, instead of holding up the others.
TEST_F(ReplicatorTest, DoesNotWaitForWhoDoesNotKeepUpAtAll) {
  answer_with(std::nullopt);
  set("a", std::string(3000, 'v'));
  rig_.world.run_for(kSecond);
  const uint16_t slot = object::key_slot("a");
  EXPECT_FALSE(replicator_->send_window_open(slot));
  rig_.world.run_for(kSecond);
  EXPECT_TRUE(replicator_->send_window_open(slot)) << "it has acknowledged nothing for long";
  EXPECT_FALSE(replicator_->behind(id_of(kOther)));
}

TEST_F(ReplicatorTest, DoesNotWaitForWhoIsDown) {
  answer_with(std::nullopt);
  set("a", std::string(3000, 'v'));
  rig_.world.run_for(kSecond / 10);
  const uint16_t slot = object::key_slot("a");
  EXPECT_FALSE(replicator_->send_window_open(slot));
  auto map = std::make_shared<ReplicaMap>(*map_of(1));
  map->down = {true};
  replicator_->set_map(map);
  EXPECT_TRUE(replicator_->send_window_open(slot));
}

// More changes than are brought to hand together, of every kind that travels by itself and one that
// does not, each key several times: whatever is grouped, every key ends as its last change says.
TEST_F(ReplicatorTest, AppliesLongBatches) {
  constexpr unsigned kChanges = 103, kKeys = 7;
  const object::ActorId actor = rig_.actors.intern({id_of(kOther), 1});
  object::ChangeWriter writer(rig_.actors);
  std::map<std::string, std::pair<object::Dot, std::string>> expected;
  for (unsigned i = 0; i < kChanges; ++i) {
    const std::string name = "{tag}" + std::to_string(i % kKeys);
    const std::string value = "value " + std::to_string(i);
    object::Change change;
    change.kind = i % 5 == 4 ? object::ChangeKind::remove : object::ChangeKind::raw;
    change.dot = {actor, i + 1};
    change.hlc = (i + 1) << 20;
    change.key = name;
    change.slot = object::key_slot(name);
    if (change.kind == object::ChangeKind::raw) change.payload = value;
    const auto before = expected.find(name);
    std::string encoded;
    if (before != expected.end()) change.superseded = {&before->second.first, 1};
    if (i % 11 == 10) {  // as a whole state
      object::Delta delta = *object::delta_of(change);
      delta.change.seen.join(delta.dots);
      delta.encode(encoded);
      change.kind = object::ChangeKind::state;
      change.payload = encoded;
      change.superseded = {};
    }
    writer.add(change);
    expected[name] = {change.dot, i % 5 == 4 ? "" : value};
  }
  std::string batch;
  writer.finish(batch);
  std::optional<Applied> applied;
  ShardRig::Shard& shard = rig_.shards[0];
  shard.loop->post([&] {
    replicator_->access().apply(id_of(kOther), batch, [&](Applied of) { applied = of; });
  });
  rig_.world.run_for(kSecond);
  EXPECT_EQ(applied, Applied::yes);
  EXPECT_EQ(replicator_->statistics().changes_applied, kChanges);
  for (const auto& [name, last] : expected) {
    const storage::Entry* const entry = shard.store->find(rig_.key(name));
    ASSERT_NE(entry, nullptr) << name;
    EXPECT_EQ(entry->dot(), last.first) << name;
    EXPECT_EQ(entry->form() == storage::Form::tombstone, last.second.empty()) << name;
    EXPECT_EQ(entry->payload(), last.second) << name;
  }
}

// How a message begins whose changes may count as copies.
std::string copy_head() {
  std::string bytes;
  wire::append(bytes, ChangeMessage{.is_copy = true, .batch = {}});
  return bytes;
}

TEST_F(ReplicatorTest, ACopyOfASupersededTurnDoesNotCount) {
  answer_with(Verdict::superseded);
  set("a", "1");
  rig_.world.run_for(kSecond / 2);
  EXPECT_TRUE(nothing_pending());
  EXPECT_EQ(replicator_->write_quorum().turns_timed_out(), 1U);
  EXPECT_EQ(replicator_->stats_of(id_of(kOther)).unacknowledged_bytes, 0U);
}

TEST_F(ReplicatorTest, RefusesGarbageFromOthers) {
  answer_with(Verdict::applied);
  std::vector<int> verdicts;
  for (const std::string& garbage :
       {std::string(), std::string("\x07\xff\xff\xff\xff"), std::string(100, '\x01'),
        copy_head().substr(0, 3), copy_head()}) {
    other_loop_->post([this, garbage, &verdicts] {
      other_calls_->call(id_of(1), cluster::PeerService::replicate, garbage, kSecond,
                         [&verdicts](PeerCalls::Response answer) {
                           verdicts.push_back(answer && answer->size() == 1 ? answer->front() : -1);
                         });
    });
    rig_.world.run_for(kSecond / 2);
  }
  const int malformed = static_cast<int>(Verdict::malformed);
  EXPECT_EQ(verdicts, std::vector<int>(5, malformed));
}

// Changes to keys that are on disk only are applied when these are loaded.
class ReplicatorOfColdKeys : public ReplicatorTest {
 protected:
  void SetUp() override {
    ReplicatorTest::SetUp();
    store_ = rig_.shards[0].store.get();
    store_->set_keeps_tombstones(true);
    other_ = rig_.actors.intern({id_of(kOther), 1});
  }
  static std::string name_of(int i) { return std::to_string(i) + "{a}"; }
  void add(const std::string& name, std::string_view element = {}) {
    object::Change change;
    change.slot = object::key_slot(name);
    change.dot = {other_, ++last_};
    change.key = name;
    change.element = element;
    change.payload = "value";
    writer_.add(change);
  }
  // Its bytes do not stay.
  void take() {
    std::string batch;
    writer_.finish(batch);
    std::optional<Applied> applied;
    rig_.shards[0].loop->post([&] {
      replicator_->access().apply(id_of(kOther), batch, [&](Applied of) { applied = of; });
      std::ranges::fill(batch, '~');
    });
    rig_.run_until([&] { return applied.has_value(); });
    EXPECT_EQ(applied, Applied::yes);
  }
  void leave_memory() {
    rig_.checkpoint();
    store_->settings().memory_bytes_max = 1;
    for (int i = 0; i < 20; ++i) {
      rig_.shards[0].loop->post([] {});
      rig_.world.run_for(1'000);
    }
    store_->settings().memory_bytes_max = 0;
  }

  storage::ShardStore* store_ = nullptr;
  object::ActorId other_{};
  uint64_t last_ = 0;
  object::ChangeWriter writer_{rig_.actors};
};

TEST_F(ReplicatorOfColdKeys, TakesElements) {
  constexpr int kKeys = 20;
  for (int i = 0; i < kKeys; ++i) add(name_of(i), "hbefore");
  take();
  leave_memory();
  ASSERT_EQ(store_->cold_rows(), uint64_t{kKeys});
  for (int i = 0; i < kKeys; ++i) add(name_of(i), "hafter");
  take();
  for (int i = 0; i < kKeys; ++i) {
    const storage::Entry* const entry =
        store_->find(object::Key::of(name_of(i), 0, store_->shape().hash_seed));
    ASSERT_TRUE(entry != nullptr && entry->collection() != nullptr);
    EXPECT_EQ(entry->collection()->size(), 2U);
    EXPECT_TRUE(entry->collection()->find("hafter"));
  }
}

TEST_F(ReplicatorOfColdKeys, KeepsOnlyTheKeysOfAWaitingTurnInMemory) {
  constexpr int kKeys = 20;
  add(name_of(0), "hbefore");
  take();
  leave_memory();
  for (int i = 1; i < kKeys; ++i) add(name_of(i), "hbefore");
  take();
  add(name_of(0), "hafter");
  add(name_of(1), "hafter");
  std::string turn;
  writer_.finish(turn);
  rig_.cold_pool->stand_still_until(rig_.world.now_us() + 10 * kSecond);
  ChangeIntake intake(*rig_.shards[0].scheduler, directory_, [](auto&&...) {});
  std::optional<Applied> applied;
  rig_.shards[0].loop->post([&] {
    intake.apply_whole(
        {id_of(kOther)}, turn, [] { return true; }, [&](Applied of) { applied = of; });
  });
  leave_memory();
  EXPECT_FALSE(applied);
  EXPECT_EQ(store_->cold_rows(), kKeys - 1U);
  EXPECT_NE(store_->find(rig_.key(name_of(1))), nullptr);
  rig_.run_until([&] { return applied.has_value(); });
  EXPECT_EQ(applied, Applied::yes);
}

// One that does not cover all that is here loads the keys a part at a time.
TEST_F(ReplicatorOfColdKeys, TakesAFlush) {
  constexpr int kKeys = 600;
  for (int i = 0; i < kKeys; ++i) add(name_of(i));
  take();
  set("own{a}", "1");
  leave_memory();
  ASSERT_EQ(store_->cold_rows(), kKeys + 1U);
  object::CausalContext covered = object::CausalContext::up_to({other_, kKeys + 1});
  std::string context;
  covered.encode(context);
  object::Change flush;
  flush.kind = object::ChangeKind::flush;
  flush.slot = object::key_slot("{a}");
  flush.dot = {other_, kKeys + 1};
  flush.payload = context;
  EXPECT_TRUE(store_->flusher().needs_keys(flush));
  writer_.add(flush);
  take();
  EXPECT_EQ(store_->keys(0), 1U);
  EXPECT_TRUE(store_->clocks().covers(flush.slot, flush.dot));
  EXPECT_FALSE(store_->pins().is_pinned(flush.slot));
}

}  // namespace
}  // namespace quorate::coordinator
