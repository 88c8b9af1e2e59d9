// Membership tells the nodes of a SimCluster who the members are and which of them are alive.
//
// OracleMembership computes that from the true state of the simulation, and GossipMembership runs
// the server's ClusterControl on every node. SimCluster starts and stops the nodes and injects the
// faults; it reports them here afterwards. Nodes are named by their index in the cluster.
//
// Thread: the simulator's one.
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/cluster/conflict_policies.h"

#include "simulator/sim_network.h"
#include "simulator/sim_node.h"

namespace quorate::sim {

// What the operator has configured on the nodes.
struct ClusterConfig {
  unsigned founders = 0;  // The first nodes form the cluster, and the others may join it later.
  cluster::Quorum quorum = {};
  std::vector<cluster::ConflictRule> conflict_rules = {};
  cluster::Coordinators coordinators = cluster::Coordinators::spread;
  bool holds_data_format = false;
  bool is_persistent = true;
  std::vector<uint32_t> weights = {};  // by node; the nodes without one have the default weight
};

class Membership {
 public:
  struct Parts {  // All must outlive the Membership.
    SimWorld& world;
    SimNetwork& network;
    const std::vector<std::unique_ptr<SimNode>>& nodes;
    const ClusterConfig& config;
  };

  virtual ~Membership() = default;

  // Gives a node its control plane. REQUIRES: no time has passed since the node was started.
  virtual runtime::Status on_start(unsigned node) = 0;
  // Runs the simulation until the founders, which have been started, are one cluster.
  virtual runtime::Status form_cluster() = 0;

  // Begins the join of a spare node. REQUIRES: it has just been started for the first time.
  virtual void join(unsigned node) = 0;
  virtual bool joined(unsigned node) const = 0;
  // Makes the node hand its slots over to the others. REQUIRES: it is running.
  virtual void leave(unsigned node) = 0;
  virtual bool left(unsigned node) const = 0;

  // Only an oracle needs to be told of faults.
  virtual void on_crash() {}
  virtual void on_pause(uint64_t /*duration_us*/) {}
  virtual void on_partition(const std::vector<unsigned>& /*one*/,
                            const std::vector<unsigned>& /*other*/) {}
  virtual void on_heal() {}
};

}  // namespace quorate::sim
