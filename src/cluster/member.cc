#include "quorate/cluster/member.h"

#include <fmt/format.h>

namespace quorate::cluster {

std::string_view member_status_text(MemberStatus status) {
  constexpr std::string_view kTexts[] = {"",        "joining", "handover", "normal",
                                         "leaving", "parting", "left"};
  return kTexts[static_cast<size_t>(status)];
}

std::string client_address_text(const NodeAddress& address) {
  const auto& [ip, port, peer_port] = address;
  if (ip.empty()) return fmt::format("port {}", port);
  return ip.contains(':') ? fmt::format("[{}]:{}", ip, port) : fmt::format("{}:{}", ip, port);
}

std::string node_address_text(const NodeAddress& address) {
  return fmt::format("{}:{}@{}", address.ip, address.port, address.peer_port);
}

}  // namespace quorate::cluster
