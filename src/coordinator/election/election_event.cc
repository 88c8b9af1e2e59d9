#include "coordinator/election/election_event.h"

#include <fmt/format.h>
#include <string>

#include "quorate/runtime/events.h"
#include "quorate/runtime/readable_numbers.h"

namespace quorate::coordinator {
namespace {

// The longest time that it takes to detect a leader's failure. If the leader's last log entry is
// older than this, the group was idle, so the reported outage begins with the campaign instead.
constexpr uint64_t kFailureDetectionUsMax = 3'000'000;

std::string reason_for(const cluster::ClusterView& view, const Candidature& candidature) {
  using cluster::Liveness;
  if (candidature.predecessor == object::NodeId{}) return "because the ring has changed";
  if (candidature.predecessor == view.self_id())
    return "again, after a restart or the loss of its majority";
  const auto place = view.find(candidature.predecessor);
  if (place == cluster::ClusterView::kNobody) return "in place of a node that has left";
  const std::string other =
      "in place of node " + cluster::client_address_text(view.member(place).address);
  if (candidature.its_liveness > Liveness::impaired)
    return other + ", which has stopped responding";
  if (candidature.its_liveness == Liveness::impaired)
    return other + ", which is shutting down or cannot store data";
  if (candidature.its_liveness == Liveness::returning)
    return other + ", which is catching up or has a wrong clock";
  return other + ", which hands over as planned";
}

std::string describe_election(uint64_t slots, uint64_t outage_ms) {
  return fmt::format("Writes to {} of the {} slots had to wait for up to {}.",
                     runtime::readable_count(slots), runtime::readable_count(object::kSlots),
                     runtime::readable_duration(static_cast<double>(outage_ms) / 1000));
}

}  // namespace

Candidature candidature_of(const cluster::ClusterView& view, const object::NodeId& predecessor,
                           uint64_t last_turn_us, uint64_t now_us) {
  const auto place = view.find(predecessor);
  if (place == cluster::ClusterView::kNobody) return {predecessor, {}, now_us};
  const cluster::ClusterView::Node& node = view.member(place);
  const bool was_in_use = last_turn_us != 0 && now_us - last_turn_us <= kFailureDetectionUsMax;
  return {predecessor, node.liveness, was_in_use && !node.healthy() ? last_turn_us : now_us};
}

void correct_predecessor(Candidature& candidature, const cluster::ClusterView& view,
                         const object::NodeId& previous_leader) {
  // This node's own earlier attempt does not count as the previous leader.
  if (previous_leader == object::NodeId{} || previous_leader == view.self_id()) return;
  if (previous_leader != candidature.predecessor)
    candidature = candidature_of(view, previous_leader, 0, candidature.unserved_since_us);
}

void report_election(const cluster::ClusterView& view, const Candidature& candidature, size_t slots,
                     uint64_t now_us) {
  const bool is_failover = candidature.its_liveness >= cluster::Liveness::impaired;
  runtime::report_event(
      {.kind = runtime::EventKind::election,
       .severity = is_failover ? runtime::Severity::warning : runtime::Severity::notice,
       .text = "This node was elected as a coordinator " + reason_for(view, candidature),
       .amount = slots,
       .outage_ms = (now_us - candidature.unserved_since_us + 999) / 1000,
       .describe = describe_election});
}

}  // namespace quorate::coordinator
