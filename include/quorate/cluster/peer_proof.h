// PeerProof: what a node must know to be let in by others, and proves without sending it
// (peer_handshake.h).
//
// With a cluster-secret that is it. Without one members know the cluster key, whatever has become
// of passwords since they joined, and a node that joins knows the password of clients: else
// any program that reaches the port of nodes could read all keys without it. Releases before this
// one prove nothing but a cluster-secret. Those of them that are members may stay until all members
// can.
//
// Thread: values, no shared state.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace quorate::cluster {

struct PeerProof {
  std::string secret = {};
  std::string password = {};  // a digest of it; empty: none is needed
  uint64_t cluster_key = 0;
  bool by_all = false;  // every member can prove what it knows

  friend bool operator==(const PeerProof&, const PeerProof&) = default;

  // Whether a release that can prove nothing but a secret is to be kept out, if it is no member.
  bool guards() const { return secret.empty() && !password.empty(); }
  // Whether anybody may join.
  bool open() const { return secret.empty() && password.empty(); }
  // For a PeerHello: equal where cluster keys and secrets are, and not 0.
  uint64_t key_digest() const;
  // What both sides have to know. `own_key` and `peer_key` are what their hellos say.
  std::string shared_with(uint64_t own_key, uint64_t peer_key) const;
};

// The objection to a release that is kept out.
inline constexpr const char* kCannotProve =
    "its release cannot prove that it knows the password: it needs a newer one, or all nodes a "
    "cluster-secret";

// Equal for equal keys and secrets, and not 0.
uint64_t cluster_key_digest(uint64_t cluster_key, std::string_view secret);

}  // namespace quorate::cluster
