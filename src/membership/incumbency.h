// Incumbency keeps the leaders where they are (docs/internals/elections.md, "Who campaigns").
//
// With one leader, a newly elected leader announces itself as the incumbent, which every view
// prefers to other members of the same liveness. So a node that returns causes no second handover.
// The incumbent hands over only to a member with a higher priority that has not failed for
// kProbationUs.
//
// With several groups, a member that returns gets its share back. If it fails again within
// kProbationUs, a newly elected leader puts it on probation until it has not failed for so long.
//
// Only a newly elected leader demotes another member, so a node that is cut off never does. Thread:
// the control thread.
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
  static constexpr uint64_t kNever = UINT64_MAX;
  // The last failure of a member.
  struct Failure {
    uint64_t probation_ends_us = kNever;  // It is never while the member is unhealthy.
    bool is_repeated = false;
  };

  bool has_served_probation(const object::NodeId& member);
  void yield_to_higher_priority(cluster::Gossip& gossip, const cluster::ClusterView& view);
  void end_probations(cluster::Gossip& gossip, const cluster::ClusterView& view);
  void announce(cluster::Gossip& gossip, const cluster::ClusterView& view,
                const cluster::Setting& setting) const;

  runtime::Loop& loop_;
  const object::NodeId self_;
  std::map<object::NodeId, Failure> failures_;
  std::unique_ptr<runtime::Timer> wake_;
};

}  // namespace quorate::server
