// stats_of() describes the gossip connections for CLUSTER LINKS. Thread: the thread of the links.
#pragma once

#include <vector>

#include "quorate/cluster/peer_links.h"
#include "quorate/engine/cluster_admin.h"
#include "quorate/runtime/clock.h"

namespace quorate::server {

std::vector<redis::ClusterLinkStats> stats_of(const cluster::PeerLinks& links,
                                              const runtime::Clock& clock);

}  // namespace quorate::server
