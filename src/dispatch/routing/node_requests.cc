#include "quorate/dispatch/routing/node_requests.h"

#include <fmt/format.h>
#include <utility>

#include "quorate/dispatch/routing/request_codec.h"
#include "quorate/dispatch/routing/slot_requests.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/protocol/resp/reply_reader.h"

namespace quorate::redis {
namespace {

std::string node_name_in(const cluster::ClusterView& view, const object::NodeId& node) {
  const auto place = view.find(node);
  if (place == cluster::ClusterView::kNobody) return object::node_id_text(node);
  const cluster::NodeAddress& address = view.member(place).address;
  return fmt::format("{}:{}", address.ip, address.port);
}

}  // namespace

bool acts_as_one_server(const ShardEnv& env) {
  return env.clustered() && !env.settings().redirects;
}

NodeCalls call_other_nodes(ShardEnv& env, cluster::PeerService service, std::string_view body,
                           uint64_t timeout_us) {
  NodeCalls calls;
  if (!env.clustered()) return calls;
  coordinator::ShardCluster& cluster = *env.shard_cluster();
  const auto timeout = cluster::CallTimeout::while_healthy(timeout_us);
  for (const auto& member : cluster.view()->members()) {
    if (member.id == cluster.view()->self_id()) continue;
    if (!member.responds()) {
      cluster.calls().call(member.id, service, body, timeout, [](const auto&) {});
      continue;
    }
    auto add = [&cluster, ended = calls.expect(),
                node = member.id](cluster::PeerCalls::Response response) {
      if (response) return ended(NodeResponse{node, std::string(*response)});
      if (!cluster.seems_reachable(node)) return ended();
      ended(NodeResponse{node, std::unexpected(response.error())});
    };
    cluster.calls().call(member.id, service, body, timeout, std::move(add));
  }
  return calls;
}

NodeCalls run_on_other_nodes(ShardEnv& env, const Request& request, uint64_t timeout_us) {
  std::string encoded;
  if (env.clustered()) encode_request(request, encoded);
  return call_other_nodes(env, cluster::PeerService::node_command, encoded, timeout_us);
}

NodeCalls run_admin_command(ShardEnv& env, Args args, uint64_t timeout_us) {
  Request request;
  request.args = args;
  std::string encoded;
  encode_request(request, encoded);
  return call_other_nodes(env, cluster::PeerService::admin_command, encoded, timeout_us);
}

std::optional<std::string> first_failure(const ShardEnv& env, const NodeResponses& responses) {
  for (const auto& [node, body] : responses) {
    if (body && !is_error(*body)) continue;
    const std::string name = "node " + node_name_in(env.cluster().view(), node);
    if (body) return fmt::format("{} reports: {}", name, reason_of(*body));
    const bool is_old = body.error() == cluster::CallFailure::unknown_service;
    return name + (is_old ? " runs an older release" : " does not respond");
  }
  return std::nullopt;
}

void serve_node_requests(DispatchEnv& env, cluster::PeerCalls& calls) {
  const auto serve = [&env](const object::NodeId&, std::string_view body,
                            cluster::PeerCalls::Reply reply) {
    object::ByteReader in(body);
    std::vector<std::string_view> args;
    const auto request = decode_request(in, env, args);
    if (!request || !in.finished() || !request->spec->everywhere) return;
    ++env.statistics().peer_commands;
    run_for_slots(env, *request, object::SlotSet::all(), reply);
  };
  calls.serve(cluster::PeerService::node_command, serve);
  calls.serve(cluster::PeerService::admin_command, serve);
}

}  // namespace quorate::redis
