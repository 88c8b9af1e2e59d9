// NodeMemory applies the memory limits that concern the whole process, and reports its memory.
// Thread: apply() on the control thread, the others on any. Units: bytes.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>

#include "quorate/config/config.h"
#include "quorate/engine/server_control.h"
#include "quorate/storage/store/removal/memory_shares.h"

namespace quorate::server {

class NodeMemory {
 public:
  // REQUIRES: the shards' threads do not run yet.
  void watch(std::shared_ptr<const storage::MemoryShares> shares) { shares_ = std::move(shares); }
  // Also logs how the configuration relates to the container's limit, if that has changed.
  void apply(const Config& config);

  redis::MemoryStats stats() const;
  // Implements ClusterHost::is_short_of_memory().
  bool is_short() const;
  // How much memory the tombstones may take that a node of a pair keeps for the other.
  uint64_t tombstone_bytes_max() const;
  // Returns how much of the journal recovery may decode at once, given that it prefers `wanted`.
  size_t recovery_window_bytes(size_t wanted) const;

 private:
  std::atomic<uint64_t> memory_limit_{0};
  std::atomic<uint64_t> container_limit_{0}, container_needed_{0}, derived_limit_{0};
  std::atomic<storage::EvictionPolicy> policy_{storage::EvictionPolicy::noeviction};
  std::shared_ptr<const storage::MemoryShares> shares_;
  mutable std::atomic<uint64_t> memory_peak_{0};
};

}  // namespace quorate::server
