#include "quorate/config/memory_limits.h"

#include <algorithm>
#include <fmt/format.h>

#include "quorate/engine/container_rule.h"
#include "quorate/runtime/process.h"
#include "quorate/runtime/readable_numbers.h"
#include "quorate/runtime/resource_limits.h"

namespace quorate::server {

MemoryLimits MemoryLimits::of(const Config& config, uint64_t container) {
  MemoryLimits limits{.container = container};
  if (container == 0) return limits;
  if (config.maxmemory_bytes != 0) {
    limits.needed = redis::ContainerRule::limit_for(config.maxmemory_bytes);
  } else if (config.persistence) {
    limits.derived = std::max(redis::ContainerRule::maxmemory_in(container), container / 4);
  }
  return limits;
}

MemoryLimits MemoryLimits::of(const Config& config) {
  const uint64_t usable = runtime::usable_memory();
  return of(config, usable < runtime::physical_memory() ? usable : 0);
}

std::optional<std::string> MemoryLimits::warning() const {
  if (needed > container) {
    return fmt::format(
        "maxmemory does not fit the container's memory limit of {}, so the kernel may kill this "
        "node. It needs {}: {}",
        runtime::readable_bytes(container), runtime::readable_bytes(needed),
        redis::ContainerRule::text());
  }
  if (container == 0 || needed != 0 || derived != 0) return std::nullopt;
  return fmt::format(
      "Without maxmemory and without a disk, nothing keeps this node within the container's memory "
      "limit of {}",
      runtime::readable_bytes(container));
}

}  // namespace quorate::server
