// A node presents itself to clients either as a standalone Redis or as a Redis Cluster. Programs
// choose their databases and key names by that, so it must not change when a lone node with data
// grows. Such a node marks its cluster as standalone, in a definition that all members share.
//
// Thread: the shard's.
#pragma once

#include "quorate/cluster/member.h"

namespace quorate::redis {

class ShardEnv;

// Returns that mark. It is the value `never` of the directive `cluster-enabled`.
const cluster::Setting& standalone_mark();
// Whether the node presents itself to clients as a Redis Cluster.
bool is_in_cluster_mode(ShardEnv& env);

}  // namespace quorate::redis
