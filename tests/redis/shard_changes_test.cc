// What is sent of changes makes another server's keys the same: random commands on one server, what
// came of them on another one.
#include "quorate/psync/master/shard_changes.h"

#include <algorithm>
#include <cstdint>
#include <gtest/gtest.h>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "redis/command_harness.h"
#include "redis/reply_text.h"
#include "simulator/seeds.h"

namespace quorate::redis {
namespace {

constexpr unsigned kElements = 40;  // of a collection at first, so that it is not sent as a whole

class Changes : public testing::TestWithParam<uint64_t> {
 protected:
  void run(const Words& words) { master_.run(words); }

  void fill(unsigned elements) {
    for (unsigned i = 1; i <= elements; ++i) {
      const std::string number = std::to_string(i);
      run({"RPUSH", "list", number});
      run({"SADD", "set", number});
      run({"ZADD", "sorted", number, number});
      run({"HSET", "hash", number, number});
      run({"XADD", "stream", number + "-1", "f", number});
    }
    run({"XGROUP", "CREATE", "stream", "g", "0"});
  }

  // A piece then has about three elements.
  void make_collections_large() {
    master_.engine().store().settings().large_collection_bytes = 400;
  }

  // Returns false if there was nothing to send.
  bool send_batch() {
    master_.advance_ms(3);
    const auto batches = std::exchange(batches_, {});
    for (const ShardChanges::Batch& batch : batches) repeat(batch);
    return !batches.empty();
  }

  // Sends what has changed until there is nothing more.
  void send() {
    sent_.clear();
    while (send_batch()) {
    }
  }

  void repeat(const ShardChanges::Batch& batch) {
    EXPECT_FALSE(batch.lost);
    largest_batch_ = std::max(largest_batch_, batch.bytes);
    for (const auto& [db, commands] : batch.parts) {
      replica_.run({"SELECT", std::to_string(db)});
      sent_ += commands.text + commands.newer;
      auto& connection = replica_.connection();
      for (const std::string& text : {commands.text, commands.newer}) {
        std::string_view rest = text;
        RequestParser parser;
        while (!rest.empty() && parser.parse(rest) == ParseStatus::complete) {
          connection.send(rest.substr(0, parser.consumed()));
          rest.remove_prefix(parser.consumed());
          const std::string reply = connection.reply();
          EXPECT_NE(reply.front(), '-') << reply << text;
          EXPECT_FALSE(reply.contains("\n-ERR")) << reply << text;
        }
      }
    }
    changes_.acknowledge_batch();
  }

  // What the key shows, in an order that both servers have.
  static std::string shown(CommandHarness& server, const std::string& key) {
    std::string type = server.run({"TYPE", key});
    const std::string expiry = server.run({"PEXPIRETIME", key});
    const auto whole = [&](const Words& words) { return type + expiry + server.run(words); };
    if (type == "+string\r\n") return whole({"GET", key});
    if (type == "+list\r\n") return whole({"LRANGE", key, "0", "-1"});
    if (type == "+set\r\n") return whole({"SORT", key, "ALPHA"});
    if (type == "+zset\r\n") return whole({"ZRANGE", key, "0", "-1", "WITHSCORES"});
    if (type == "+hash\r\n") {
      std::string all = type + expiry + server.run({"HLEN", key});
      for (unsigned i = 0; i < 2 * kElements; ++i) {
        const std::string field = std::to_string(i);
        all += server.run({"HGET", key, field});
        all += server.run({"HPEXPIRETIME", key, "FIELDS", "1", field});
      }
      return all;
    }
    if (type == "+none\r\n") return type;
    const std::string info = server.run({"XINFO", "STREAM", key});
    const size_t head = info.find("last-generated-id");
    return whole({"XRANGE", key, "-", "+"}) +
           info.substr(head, info.find("recorded-first-entry-id") - head) +
           server.run({"XINFO", "GROUPS", key}) + server.run({"XPENDING", key, "g"});
  }

  void expect_same(const std::string& key, const std::string& what) {
    ASSERT_EQ(shown(replica_, key), shown(master_, key))
        << key << " after" << what << " by " << sent_;
  }

  CommandHarness master_, replica_;
  std::vector<ShardChanges::Batch> batches_;
  ShardChanges changes_{
      master_.engine(), master_.engine().change_feeds(), object::SlotSet::all(),
      [this](ShardChanges::Batch batch) { batches_.push_back(std::move(batch)); }};
  std::string sent_;  // in the last round
  size_t largest_batch_ = 0;
};

class RandomCommands {
 public:
  explicit RandomCommands(uint64_t seed) : random_(seed) {}

  Words next(const std::string& type) {
    const std::string some = number(2 * kElements), other = number(2 * kElements);
    const std::string id = std::to_string(++id_) + "-1", earlier = number(id_) + "-1";
    const std::vector<std::pair<std::string, Words>> all{
        {"list", {"LPUSH", "list", some, other}},
        {"list", {"RPUSH", "list", some}},
        {"list", {"RPUSH", "list", some, other, some}},
        {"list", {"LPOP", "list", number(4)}},
        {"list", {"RPOP", "list", number(4)}},
        {"list", {"LSET", "list", number(20), other}},
        {"list", {"LINSERT", "list", "BEFORE", some, other}},
        {"list", {"LINSERT", "list", "AFTER", some, other}},
        {"list", {"LREM", "list", "1", some}},
        {"list", {"LTRIM", "list", number(3), "-2"}},
        {"list", {"RPOPLPUSH", "list", "list"}},
        {"set", {"SADD", "set", some, other}},
        {"set", {"SREM", "set", some, other}},
        {"sorted", {"ZADD", "sorted", some, other}},
        {"sorted", {"ZINCRBY", "sorted", "0.25", other}},
        {"sorted", {"ZPOPMIN", "sorted"}},
        {"hash", {"HSET", "hash", some, other}},
        {"hash", {"HDEL", "hash", some}},
        {"hash", {"HINCRBY", "hash", some, "3"}},
        {"hash", {"HPEXPIRE", "hash", "900000", "FIELDS", "1", some}},
        {"stream", {"XADD", "stream", id, some, other}},
        {"stream", {"XADD", "stream", "MAXLEN", "45", id, some, other}},
        {"stream", {"XADD", "stream", id, some, other}},
        {"stream", {"XDEL", "stream", earlier}},
        {"stream", {"XDEL", "stream", std::to_string(id_ - 1) + "-1"}},
        {"stream", {"XSETID", "stream", id}},
        {"stream", {"XSETID", "stream", std::to_string(id_ + 9) + "-1"}},
        {"stream", {"XREADGROUP", "GROUP", "g", number(3), "COUNT", "2", "STREAMS", "stream", ">"}},
        {"stream", {"XACK", "stream", "g", earlier}},
        {"stream", {"XGROUP", "DELCONSUMER", "stream", "g", number(3)}},
        {"stream", {"XAUTOCLAIM", "stream", "g", number(3), "0", "0", "COUNT", "1"}},
    };
    while (true) {
      const auto& [of, words] = all[random_() % all.size()];
      if (of == type) return words;
    }
  }
  Words next_of_key(const std::string& key) {
    const std::vector<Words> all{{"PEXPIRE", key, "900000"},
                                 {"PERSIST", key},
                                 {"RENAME", key, "aside"},
                                 {"RENAME", "aside", key}};
    return all[random_() % all.size()];
  }
  unsigned below(unsigned limit) { return static_cast<unsigned>(random_() % limit); }

 private:
  std::string number(unsigned limit) { return std::to_string(below(limit)); }

  std::mt19937_64 random_;
  unsigned id_ = kElements;
};

TEST_P(Changes, MakeTheSameKeysElsewhere) {
  fill(kElements);
  send();
  RandomCommands random(GetParam());
  for (unsigned round = 0; round < 60; ++round) {
    for (const std::string key : {"list", "set", "sorted", "hash", "stream"}) {
      std::string what;
      for (unsigned left = 1 + random.below(6); left > 0; --left) {
        const bool of_key = random.below(30) == 0;
        const Words words = of_key ? random.next_of_key(key) : random.next(key);
        for (const std::string& word : words) what += " " + word;
        what += ";";
        run(words);
      }
      send();
      ASSERT_NO_FATAL_FAILURE(expect_same(key, what));
      ASSERT_NO_FATAL_FAILURE(expect_same("aside", what));
    }
  }
}

TEST_P(Changes, LargeKeysChangeWhileTheyAreSentInPieces) {
  make_collections_large();
  fill(kElements);
  RandomCommands random(GetParam());
  for (unsigned round = 0; round < 4; ++round) {
    for (const std::string key : {"list", "set", "sorted", "hash", "stream"}) {
      send();
      run({"RENAME", key, "moved"});
      run({"RENAME", "moved", key});
      for (unsigned left = 60; left > 0; --left) {
        run(random.below(60) == 0 ? random.next_of_key(key) : random.next(key));
        if (random.below(3) == 0) send_batch();
        if (random.below(20) == 0) changes_.pause_pieces(random.below(2) == 0);
      }
      changes_.pause_pieces(false);
      while (send_batch()) {
      }
      ASSERT_NO_FATAL_FAILURE(expect_same(key, " a transfer"));
      ASSERT_NO_FATAL_FAILURE(expect_same("aside", " a transfer"));
      ASSERT_EQ(replica_.run({"DBSIZE"}), master_.run({"DBSIZE"}));
    }
  }
}

class LargeChanges : public Changes {
 protected:
  static constexpr unsigned kLarge = 600;
  static constexpr size_t kBatchBytesMax = 2000;  // Each key is larger than this.

  // The replica is empty, and all keys are to be sent as a whole.
  void SetUp() override {
    make_collections_large();
    fill(kLarge);
    send();
    replica_.run({"FLUSHALL"});
    ASSERT_TRUE(changes_.note_all(0));
    largest_batch_ = 0;
  }
  void expect_all_same() {
    for (const std::string key : {"list", "set", "sorted", "hash", "stream"}) expect_same(key, "");
    EXPECT_EQ(replica_.run({"DBSIZE"}), master_.run({"DBSIZE"}));
    EXPECT_LT(largest_batch_, kBatchBytesMax);
  }
};

TEST_F(LargeChanges, BusyQueuesArriveAfterACopyWithoutEverBeingQuiet) {
  send();
  changes_.begin_full_sync();
  for (unsigned i = 1; i <= 2 * kLarge; ++i) {
    if (i == 5) changes_.end_full_sync();
    const std::string id = std::to_string(kLarge + i) + "-1";
    run({"RPUSH", "list", id});
    run({"LPOP", "list"});
    // The entry that is trimmed was delivered in the same batch, and stays pending.
    run({"XREADGROUP", "GROUP", "g", "ann", "COUNT", "1", "STREAMS", "stream", ">"});
    run({"XADD", "stream", "MAXLEN", std::to_string(kLarge), id, "f", "v"});
    send_batch();
  }
  expect_all_same();
}

TEST_F(LargeChanges, PendingEntriesThatWereRemovedArrive) {
  changes_.pause_pieces(true);
  run({"XREADGROUP", "GROUP", "g", "ann", "COUNT", "500", "STREAMS", "stream", ">"});
  run({"XTRIM", "stream", "MAXLEN", "300"});
  run({"XDEL", "stream", "400-1", "600-1"});
  changes_.pause_pieces(false);
  send();
  expect_all_same();
}

TEST_F(LargeChanges, ExpiriesOfFieldsFollowACopyInPieces) {
  run({"HPEXPIRE", "hash", "900000", "FIELDS", "2", "7", "70"});
  run({"PEXPIRE", "hash", "9000000"});
  send();
  replica_.run({"HPERSIST", "hash", "FIELDS", "2", "7", "70"});
  changes_.note_details(object::Key::of("hash", 0, master_.engine().hash_seed()));
  send();
  expect_all_same();
}

TEST_F(LargeChanges, AReplicaThatJoinsDuringATransferGetsAllPieces) {
  for (int i = 0; i < 5; ++i) send_batch();
  changes_.begin_full_sync();
  replica_.run({"FLUSHALL"});
  send();
  changes_.end_full_sync();
  send();
  expect_all_same();
}

TEST_F(LargeChanges, PausedPiecesDelayNoOtherChange) {
  for (int i = 0; i < 5; ++i) send_batch();
  changes_.pause_pieces(true);
  run({"SET", "small", "1"});
  send();
  expect_same("small", "");
  EXPECT_EQ(replica_.run({"DBSIZE"}), ":2\r\n");  // The other key is the temporary one.
  run({"DEL", "list", "set", "sorted", "hash", "stream"});
  send();
  expect_all_same();
}

auto seeds() {
  const sim::Seeds seeds = sim::Seeds::from_environment(16);
  return testing::Range(seeds.first, seeds.first + seeds.count);
}
INSTANTIATE_TEST_SUITE_P(Seeds, Changes, seeds());

}  // namespace
}  // namespace quorate::redis
