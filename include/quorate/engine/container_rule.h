// This is the rule for the memory limit of a node's container (docs/operating/sizing.md, "Memory").
//
// Beside its keys, a node needs a quarter as much for tombstones, the queues of replicas and the
// allocator's slack, and a fixed amount for its threads, buffers and tables. Thread: pure
// functions. Units: bytes.
#pragma once

#include <algorithm>
#include <cstdint>
#include <fmt/format.h>
#include <string>

namespace quorate::redis {

class ContainerRule {
 public:
  // A connection counts as busy for this long after a reply.
  static constexpr uint64_t kBusyMs = 1000;

  // The limit that a container needs.
  static uint64_t limit_for(uint64_t maxmemory, uint64_t busy_connections = 0) {
    maxmemory = std::min(maxmemory, UINT64_MAX / 2);
    const uint64_t further = busy_connections - std::min(busy_connections, kIncludedConnections);
    return maxmemory + maxmemory / kOverheadDivisor + kProcessBytes + further * kConnectionBytes;
  }
  // The `maxmemory` that fits a container, or 0 if none does.
  static uint64_t maxmemory_in(uint64_t limit) {
    return (limit - std::min(limit, kProcessBytes)) / (kOverheadDivisor + 1) * kOverheadDivisor;
  }
  static std::string text() {
    return fmt::format(
        "{} times maxmemory plus {} MiB, and {} KiB for each busy connection beyond {}",
        1 + 1.0 / kOverheadDivisor, kProcessBytes >> 20, kConnectionBytes >> 10,
        kIncludedConnections);
  }

 private:
  static constexpr uint64_t kOverheadDivisor = 4;
  static constexpr uint64_t kProcessBytes = uint64_t{64} << 20;
  static constexpr uint64_t kIncludedConnections = 100, kConnectionBytes = 64u << 10;
};

}  // namespace quorate::redis
