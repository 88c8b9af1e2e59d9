// PeerProof contains the credentials with which nodes authenticate each other. The handshake proves
// knowledge of them without sending them (peer_handshake.h).
//
// If cluster-secret is set, it is the credential. Otherwise members prove that they know the
// cluster key, so password changes do not affect them, and a joining node proves that it knows a
// password of the clients. Without that check, any program that can reach the peer port could read
// all keys without the password.
//
// The proof of a password uses a *password key*, which cannot be computed from the SHA-256 digest
// that ACL LIST and backups show.
//
// Thread: a plain value without shared state.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace quorate::cluster {

struct PeerProof {
  static constexpr size_t kPasswordKeysMax = 15;

  std::string secret = {};
  // A second secret that is accepted during a rotation. An empty one stands for having no secret.
  std::optional<std::string> alternate_secret = {};
  // The keys of the passwords that admit a node. An empty key admits a node without a password.
  std::vector<std::string> password_keys = {std::string()};
  uint64_t cluster_key = 0;

  friend bool operator==(const PeerProof&, const PeerProof&) = default;

  // Whether only passwords protect the cluster.
  bool guards() const { return secret.empty() && !open(); }
  // Whether any node may join without credentials.
  bool open() const;
  // Returns the digest for a PeerHello; see cluster_key_digest().
  uint64_t key_digest() const;
  // Whether a peer's digest is that of this cluster key, under either secret.
  bool is_own_key(uint64_t digest) const;

  // Returns the secrets of which the peer must know one, the preferred one first. There are at most
  // kPasswordKeysMax + 1, and none if the peer cannot be admitted. `peer_digest` is its
  // PeerHello::known_key_digest.
  std::vector<std::string> shared_with(uint64_t peer_digest) const;
};

// Returns a non-zero digest that is equal for equal keys and secrets.
uint64_t cluster_key_digest(uint64_t cluster_key, std::string_view secret);
// REQUIRES: the password is not empty.
std::string password_key(std::string_view password);

}  // namespace quorate::cluster
