#include "server/membership/incumbency.h"

#include "quorate/cluster/node_id.h"
#include "quorate/runtime/log.h"

namespace quorate::server {

// The view may name the previous coordinator again by now, but its term has ended.
void Incumbency::on_elected(cluster::Gossip& gossip, const cluster::ClusterView& view,
                            uint64_t round) {
  if (cluster::incumbent_of(gossip.members()) != self_) announce(gossip, view, self_, round);
}

// A member that returns may take itself for the incumbent, and serves no client until it knows
// better.
void Incumbency::on_liveness(cluster::Gossip& gossip, const object::NodeId& member,
                             cluster::Liveness liveness) {
  if (member == self_) return;
  if (liveness > cluster::Liveness::returning) {
    probation_ends_us_[member] = UINT64_MAX;
    return;
  }
  const auto failed = probation_ends_us_.find(member);
  if (failed == probation_ends_us_.end() || failed->second != UINT64_MAX) return;
  failed->second = loop_.clock().monotonic_us() + kProbationUs;
  if (cluster::incumbent_of(gossip.members()) == self_) gossip.exchange_with(member);
}

void Incumbency::check(cluster::Gossip& gossip, const cluster::ClusterView& view) {
  if (!view.has_one_coordinator() || !view.self_coordinates(0)) return;
  const uint64_t now_us = loop_.clock().monotonic_us();
  for (const cluster::ClusterView::Place place : view.preference_list(0)) {
    const cluster::ClusterView::Node& node = view.member(place);
    const bool comes_first = node.priority() > view.member(view.self()).priority();
    if (!comes_first || node.liveness != cluster::Liveness::alive) continue;
    const auto failed = probation_ends_us_.find(node.id);
    if (failed != probation_ends_us_.end() && now_us < failed->second) {
      if (failed->second != UINT64_MAX)
        wake_ = loop_.start_timer(failed->second - now_us, 0, [] {});
      continue;
    }
    if (cluster::incumbent_of(gossip.members()) != self_) return;
    spdlog::info("Node {} has a higher priority, and takes over as the coordinator",
                 object::node_id_text(node.id).substr(0, 12));
    return announce(gossip, view, node.id, 0);
  }
}

// Requests stall while the members disagree, so they do not wait for the gossip rounds.
void Incumbency::announce(cluster::Gossip& gossip, const cluster::ClusterView& view,
                          const object::NodeId& incumbent, uint64_t round) const {
  gossip.announce(cluster::incumbent_setting(gossip.members(), incumbent, self_, round));
  for (const cluster::ClusterView::Node& node : view.members()) {
    if (node.id != self_ && node.responds()) gossip.exchange_with(node.id);
  }
}

}  // namespace quorate::server
