#include "commands/admin/region_diagnosis.h"

#include <cmath>
#include <fmt/format.h>
#include <utility>

#include "quorate/commands/admin/info_section.h"
#include "quorate/object/counter.h"
#include "quorate/regions/region_stats.h"
#include "quorate/runtime/readable_numbers.h"

namespace quorate::redis {
namespace {

// The rules in conf/monitoring/alerts.yml use the same thresholds.
constexpr uint64_t kRegionLagMsMax = 10'000;
constexpr double kRegionSkewSMax = 1;

// A state that this release does not know counts as the worst.
LinkState link_state_named(std::string_view name) {
  LinkState state = LinkState::up;
  while (state != LinkState::refused && link_state_text(state) != name) {
    state = static_cast<LinkState>(std::to_underlying(state) + 1);
  }
  return state;
}

RegionStats reported_links(const ClusterStatus& status) {
  constexpr std::string_view kPrefix = "regionlink_";
  RegionStats stats;
  for (const MemberReport& member : status.members) {
    const NodeReport& report = member.report;
    stats.copied_slots += report.number("region_copied_slots");
    for (const std::string_view field : report.fields(kPrefix)) {
      const std::string region(field.substr(kPrefix.size()));
      if (!cluster::is_region_name(region)) continue;
      stats.links[region].add(
          {.state = link_state_named(report.text(field, "state")),
           .error = std::string(report.text("regionerror_" + region)),
           .lag_ms = report.number(field, "lag_ms"),
           .queued_bytes = report.number(field, "queued_bytes"),
           .slots_behind = report.number(field, "slots_behind"),
           .clock_skew_ms =
               object::parse_integer(report.text(field, "clock_skew_ms")).value_or(0)});
    }
  }
  return stats;
}

std::string lag_text(const RegionLinkStats& link) {
  return runtime::readable_duration(quotient(link.lag_ms, 1000));
}

}  // namespace

std::vector<Problem> diagnose_regions(const ClusterStatus& status, const std::string& show_links) {
  using enum Problem::Severity;
  std::vector<Problem> problems;
  const RegionStats stats = reported_links(status);
  for (const auto& [region, link] : stats.links) {
    const std::string reason = link.error.empty() ? "" : "The reason is: " + link.error + ". ";
    if (link.state >= LinkState::down) {
      problems.push_back(
          {critical,
           fmt::format("The link to region {} is {}.", region, link_state_text(link.state)),
           reason + "Tombstones pile up while a region is away. Only if it is lost for good, run:",
           fmt::format("{} FORGET {}", show_links, region)});
    } else if (link.lag_ms > kRegionLagMsMax) {
      problems.push_back(
          {warning, fmt::format("Region {} lags by {}.", region, lag_text(link)),
           reason + "It is catching up, or the link is slower than the writes:", show_links});
    } else if (link.state == LinkState::up && !link.error.empty()) {
      problems.push_back({warning, fmt::format("Region {} is configured differently.", region),
                          reason + "Use the same rules in all regions."});
    }
    const double skew_s = std::abs(static_cast<double>(link.clock_skew_ms)) / 1000;
    if (skew_s <= kRegionSkewSMax) continue;
    problems.push_back(
        {warning,
         fmt::format("The clock of region {} is {} {}.", region, runtime::readable_duration(skew_s),
                     link.clock_skew_ms > 0 ? "ahead" : "behind"),
         "Keys expire early in the region that is ahead, and its writes win "
         "conflicts. Run NTP on all nodes."});
  }
  if (status.own().readiness == "copying") {
    problems.push_back(
        {warning, "This region is waiting for its first copy.",
         fmt::format("Clients get LOADING errors until then. It has {:.0f} % of the slots.",
                     percent(stats.copied_slots, object::kSlots))});
  }
  return problems;
}

std::string regions_summary(const ClusterStatus& status) {
  std::string text;
  for (const auto& [region, link] : reported_links(status).links) {
    text += fmt::format("{}{}: {}, lag {} ms, {} queued, {} slots behind, clock skew {} ms",
                        text.empty() ? "" : "; ", region, link_state_text(link.state), link.lag_ms,
                        runtime::readable_bytes(link.queued_bytes),
                        runtime::readable_count(link.slots_behind), link.clock_skew_ms);
  }
  return text;
}

}  // namespace quorate::redis
