// These functions broadcast a command that every node of a cluster runs, whatever keys it has, such
// as SCRIPT LOAD (CommandSpec::everywhere).
//
//   request  = the command (request_codec.h)
//   response = the node's own reply
//
// If the command has come from another node, its handler finds CommandContext::slots set, and
// replies for its own node only. Thread: the shard's.
#pragma once

#include <expected>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/peer_calls.h"
#include "quorate/engine/command_context.h"
#include "quorate/engine/request.h"

namespace quorate::redis {

class ShardEngine;

using NodeReplies = std::vector<std::string>;

inline constexpr uint64_t kNodeResponseTimeoutUs = 1'000'000;

// Whether a command such as CLIENT PAUSE, which Redis applies to one server, also applies to other
// nodes. Clients of a Redis Cluster send such a command to each node themselves.
bool acts_as_one_server(const ShardEngine& engine);

struct NodeResponse {
  object::NodeId node;
  std::expected<std::string, cluster::CallFailure> body;
};
using NodeResponses = std::vector<NodeResponse>;
using NodesResponded = std::move_only_function<void(const NodeResponses&)>;

// Sends a request to all other nodes, and calls `done` once each has responded or failed. A node
// that the view shows as down is not waited for and is left out. `done` may be called at once.
void call_other_nodes(ShardEngine& engine, cluster::PeerService service, std::string_view body,
                      uint64_t timeout_us, NodesResponded done);
// The same for a command, which is sent as PeerService::admin_command. The replies are in RESP2.
void run_admin_command(ShardEngine& engine, Args args, NodesResponded done,
                       uint64_t timeout_us = kNodeResponseTimeoutUs);
// Describes the first response that is missing or is an error reply, as in "node 10.0.0.2:6379 does
// not respond".
std::optional<std::string> first_failure(const ShardEngine& engine, const NodeResponses& responses);

// Runs the request on all other nodes. Calls `done`, unless it is null, with the replies received
// when call_other_nodes() ends.
void run_on_other_nodes(ShardEngine& engine, const Request& request,
                        std::move_only_function<void(const NodeReplies&)> done,
                        uint64_t timeout_us = kNodeResponseTimeoutUs);

// Serves the requests of other nodes.
void serve_node_requests(ShardEngine& engine, cluster::PeerCalls& calls);

}  // namespace quorate::redis
