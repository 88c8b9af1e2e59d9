// A replica restarts while the coordinator has an uncommitted turn that it has missed, and then
// gets the next one. Thread: the simulator's one.
#pragma once

#include <cstdint>
#include <string>

#include "sim/sim_client.h"
#include "sim/sim_cluster.h"

namespace quorate::sim {

// Returns a violation if the replica has the second turn without the first. Its acknowledgement
// would commit both, and the first would then have only one copy.
inline std::string miss_a_turn(uint64_t seed) {
  SimCluster cluster(seed, 3);
  cluster.set_up({.coordinators = cluster::Coordinators::single});
  cluster.options().read_leases = false;
  cluster.notice_liveness_after(kMs);
  cluster.start();
  if (cluster.run(0, {"SET", "before", "v"}) != "+OK\r\n") return "the cluster does not serve";
  const unsigned coordinator = cluster.coordinator_of(0, "before");
  const unsigned returning = (coordinator + 1) % 3, silent = (coordinator + 2) % 3;
  cluster.crash(returning);
  cluster.world().run_for(5 * kSecond);
  cluster.block(coordinator, silent);
  SimClient(cluster, coordinator).send({{"SET", "first", "v"}});
  cluster.world().run_for(20 * kMs);
  cluster.start(returning);
  SimNode& replica = cluster.node(returning);
  for (int i = 0; i < 30; ++i) {
    const std::string key = key_of(i);
    SimClient(cluster, coordinator).send({{"SET", key, "v"}});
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
