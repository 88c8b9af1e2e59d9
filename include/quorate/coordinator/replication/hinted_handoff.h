// Hinted handoff returns the keys that this node stored as a stand-in to their replicas.
//
// While too few replicas of a slot are healthy, other nodes stand in for them for keys with a
// sloppy quorum (ClusterView::stand_ins). A hint is such a key: it is stored here in a slot of
// which this node is not a replica. When a replica is healthy again it is told to catch up with
// this node, and SlotSweep drops the slot once all replicas have it. Thread: the shard's.
#pragma once

#include <cstdint>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/coordinator/replication/replicator.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::coordinator {

// Returns how many keys are stored here for each member, indexed by its place in the view.
std::vector<uint64_t> count_hints(const storage::ShardStore& store,
                                  const cluster::ClusterView& view);
// Starts the handoff to each member that has become healthy and for which hints are stored.
// `before` is the previous view, or null if there is none.
void offer_hints(const storage::ShardStore& store, Replicator& replicator,
                 const cluster::ClusterView& view, const cluster::ClusterView* before);

}  // namespace quorate::coordinator
