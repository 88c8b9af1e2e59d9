// Hashes through crashes and checkpoints, beside a model: what of them is packed, in memory or on
// disk must never show, nor how large ones go to another key.
#include <algorithm>
#include <array>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <map>
#include <memory>
#include <string>

#include "quorate/runtime/random.h"

#include "simulator/driven_node.h"
#include "simulator/seeds.h"

namespace quorate::sim {
namespace {

class HashHistory {
 public:
  HashHistory(uint64_t seed, std::array<unsigned, 2>& outcomes)
      : node_(seed),
        random_(runtime::make_seeded_random(seed * 7 + 1)),
        value_bytes_max_(seed % 2 == 0   ? 50
                         : seed % 4 == 1 ? 700
                                         : 5000),
        tag_(seed % 3 == 0 ? "" : "{t}"),
        outcomes_(outcomes) {
    if (seed % 4 != 0) node_.options().store.large_collection_bytes = 1 + seed % 5 * 1000;
    node_.options().compress_in_some(seed);
  }

  void run() {
    start();
    for (unsigned step = 0; step < kSteps && !testing::Test::HasFailure(); ++step) {
      change();
      const uint64_t what = random_->below(40);
      if (what == 0) {
        node_.crash();
        start();
      }
      if (what < 3) node_.checkpoint();
      if (what == 4) node_.begin_checkpoint([] {});
      if (what < 6) compare();
    }
  }

 private:
  using Hash = std::map<std::string, std::string>;
  static constexpr unsigned kSteps = 400;

  void start() {
    node_.start();
    ASSERT_EQ(node_.run(1, {"SELECT", "0"}), redis::kOk);
  }
  std::string any_key() { return tag_ + "k" + std::to_string(random_->below(5)); }
  // Few in most, so that the hashes stay small.
  std::string any_field() { return "f" + std::to_string(random_->below(random_->below(60) + 1)); }

  void change() {
    const std::string key = any_key(), field = any_field();
    Hash& hash = hashes_[key];
    switch (random_->below(12)) {
      case 0:
        node_.run(0, {"DEL", key});
        hash.clear();
        return;
      case 1: {
        const std::string to = any_key();
        if (hash.empty() || to == key) return;
        if (random_->below(4) == 0) return crash_amid_rename(key, to);
        ASSERT_EQ(node_.run(0, {"RENAME", key, to}), redis::kOk);
        hashes_[to] = std::exchange(hash, {});
        return;
      }
      case 2:
        node_.run(0, {"PEXPIRE", key, "100000000"});
        return;
      case 3: {
        const std::string to = any_key();
        if (hash.empty() || to == key) return;
        ASSERT_EQ(node_.run(0, {"COPY", key, to, "REPLACE"}), redis::integer(1));
        hashes_[to] = hash;
        return;
      }
      case 4:
      case 5:
      case 6:
        node_.run(0, {"HDEL", key, field});
        hash.erase(field);
        return;
      default: {
        const std::string value(random_->below(value_bytes_max_),
                                static_cast<char>('a' + random_->below(26)));
        ASSERT_EQ(node_.run(0, {"HSET", key, field, value}),
                  redis::integer(hash.contains(field) ? 0 : 1));
        hash[field] = value;
      }
    }
  }

  // Then both keys are as before, or all of it has happened. What others wrote meanwhile stays, in
  // the same slot, too.
  void crash_amid_rename(const std::string& key, const std::string& to) {
    node_.send(0, {"RENAME", key, to});
    // Most renames complete before another write does, so half of them are interrupted earlier.
    const uint64_t other_writes = random_->below(2) == 0 ? 0 : 1 + random_->below(7);
    if (other_writes == 0) node_.pass(random_->below(1 + random_->below(150)));
    for (uint64_t left = other_writes; left > 0; --left) {
      ASSERT_EQ(node_.run(1, {"INCR", tag_ + "beside"}), redis::integer(++beside_));
      node_.pass(random_->below(300));
    }
    random_->below(2) == 0 ? node_.crash() : node_.stop();
    start();
    const bool renamed = node_.run(0, {"EXISTS", key}) == redis::integer(0);
    if (renamed) hashes_[to] = std::exchange(hashes_[key], {});
    ++outcomes_[renamed ? 1 : 0];
    compare();
  }

  void compare() {
    ASSERT_EQ(node_.run(1, {"INCR", tag_ + "beside"}), redis::integer(++beside_));
    for (const auto& [key, hash] : hashes_) {
      ASSERT_EQ(node_.run(0, {"HLEN", key}), redis::integer(static_cast<int64_t>(hash.size())));
      for (const auto& [field, value] : hash) {
        ASSERT_EQ(node_.run(0, {"HGET", key, field}), redis::bulk(value)) << key << " " << field;
      }
      look_at_dots(object::key_slot(key));
    }
  }

  // What the clock does not cover other nodes would take for new for ever.
  void look_at_dots(uint16_t slot) {
    const storage::ShardStore& store = node_.store();
    store.table().visit_slot(0, slot, 0, [&](uint64_t, const storage::Entry* entry) {
      if (entry->collection() == nullptr) return true;
      entry->collection()->tree().visit_blocks([&](const storage::ElementBlock& block) {
        for (size_t i = 0; i < block.size(); ++i) {
          EXPECT_TRUE(store.clocks().covers(slot, block.at(i).state.dot)) << entry->key();
        }
      });
      return true;
    });
  }

  DrivenNode node_;
  std::unique_ptr<runtime::Random> random_;
  // Hashes of large ones take several blocks, and go to another key in several parts.
  const uint64_t value_bytes_max_;
  const std::string tag_;  // of all keys
  int64_t beside_ = 0;
  std::map<std::string, Hash> hashes_;
  std::array<unsigned, 2>& outcomes_;  // of a crash amid a RENAME: as before, renamed
};

TEST(CollectionCrash, HashesAreWhatWasAcknowledged) {
  const Seeds seeds = Seeds::from_environment(60);
  std::array<unsigned, 2> outcomes{};
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
    HashHistory(seed, outcomes).run();
    ASSERT_FALSE(HasFailure()) << "seed " << seed;
  }
  if (seeds.count > 10) {
    EXPECT_THAT(outcomes, testing::Each(testing::Gt(10U)));
  }
}

// A script reads a key at once, though others wait for it.
TEST(ColdKeys, AreWhatTheyWereWhileAScriptReadsThemToo) {
  constexpr uint64_t kSettledUs = 5'000;
  DrivenNode node(1);
  node.options().store.memory_bytes_max = 1;  // what is saved leaves it
  node.start();
  const auto random = runtime::make_seeded_random(1);
  const redis::Words look{"EVAL", "return redis.call('EXISTS', ARGV[1])", "0", "k"};
  for (int round = 0; round < 20; ++round) {
    node.run(1, {"MSET", "k", "0", "other", "1"});
    node.checkpoint();
    node.run(1, {"SELECT", "1"});  // a turn, in which they leave
    node.send(0, {"SELECT", "1"});
    node.send(1, {"SET", "k", "1", "GET"});
    node.pass(random->below(100));
    node.run(0, look);
    node.send(1, {"SET", "k", "2"});
    node.pass(kSettledUs);
    ASSERT_EQ(node.run(0, {"GET", "k"}), redis::bulk("2"));
    node.checkpoint();
    node.run(1, {"SELECT", "1"});
    node.send(1, {"GET", "k"});
    node.pass(random->below(100));
    node.run(0, look);
    node.send(0, {"DEL", "k"});
    node.begin_checkpoint([] {});
    node.pass(kSettledUs);
    ASSERT_EQ(node.run(0, {"GET", "k"}), redis::kNull);
    ASSERT_EQ(node.run(0, {"GET", "other"}), redis::bulk("1"));
  }
}

// What is old and has a fresh field is far from one end of its dots to the other.
TEST(CollectionCrash, RenamingUsesUpNoDots) {
  DrivenNode node(1);
  node.start();
  constexpr int kHashes = 64;
  const auto name = [](const char* what, int i) { return what + std::to_string(i); };
  for (int i = 0; i < kHashes; ++i) node.run(1, {"HSET", name("h", i), "a", "1"});
  for (int i = 0; i < kHashes; ++i) {
    node.run(1, {"HSET", name("h", i), "b", "1"});
    ASSERT_EQ(node.run(1, {"RENAME", name("h", i), name("g", i)}), redis::kOk);
  }
  EXPECT_LT(node.store().clocks().next(object::key_slot("", 1)).n, uint64_t{1} << 30);
  node.stop();
  node.start();
  EXPECT_EQ(node.run(1, {"HLEN", "g63"}), redis::integer(2));
}

}  // namespace
}  // namespace quorate::sim
