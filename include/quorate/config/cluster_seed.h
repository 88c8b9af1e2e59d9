// ClusterSeed is the peer address of another node, as given in `cluster-seeds` or CLUSTER MEET.
// Thread: pure functions.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace quorate::server {

inline constexpr int64_t kPortMax = 65535;
// By default, a node's peer port is its client port plus this offset, as in Redis Cluster.
inline constexpr int64_t kPeerPortOffset = 10000;

struct ClusterSeed {
  std::string host;  // a DNS name or an IP address
  uint16_t peer_port = 0;

  friend bool operator==(const ClusterSeed&, const ClusterSeed&) = default;
};

// Parses "host:port" or "host:port@bus-port", where port is the client port. Returns nullopt if the
// text is malformed.
std::optional<ClusterSeed> parse_seed(std::string_view text);

}  // namespace quorate::server
