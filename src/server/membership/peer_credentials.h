// proof_of() derives this node's peer credentials (cluster/peer_proof.h) from its configuration and
// the member list.
//
// Thread: the control thread.
#pragma once

#include <optional>
#include <string_view>

#include "quorate/cluster/member_list.h"
#include "quorate/cluster/peer_proof.h"
#include "quorate/server/membership/cluster_control.h"

namespace quorate::server {

cluster::PeerProof proof_of(const ClusterControlSettings& settings,
                            const cluster::MemberList& members, uint64_t cluster_key,
                            std::string_view requirepass);

// Returns the setting "members-prove" if a password protects the cluster and the list lacks it.
// Without that setting, a member of release 0.12.1 accepts a peer that has a member's id and proves
// nothing.
std::optional<cluster::Setting> proof_setting(const cluster::MemberList& members,
                                              const object::NodeId& self,
                                              const cluster::PeerProof& proof);

}  // namespace quorate::server
