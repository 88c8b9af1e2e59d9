// Passes the directives that CONFIG SET has changed on one node to all others, if they are among
// those that the nodes share (PeerService::shared_directives).
//
// Each value is a shared text (cluster/shared_texts.h), so a node that is not reached gets it by
// gossip. Of two values, the one that was set later wins.
//
//   request  = setting …   (cluster/member.h)
//   response = empty
//
// Thread: the shard's.
#pragma once

#include <string>
#include <vector>

#include "quorate/cluster/peer_calls.h"
#include "quorate/dispatch/engine/command_context.h"

namespace quorate::redis {

// Replies OK when the current values of the named directives are on this node's disk, and in effect
// on all reachable nodes. Names of local directives are ignored.
void share_directives(ShardEngine& engine, std::vector<std::string> names, Finish finish);

void serve_shared_directives(ShardEngine& engine, cluster::PeerCalls& calls);

}  // namespace quorate::redis
