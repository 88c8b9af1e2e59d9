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

#include "commands/admin/cluster_status.h"

namespace quorate::redis {

struct Problem {
  // A cluster is healthy if it has nothing worse than notices.
  enum class Severity : uint8_t { critical, warning, notice };

  Severity severity;
  std::string headline, advice;
  // A shell command, to which the advice leads. It is empty if no command helps, and it never
  // contains text that a client has chosen.
  std::string command = {};
};

std::string_view severity_text(Problem::Severity severity);

// Returns the problems, the worst one first.
std::vector<Problem> diagnose(const ClusterStatus& status);

}  // namespace quorate::redis
