// diagnose_speed() is the part of DYN.STATUS that says what delays commands or limits a node's
// throughput. Thread: any; it is pure.
#pragma once

#include <vector>

#include "commands/admin/diagnosis.h"

namespace quorate::redis {

std::vector<Problem> diagnose_speed(const ClusterStatus& status);

}  // namespace quorate::redis
