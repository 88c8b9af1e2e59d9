// diagnose() finds the problems of a cluster, and says how to fix each. It is the only place that
// does so: DYN.STATUS returns its result, which `quorate-server --status` and the status page
// display. docs/operating/monitoring.md lists the problems and their thresholds.
//
// Thread: any; the function is pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/runtime/events.h"

#include "commands/admin/cluster_status.h"

namespace quorate::redis {

struct Problem {
  // A cluster is healthy if it has nothing worse than notices.
  using Severity = runtime::Severity;

  Severity severity;
  std::string headline, advice;
  // A shell command, to which the advice leads. It is empty if no command helps, and it never
  // contains text that a client has chosen.
  std::string command = {};
};

// Returns the problems, the worst one first.
std::vector<Problem> diagnose(const ClusterStatus& status);

// ---- for the parts of the diagnosis
using ReportedMembers = std::vector<const MemberReport*>;
// Returns, for example, "a, b and c" or "a, b, c and 2 more".
std::string addresses_of(const ReportedMembers& members);
std::string redis_cli(const MemberReport& to, std::string_view command);
// Returns the healthy members that lag behind `sender` by more than that.
ReportedMembers lagging_behind(const ClusterStatus& status, const MemberReport& sender,
                               double seconds);

}  // namespace quorate::redis
