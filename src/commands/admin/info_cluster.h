// Writes the sections of INFO about the cluster: Cluster, Quorum, Hints, Peers and Regions. Thread:
// any shard's.
#pragma once

#include "quorate/commands/admin/info.h"
#include "quorate/commands/admin/info_section.h"

namespace quorate::redis {

void write_cluster(const NodeStats& stats, InfoSection& out);
void write_quorum(const NodeStats& stats, InfoSection& out);
void write_hints(const NodeStats& stats, InfoSection& out);
void write_peers(const NodeStats& stats, InfoSection& out);
void write_regions(const NodeStats& stats, InfoSection& out);

}  // namespace quorate::redis
