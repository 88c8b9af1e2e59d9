// A pipeline has the order of Redis. Within one group of slots it takes one round trip between
// nodes, and across groups a few.
#include <algorithm>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <memory>
#include <ranges>
#include <string>
#include <vector>

#include "redis/reply_text.h"
#include "simulator/seeds.h"
#include "simulator/sim_client.h"

namespace quorate::sim {
namespace {

using redis::bulk;
using redis::integer;
using redis::kOk;
using Requests = std::vector<redis::Words>;

// Node 0 leads all keys, and node 1 succeeds it.
class PipelineCluster : public SimCluster {
 public:
  PipelineCluster(uint64_t seed, Delay delay) : SimCluster(seed, 3, {}, {.delay = delay}) {
    set_up({.coordinators = cluster::Coordinators::single});
    set_weights({3, 2, 1});
    start();
    world().run_for(5 * kSecond);
  }
};

// Returns a different kind of write for each number. Each appends the number to the list `log`.
Requests logging_write(int number) {
  const std::string text = std::to_string(number);
  switch (number % 4) {
    case 0:
      return {{"RPUSH", "log", text}};
    case 1:
      return {{"EVAL", "return redis.call('rpush', 'log', ARGV[1])", "1", key_of(number), text}};
    case 2:
      return {{"MULTI"}, {"SET", key_of(number), text}, {"RPUSH", "log", text}, {"EXEC"}};
    default:
      return {{"SET", key_of(number), text},
              {"EVAL", "return redis.call('rpush', 'log', redis.call('get', KEYS[1]) or ARGV[1])",
               "1", key_of(number), text}};
  }
}

std::vector<int> logged_numbers(SimCluster& cluster, unsigned node) {
  const std::string reply = cluster.run(node, {"LRANGE", "log", "0", "-1"});
  std::vector<int> numbers;
  for (size_t at = reply.find('$'); at != std::string::npos; at = reply.find('$', at + 1)) {
    numbers.push_back(std::stoi(reply.substr(reply.find('\n', at) + 1)));
  }
  return numbers;
}

TEST(Pipelines, TakeOneRoundTripToTheLeader) {
  PipelineCluster cluster(1, {2 * kMs, 2 * kMs});
  const auto duration_us = [&](SimClient& client, const Requests& requests) {
    const uint64_t begin_us = cluster.world().now_us();
    EXPECT_THAT(client.pipeline(requests), testing::Each(Not(testing::StartsWith("-"))));
    return cluster.world().now_us() - begin_us;
  };
  for (unsigned node = 0; node < 3; ++node) {
    SimClient client(cluster, node);
    Requests requests;
    for (int i = 0; i < 60; ++i) {
      std::ranges::move(logging_write(i), std::back_inserter(requests));
      requests.push_back({"MSET", "a", "1", "b", "2"});
      requests.push_back({"GET", "a"});
      requests.push_back({"LMOVE", "log", "moved", "LEFT", "LEFT"});
      requests.push_back({"DEL", "a", "b"});
    }
    duration_us(client, requests);  // The scripts are compiled, and the leases are acquired.
    const uint64_t one_set_us = duration_us(client, {{"SET", "a", "1"}});
    EXPECT_LE(duration_us(client, requests), 3 * one_set_us) << "node " << node;
  }
}

// If both reads missed the other client's write, no order of the four requests would explain it.
TEST(Pipelines, DoNotLetAReadOvertakeAWriteOfAnotherKey) {
  PipelineCluster cluster(2, {100, 3 * kMs});
  SimClient one(cluster, 1), other(cluster, 2);
  for (int i = 0; i < 100; ++i) {
    const std::string a = "a" + std::to_string(i), b = "b" + std::to_string(i);
    one.run({"GET", b});  // Reads make a replica acquire a read lease.
    other.run({"GET", a});
    one.send({{"SET", a, "1"}, {"GET", b}});
    other.send({{"SET", b, "1"}, {"GET", a}});
    EXPECT_THAT((std::vector{one.replies().at(1), other.replies().at(1)}),
                testing::Contains(bulk("1")));
  }
}

TEST(Pipelines, DoNotLetAWriteOvertakeARead) {
  PipelineCluster cluster(3, {100, 3 * kMs});
  for (unsigned node = 0; node < 3; ++node) {
    for (const char* const mode : {"READWRITE", "READONLY"}) {
      SimClient client(cluster, node);
      Requests requests{{mode}, {"SET", "n", "0"}};
      SimClient::Replies expected{kOk, kOk};
      for (int i = 0; i < 50; ++i) {
        requests.insert(requests.end(), {{"GET", "n"}, {"INCR", "n"}});
        expected.insert(expected.end(), {bulk(std::to_string(i)), integer(i + 1)});
      }
      EXPECT_EQ(client.pipeline(requests), expected) << "node " << node << ", " << mode;
    }
  }
}

TEST(Pipelines, ContinueAfterAnError) {
  PipelineCluster cluster(4, {100, kMs});
  SimClient client(cluster, 1);
  EXPECT_THAT(client.pipeline({{"SET", "a", "x"}, {"INCR", "a"}, {"MSET", "a", "1", "b", "2"}}),
              testing::ElementsAre(kOk, redis::kNotAnInteger, kOk));
}

// The client's node sends a read again when its response is lost, but by then the write behind it
// may have run.
TEST(Pipelines, DoNotRepeatAReadBehindAWriteThatHasRun) {
  const Seeds seeds = Seeds::from_environment(8);
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
    PipelineCluster cluster(seed, {100, 3 * kMs});
    SimClient client(cluster, 1);
    client.run({"SET", "n", "0"});
    for (int i = 0; i < 200; ++i) {
      client.send({{"GET", "n"}, {"SET", "n", std::to_string(i + 1)}});
      cluster.world().run_for(500);
      if (i % 40 == 20) cluster.cut(0, 1);
    }
    const SimClient::Replies replies = client.replies();
    ASSERT_EQ(replies.size(), 400U);
    for (size_t i = 0; i < 200; ++i) {
      const std::string& read = replies[2 * i];
      if (read.starts_with('-')) continue;
      ASSERT_LE(std::stoul(read.substr(read.find('\n') + 1)), i) << "seed " << seed;
    }
  }
}

TEST(Pipelines, KeepTheirOrderWhileTheOtherNodeLeaves) {
  constexpr int kWritesMax = 20'000;
  const Seeds seeds = Seeds::from_environment(3);
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    SimCluster cluster(seed, 2, {}, {.delay = {100, 3 * kMs}});
    cluster.set_up({.coordinators = cluster::Coordinators::single});
    cluster.set_weights({2, 1});
    cluster.start();
    cluster.world().run_for(5 * kSecond);
    SimClient client(cluster, 1);
    cluster.leave(0);
    int writes = 0;
    for (int after_leaving = 0; after_leaving < 50 && writes < kWritesMax; ++writes) {
      client.send(logging_write(writes));
      cluster.world().run_for(2 * kMs);
      if (cluster.left(0)) ++after_leaving;
    }
    ASSERT_TRUE(cluster.left(0));
    EXPECT_THAT(client.replies(), testing::Each(Not(testing::StartsWith("-"))));
    const std::vector<int> numbers = logged_numbers(cluster, 1);
    EXPECT_TRUE(std::ranges::equal(numbers, std::views::iota(0, writes)));
  }
}

TEST(Pipelines, KeepTheirOrderWhenTheLeaderChanges) {
  constexpr int kWrites = 400;
  const Seeds seeds = Seeds::from_environment(16);
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count && !HasFailure(); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    PipelineCluster cluster(seed, {100, 3 * kMs});
    SimClient client(cluster, 1 + seed % 2);
    // The leader crashes, and later takes its slots back while requests are in flight.
    for (int i = 0; i < kWrites; ++i) {
      client.send(logging_write(i));
      cluster.world().run_for(i < kWrites / 4 ? 300 : 10 * kMs);
      if (i == kWrites / 8) cluster.crash(0);
      if (i == kWrites / 2) cluster.start(0);
    }
    const SimClient::Replies replies = client.replies();
    const auto errors = std::ranges::count(replies, '-', [](auto& reply) { return reply.front(); });
    const std::vector<int> numbers = logged_numbers(cluster, 2);
    EXPECT_EQ(std::ranges::adjacent_find(numbers, std::greater_equal()), numbers.end())
        << testing::PrintToString(numbers);
    EXPECT_GE(std::ssize(numbers) + errors, kWrites);
    EXPECT_LT(errors, kWrites / 4);
  }
}

class PipelinesAcrossGroups : public testing::Test {
 protected:
  static constexpr int kKeys = 12;

  void start(uint64_t seed, Delay delay) {
    cluster_ = std::make_unique<SimCluster>(seed, 5, cluster::Quorum(), SimLink::Options{delay});
    cluster_->start();
    cluster_->world().run_for(5 * kSecond);
  }
  static Requests for_each_key(const char* command, int keys = kKeys) {
    Requests requests;
    for (int i = 0; i < keys; ++i) requests.push_back({command, key_of(i)});
    return requests;
  }
  // Returns the numbers in the replies, up to the first error. A missing key counts as 0.
  static std::vector<int> counters_in(const SimClient::Replies& replies) {
    std::vector<int> counters;
    for (const std::string& reply : replies) {
      if (reply.starts_with('-')) break;
      const size_t begin = reply.starts_with(':') ? 1 : reply.find('\n') + 1;
      counters.push_back(reply == redis::kNull ? 0 : std::stoi(reply.substr(begin)));
    }
    return counters;
  }
  // The writer increments the keys in ascending order, again and again. So a reader that goes
  // through them in descending order never finds a lower counter than the one before.
  void expect_order(size_t writes_at_once, size_t reads_at_once, int victim = -1) {
    const Requests writes = for_each_key("INCR");
    const auto reads = for_each_key("GET") | std::views::reverse | std::ranges::to<Requests>();
    const auto send_next = [](SimClient& client, const Requests& all, size_t sent, size_t count) {
      client.send(all | std::views::drop(sent % kKeys) | std::views::take(count) |
                  std::ranges::to<Requests>());
      return sent + count;
    };
    SimClient writer(*cluster_, 0), reader(*cluster_, 1);
    SimClient::Replies seen;
    size_t written = 0, read = 0;
    for (int step = 0; step < 4000 && !HasFailure(); ++step) {
      if (step == 1000 && victim >= 0) cluster_->crash(static_cast<unsigned>(victim));
      if (writer.has_all_replies()) {
        ASSERT_THAT(writer.take_replies(),
                    testing::Each(integer(static_cast<int64_t>((written + kKeys - 1) / kKeys))));
        written = send_next(writer, writes, written, writes_at_once);
      }
      if (reader.has_all_replies()) {
        seen.append_range(reader.take_replies());
        if (read % kKeys == 0) {
          const std::vector<int> counters = counters_in(std::exchange(seen, {}));
          EXPECT_TRUE(std::ranges::is_sorted(counters)) << testing::PrintToString(counters);
        }
        read = send_next(reader, reads, read, reads_at_once);
      }
      cluster_->world().run_for(step < 1000 || victim < 0 ? 400 : kMs);
    }
    EXPECT_GT(std::min(written, read), size_t{5 * kKeys});
  }
  uint64_t duration_us(SimClient& client, const Requests& requests) {
    const uint64_t begin_us = cluster_->world().now_us();
    EXPECT_THAT(client.pipeline(requests), testing::Each(Not(testing::StartsWith("-"))));
    return cluster_->world().now_us() - begin_us;
  }

  std::unique_ptr<SimCluster> cluster_;
};

TEST_F(PipelinesAcrossGroups, KeepTheOrderOfWrites) {
  start(1, {20, 3 * kMs});
  expect_order(kKeys, 1);
}

TEST_F(PipelinesAcrossGroups, KeepTheOrderOfReads) {
  start(2, {20, 3 * kMs});
  expect_order(1, kKeys);
}

TEST_F(PipelinesAcrossGroups, KeepTheirOrderWhenANodeCrashes) {
  const Seeds seeds = Seeds::from_environment(3);
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count && !HasFailure(); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    start(seed, {20, 3 * kMs});
    expect_order(kKeys, kKeys, static_cast<int>(2 + seed % 3));
  }
}

TEST_F(PipelinesAcrossGroups, TakeAFewRoundTrips) {
  start(3, {2 * kMs, 2 * kMs});
  constexpr uint64_t kRoundTripUs = 4 * kMs;
  SimClient client(*cluster_, 0);
  EXPECT_LE(duration_us(client, for_each_key("INCR", 400)), 14 * kRoundTripUs);
  EXPECT_LE(duration_us(client, for_each_key("GET", 400)), 5 * kRoundTripUs);
}

TEST_F(PipelinesAcrossGroups, OfAClusterClientTakeOneRoundTrip) {
  start(4, {2 * kMs, 2 * kMs});
  Requests requests = for_each_key("INCR", 1500);
  std::erase_if(requests, [&](auto& words) { return cluster_->leader_of(0, words[1]) != 0; });
  SimClient client(*cluster_, 0);
  duration_us(client, requests);
  duration_us(client, requests);
  EXPECT_LT(duration_us(client, requests), 2 * duration_us(client, {requests[0]}));
}

TEST_F(PipelinesAcrossGroups, ServeABlockedClientBetweenTwoCommands) {
  start(5, {100, kMs});
  SimClient blocked(*cluster_, 2), client(*cluster_, 0);
  blocked.send({{"BLPOP", "queue", "0"}});
  cluster_->world().run_for(kSecond);
  Requests requests = for_each_key("INCR");
  requests.insert(requests.end(), {{"RPUSH", "queue", "job"}, {"LPOP", "queue"}});
  EXPECT_EQ(client.pipeline(requests).back(), redis::kNull);
  EXPECT_THAT(blocked.replies(), testing::ElementsAre(redis::array({bulk("queue"), bulk("job")})));
}

TEST_F(PipelinesAcrossGroups, FailOnlyForTheKeysWithoutAQuorum) {
  start(6, {100, kMs});
  cluster_->crash(3);
  cluster_->crash(4);
  cluster_->world().run_for(5 * kSecond);
  SimClient client(*cluster_, 0);
  const Requests requests = for_each_key("INCR");
  const SimClient::Replies replies = client.pipeline(requests);
  ASSERT_EQ(replies.size(), requests.size());
  EXPECT_THAT(replies, testing::Contains(integer(1)));
  EXPECT_THAT(replies, testing::Contains(testing::StartsWith("-NOQUORUM")));
  for (size_t i = 0; i < requests.size(); ++i) {
    EXPECT_EQ(client.run(requests[i]), replies[i] == integer(1) ? integer(2) : replies[i]);
  }
}

}  // namespace
}  // namespace quorate::sim
