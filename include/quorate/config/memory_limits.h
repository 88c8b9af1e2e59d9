// MemoryLimits relates `maxmemory` to the memory limit of the node's container
// (docs/operating/sizing.md, "Memory"). Thread: any. Units: bytes.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "quorate/config/config.h"

namespace quorate::server {

struct MemoryLimits {
  uint64_t container = 0;  // 0 if the node has no such limit
  // The limit that a container needs for the configured `maxmemory`, or 0 without that.
  uint64_t needed = 0;
  // The limit to which a node without `maxmemory` keeps by moving keys to disk, or 0 for none.
  uint64_t derived = 0;

  friend bool operator==(const MemoryLimits&, const MemoryLimits&) = default;

  static MemoryLimits of(const Config& config, uint64_t container);
  // Reads the limit of this process's cgroup.
  static MemoryLimits of(const Config& config);

  // Returns a warning if the kernel may kill the node for its memory.
  std::optional<std::string> warning() const;
};

}  // namespace quorate::server
