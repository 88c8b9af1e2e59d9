// Every node can act as a Redis Sentinel for its clients (sentinel_commands.cc). This is the part
// that runs when the view changes. Thread: the shard's.
#pragma once

#include "quorate/cluster/cluster_view.h"

namespace quorate::redis {

class ShardEngine;

// Publishes +switch-master if the engine's view has another master than `before`.
void publish_master_switch(ShardEngine& engine, const cluster::ClusterView& before);

}  // namespace quorate::redis
