#include "quorate/dispatch/routing/moved_reply.h"

#include <algorithm>
#include <fmt/format.h>

#include "quorate/dispatch/routing/batch_run.h"

namespace quorate::redis {

std::optional<std::string> moved_reply(const coordinator::ShardCluster& cluster,
                                       const ClientState& client, const Request& request,
                                       cluster::EndpointType type) {
  const uint16_t slot = request.keys[0].slot;
  const auto elsewhere = [slot](const object::Key& key) { return key.slot != slot; };
  if (std::ranges::any_of(request.keys, elsewhere) || request.keys[0].is_colocated()) return {};
  const auto access = client.reads_replicas ? access_of(request) : coordinator::Access::change;
  const auto to = cluster.route(request.keys[0], access, request.quorums);
  if (!to) return {};
  const auto& node = cluster.view()->member(cluster.view()->find(*to));
  if (!node.healthy()) return {};
  // An empty host stands for the one to which the client has connected.
  const std::string host = type == cluster::EndpointType::unknown ? "" : node.host_for(type);
  return fmt::format("MOVED {} {}:{}", slot, host, node.port_for(client.encrypted));
}

}  // namespace quorate::redis
