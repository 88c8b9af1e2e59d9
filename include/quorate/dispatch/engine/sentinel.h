// Sentinels as clients know them; each node is one (sentinel_commands.cc). Thread: the shard's.
#pragma once

#include "quorate/cluster/cluster_view.h"

namespace quorate::redis {

class ShardEngine;

// Tells those who listen for it if there is another master than in that view.
void tell_of_new_master(ShardEngine& engine, const cluster::ClusterView& before);

}  // namespace quorate::redis
