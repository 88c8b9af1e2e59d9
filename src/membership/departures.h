// Departures turns DYN.LEAVE and CLUSTER FORGET into changes of the configuration, and writes the
// tombstones of the members that it no longer has on a ring (docs/internals/membership.md,
// "Moves"). Thread: the control thread.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/cluster/gossip.h"

#include "membership/reconfiguration.h"

namespace quorate::server {

class Departures {
 public:
  struct Parts {  // all must outlive it
    runtime::Loop& loop;
    object::NodeId self;
    Reconfiguration& reconfiguration;
    std::function<cluster::Gossip&()> gossip;
  };
  using Done = Reconfiguration::Done;

  explicit Departures(Parts parts) : parts_(std::move(parts)) {}

  // Announces that this node wants to leave.
  void leave();
  // Implements CLUSTER FORGET.
  void forget(const cluster::ClusterView& view, const std::vector<std::string>& nodes,
              bool is_forced, Done done);
  // The arguments are those of Reconfiguration::remove().
  void remove(const std::vector<object::NodeId>& nodes, cluster::Departure::Cause cause,
              bool is_forced, Done done);
  // Returns the members whose tombstones it has announced. If this node is among them, it is last.
  std::vector<object::NodeId> bury();

 private:
  const cluster::MemberList& members() const { return parts_.gossip().members(); }
  const cluster::Configuration& configuration() const { return parts_.reconfiguration.current(); }

  bool may_be_serving(const cluster::Departure& departure);

  Parts parts_;
  std::map<object::NodeId, uint64_t> off_ring_since_us_;
  std::unique_ptr<runtime::Timer> wake_;
};

}  // namespace quorate::server
