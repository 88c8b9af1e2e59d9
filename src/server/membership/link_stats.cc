#include "server/membership/link_stats.h"

#include <algorithm>
#include <tuple>

namespace quorate::server {

std::vector<redis::ClusterLinkFacts> facts_of(const cluster::PeerLinks& links,
                                              const runtime::Clock& clock) {
  constexpr uint64_t kMicrosecondsPerMs = 1'000;
  std::vector<redis::ClusterLinkFacts> facts;
  for (const auto& link : links.established()) {
    const uint64_t age_ms = (clock.monotonic_us() - link.since_us) / kMicrosecondsPerMs;
    facts.push_back({link.node, link.outgoing, clock.wall_ms() - age_ms, link.queued_bytes});
  }
  std::ranges::sort(facts, {}, [](const auto& of) { return std::tie(of.node, of.outgoing); });
  return facts;
}

}  // namespace quorate::server
