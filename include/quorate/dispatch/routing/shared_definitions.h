// These functions commit a change of the users, function libraries, search indexes or
// directives at a majority of the members (docs/internals/consensus.md, "Shared definitions").
//
// The client's node is the proposer of CASPaxos (Rystsov, 2018). It has a majority promise its
// ballot and report their definitions, computes the change from the newest ones, and has the
// majority store it. The ballot is a part of each version, so gossip may spread definitions freely.
//
// Thread: the shard's.
#pragma once

#include <string>

#include "quorate/cluster/peer_calls.h"
#include "quorate/engine/command_context.h"
#include "quorate/engine/text_changes.h"
#include "quorate/runtime/async.h"

namespace quorate::redis {

// Calls `changed` when a majority has synced the change, and it is in effect on all reachable
// nodes. `change` runs again if another node's change has come between.
void commit_texts(ShardEngine& engine, cluster::TextKind kind, TextChange change,
                  TextsChanged changed);
// Does the same for a command, and then sends `reply` or the error.
void commit_texts(CommandContext& context, cluster::TextKind kind, TextChange change,
                  std::string reply);
// Returns the error reply for a failure of commit_texts().
std::string error_reply_of(const runtime::Error& failure);

// Whether enough members respond to change or to fetch the definitions.
bool has_definition_quorum(const cluster::ClusterView& view);
// Stores the newest definitions that a majority has. Returns false if no majority responds.
runtime::Async<bool> fetch_definitions(ShardEngine& engine);

void serve_shared_definitions(ShardEngine& engine, cluster::PeerCalls& calls);

}  // namespace quorate::redis
