// This part of the diagnosis (diagnosis.h) finds the problems of databases that have a limit of
// their own, and adds up the figures of each database for the status page. Thread: pure functions.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "commands/admin/cluster_status.h"
#include "commands/admin/diagnosis.h"

namespace quorate::redis {

// One database in the reports of all members.
struct DatabaseStatus {
  uint64_t number = 0;
  // The memory on the member that has the most, and the limit there; 0 if it has none of its own.
  uint64_t bytes = 0, bytes_max = 0;
  std::string policy = {};
  uint64_t hits = 0, misses = 0, evicted_keys = 0;  // sums
  bool refuses_writes = false;
};

// Returns them by their numbers.
std::vector<DatabaseStatus> databases_in(const ClusterStatus& status);

std::vector<Problem> diagnose_databases(const ClusterStatus& status);

}  // namespace quorate::redis
