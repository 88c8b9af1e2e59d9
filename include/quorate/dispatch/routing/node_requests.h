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
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/peer_calls.h"
#include "quorate/engine/command_context.h"
#include "quorate/engine/request.h"
#include "quorate/runtime/join.h"

namespace quorate::redis {

class DispatchEnv;
class ShardEnv;

inline constexpr uint64_t kNodeResponseTimeoutUs = 1'000'000;

// Whether commands that Redis applies to one server, such as CLIENT PAUSE, apply to all nodes of
// the cluster. With `cluster-enabled yes` they do not, because clients send them to each node.
bool acts_as_one_server(const ShardEnv& env);

struct NodeResponse {
  object::NodeId node;
  std::expected<std::string, cluster::CallFailure> body;

  // The result is empty if the call has failed.
  std::string_view bytes() const { return body ? std::string_view(*body) : std::string_view(); }
};
using NodeResponses = std::vector<NodeResponse>;
using NodeCalls = runtime::Join<NodeResponse>;

// Sends a request to all other nodes at once. The returned Join completes when each has responded
// or failed. A node that is known to be down is not waited for, and is missing from the results.
NodeCalls call_other_nodes(ShardEnv& env, cluster::PeerService service, std::string_view body,
                           uint64_t timeout_us);
// Like call_other_nodes(), for a client's request.
NodeCalls run_on_other_nodes(ShardEnv& env, const Request& request,
                             uint64_t timeout_us = kNodeResponseTimeoutUs);
// Like call_other_nodes(), for a command that is sent as PeerService::admin_command. The replies
// are in RESP2.
NodeCalls run_admin_command(ShardEnv& env, Args args, uint64_t timeout_us = kNodeResponseTimeoutUs);
// Describes the first response that is missing or is an error reply, as in "node 10.0.0.2:6379 does
// not respond".
std::optional<std::string> first_failure(const ShardEnv& env, const NodeResponses& responses);

// Registers the handler for the commands that run_on_other_nodes() and run_admin_command() send.
void serve_node_requests(DispatchEnv& env, cluster::PeerCalls& calls);

}  // namespace quorate::redis
