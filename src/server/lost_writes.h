// note_losses() tells the shards what the last stop of the node may have cost them
// (docs/internals/consensus.md, "Power loss"). Thread: one, after recovery and before the shards
// run.
#pragma once

#include "quorate/cluster/node_identity.h"
#include "quorate/storage/store/recovery/recovery.h"

namespace quorate::server {

// `identity` is that of the incarnation that has just begun. Without replicas, it only logs.
void note_losses(const cluster::NodeIdentity& identity, bool has_stopped_cleanly,
                 const storage::RecoveryReport& recovery, const storage::RecoveryTask& task);

}  // namespace quorate::server
