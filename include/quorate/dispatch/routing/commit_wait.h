// These rules say what the reply of a request that has run at its leader waits for.
//
// Thread: the shard's.
#pragma once

#include <algorithm>

#include "quorate/dispatch/messages/turn_effects.h"
#include "quorate/engine/dispatch_env.h"

namespace quorate::redis {

// Returns the replica sets (the nodes that store a slot) whose write quorums the reply must wait
// for. That is normally only the set of the request's first slot. It is all sets if writes need no
// majority, because a request may then span groups. It is also all sets if this turn of the event
// loop has messages or keyspace events, which wait for the whole turn and which the client's next
// write must not overtake.
inline coordinator::ReplicaSets awaited_replica_sets(DispatchEnv& env, uint16_t first_slot) {
  const coordinator::ShardCluster& cluster = *env.shard_cluster();
  if (!cluster.view()->may_discard_writes() || env.effects().has_unopened()) {
    return coordinator::kAllReplicaSets;
  }
  return cluster.replicator().write_quorum().set_of_slot(first_slot);
}

// Whether a request that has just run may have seen a write that has not committed.
inline bool may_read_uncommitted(ShardEnv& env, const Request& request) {
  const coordinator::Admission& admission = env.shard_cluster()->admission();
  const auto is_uncommitted = [&](const object::Key& key) {
    return admission.shows_uncommitted(key);
  };
  return request.spec->has(command_flag::kNoMandatoryKeys) || request.has_scripts ||
         std::ranges::any_of(request.keys, is_uncommitted);
}

}  // namespace quorate::redis
