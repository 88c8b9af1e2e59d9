#include "server/node_memory.h"

#include <algorithm>

#include "quorate/config/memory_limits.h"
#include "quorate/runtime/allocator.h"
#include "quorate/runtime/log.h"
#include "quorate/runtime/process.h"
#include "quorate/runtime/readable_numbers.h"
#include "quorate/storage/store/removal/cache_budget.h"

#include "server/settings_of.h"

namespace quorate::server {
namespace {

// Returns how long the allocator keeps freed pages. Fresh pages are expensive, so by default that
// is as long as in Redis. A cache must stay close to `maxmemory`, and in ten seconds the buffers of
// a busy node leave 20 MiB behind.
//
// In a container, the kept pages count against the limit. Keys that move between memory and disk
// free pages as fast as the disk works, and a thread cannot reuse those of another. So the time is
// proportional to the limit: at 1 GiB/s, the kept pages take about an eighth of it.
int64_t freed_pages_ms(bool evicts, uint64_t container_bytes) {
  constexpr uint64_t kDefaultMs = 10'000, kAtLimitMs = 1'000, kContainerBytesPerMs = 4 << 20;
  if (container_bytes == 0) return evicts ? kAtLimitMs : kDefaultMs;
  return static_cast<int64_t>(std::min(container_bytes / kContainerBytesPerMs, kAtLimitMs));
}

}  // namespace

void NodeMemory::apply(const Config& config) {
  const MemoryLimits limits = MemoryLimits::of(config);
  if (limits != MemoryLimits{container_limit_, container_needed_, derived_limit_}) {
    if (const auto warning = limits.warning()) spdlog::warn("{}", *warning);
    if (limits.derived != 0) {
      spdlog::info("The container's memory limit is {}: keys beyond {} move to disk",
                   runtime::readable_bytes(limits.container),
                   runtime::readable_bytes(limits.derived));
    }
  }
  container_limit_ = limits.container;
  container_needed_ = limits.needed;
  derived_limit_ = limits.derived;
  memory_limit_ = config.maxmemory_bytes;
  policy_ = config.maxmemory_policy;
  const bool evicts = storage::any_pool_evicts(store_settings(config, 1));
  runtime::keep_freed_pages_for(freed_pages_ms(evicts, limits.container));
}

redis::MemoryStats NodeMemory::stats() const {
  const auto memory = runtime::allocator_memory();
  uint64_t peak = memory_peak_.load();
  while (peak < memory.allocated && !memory_peak_.compare_exchange_weak(peak, memory.allocated)) {
  }
  return {memory.allocated,
          runtime::resident_bytes(),
          std::max(peak, memory.allocated),
          memory.active,
          memory.resident,
          memory_limit_.load(),
          std::string(storage::name_of(policy_.load())),
          container_limit_.load(),
          derived_limit_.load()};
}

// A cache exceeds its limit by so much only if tombstones pile up (cache_budget.h).
bool NodeMemory::is_short() const {
  const uint64_t limit = memory_limit_.load();
  return limit != 0 && shares_->node_bytes() > limit + limit / 6;
}

// Beyond a twelfth of the limit, tombstones displace the keys of a cache (cache_budget.h).
uint64_t NodeMemory::tombstone_bytes_max() const {
  constexpr uint64_t kLimitDivisor = 12, kBytesWithoutLimit = 64 << 20;
  const uint64_t limit = std::max(memory_limit_.load(), derived_limit_.load());
  return limit == 0 ? kBytesWithoutLimit : limit / kLimitDivisor;
}

// The records take several times the size of their window when they are decoded.
size_t NodeMemory::recovery_window_bytes(size_t wanted) const {
  constexpr uint64_t kWindowDivisor = 16, kWindowBytesMin = 1 << 20;
  const uint64_t limit = std::max(memory_limit_.load(), derived_limit_.load());
  return limit == 0 ? wanted : std::min(wanted, std::max(limit / kWindowDivisor, kWindowBytesMin));
}

}  // namespace quorate::server
