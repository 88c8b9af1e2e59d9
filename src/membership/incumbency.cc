#include "membership/incumbency.h"

#include "quorate/runtime/log.h"

namespace quorate::server {

using cluster::ClusterView;

// The view may name the previous leader again by now, but its term has ended.
void Incumbency::on_elected(cluster::Gossip& gossip, const ClusterView& view, uint64_t round) {
  const cluster::MemberList& members = gossip.members();
  if (view.has_one_leader()) {
    if (cluster::incumbent_of(members) == self_) return;
    return announce(gossip, view, cluster::incumbent_setting(members, self_, self_, round));
  }
  for (const auto& [member, failure] : failures_) {
    const bool is_flapping = failure.is_repeated && failure.probation_ends_us == kNever;
    if (!is_flapping || view.find(member) == ClusterView::kNobody ||
        cluster::is_on_probation(members, member)) {
      continue;
    }
    spdlog::info("Node {} has failed again, and coordinates nothing until it is stable",
                 object::node_id_text(member).substr(0, 12));
    announce(gossip, view, cluster::probation_setting(members, member, true, self_));
  }
}

// A member that returns may take itself for a leader, and serves no client until it knows better.
void Incumbency::on_liveness(cluster::Gossip& gossip, const object::NodeId& member,
                             cluster::Liveness liveness) {
  if (member == self_) return;
  const uint64_t now_us = loop_.clock().monotonic_us();
  const auto last = failures_.find(member);
  const bool was_failed = last != failures_.end() && last->second.probation_ends_us == kNever;
  const bool is_failed = liveness > cluster::Liveness::returning;
  if (is_failed == was_failed) return;
  if (is_failed) {
    failures_[member] = {kNever,
                         last != failures_.end() && now_us < last->second.probation_ends_us};
    return;
  }
  last->second.probation_ends_us = now_us + kProbationUs;
  if (cluster::incumbent_of(gossip.members()) == self_ ||
      cluster::is_on_probation(gossip.members(), member)) {
    gossip.exchange_with(member);
  }
}

void Incumbency::check(cluster::Gossip& gossip, const ClusterView& view) {
  end_probations(gossip, view);
  if (view.has_one_leader() && view.self_leads(0)) yield_to_higher_priority(gossip, view);
}

bool Incumbency::has_served_probation(const object::NodeId& member) {
  const uint64_t now_us = loop_.clock().monotonic_us();
  const auto last = failures_.find(member);
  if (last == failures_.end() || now_us >= last->second.probation_ends_us) return true;
  if (last->second.probation_ends_us != kNever) {
    wake_ = loop_.start_timer(last->second.probation_ends_us - now_us, 0, [] {});
  }
  return false;
}

void Incumbency::yield_to_higher_priority(cluster::Gossip& gossip, const ClusterView& view) {
  for (const ClusterView::Place place : view.preference_list(0)) {
    const ClusterView::Node& node = view.member(place);
    const bool comes_first = node.priority() > view.member(view.self()).priority();
    if (!comes_first || node.liveness != cluster::Liveness::alive) continue;
    if (!has_served_probation(node.id)) continue;
    if (cluster::incumbent_of(gossip.members()) != self_) return;
    spdlog::info("Node {} has a higher priority, and takes over as the coordinator",
                 object::node_id_text(node.id).substr(0, 12));
    return announce(gossip, view, cluster::incumbent_setting(gossip.members(), node.id, self_, 0));
  }
}

// A node that has not seen the member fail counts the probation from now.
void Incumbency::end_probations(cluster::Gossip& gossip, const ClusterView& view) {
  for (const ClusterView::Node& node : view.members()) {
    if (!node.is_on_probation || node.id == self_) continue;
    failures_.try_emplace(node.id, Failure{loop_.clock().monotonic_us() + kProbationUs});
    if (!has_served_probation(node.id) || !cluster::is_on_probation(gossip.members(), node.id))
      continue;
    announce(gossip, view, cluster::probation_setting(gossip.members(), node.id, false, self_));
  }
}

// Requests stall while the members disagree, so they do not wait for the gossip rounds.
void Incumbency::announce(cluster::Gossip& gossip, const ClusterView& view,
                          const cluster::Setting& setting) const {
  gossip.announce(setting);
  for (const ClusterView::Node& node : view.members()) {
    if (node.id != self_ && node.responds()) gossip.exchange_with(node.id);
  }
}

}  // namespace quorate::server
