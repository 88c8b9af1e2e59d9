// Incumbency keeps the single coordinator where it is (docs/internals/elections.md, "Who stands").
//
// The winner of an election announces itself as the incumbent, which every view prefers to other
// members of the same liveness. So a node that returns causes no second handover. The incumbent
// hands over only to a member with a higher priority that has not failed for kProbationUs.
//
// Thread: the control thread.
#pragma once

#include <cstdint>
#include <map>
#include <memory>

#include "quorate/cluster/cluster_view.h"
#include "quorate/cluster/gossip.h"
#include "quorate/runtime/loop.h"

namespace quorate::server {

class Incumbency {
 public:
  static constexpr uint64_t kProbationUs = 30'000'000;

  // REQUIRES: the loop outlives it.
  Incumbency(runtime::Loop& loop, const object::NodeId& self) : loop_(loop), self_(self) {}

  void on_elected(cluster::Gossip& gossip, const cluster::ClusterView& view, uint64_t round);
  void on_liveness(cluster::Gossip& gossip, const object::NodeId& member,
                   cluster::Liveness liveness);
  // Hands over if that is due. Call it in each turn; a timer makes sure that there is one.
  void check(cluster::Gossip& gossip, const cluster::ClusterView& view);

 private:
  void announce(cluster::Gossip& gossip, const cluster::ClusterView& view,
                const object::NodeId& incumbent, uint64_t round) const;

  runtime::Loop& loop_;
  const object::NodeId self_;
  // When the probation of each member ends that has failed. That is never while it is unhealthy.
  std::map<object::NodeId, uint64_t> probation_ends_us_;
  std::unique_ptr<runtime::Timer> wake_;
};

}  // namespace quorate::server
