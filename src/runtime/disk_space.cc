#include "quorate/runtime/disk_space.h"

#include <sys/statvfs.h>

namespace quorate::runtime {

std::optional<DiskSpace> disk_space(const std::string& path) {
  struct statvfs stats = {};
  if (::statvfs(path.c_str(), &stats) != 0 || stats.f_blocks == 0) return std::nullopt;
  return DiskSpace{stats.f_bavail * stats.f_frsize, stats.f_blocks * stats.f_frsize};
}

}  // namespace quorate::runtime
