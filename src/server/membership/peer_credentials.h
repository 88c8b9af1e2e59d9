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
#include "quorate/cluster/peer_proof.h"
#include "quorate/server/membership/cluster_control.h"

namespace quorate::server {

// Returns the setting by which a node announces that it proves passwords by their keys. A node of
// 0.14.0 accepts the digest of a password while a member lacks it.
cluster::Setting password_keys_setting(const object::NodeId& node);
bool has_password_keys(const cluster::MemberList& members, const object::NodeId& node);

class PeerCredentials {
 public:
  // REQUIRES: both outlive it.
  PeerCredentials(const ClusterControlSettings& settings, const ClusterHost& host);

  cluster::PeerProof proof(const cluster::MemberList& members, uint64_t cluster_key) const;
  // Returns the settings that the other members need in order to authenticate nodes as this one
  // does.
  std::vector<cluster::Setting> missing_settings(const cluster::MemberList& members) const;
  void note_password(std::string_view password);

 private:
  struct Password {
    std::string digest, key;
  };

  std::vector<std::string> admitting_digests(const cluster::MemberList& members) const;
  std::optional<std::string> own_key_of(const std::string& digest) const;

  const ClusterControlSettings& settings_;
  const ClusterHost& host_;
  std::deque<Password> passwords_;  // those that this process has seen, the newest first
};

}  // namespace quorate::server
