// Within one group of slots, a pipeline has the order of Redis and takes one round trip between
// nodes.
#include <algorithm>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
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

// Node 0 coordinates all keys, and node 1 succeeds it.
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

TEST(Pipelines, TakeOneRoundTripToTheCoordinator) {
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

TEST(Pipelines, KeepTheirOrderWhenTheCoordinatorChanges) {
  constexpr int kWrites = 400;
  const Seeds seeds = Seeds::from_environment(16);
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count && !HasFailure(); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    PipelineCluster cluster(seed, {100, 3 * kMs});
    SimClient client(cluster, 1 + seed % 2);
    // The coordinator crashes, and later takes its slots back while requests are in flight.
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

}  // namespace
}  // namespace quorate::sim
