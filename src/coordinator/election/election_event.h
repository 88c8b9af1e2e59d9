// report_election() tells the operator why a node has taken over a group, and how long its writes
// have had to wait. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>

#include "quorate/cluster/cluster_view.h"

namespace quorate::coordinator {

// What a candidate knows about the previous leader when its campaign begins.
struct Candidature {
  object::NodeId predecessor{};  // all zeros if the group has had no term
  cluster::Liveness its_liveness = cluster::Liveness::alive;
  uint64_t unserved_since_us = 0;
};

// Returns the previous leader's liveness, and an estimate of when its outage began. `last_turn_us`
// is when this replica last accepted a log entry from that leader, or 0.
Candidature candidature_of(const cluster::ClusterView& view, const object::NodeId& predecessor,
                           uint64_t last_turn_us, uint64_t now_us);
// Corrects the previous leader from the votes, in case the candidate has missed a term.
void correct_predecessor(Candidature& candidature, const cluster::ClusterView& view,
                         const object::NodeId& previous_leader);
void report_election(const cluster::ClusterView& view, const Candidature& candidature, size_t slots,
                     uint64_t now_us);

}  // namespace quorate::coordinator
