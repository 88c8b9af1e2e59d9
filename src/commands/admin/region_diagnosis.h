// These functions are the part of DYN.STATUS that is about the links to other regions. Thread: any;
// they are pure.
#pragma once

#include <string>
#include <vector>

#include "commands/admin/diagnosis.h"

namespace quorate::redis {

// `cli` is the shell command for redis-cli at this node, and ends with a space.
std::vector<Problem> diagnose_regions(const ClusterStatus& status, const std::string& cli);
// Describes each link in a sentence. The result is empty if there is none.
std::string regions_summary(const ClusterStatus& status);

}  // namespace quorate::redis
