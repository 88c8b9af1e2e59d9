// PeerCredentials derives this node's credentials for other nodes (cluster/peer_proof.h) from its
// configuration and the member list.
//
// A user's rules have only the digest of a password. So a node that has seen a password which
// grants everything shares its password key as a cluster setting, and every member can then admit a
// node that knows this password. Thread: the control thread.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/member_list.h"
#include "quorate/cluster/peer_handshake.h"
#include "quorate/cluster/peer_proof.h"
#include "quorate/server/membership/cluster_control.h"

namespace quorate::server {

// Returns the setting by which a node announces that it proves passwords by their keys.
cluster::Setting password_keys_setting(const object::NodeId& node);
bool has_password_keys(const cluster::MemberList& members, const object::NodeId& node);
// Whether a member has a release up to 0.13.0, which proves passwords by their digests.
bool has_older_member(const cluster::MemberList& members);

class PeerCredentials {
 public:
  // REQUIRES: both outlive it.
  PeerCredentials(const ClusterControlSettings& settings, const ClusterHost& host);

  // `is_empty` says that this node may still join another cluster.
  cluster::PeerProof proof(const cluster::MemberList& members, uint64_t cluster_key,
                           bool is_empty) const;
  // Returns the settings that the other members need in order to authenticate nodes as this one
  // does.
  std::vector<cluster::Setting> missing_settings(const cluster::MemberList& members) const;
  void note_password(std::string_view password);
  // Call it for each peer that has authenticated. An empty node that has reached a node of an older
  // release must accept the connections of that node's cluster.
  void note_peer(const cluster::PeerHello& peer) {
    has_older_peer_ = has_older_peer_ || !peer.has_password_keys;
  }

 private:
  struct Password {
    std::string digest, key;
  };

  std::vector<std::string> admitting_digests(const cluster::MemberList& members) const;
  std::optional<std::string> own_key_of(const std::string& digest) const;

  const ClusterControlSettings& settings_;
  const ClusterHost& host_;
  std::deque<Password> passwords_;  // those that this process has seen, the newest first
  bool has_older_peer_ = false;
};

}  // namespace quorate::server
