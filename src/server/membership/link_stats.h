// The connections for gossip, as CLUSTER LINKS shows them. Thread: that of the links.
#pragma once

#include <vector>

#include "quorate/cluster/peer_links.h"
#include "quorate/dispatch/engine/cluster_admin.h"
#include "quorate/runtime/clock.h"

namespace quorate::server {

std::vector<redis::ClusterLinkStats> stats_of(const cluster::PeerLinks& links,
                                              const runtime::Clock& clock);

}  // namespace quorate::server
