#include "quorate/cluster/client_endpoint.h"

#include <algorithm>
#include <string>

#include "quorate/runtime/words.h"

namespace quorate::cluster {
namespace {

std::string tls_port_name(const object::NodeId& node) {
  return "tls-port " + object::node_id_text(node);
}

std::string hostname_name(const object::NodeId& node) {
  return "hostname " + object::node_id_text(node);
}

}  // namespace

ClientEndpoint client_endpoint_of(const MemberList& members, const object::NodeId& node) {
  ClientEndpoint endpoint{.hostname = std::string(members.value_of(hostname_name(node)))};
  if (!is_host_name(endpoint.hostname)) endpoint.hostname.clear();
  const std::string_view text = members.value_of(tls_port_name(node));
  endpoint.tls_port = runtime::number_in<uint16_t>(text).value_or(0);
  return endpoint;
}

std::vector<Setting> client_endpoint_settings(const MemberList& members, const object::NodeId& node,
                                              const ClientEndpoint& endpoint) {
  const ClientEndpoint known = client_endpoint_of(members, node);
  std::vector<Setting> settings;
  if (known.tls_port != endpoint.tls_port) {
    settings.push_back(
        next_setting(members, tls_port_name(node), std::to_string(endpoint.tls_port), node));
  }
  if (known.hostname != endpoint.hostname) {
    settings.push_back(next_setting(members, hostname_name(node), endpoint.hostname, node));
  }
  return settings;
}

bool is_host_name(std::string_view text) {
  const auto is_allowed = [](char c) {
    const bool is_letter = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
    return is_letter || (c >= '0' && c <= '9') || c == '-' || c == '.' || c == '_';
  };
  return text.size() <= Member::kNameBytesMax && std::ranges::all_of(text, is_allowed);
}

}  // namespace quorate::cluster
