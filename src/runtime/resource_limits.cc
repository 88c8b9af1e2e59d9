#include "quorate/runtime/resource_limits.h"

#include <algorithm>
#include <cstddef>
#include <fcntl.h>
#include <filesystem>
#include <fstream>
#include <sched.h>
#include <thread>
#include <unistd.h>
#include <utility>
#include <vector>

#include "quorate/runtime/process.h"

#include "runtime/descriptor.h"

namespace quorate::runtime {
namespace {

using std::filesystem::path;

// Returns the directories of this process's cgroup and its ancestors, in the unified hierarchy and
// in that of the controller. In a container the mount point may be the process's own cgroup,
// although the path names it as the host does. So some of them may not exist.
std::vector<path> cgroup_directories(const std::string& root, const std::string& controller) {
  std::vector<path> directories;
  std::ifstream groups(path(root) / "proc/self/cgroup");
  for (std::string line; std::getline(groups, line);) {  // hierarchy:controllers:path
    const size_t first = line.find(':');
    const size_t second = first == std::string::npos ? first : line.find(':', first + 1);
    if (second == std::string::npos) continue;
    const std::string controllers = line.substr(first + 1, second - first - 1);
    if (!controllers.empty() && !("," + controllers + ",").contains("," + controller + ","))
      continue;
    const path mount = path(root) / "sys/fs/cgroup" / controllers;
    for (path group = path(line.substr(second + 1)).relative_path();; group = group.parent_path()) {
      directories.push_back(mount / group);
      if (group.empty()) break;
    }
  }
  return directories;
}

// Returns 0 for a file that is missing or says "max" or -1, which mean that there is no limit.
uint64_t read_limit(std::istream&& in) {
  int64_t limit = 0;
  return in >> limit && limit > 0 ? static_cast<uint64_t>(limit) : 0;
}

// Under cgroup v1, memory.stat has the lowest limit of all ancestors, including those that a
// container cannot see. The kernel sums up all descendants for that file, so only the innermost
// cgroup is asked.
uint64_t inherited_memory_limit(const std::vector<path>& directories) {
  for (const path& directory : directories) {
    if (!std::ifstream(directory / "memory.limit_in_bytes")) continue;
    std::ifstream fields(directory / "memory.stat");
    for (std::string word; fields >> word;) {
      if (word == "hierarchical_memory_limit") return read_limit(std::move(fields));
    }
    break;
  }
  return 0;
}

void lower_to(uint64_t limit, std::optional<uint64_t>& lowest) {
  if (limit != 0) lowest = std::min(limit, lowest.value_or(limit));
}

uint64_t cores_of_quota(uint64_t quota_us, uint64_t period_us) {
  return quota_us == 0 || period_us == 0 ? 0 : std::max<uint64_t>(quota_us / period_us, 1);
}

}  // namespace

std::optional<uint64_t> cgroup_memory_limit(const std::string& root) {
  std::optional<uint64_t> lowest;
  const std::vector<path> directories = cgroup_directories(root, "memory");
  lower_to(inherited_memory_limit(directories), lowest);
  for (const path& directory : directories) {
    for (const char* file : {"memory.max", "memory.high", "memory.limit_in_bytes"}) {
      lower_to(read_limit(std::ifstream(directory / file)), lowest);
    }
  }
  return lowest;
}

uint64_t usable_memory() {
  return std::min(physical_memory(), cgroup_memory_limit("/").value_or(UINT64_MAX));
}

std::optional<uint64_t> cgroup_core_limit(const std::string& root) {
  std::optional<uint64_t> lowest;
  for (const path& directory : cgroup_directories(root, "cpu")) {
    uint64_t quota_us = 0, period_us = 0;
    std::ifstream(directory / "cpu.max") >> quota_us >> period_us;
    lower_to(cores_of_quota(quota_us, period_us), lowest);
    lower_to(cores_of_quota(read_limit(std::ifstream(directory / "cpu.cfs_quota_us")),
                            read_limit(std::ifstream(directory / "cpu.cfs_period_us"))),
             lowest);
  }
  return lowest;
}

unsigned usable_cores() {
  uint64_t cores = std::max(1U, std::thread::hardware_concurrency());
  if (cpu_set_t mask; sched_getaffinity(0, sizeof mask, &mask) == 0) {
    cores = static_cast<uint64_t>(CPU_COUNT(&mask));
  }
  return static_cast<unsigned>(std::min(cores, cgroup_core_limit("/").value_or(cores)));
}

bool can_open_files(unsigned count) {
  std::vector<Descriptor> opened;
  while (opened.size() < count) {
    if (!opened.emplace_back(open("/dev/null", O_RDONLY | O_CLOEXEC)).valid()) return false;
  }
  return true;
}

}  // namespace quorate::runtime
