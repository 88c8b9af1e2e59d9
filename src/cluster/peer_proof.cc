#include "quorate/cluster/peer_proof.h"

#include <algorithm>
#include <iterator>

#include "quorate/object/codec.h"
#include "quorate/runtime/digest.h"

namespace quorate::cluster {
namespace {

// Returns the secrets that PeerProof::shared_with() has in place of an empty cluster-secret.
std::vector<std::string> without_secret(const PeerProof& proof, uint64_t peer_digest) {
  if (!proof.is_own_key(peer_digest)) return proof.password_keys;
  std::string key = "member";
  object::ByteWriter(key).fixed64(proof.cluster_key);
  return {key};
}

}  // namespace

bool PeerProof::open() const {
  const bool needs_secret = !secret.empty() && alternate_secret != "";
  return !needs_secret && std::ranges::any_of(password_keys, &std::string::empty);
}

uint64_t PeerProof::key_digest() const { return cluster_key_digest(cluster_key, secret); }

bool PeerProof::is_own_key(uint64_t digest) const {
  return digest == key_digest() ||
         (alternate_secret && digest == cluster_key_digest(cluster_key, *alternate_secret));
}

std::vector<std::string> PeerProof::shared_with(uint64_t peer_digest) const {
  std::vector<std::string> secrets{secret};
  if (alternate_secret && *alternate_secret != secret) secrets.push_back(*alternate_secret);
  std::vector<std::string> shared;
  for (const std::string& of : secrets) {
    if (of.empty()) {
      std::ranges::move(without_secret(*this, peer_digest), std::back_inserter(shared));
    } else {
      shared.push_back(of);
    }
  }
  return shared;
}

std::string password_key(std::string_view password) {
  // The password is the message, because HMAC would replace a long key with its SHA-256 digest.
  const runtime::Sha256 key = runtime::hmac_sha256("Quorate password key", password);
  return {key.begin(), key.end()};
}

uint64_t cluster_key_digest(uint64_t cluster_key, std::string_view secret) {
  std::string bytes = "cluster key";
  object::ByteWriter(bytes).fixed64(cluster_key);
  const runtime::Sha256 digest = runtime::hmac_sha256(secret, bytes);
  object::ByteReader in({reinterpret_cast<const char*>(digest.data()), digest.size()});
  return std::max<uint64_t>(in.fixed64(), 1);
}

}  // namespace quorate::cluster
