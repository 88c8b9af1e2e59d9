// proof_of() derives this node's peer credentials (cluster/peer_proof.h) from its configuration and
// the member list. ProvingNodes decides when older releases that cannot authenticate are no longer
// tolerated.
//
// Thread: the control thread.
#pragma once

#include <optional>
#include <set>
#include <string_view>

#include "quorate/cluster/member_list.h"
#include "quorate/cluster/peer_handshake.h"
#include "quorate/server/membership/cluster_control.h"

namespace quorate::server {

cluster::PeerProof proof_of(const ClusterControlSettings& settings,
                            const cluster::MemberList& members, uint64_t cluster_key,
                            std::string_view requirepass);

// Tracks the nodes whose release can prove knowledge of the password or the cluster key.
class ProvingNodes {
 public:
  void note(const cluster::PeerHello& peer) {
    peer.known_key_digest != 0 ? void(nodes_.insert(peer.node)) : void(nodes_.erase(peer.node));
  }
  // Returns the setting that locks out older releases, once all members support the proof and a
  // password is what protects the cluster.
  std::optional<cluster::Setting> all_of(const cluster::MemberList& members,
                                         const object::NodeId& self,
                                         const cluster::PeerProof& proof) const;

 private:
  std::set<object::NodeId> nodes_;
};

}  // namespace quorate::server
