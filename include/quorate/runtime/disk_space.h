// disk_space() reports the size and the free space of a file system. Thread: any. Units: bytes.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace quorate::runtime {

struct DiskSpace {
  uint64_t free = 0;  // without the blocks that are reserved for root
  uint64_t total = 0;
};

// Returns nullopt if `path` does not exist, or if its file system reports no size.
std::optional<DiskSpace> disk_space(const std::string& path);

}  // namespace quorate::runtime
