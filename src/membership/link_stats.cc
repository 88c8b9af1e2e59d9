#include "membership/link_stats.h"

#include <algorithm>
#include <tuple>

namespace quorate::server {

std::vector<redis::ClusterLinkStats> stats_of(const cluster::PeerLinks& links,
                                              const runtime::Clock& clock) {
  constexpr uint64_t kMicrosecondsPerMs = 1'000;
  std::vector<redis::ClusterLinkStats> stats;
  for (const auto& link : links.established()) {
    const uint64_t age_ms = (clock.monotonic_us() - link.since_us) / kMicrosecondsPerMs;
    stats.push_back({link.node, link.outgoing, clock.wall_ms() - age_ms, link.queued_bytes});
  }
  std::ranges::sort(stats, {}, [](const auto& of) { return std::tie(of.node, of.outgoing); });
  return stats;
}

}  // namespace quorate::server
