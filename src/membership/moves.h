// These functions compute the configuration that a member proposes next
// (docs/internals/membership.md, "Moves"). None of them changes the number.
//
// One move runs at a time. It removes members, adds one, changes the quorum, or gives one member
// new tokens, in that order of preference. It also brings a new value of `coordinators` into
// effect. Thread: pure functions.
#pragma once

#include <functional>
#include <span>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/cluster/configuration.h"

namespace quorate::server {

using NodePredicate = std::function<bool(const object::NodeId&)>;

// Whether the member is a tombstone that another node has caused. Otherwise it has left by itself.
bool was_removed(const cluster::Member& member);

// Returns a number that grows with each departure, and never falls as the list merges records.
uint64_t departure_clock(const cluster::MemberList& members);

// Returns a configuration whose only ring has these members.
cluster::Configuration founded_by(std::span<const cluster::Member* const> founders,
                                  const cluster::Quorum& quorum,
                                  cluster::Coordinators coordinators);
// Adds the member's departure, unless it has one with that cause or a stronger one.
void add_departure(cluster::Configuration& configuration, const cluster::Member& member,
                   cluster::Departure::Cause cause);
// If all members of the active ring are given up, the survivors of the previous ring take all
// slots, or else `proposer` does.
void replace_lost_ring(cluster::Configuration& configuration, const cluster::Member& proposer);

// Returns the view's configuration if nothing can change now. `is_ready` says whether a member has
// done its part in the present stage.
cluster::Configuration next_step(const cluster::ClusterView& view,
                                 const cluster::MemberList& members, const NodePredicate& may_join,
                                 const NodePredicate& is_ready);

}  // namespace quorate::server
