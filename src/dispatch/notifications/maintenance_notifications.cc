#include "quorate/dispatch/notifications/maintenance_notifications.h"

#include <vector>

#include "quorate/protocol/resp/reply_writer.h"

namespace quorate::redis {

std::string moving_target(const cluster::ClusterView& view, const ClientState& client,
                          cluster::EndpointType type) {
  const uint16_t own_port = view.member(view.self()).port_for(client.encrypted);
  const bool keeps_port = client.library_name.starts_with("redis-py");
  std::vector<std::string> targets;
  for (size_t place = 0; place < view.members().size(); ++place) {
    const auto& node = view.members()[place];
    const std::string& host = node.host_for(type);
    const uint16_t port = node.port_for(client.encrypted);
    const bool serves = node.status == cluster::MemberStatus::normal && node.healthy();
    // Client libraries read the host up to the first colon, so IPv6 addresses do not work.
    const bool can_be_read = !host.empty() && host.find(':') == std::string::npos;
    const bool speaks = !client.encrypted || node.tls_port != 0;
    if (place == view.self() || !serves || !can_be_read || !speaks) continue;
    if (!keeps_port || port == own_port) targets.push_back(host + ":" + std::to_string(port));
  }
  return targets.empty() ? std::string() : targets[client.id % targets.size()];
}

std::string moving_message(uint64_t seconds, const std::string& target) {
  OutputBuffer message;
  ReplyWriter writer(message, 3);
  writer.push(4);
  writer.bulk("MOVING");
  writer.integer(1);  // The sequence number; a connection gets only one such message.
  writer.integer(static_cast<int64_t>(seconds));
  writer.bulk(target);
  return std::string(message.view());
}

}  // namespace quorate::redis
