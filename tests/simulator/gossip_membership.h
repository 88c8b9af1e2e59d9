// GossipMembership runs the server's ClusterControl on every node of a SimCluster.
//
// Gossip, failure detection, the member file, seeds, joins and leaves are then the real code with
// its default timeouts, on the simulated network and disk. Every node has the founders as its
// seeds. A node learns of a fault only as a real one would. A node that has left stops itself.
//
// Thread: the simulator's one.
#pragma once

#include <set>

#include "quorate/membership/cluster_control.h"

#include "simulator/membership.h"

namespace quorate::sim {

class GossipMembership final : public Membership {
 public:
  explicit GossipMembership(Parts parts) : parts_(parts) {}

  // Fails for a node that uses TLS.
  runtime::Status on_start(unsigned node) override;
  runtime::Status form_cluster() override;
  void join(unsigned /*node*/) override {}  // The node finds the cluster through its seeds.
  bool joined(unsigned node) const override;
  void leave(unsigned node) override;
  bool left(unsigned node) const override { return left_.contains(node); }

 private:
  server::ClusterControlSettings settings_of(unsigned node) const;
  bool founders_agree() const;
  void stop_after_leaving(unsigned node);

  const Parts parts_;
  std::set<unsigned> left_;
};

}  // namespace quorate::sim
