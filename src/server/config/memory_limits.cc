#include "server/config/memory_limits.h"

#include <algorithm>
#include <fmt/format.h>

#include "quorate/runtime/process.h"
#include "quorate/runtime/readable_numbers.h"
#include "quorate/runtime/resource_limits.h"

namespace quorate::server {
namespace {

// A process needs this much for its threads, buffers and tables, however few keys it has.
constexpr uint64_t kProcessBytes = uint64_t{64} << 20;

}  // namespace

// The keys get three quarters of the rest. The remainder is for the queues of replicas, for the
// allocator's slack, and for the page cache through which cold keys are read.
MemoryLimits MemoryLimits::of(const Config& config, uint64_t container) {
  MemoryLimits limits{.container = container};
  if (container == 0) return limits;
  if (config.maxmemory_bytes != 0) {
    limits.needed = 2 * std::min(config.maxmemory_bytes, UINT64_MAX / 4) + kProcessBytes;
  } else if (config.persistence) {
    const uint64_t rest = container - std::min(container, kProcessBytes);
    limits.derived = std::max(rest / 4 * 3, container / 4);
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
        "node. It needs {}: twice maxmemory plus 64 MiB",
        runtime::readable_bytes(container), runtime::readable_bytes(needed));
  }
  if (container == 0 || needed != 0 || derived != 0) return std::nullopt;
  return fmt::format(
      "Without maxmemory and without a disk, nothing keeps this node within the container's memory "
      "limit of {}",
      runtime::readable_bytes(container));
}

}  // namespace quorate::server
