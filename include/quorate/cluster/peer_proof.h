// PeerProof contains the credentials with which nodes authenticate each other. The handshake proves
// knowledge of them without sending them (peer_handshake.h).
//
// If cluster-secret is set, it is the credential. Otherwise members prove that they know the
// cluster key, so password changes do not affect them, and a joining node proves that it knows the
// clients' password. Without that check, any program that can reach the peer port could read all
// keys without the password.
//
// Thread: a plain value without shared state.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace quorate::cluster {

struct PeerProof {
  std::string secret = {};
  std::string password = {};  // a digest of the password; empty if none is required
  uint64_t cluster_key = 0;

  friend bool operator==(const PeerProof&, const PeerProof&) = default;

  // Whether only the password protects the cluster.
  bool guards() const { return secret.empty() && !password.empty(); }
  // Whether any node may join without credentials.
  bool open() const { return secret.empty() && password.empty(); }
  // Returns the digest for a PeerHello; see cluster_key_digest().
  uint64_t key_digest() const;
  // Returns the secret that both sides must know. `own_key` and `peer_key` are the values of
  // known_key_digest in their hellos.
  std::string shared_with(uint64_t own_key, uint64_t peer_key) const;
};

// Returns a non-zero digest that is equal for equal keys and secrets.
uint64_t cluster_key_digest(uint64_t cluster_key, std::string_view secret);

}  // namespace quorate::cluster
