// PeerCredentials derives this node's credentials for other nodes (cluster/peer_proof.h) from its
// configuration and the member list.
//
// A user's rules have only the digest of a password. So a node that has seen a password which
// grants everything shares its password key as a cluster setting, and every member can then admit a
// node that knows this password.
//
// Members prove the *member key*. It is the cluster key until the first member departs, and each
// departure replaces it. A member that has missed that proves a password, as a new node does.
//
// Thread: the control thread.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/gossip.h"
#include "quorate/cluster/member_list.h"
#include "quorate/cluster/peer_proof.h"
#include "quorate/membership/cluster_control.h"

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
  // The hellos tell clusters apart by the cluster key, which is never rotated.
  cluster::PeerProof proof_of_cluster_key(const cluster::MemberList& members,
                                          uint64_t cluster_key) const;
  // Announces missing_settings() and next_member_key().
  void announce(cluster::Gossip& gossip, runtime::Random& random) const;
  // Returns the settings that the other members need in order to authenticate nodes as this one
  // does.
  std::vector<cluster::Setting> missing_settings(const cluster::MemberList& members) const;
  // Returns a new member key if a former member may know the present one.
  std::optional<cluster::Setting> next_member_key(const cluster::MemberList& members,
                                                  runtime::Random& random) const;
  void note_password(std::string_view password);

 private:
  struct Password {
    std::string digest, key;
  };

  bool uses_passwords() const {
    return settings_.secret.empty() || settings_.alternate_secret == "";
  }
  std::vector<std::string> admitting_digests(const cluster::MemberList& members) const;
  std::optional<std::string> own_key_of(const std::string& digest) const;

  const ClusterControlSettings& settings_;
  const ClusterHost& host_;
  std::deque<Password> passwords_;  // those that this process has seen, the newest first
};

}  // namespace quorate::server
