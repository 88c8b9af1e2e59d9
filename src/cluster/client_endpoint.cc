#include "quorate/cluster/client_endpoint.h"

#include <algorithm>
#include <string>

#include "quorate/cluster/node_id.h"
#include "quorate/runtime/words.h"

namespace quorate::cluster {
namespace {

constexpr const char* kTlsPortPrefix = "tls-port ";
constexpr const char* kHostnamePrefix = "hostname ";

std::string value_of_node(const MemberList& members, const char* prefix,
                          const object::NodeId& node) {
  const Setting* const setting = members.setting(prefix + object::node_id_text(node));
  return setting == nullptr ? std::string() : setting->value;
}

Setting setting_of_node(const MemberList& members, const char* prefix, const object::NodeId& node,
                        std::string value) {
  std::string name = prefix + object::node_id_text(node);
  const Setting* const before = members.setting(name);
  return {std::move(name), before == nullptr ? 1 : before->version + 1, node, std::move(value)};
}

}  // namespace

ClientEndpoint client_endpoint_of(const MemberList& members, const object::NodeId& node) {
  ClientEndpoint endpoint{.hostname = value_of_node(members, kHostnamePrefix, node)};
  if (!is_host_name(endpoint.hostname)) endpoint.hostname.clear();
  const std::string text = value_of_node(members, kTlsPortPrefix, node);
  endpoint.tls_port = runtime::number_in<uint16_t>(text).value_or(0);
  return endpoint;
}

std::vector<Setting> client_endpoint_settings(const MemberList& members, const object::NodeId& node,
                                              const ClientEndpoint& endpoint) {
  const ClientEndpoint known = client_endpoint_of(members, node);
  std::vector<Setting> settings;
  if (known.tls_port != endpoint.tls_port) {
    settings.push_back(
        setting_of_node(members, kTlsPortPrefix, node, std::to_string(endpoint.tls_port)));
  }
  if (known.hostname != endpoint.hostname) {
    settings.push_back(setting_of_node(members, kHostnamePrefix, node, endpoint.hostname));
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
