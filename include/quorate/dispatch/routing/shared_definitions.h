// These functions commit a change of the users, function libraries, search indexes or directives at
// a majority of the members (docs/internals/consensus.md, "Shared definitions").
//
// The client's node is the proposer of CASPaxos (Rystsov, 2018). A majority of the members promises
// its ballot and reports their definitions. The proposer computes the change from the newest ones,
// and a majority stores that. The version of each definition contains its ballot, so gossip may
// spread definitions in any order.
//
// Thread: the shard's.
#pragma once

#include <string>

#include "quorate/cluster/peer_calls.h"
#include "quorate/engine/command_context.h"
#include "quorate/engine/text_changes.h"
#include "quorate/runtime/async.h"

namespace quorate::redis {

// Applies `change` to the cluster's definitions of this kind, such as ACL users. Calls `changed` on
// an error, or once a majority has stored the result and all reachable nodes use it. `change` runs
// again if another node's change has come first.
void commit_texts(ShardEnv& env, cluster::TextKind kind, TextChange change, TextsChanged changed);
// Like the above, for a command: it then sends the client `reply` or the error.
void commit_texts(CommandContext& context, cluster::TextKind kind, TextChange change,
                  std::string reply);
std::string error_reply_of(const runtime::Error& failure);

// Whether enough members respond to change or fetch the definitions (ACL users, functions and so
// on). That takes a majority, unless the cluster's writes need none.
bool has_definition_quorum(const cluster::ClusterView& view);
// Reads the definitions from a majority and stores the newest on this node. Returns false if too
// few members respond or storing fails.
runtime::Async<bool> fetch_definitions(ShardEnv& env);

void serve_shared_definitions(ShardEnv& env, cluster::PeerCalls& calls);

}  // namespace quorate::redis
