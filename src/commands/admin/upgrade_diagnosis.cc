#include "commands/admin/upgrade_diagnosis.h"

#include <algorithm>
#include <array>
#include <fmt/format.h>
#include <string_view>

#include "quorate/object/counter.h"
#include "quorate/runtime/words.h"

namespace quorate::redis {
namespace {

std::array<int64_t, 3> release_of(const MemberReport& member) {
  std::array<int64_t, 3> numbers{};
  std::string_view rest = member.report.text("quorate_version");
  for (int64_t& number : numbers)
    number = object::parse_integer(runtime::next_word(rest, '.')).value_or(0);
  return numbers;
}

std::string next_restart(const ClusterStatus& status, const ReportedMembers& older,
                         std::string_view version) {
  const auto is_ready = [](const MemberReport& of) { return of.readiness == "ready"; };
  if (!std::ranges::all_of(status.members, is_ready))
    return "Wait until all nodes are ready before you restart the next one.";
  // Each restart of a leader costs an election, so that node comes last.
  const MemberReport* const next = std::ranges::min(
      older, {}, [](const MemberReport* of) { return of->report.number("coordinated_slots"); });
  return fmt::format("Restart {} with version {} next.", next->address(), version);
}

}  // namespace

std::vector<Problem> diagnose_upgrade(const ClusterStatus& status) {
  const MemberReport& newest = *std::ranges::max_element(status.members, {}, release_of);
  const std::string_view version = newest.report.text("quorate_version");
  ReportedMembers older, holding;
  size_t upgraded = 0;
  for (const MemberReport& member : status.members) {
    if (member.report.empty()) continue;
    if (release_of(member) < release_of(newest)) {
      older.push_back(&member);
      continue;
    }
    ++upgraded;
    if (member.node.data_format != 0 && member.node.data_format < cluster::kNewestDataFormat)
      holding.push_back(&member);
  }
  if (!older.empty()) {
    return {{Problem::Severity::notice,
             fmt::format("An upgrade is under way: version {} runs on {} of {} nodes.", version,
                         upgraded, status.members.size()),
             next_restart(status, older, version)}};
  }
  if (holding.empty() || upgraded != status.members.size()) return {};
  return {{Problem::Severity::notice,
           fmt::format("All nodes run version {}, but the old data format is held by {}.", version,
                       addresses_of(holding)),
           "So you can still return to the previous release. To complete the upgrade, remove "
           "hold-data-format from the configuration, and send:",
           redis_cli(status.own(), "CONFIG SET hold-data-format no NODES ALL")}};
}

}  // namespace quorate::redis
