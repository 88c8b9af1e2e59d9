// Every node can act as a Redis Sentinel for its clients (sentinel_commands.cc). These are the
// parts that run outside of the command SENTINEL. Thread: the shard's.
#pragma once

#include <optional>

#include "quorate/cluster/cluster_view.h"
#include "quorate/engine/command_context.h"

namespace quorate::redis {

class ShardEnv;
class Subscriptions;

// Returns the master's address for this client if the Sentinels list this node as a replica.
std::optional<cluster::NodeAddress> master_of_listed_replica(const CommandContext& context);

// Publishes +switch-master if the engine's view has another master than `before`.
void publish_master_switch(ShardEnv& env, Subscriptions& subscriptions,
                           const cluster::ClusterView& before);

}  // namespace quorate::redis
