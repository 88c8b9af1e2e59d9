#include "quorate/cluster/peer_proof.h"

#include <algorithm>

#include "quorate/object/codec.h"
#include "quorate/runtime/digest.h"

namespace quorate::cluster {

uint64_t PeerProof::key_digest() const { return cluster_key_digest(cluster_key, secret); }

std::string PeerProof::shared_with(uint64_t own_key, uint64_t peer_key) const {
  if (!secret.empty()) return secret;
  if (peer_key != own_key) return password;
  std::string key = "member";
  object::ByteWriter(key).fixed64(cluster_key);
  return key;
}

uint64_t cluster_key_digest(uint64_t cluster_key, std::string_view secret) {
  std::string bytes = "cluster key";
  object::ByteWriter(bytes).fixed64(cluster_key);
  const runtime::Sha256 digest = runtime::hmac_sha256(secret, bytes);
  object::ByteReader in({reinterpret_cast<const char*>(digest.data()), digest.size()});
  return std::max<uint64_t>(in.fixed64(), 1);
}

}  // namespace quorate::cluster
