// A replica that has fallen behind responds again while the leader has an uncommitted turn that it
// has missed, and then gets the next one. Thread: the simulator's one.
#pragma once

#include <cstdint>
#include <string>

#include "simulator/sim_client.h"
#include "simulator/sim_cluster.h"

namespace quorate::sim {

// Returns a violation if the replica has the second turn without the first. Its acknowledgement
// would commit both, and the first would then have only one copy.
inline std::string miss_a_turn(uint64_t seed) {
  SimCluster cluster(seed, 3);
  cluster.set_up({.coordinators = cluster::Coordinators::single});
  cluster.options().read_leases = false;
  cluster.options().replicator.unacknowledged_bytes_max = 20'000;
  cluster.options().replicator.catch_up_us = 100 * kMs;
  cluster.options().replicator.stalled_us = 10 * kMs;
  cluster.start();
  if (cluster.run(0, {"SET", "before", "v"}) != "+OK\r\n") return "the cluster does not serve";
  const unsigned leader = cluster.leader_of(0, "before");
  const unsigned returning = (leader + 1) % 3, silent = (leader + 2) % 3;
  cluster.world().run_for(3 * kSecond);
  cluster.block(leader, returning);
  cluster.run(leader, {"SET", "filler", "v"});
  cluster.world().run_for(20 * kMs);
  // The leader drops the replica's queue, so it will not send the first turn again.
  for (int i = 0; i < 30; ++i) cluster.run(leader, {"SET", "filler", std::string(1000, 'v')});
  cluster.block(leader, silent);
  SimClient(cluster, leader).send({{"SET", "first", "v"}});
  cluster.world().run_for(20 * kMs);
  cluster.unblock(leader, returning);
  SimNode& replica = cluster.node(returning);
  for (int i = 0; i < 30; ++i) {
    const std::string key = key_of(i);
    SimClient(cluster, leader).send({{"SET", key, "v"}});
    const auto has_gap = [&] {
      return replica.find(key) != nullptr && replica.find("first") == nullptr;
    };
    if (cluster.world().run_until(has_gap, cluster.world().now_us() + 50 * kMs)) {
      return "the replica has accepted a turn without the uncommitted one before it";
    }
  }
  return {};
}

}  // namespace quorate::sim
