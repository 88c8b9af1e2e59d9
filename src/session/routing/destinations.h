// These functions locate a request in a cluster: they say on which node and shard it runs.
//
// Thread: the shard's.
#pragma once

#include <optional>

#include "quorate/dispatch/routing/destination.h"
#include "quorate/engine/shard_env.h"

namespace quorate::redis {

// Returns where a write of the request's first key runs now.
Destination leader_of(ShardEnv& env, const Request& request);
// Returns where the request should run: at `leader`, or, for some reads, at this node's replica.
Destination destination_of(ShardEnv& env, const Request& request, const Destination& leader);
// Whether the request can be part of a batch, because its keys are in one shard and group, and have
// one leader. Otherwise it must run alone, as a distributed transaction or key by key.
bool fits_into_batch(ShardEnv& env, const Request& request);
// Whether the request has a script that may use the keys of any group.
bool leaves_its_group(const ShardEnv& env, const Request& request);
// Returns the node that WAIT must ask about a write that `leader` has made. For a majority write
// this is WrittenSlots::kLeader, which stands for whichever node leads the slot by then.
std::optional<object::NodeId> writer_for_wait(const ShardEnv& env,
                                              const std::optional<object::NodeId>& leader,
                                              coordinator::QuorumChoice quorums);

inline bool is_led_here(ShardEnv& env, const object::Key& key) {
  return env.shard_cluster()->view()->self_leads(key.slot) &&
         (env.shards() == 1 || env.store().shape().owns(key.slot));
}

}  // namespace quorate::redis
