// The part of the diagnosis that says how far an upgrade has come, and what its next step is.
// Thread: any; the function is pure.
#pragma once

#include <vector>

#include "commands/admin/diagnosis.h"

namespace quorate::redis {

std::vector<Problem> diagnose_upgrade(const ClusterStatus& status);

}  // namespace quorate::redis
