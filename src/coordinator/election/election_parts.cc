#include "coordinator/election/election_parts.h"

#include <fmt/format.h>
#include <span>
#include <utility>

#include "quorate/runtime/events.h"

#include "coordinator/election/group_table.h"

namespace quorate::coordinator {

using cluster::ClusterView;

std::vector<object::NodeId> ShardElectionParts::voters_of(uint64_t group) const {
  std::span<const ClusterView::Place> replicas;
  if (const auto* const current = view->groups().find(group)) {
    replicas = view->preference_list(current->first_slot);
  } else if (view->closing_groups() != nullptr) {
    if (const auto* const closing = view->closing_groups()->find(group))
      replicas = view->other_list(closing->first_slot);
  }
  std::vector<object::NodeId> voters;
  for (const ClusterView::Place place : replicas) voters.push_back(view->member(place).id);
  std::ranges::sort(voters);
  return voters;
}

void ShardElectionParts::send(const object::NodeId& node, std::string_view body,
                              uint64_t timeout_us, cluster::PeerCalls::Done done) const {
  constexpr auto kService = cluster::PeerService::election;
  if (node == view->self_id()) {
    repair.calls.call_locally(kService, body, timeout_us, std::move(done));
  } else {
    repair.calls.call(node, kService, body, cluster::CallTimeout::while_healthy(timeout_us),
                      std::move(done));
  }
}

bool ElectionParts::takes_part() const {
  if (!is_current()) return phase == Phase::closing;
  return hard_state().is_active || !shard.groups.is_closing(slots());
}

const object::NodeId* ElectionParts::chosen_node() const {
  ClusterView::Place place = ClusterView::kNobody;
  if (is_current()) place = view().leader(first_slot);
  if (phase == Phase::closing)
    place = view().closer(view().closing_groups()->of(first_slot).first_slot);
  return place == ClusterView::kNobody ? nullptr : &view().member(place).id;
}

void report_possible_loss(uint16_t first_slot) {
  runtime::log_event(runtime::EventKind::damage, runtime::Severity::warning,
                     fmt::format("The group of slot {} goes on with what its remaining replicas "
                                 "have, which may lack its last writes",
                                 first_slot));
}

}  // namespace quorate::coordinator
