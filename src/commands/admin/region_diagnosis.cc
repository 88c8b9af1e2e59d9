#include "commands/admin/region_diagnosis.h"

#include <algorithm>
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

LinkFault link_fault_named(std::string_view name) {
  LinkFault fault = LinkFault::own_obsolete;
  while (fault != LinkFault::none && link_fault_text(fault) != name) {
    fault = static_cast<LinkFault>(std::to_underlying(fault) - 1);
  }
  return fault;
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
           .clock_skew_ms = object::parse_integer(report.text(field, "clock_skew_ms")).value_or(0),
           .fault = link_fault_named(report.text(field, "fault"))});
    }
  }
  return stats;
}

std::string lag_text(const RegionLinkStats& link) {
  return runtime::readable_duration(quotient(link.lag_ms, 1000));
}

// `cli` is redis-cli with the options for this node.
Problem broken_link(const std::string& region, const RegionLinkStats& link,
                    const std::string& cli) {
  Problem problem{Problem::Severity::critical,
                  fmt::format("The link to region {} is {}.", region, link_state_text(link.state)),
                  link.error.empty() ? "" : "The reason is: " + link.error + ". "};
  if (link.fault == LinkFault::other_forgotten) {
    problem.severity = Problem::Severity::warning;
    problem.advice +=
        "It was forgotten. Start it with empty directories, or remove its region-link here.";
  } else if (link.fault == LinkFault::own_obsolete) {
    problem.advice +=
        "This region refuses writes. Start it with empty directories, or remove its region-link "
        "to keep it as a store of its own.";
  } else if (link.fault == LinkFault::access) {
    problem.advice +=
        "Correct the link's user there, the certificates, or the URL here. This replaces all "
        "links:";
    problem.command = fmt::format("{}CONFIG SET region-link '{} URL'", cli, region);
  } else if (link.state == LinkState::down) {
    problem.advice +=
        "Check that region, the network and the region-link of both. Tombstones pile up while a "
        "region is away. Only if it is lost for good, run:";
    problem.command = fmt::format("{}DYN.REGIONS FORGET {}", cli, region);
  } else if (link.state == LinkState::unconfigured) {
    problem.advice += "Add the region-link. Only if that region is lost for good, run:";
    problem.command = fmt::format("{}DYN.REGIONS FORGET {}", cli, region);
  } else {
    problem.advice += "The link recovers by itself once that is corrected.";
  }
  return problem;
}

void add_differences(const std::string& region, LinkFault fault, std::vector<Problem>& problems) {
  const bool has_both = fault == LinkFault::users_and_indexes_differ;
  if (has_both || fault == LinkFault::users_differ) {
    problems.push_back({Problem::Severity::notice,
                        fmt::format("Region {} has other users.", region),
                        "Users are not replicated, and clients need theirs after a failover to "
                        "another region. Compare ACL LIST in both."});
  }
  if (has_both || fault == LinkFault::indexes_differ) {
    problems.push_back({Problem::Severity::notice,
                        fmt::format("Region {} has other search indexes.", region),
                        "Their definitions are not replicated. Compare FT._LIST in both."});
  }
}

}  // namespace

std::vector<Problem> diagnose_regions(const ClusterStatus& status, const std::string& cli) {
  using enum Problem::Severity;
  const std::string show_links = cli + "DYN.REGIONS";
  std::vector<Problem> problems;
  const RegionStats stats = reported_links(status);
  for (const auto& [region, link] : stats.links) {
    const std::string reason = link.error.empty() ? "" : "The reason is: " + link.error + ". ";
    if (link.state >= LinkState::down) {
      problems.push_back(broken_link(region, link, cli));
    } else if (link.lag_ms > kRegionLagMsMax) {
      problems.push_back(
          {warning, fmt::format("Region {} lags by {}.", region, lag_text(link)),
           reason + "It is catching up, or the link is slower than the writes:", show_links});
    } else if (link.state == LinkState::up && !link.error.empty()) {
      problems.push_back({warning, fmt::format("Region {} is configured differently.", region),
                          reason + "Use the same rules in all regions."});
    }
    add_differences(region, link.fault, problems);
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
    const auto is_away = [](const auto& of) { return of.second.state >= LinkState::down; };
    if (status.own().report.text("region_stage") == "copying" &&
        std::ranges::all_of(stats.links, is_away)) {
      problems.back().advice += " Only if all other regions are lost for good, serve that part:";
      problems.back().command = show_links + " ACCEPT PARTIAL";
    }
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
