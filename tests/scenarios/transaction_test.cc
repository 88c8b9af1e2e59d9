// Transactions through any node of a cluster, and over the shards of one node.
#include <gtest/gtest.h>

#include "redis/reply_text.h"
#include "simulator/seeds.h"
#include "simulator/sim_cluster.h"

namespace quorate::sim {
namespace {

using redis::array;
using redis::bulk;
using redis::integer;
using redis::kOk;

const std::string kQueued = "+QUEUED\r\n";

class ClusterTransactions : public testing::Test {
 protected:
  void SetUp() override {
    cluster_.start();
    cluster_.world().run_for(5'000'000);
  }

  // The replies to a pipeline of a client of the node.
  std::string run_all(unsigned node, const std::vector<redis::Words>& requests) {
    const auto wire = cluster_.connect(node);
    std::string bytes;
    for (const redis::Words& request : requests) bytes += redis::encode_request(request);
    SimNode::send(*wire, bytes);
    cluster_.world().run_for(1'000'000);
    return wire->to_client;
  }

  SimCluster cluster_{1, 3};
};

TEST_F(ClusterTransactions, RunWhereTheirKeysAreLed) {
  for (unsigned node = 0; node < 3; ++node) {
    EXPECT_EQ(run_all(node, {{"MULTI"},
                             {"INCR", "a{t}"},
                             {"INCR", "b{t}"},
                             {"GET", "a{t}"},
                             {"EXEC"},
                             {"GET", "b{t}"}}),
              kOk + kQueued + kQueued + kQueued +
                  array({integer(node + 1), integer(node + 1), bulk(std::to_string(node + 1))}) +
                  bulk(std::to_string(node + 1)));
  }
  for (unsigned node = 0; node < 3; ++node) {  // one that changes nothing
    EXPECT_EQ(run_all(node, {{"MULTI"}, {"GET", "a{t}"}, {"GET", "b{t}"}, {"EXEC"}}),
              kOk + kQueued + kQueued + array({bulk("3"), bulk("3")}));
  }
}

// There is room for none of them, and each is compared with replicas.
TEST_F(ClusterTransactions, FindAllKeysThatAreOnDisk) {
  constexpr size_t kBytes = 100'000;
  std::vector<redis::Words> transaction{{"MULTI"}};
  std::string expected = kOk;
  for (const char of : {'a', 'b', 'c'}) {
    const std::string key = std::string(1, of) + "{t}";
    ASSERT_EQ(cluster_.run(0, {"SET", key, std::string(kBytes, of)}), kOk);
    transaction.push_back({"GET", key});
    expected += kQueued;
  }
  transaction.push_back({"EXEC"});
  const auto value_of = [](char of) { return bulk(std::string(kBytes, of)); };
  expected += array({value_of('a'), value_of('b'), value_of('c')});
  for (unsigned node = 0; node < 3; ++node) {
    storage::ShardStore& store = *cluster_.node(node).shards()[0].store;
    store.checkpoint([] {});
    cluster_.world().run_for(5 * kSecond);
    store.settings().memory_bytes_max = store.memory_bytes() - 5 * kBytes / 2;
  }
  cluster_.set_delay(cluster_.leader_of(0, "a{t}"), {30'000, 40'000});
  for (unsigned round = 0; round < 6; ++round) {
    cluster_.world().run_for(kSecond);
    for (uint64_t us = 0; us < 900'000; us += 10'000) {  // others are served meanwhile
      for (unsigned node = 0; node < 3; ++node) {
        runtime::Loop& loop = *cluster_.node(node).shards()[0].loop;
        cluster_.world().schedule(cluster_.node(node).number(), us, [&loop] { loop.post([] {}); });
      }
    }
    ASSERT_TRUE(run_all(round % 3, transaction) == expected) << round;
    const std::string fresh = std::to_string(round) + "{t}";  // whose slot has keys on disk
    ASSERT_EQ(
        run_all(round % 3, {{"MULTI"}, {"SET", "d" + fresh, "1"}, {"GET", "e" + fresh}, {"EXEC"}}),
        kOk + kQueued + kQueued + array({kOk, "$-1\r\n"}));
  }
}

TEST_F(ClusterTransactions, SpeakToTheServerOfTheirConnection) {
  for (unsigned node = 0; node < 3; ++node) {
    const std::string name = "client-of-" + std::to_string(node);
    EXPECT_EQ(run_all(node, {{"MULTI"},
                             {"CLIENT", "SETNAME", name},
                             {"INCR", key_of(1)},
                             {"SLOWLOG", "RESET"},
                             {"INCR", key_of(2)},
                             {"CLIENT", "GETNAME"},
                             {"EXEC"}}),
              kOk + kQueued + kQueued + kQueued + kQueued + kQueued +
                  array({kOk, integer(node + 1), kOk, integer(node + 1), bulk(name)}));
    EXPECT_EQ(run_all(node, {{"MULTI"}, {"SLOWLOG", "RESET"}, {"EXEC"}}),
              kOk + kQueued + array({kOk}));
  }
}

TEST_F(ClusterTransactions, RunOverKeysOfSeveralNodes) {
  for (unsigned node = 0; node < 3; ++node) {
    std::vector<redis::Words> requests{{"MULTI"}};
    std::string queued = kOk, done = "*21\r\n";
    for (int i = 0; i < 20; ++i) {
      requests.push_back({"INCR", key_of(i)});
      queued += kQueued;
      done += integer(node + 1);
    }
    requests.push_back({"MGET", key_of(0), key_of(1), key_of(2)});
    requests.push_back({"EXEC"});
    const std::string value = bulk(std::to_string(node + 1));
    EXPECT_EQ(run_all(node, requests), queued + kQueued + done + array({value, value, value}));
  }
}

TEST_F(ClusterTransactions, HaveScriptsThatUseKeysOfAnyNodes) {
  const std::string add =
      "local id = redis.call('INCR', KEYS[1]) "
      "for i = 1, 9 do redis.call('SET', 'job:' .. id .. ':' .. i, ARGV[1]) end "
      "return redis.call('RPUSH', KEYS[2], id)";
  for (unsigned node = 0; node < 3; ++node) {
    EXPECT_EQ(run_all(node, {{"MULTI"},
                             {"INCRBY", "id", "10"},
                             {"EVAL", add, "2", "id", "queue", "a"},
                             {"EVAL", add, "2", "id", "queue", "b"},
                             {"GET", "id"},
                             {"EXEC"}}),
              kOk + kQueued + kQueued + kQueued + kQueued +
                  array({integer(12 * node + 10), integer(2 * node + 1), integer(2 * node + 2),
                         bulk(std::to_string(12 * node + 12))}));
    EXPECT_EQ(cluster_.run((node + 1) % 3, {"GET", "job:" + std::to_string(12 * node + 12) + ":9"}),
              bulk("b"));
  }
}

TEST_F(ClusterTransactions, UseAnyKeysOfADatabaseThatIsNotTheFirst) {
  for (unsigned node = 0; node < 3; ++node) {
    std::vector<redis::Words> requests{{"SELECT", "1"}, {"MULTI"}};
    std::string queued, done = "*20\r\n";
    for (int i = 0; i < 20; ++i) {
      requests.push_back({"SET", key_of(i), "1"});
      queued += kQueued;
      done += kOk;
    }
    requests.push_back({"EXEC"});
    requests.push_back({"RENAME", key_of(0), key_of(20)});
    const std::string script = "return redis.call('MGET', KEYS[1], ARGV[1])";
    requests.push_back({"EVAL", script, "1", key_of(1), key_of(20)});
    EXPECT_EQ(run_all(node, requests),
              kOk + kOk + queued + done + kOk + array({bulk("1"), bulk("1")}));
  }
}

TEST_F(ClusterTransactions, WatchWhatOthersChangeThroughAnyNode) {
  for (unsigned node = 0; node < 3; ++node) {
    const auto wire = cluster_.connect(node);
    const auto run = [&](const redis::Words& words) {
      wire->to_client.clear();
      SimNode::send(*wire, redis::encode_request(words));
      cluster_.world().run_for(200'000);
      return wire->to_client;
    };
    for (const bool changed : {false, true}) {
      ASSERT_EQ(run({"SET", "k{w}", "1"}), kOk);
      ASSERT_EQ(run({"WATCH", "k{w}", "none{w}"}), kOk);
      if (changed) {
        ASSERT_EQ(cluster_.run((node + 1) % 3, {"SET", "k{w}", "1"}), kOk);
      }
      ASSERT_EQ(run({"MULTI"}), kOk);
      ASSERT_EQ(run({"APPEND", "k{w}", "2"}), kQueued);
      EXPECT_EQ(run({"EXEC"}), changed ? "*-1\r\n" : array({integer(2)})) << node;
    }
  }
}

// Transfers between two keys: whoever reads both sees all of it or nothing.
class Accounts : public ClusterTransactions,
                 public testing::WithParamInterface<std::pair<const char*, const char*>> {};
INSTANTIATE_TEST_SUITE_P(OfOneNodeAndOfTwo, Accounts,
                         testing::Values(std::pair("a{t}", "b{t}"), std::pair("key-1", "key-2")));

TEST_P(Accounts, AreSeenWhole) {
  const auto [a, b] = GetParam();
  ASSERT_EQ(cluster_.run(0, {"SET", a, "100"}), kOk);
  ASSERT_EQ(cluster_.run(0, {"SET", b, "100"}), kOk);
  std::vector<std::shared_ptr<redis::Wire>> writers, readers;
  for (unsigned node = 0; node < 3; ++node) {
    writers.push_back(cluster_.connect(node));
    readers.push_back(cluster_.connect(node));
  }
  for (int round = 0; round < 50; ++round) {
    for (const auto& writer : writers) {
      for (const redis::Words& words :
           std::vector<redis::Words>{{"MULTI"}, {"DECRBY", a, "7"}, {"INCRBY", b, "7"}, {"EXEC"}}) {
        SimNode::send(*writer, redis::encode_request(words));
      }
    }
    for (const auto& reader : readers) {
      reader->to_client.clear();
      for (const redis::Words& words :
           std::vector<redis::Words>{{"MULTI"}, {"GET", a}, {"GET", b}, {"EXEC"}}) {
        SimNode::send(*reader, redis::encode_request(words));
      }
    }
    cluster_.world().run_for(30'000);
    for (const auto& reader : readers) {
      const std::string& reply = reader->to_client;
      const size_t at = reply.find("*2\r\n$");
      ASSERT_NE(at, std::string::npos) << reply;
      const size_t first = reply.find('\n', at + 4) + 1;
      const size_t second = reply.find('\n', reply.find('$', first)) + 1;
      EXPECT_EQ(std::stol(reply.substr(first)) + std::stol(reply.substr(second)), 200) << reply;
    }
  }
}

// Money goes from account to account, on any shard, and the process is killed at some moment.
class Transfers {
 public:
  static constexpr int kAccounts = 12;
  static constexpr long kTotal = 100L * kAccounts;

  explicit Transfers(uint64_t seed)
      : random_(runtime::make_seeded_random(seed)), world_(seed), node_(world_, seed) {
    options_.shards = 3;
    options_.store.checkpoint_bytes_min = uint64_t{4} << (10 + random_->below(8));
    options_.store.checkpoint_growth_percent = 0;
  }

  void open_accounts() {
    start();
    redis::Words mset{"MSET"};
    for (int i = 0; i < kAccounts; ++i) mset.insert(mset.end(), {key_of(i), "100"});
    ASSERT_EQ(run(mset), kOk);
  }
  void work_until_killed() {
    std::vector<std::shared_ptr<redis::Wire>> clients;
    for (unsigned i = 0; i < 6; ++i) clients.push_back(node_.connect(i % options_.shards));
    for (uint64_t rounds = 1 + random_->below(20); rounds > 0; --rounds) {
      for (const auto& client : clients) transfer(*client);
      world_.run_for(random_->below(400));
    }
    node_.crash_process();
    start();
  }
  long total() {
    redis::Words mget{"MGET"};
    for (int i = 0; i < kAccounts; ++i) mget.push_back(key_of(i));
    const std::string reply = run(mget);
    long sum = 0;
    for (size_t at = reply.find('$'); at != std::string::npos; at = reply.find('$', at + 1)) {
      sum += std::stol(reply.substr(reply.find('\n', at) + 1));
    }
    return sum;
  }

 private:
  void start() {
    const auto started = node_.start(options_, [](unsigned, size_t) {});
    ASSERT_TRUE(started) << started.error().message;
  }
  void transfer(redis::Wire& client) {
    const std::string from = key_of(static_cast<int>(random_->below(kAccounts)));
    const std::string to = key_of(static_cast<int>(random_->below(kAccounts)));
    const std::string amount = std::to_string(random_->below(50));
    std::string bytes;
    for (const redis::Words& words : std::vector<redis::Words>{
             {"MULTI"}, {"DECRBY", from, amount}, {"INCRBY", to, amount}, {"EXEC"}}) {
      bytes += redis::encode_request(words);
    }
    SimNode::send(client, bytes);
  }
  std::string run(const redis::Words& words) {
    const auto client = node_.connect(0);
    SimNode::send(*client, redis::encode_request(words));
    world_.run_until([&] { return redis::reply_bytes(client->to_client) != 0; },
                     world_.now_us() + 10'000'000);
    return client->to_client;
  }

  std::unique_ptr<runtime::Random> random_;
  SimWorld world_;
  SimNode node_;
  SimNode::Options options_;
};

TEST(TransactionsOverShards, AreThereWhollyOrNotAtAllAfterACrash) {
  const auto [first, count] = Seeds::from_environment(60);
  for (uint64_t seed = first; seed < first + count; ++seed) {
    Transfers transfers(seed);
    ASSERT_NO_FATAL_FAILURE(transfers.open_accounts());
    for (int life = 0; life < 5; ++life) {
      ASSERT_NO_FATAL_FAILURE(transfers.work_until_killed());
      ASSERT_EQ(transfers.total(), Transfers::kTotal)
          << "life " << life << ", QUORATE_SEED=" << seed;
    }
  }
}

}  // namespace
}  // namespace quorate::sim
