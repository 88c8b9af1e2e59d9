#include "quorate/runtime/memory_limit.h"

#include <algorithm>
#include <cstddef>
#include <filesystem>
#include <fstream>

#include "quorate/runtime/process.h"

namespace quorate::runtime {
namespace {

// In a container the mount point may be the process's own cgroup, although the path names it as the
// host does. So directories that do not exist are skipped.
void lower_to_limits(const std::filesystem::path& mount, std::filesystem::path group,
                     const char* file, std::optional<uint64_t>& lowest) {
  for (;; group = group.parent_path()) {
    std::ifstream in(mount / group / file);
    uint64_t limit = 0;  // "max" does not parse, and means no limit
    if (in >> limit && limit != 0) lowest = std::min(limit, lowest.value_or(limit));
    if (group.empty()) return;
  }
}

}  // namespace

std::optional<uint64_t> cgroup_memory_limit(const std::string& root) {
  const std::filesystem::path mount = std::filesystem::path(root) / "sys/fs/cgroup";
  std::ifstream groups(std::filesystem::path(root) / "proc/self/cgroup");
  std::optional<uint64_t> lowest;
  for (std::string line; std::getline(groups, line);) {  // hierarchy:controllers:path
    const size_t first = line.find(':');
    const size_t second = first == std::string::npos ? first : line.find(':', first + 1);
    if (second == std::string::npos) continue;
    const std::string controllers = line.substr(first + 1, second - first - 1);
    const auto group = std::filesystem::path(line.substr(second + 1)).relative_path();
    if (controllers.empty()) {
      lower_to_limits(mount, group, "memory.max", lowest);
      lower_to_limits(mount, group, "memory.high", lowest);
    } else if (controllers == "memory") {
      lower_to_limits(mount / controllers, group, "memory.limit_in_bytes", lowest);
    }
  }
  return lowest;
}

uint64_t usable_memory() {
  return std::min(physical_memory(), cgroup_memory_limit("/").value_or(UINT64_MAX));
}

}  // namespace quorate::runtime
