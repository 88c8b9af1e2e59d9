#include "session/client_memory.h"

#include <algorithm>
#include <cstdint>
#include <vector>

#include "quorate/engine/shard_engine.h"
#include "quorate/session/session_table.h"

namespace quorate::redis {
namespace {

// As in Redis, a limit that is set too low must not lock out the client that would correct it.
constexpr uint64_t kClientMemoryBytesMin = uint64_t{128} * 1024;

}  // namespace

size_t ClientMemory::bytes_max(const ShardEngine& engine) {
  const uint64_t all = engine.settings().client_memory_bytes_max;
  if (all == 0) return kUnlimitedBytes;
  return std::clamp<uint64_t>(all / engine.shards(), kClientMemoryBytesMin, kUnlimitedBytes);
}

void ClientMemory::evict_if_needed(const ShardEngine& engine) {
  const size_t limit = bytes_max(engine);
  if (bytes_ <= limit) return;
  std::vector<ConnectionLimits*> candidates;
  for (const auto& [id, session] : engine.sessions()) {
    session->release_idle_memory();
    session->limits().count_memory();
    if (session->limits().counted_bytes() != 0) candidates.push_back(&session->limits());
  }
  std::ranges::make_heap(candidates, {}, &ConnectionLimits::counted_bytes);
  while (bytes_ > limit && !candidates.empty()) {
    std::ranges::pop_heap(candidates, {}, &ConnectionLimits::counted_bytes);
    candidates.back()->disconnect(ConnectionLimits::Limit::client_memory);
    candidates.pop_back();
  }
}

}  // namespace quorate::redis
