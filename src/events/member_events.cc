#include "events/member_events.h"

#include <algorithm>
#include <fmt/format.h>
#include <string>

#include "quorate/runtime/readable_numbers.h"

namespace quorate::server {
namespace {

using cluster::ClusterView;
using cluster::MemberStatus;
using runtime::EventKind;
using runtime::Severity;

// Members learn of one change within this time.
constexpr uint64_t kObservationSpreadMs = 3000;

std::string own_change(const ClusterView& before, const ClusterView& view) {
  if (view.self() == ClusterView::kNobody || view.members().size() == 1) return {};
  const MemberStatus status = view.member(view.self()).status;
  const bool was_alone = before.self() == ClusterView::kNobody || before.members().size() == 1;
  const MemberStatus earlier = was_alone ? MemberStatus::left : before.member(before.self()).status;
  if (status == earlier) return {};
  if (status == MemberStatus::normal) return "has joined the cluster";
  if (status < MemberStatus::normal)
    return earlier < MemberStatus::normal ? "" : "is joining the cluster, and takes over its slots";
  return earlier == MemberStatus::normal ? "is leaving the cluster, and hands over its slots" : "";
}

}  // namespace

std::vector<runtime::Event> member_events(const ClusterView& before, const ClusterView& view,
                                          uint64_t now_ms) {
  std::vector<runtime::Event> events;
  const auto add = [&](const ClusterView::Node& node, EventKind kind, Severity severity,
                       std::string_view what) {
    const std::string address = cluster::client_address_text(node.address);
    events.push_back({now_ms, address, kind, severity, fmt::format("Node {} {}.", address, what)});
  };
  if (view.self() == ClusterView::kNobody) return events;
  const ClusterView::Node& self = view.member(view.self());
  if (const std::string change = own_change(before, view); !change.empty())
    add(self, EventKind::membership, Severity::notice, change);
  if (view.yet_to_join()) return events;
  const auto responding = std::ranges::count_if(view.members(), &ClusterView::Node::responds);
  const bool has_majority = 2 * static_cast<size_t>(responding) > view.members().size();
  for (const ClusterView::Node& was : before.members()) {
    const ClusterView::Place place = view.find(was.id);
    if (place == ClusterView::kNobody) {
      add(was, EventKind::membership, Severity::notice, "is no longer a member of the cluster");
      continue;
    }
    const ClusterView::Node& node = view.member(place);
    if (was.responds() && !node.responds()) {
      add(node, EventKind::health, Severity::critical,
          has_majority
              ? "has stopped responding"
              : fmt::format(
                    "has stopped responding to node {}, which is now cut off from the majority",
                    cluster::client_address_text(self.address)));
    } else if (was.liveness != node.liveness && node.liveness == cluster::Liveness::alive) {
      add(node, EventKind::health, Severity::notice, "responds again, and has caught up");
    }
  }
  return events;
}

std::optional<runtime::Event> unless_reported(runtime::Event event, const EventLog& log) {
  const runtime::Event *earlier = nullptr, *later = nullptr;
  for (const runtime::Event& other : log.of_kind(event.kind)) {
    if (other.node != event.node) continue;
    if (other.time_ms <= event.time_ms) {
      earlier = &other;
    } else if (later == nullptr && other.time_ms <= event.time_ms + kObservationSpreadMs) {
      later = &other;
    }
  }
  const auto says_the_same = [&event](const runtime::Event* other) {
    if (other == nullptr) return false;
    if (event.kind == EventKind::health) return other->severity == event.severity;
    return other->text == event.text && other->time_ms + kObservationSpreadMs >= event.time_ms;
  };
  if (says_the_same(earlier) || says_the_same(later)) return std::nullopt;
  if (event.kind != EventKind::health || event.severity != Severity::notice) return event;
  if (earlier == nullptr) return std::nullopt;  // It has not been missed.
  event.outage_ms = event.time_ms - earlier->time_ms;
  event.text +=
      fmt::format(" It was away for {}.",
                  runtime::readable_duration(static_cast<double>(event.outage_ms) / 1000));
  return event;
}

}  // namespace quorate::server
