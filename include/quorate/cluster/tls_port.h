// These functions read and write a member's TLS port for clients, which it may have in addition to
// the port in its record. The port is a cluster setting rather than a field of the record, because
// older releases forward unknown settings unchanged.
//
// Thread: pure functions.
#pragma once

#include <cstdint>
#include <vector>

#include "quorate/cluster/member_list.h"

namespace quorate::cluster {

// Returns 0 if the node has no separate TLS port.
uint16_t tls_port_of(const MemberList& members, const object::NodeId& node);
// Returns the setting that records the port. Empty if nothing changes.
std::vector<Setting> tls_port_settings(const MemberList& members, const object::NodeId& node,
                                       uint16_t port);

}  // namespace quorate::cluster
