#include "quorate/config/cluster_seed.h"

#include <algorithm>

#include "quorate/cluster/client_endpoint.h"
#include "quorate/config/config_values.h"
#include "quorate/runtime/connector.h"

namespace quorate::server {

std::optional<ClusterSeed> parse_seed(std::string_view text) {
  const size_t at = std::min(text.find('@'), text.size());
  const std::string_view address = text.substr(0, at);
  const size_t colon = address.rfind(':');
  if (colon == std::string_view::npos) return std::nullopt;
  std::string_view host = address.substr(0, colon);
  if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
  const std::string_view without_zone = host.substr(0, host.find('%'));
  if (!cluster::is_host_name(host) && !runtime::is_ip_address(std::string(without_zone))) {
    return std::nullopt;
  }
  const auto port = parse_integer(address.substr(colon + 1), 1, kPortMax);
  if (host.empty() || !port) return std::nullopt;
  if (at == text.size()) {
    if (*port > kPortMax - kPeerPortOffset) return std::nullopt;
    return ClusterSeed{std::string(host), static_cast<uint16_t>(*port + kPeerPortOffset)};
  }
  const auto peer_port = parse_integer(text.substr(at + 1), 1, kPortMax);
  if (!peer_port) return std::nullopt;
  return ClusterSeed{std::string(host), static_cast<uint16_t>(*peer_port)};
}

}  // namespace quorate::server
