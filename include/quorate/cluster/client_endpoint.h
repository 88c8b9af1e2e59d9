// These functions read and write what a member tells clients in addition to the address in its
// record: a TLS port and a host name. They are cluster settings rather than fields of the record,
// because older releases forward unknown settings unchanged.
//
// Thread: pure functions.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "quorate/cluster/member_list.h"

namespace quorate::cluster {

// How a node names the members to its clients. The order is that of the values of the directive
// `cluster-preferred-endpoint-type`.
enum class EndpointType : uint8_t { ip, hostname, unknown };

struct ClientEndpoint {
  uint16_t tls_port = 0;  // 0 if the node has no separate TLS port
  std::string hostname = {};

  friend bool operator==(const ClientEndpoint&, const ClientEndpoint&) = default;
};

ClientEndpoint client_endpoint_of(const MemberList& members, const object::NodeId& node);
// Returns the settings that record the endpoint. The result is empty if nothing changes.
std::vector<Setting> client_endpoint_settings(const MemberList& members, const object::NodeId& node,
                                              const ClientEndpoint& endpoint);

// Whether the text has only the characters of a DNS name, and is not longer than one.
bool is_host_name(std::string_view text);

}  // namespace quorate::cluster
