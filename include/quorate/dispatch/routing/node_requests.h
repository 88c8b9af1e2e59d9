// Requests that every node of a cluster runs, whatever keys it has: what is published, and the
// scripts there are (CommandSpec::everywhere).
//
//   question = request (request_codec.h)
//   answer   = the node's reply, its part
//
// The command's function finds CommandContext::slots set where the request has come from another
// node: then it answers for its own node alone. Thread: the shard's.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "quorate/cluster/peer_calls.h"
#include "quorate/dispatch/engine/command_context.h"
#include "quorate/dispatch/engine/request.h"
#include "quorate/dispatch/engine/text_changes.h"

namespace quorate::redis {

class ShardEngine;

using NodeReplies = std::vector<std::string>;

inline constexpr uint64_t kNodeAnswerUs = 1'000'000;

// Has all other nodes run the request. Calls `done`, if it is not null, with the replies that have
// come when no other can come any more; at once if the node is alone.
void ask_other_nodes(ShardEngine& engine, const Request& request,
                     std::move_only_function<void(const NodeReplies&)> done,
                     uint64_t timeout_us = kNodeAnswerUs);

// The same for a request that a command makes of its own.
void tell_other_nodes(ShardEngine& engine, Args args);

// Makes a change of shared texts (text_changes.h) for a command, which is answered then. If
// it is one for all nodes, the others run it before. REQUIRES: it may run twice, since gossip may
// be quicker.
void change_texts(CommandContext& context, cluster::TextKind kind, TextChange change,
                  std::string reply);

// Serves the questions of other nodes.
void serve_node_requests(ShardEngine& engine, cluster::PeerCalls& calls);

}  // namespace quorate::redis
