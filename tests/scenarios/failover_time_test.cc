// These tests check README's promise that a cluster routes around a dead node within about a
// second. They use real gossip and the default settings, and measure in virtual time.
#include <algorithm>
#include <gtest/gtest.h>
#include <iostream>
#include <memory>
#include <string>
#include <vector>

#include "scenarios/cluster_setup_fixture.h"
#include "simulator/seeds.h"
#include "simulator/sim_cluster.h"

namespace quorate::sim {
namespace {

// Clients of the two healthy nodes of a cluster write to keys that the third node leads. Each has
// one SET in flight, and sends the next one shortly after any reply.
class FailoverClients {
 public:
  static constexpr unsigned kNodes = 3;

  FailoverClients(SimCluster& cluster, unsigned victim) : cluster_(cluster) {
    int number = 0;
    for (unsigned node = 0; node < kNodes; ++node) {
      if (node == victim) continue;
      for (unsigned shard = 0; shard < cluster.options().shards; ++shard) {
        const auto fits = [&](const std::string& key) {
          return cluster.leader_of(node, key) == victim &&
                 cluster.slot_of(key) % cluster.options().shards == shard;
        };
        while (!fits(key_of(number))) ++number;
        clients_.push_back({key_of(number++), cluster.connect_to_next_shard(node)});
      }
    }
  }

  // Returns the longest time for which a client had no write acknowledged, counted from now.
  uint64_t write_for(uint64_t duration_us) {
    SimWorld& world = cluster_.world();
    const uint64_t end_us = world.now_us() + duration_us;
    for (Client& client : clients_) client.acknowledged_us = world.now_us();
    uint64_t longest_us = 0;
    while (world.now_us() < end_us) {
      world.run_for(kMs);
      for (Client& client : clients_) {
        longest_us = std::max(longest_us, world.now_us() - client.acknowledged_us);
        step(client);
      }
    }
    return longest_us;
  }

 private:
  static constexpr uint64_t kThinkUs = 10 * kMs;
  struct Client {
    std::string key;
    std::shared_ptr<redis::Wire> wire;
    bool waiting = false;
    uint64_t next_us = 0;
    uint64_t acknowledged_us = 0;
  };

  void step(Client& client) {
    const uint64_t now_us = cluster_.world().now_us();
    std::string& reply = client.wire->to_client;
    if (client.waiting && redis::reply_bytes(reply) != 0) {
      if (reply == redis::kOk) client.acknowledged_us = now_us;
      reply.clear();
      client.waiting = false;
      client.next_us = now_us + kThinkUs;
    } else if (!client.waiting && now_us >= client.next_us) {
      SimNode::send(*client.wire, redis::encode_request({"SET", client.key, "value"}));
      client.waiting = true;
    }
  }

  SimCluster& cluster_;
  std::vector<Client> clients_;
};

class FailoverTime : public ClusterSetupFixture {
 protected:
  using Fault = void (*)(SimCluster& cluster, unsigned victim);
  // This is long enough for the victim to be declared dead, which must cause no second outage.
  static constexpr uint64_t kObservedUs = 8 * kSecond;

  static void expect_writes_resume(Fault fault, uint64_t limit_us) {
    const Seeds seeds = Seeds::from_environment(1);
    uint64_t shortest_us = UINT64_MAX;
    uint64_t longest_us = 0;
    for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
      SCOPED_TRACE("seed " + std::to_string(seed));
      uint64_t outage_us = 0;
      ASSERT_NO_FATAL_FAILURE(measure_outage(seed, fault, outage_us));
      EXPECT_LE(outage_us, limit_us);
      shortest_us = std::min(shortest_us, outage_us);
      longest_us = std::max(longest_us, outage_us);
    }
    std::cout << "Writes resumed after " << shortest_us / kMs << " to " << longest_us / kMs
              << " ms (" << seeds.count << " seeds).\n";
  }

 private:
  // The seed decides whether all nodes have served reads before the fault, so that there are read
  // leases to wait for, and whether writes are in flight.
  static void measure_outage(uint64_t seed, Fault fault, uint64_t& outage_us) {
    SimCluster cluster(seed, FailoverClients::kNodes);
    cluster.set_up({.membership = MembershipKind::gossip, .shards = setup_of(seed).shards});
    ASSERT_NO_FATAL_FAILURE(cluster.start());
    SimWorld& world = cluster.world();
    world.run_for(world.draw({3 * kSecond, 4 * kSecond}));
    const auto victim = static_cast<unsigned>(world.random().below(FailoverClients::kNodes));
    FailoverClients clients(cluster, victim);
    if (seed % 2 == 1) {
      ASSERT_NO_FATAL_FAILURE(read_until_leased(cluster, victim));
    }
    if (seed % 4 < 2) {
      ASSERT_LT(clients.write_for(world.draw({200 * kMs, 400 * kMs})), 100 * kMs);
    }
    fault(cluster, victim);
    outage_us = clients.write_for(kObservedUs);
  }

  static void read_until_leased(SimCluster& cluster, unsigned victim) {
    constexpr int kReads = 300;
    for (int i = 0; i < kReads; ++i) {
      for (unsigned node = 0; node < FailoverClients::kNodes; ++node) {
        ASSERT_EQ(cluster.run(node, {"GET", key_of(i % 30)}), redis::kNull);
      }
      cluster.world().run_for(kMs);
    }
    ASSERT_GT(cluster.node(victim).shards()[0].cluster->stats().read_lease_slots, 0U);
  }
};

TEST_F(FailoverTime, WritesResumeAfterAKill) {
  expect_writes_resume([](SimCluster& cluster, unsigned victim) { cluster.crash(victim); },
                       kSecond);
}

TEST_F(FailoverTime, WritesResumeAfterAPause) {
  expect_writes_resume(
      [](SimCluster& cluster, unsigned victim) { cluster.pause(victim, 2 * kObservedUs); },
      kSecond);
}

TEST_F(FailoverTime, WritesResumeAfterAPartition) {
  expect_writes_resume(
      [](SimCluster& cluster, unsigned victim) {
        cluster.part({victim}, {(victim + 1) % 3, (victim + 2) % 3});
      },
      kSecond);
}

}  // namespace
}  // namespace quorate::sim
