#include "server/membership/peer_credentials.h"

#include <algorithm>

#include "quorate/acl/acl_text.h"
#include "quorate/cluster/shared_texts.h"

namespace quorate::server {
namespace {

constexpr size_t kRememberedPasswordsMax = 1024;

std::string key_setting_name(const std::string& digest) { return "password-key " + digest; }

}  // namespace

cluster::Setting password_keys_setting(const object::NodeId& node) {
  return {"has-password-keys " + object::node_id_text(node), 2, node, ""};
}

bool has_password_keys(const cluster::MemberList& members, const object::NodeId& node) {
  return members.setting(password_keys_setting(node).name) != nullptr;
}

PeerCredentials::PeerCredentials(const ClusterControlSettings& settings, const ClusterHost& host)
    : settings_(settings), host_(host) {
  for (const std::string& password : settings.passwords) note_password(password);
}

void PeerCredentials::note_password(std::string_view password) {
  if (password.empty()) return;
  std::string digest = redis::password_digest(password);
  if (std::ranges::contains(passwords_, digest, &Password::digest)) return;
  passwords_.push_front({std::move(digest), cluster::password_key(password)});
  if (passwords_.size() > kRememberedPasswordsMax) passwords_.pop_back();
}

// A password alone must not admit a node if it admits no client.
std::vector<std::string> PeerCredentials::admitting_digests(
    const cluster::MemberList& members) const {
  if (host_.admits_only_certificates()) return {};
  return redis::full_passwords(cluster::shared_texts_of(members, cluster::TextKind::user),
                               host_.requirepass());
}

std::optional<std::string> PeerCredentials::own_key_of(const std::string& digest) const {
  const std::string requirepass = host_.requirepass();
  if (!requirepass.empty() && redis::password_digest(requirepass) == digest) {
    return cluster::password_key(requirepass);
  }
  const auto known = std::ranges::find(passwords_, digest, &Password::digest);
  if (known == passwords_.end()) return std::nullopt;
  return known->key;
}

cluster::PeerProof PeerCredentials::proof(const cluster::MemberList& members,
                                          uint64_t cluster_key) const {
  cluster::PeerProof proof{.secret = settings_.secret,
                           .alternate_secret = settings_.alternate_secret,
                           .password_keys = {},
                           .cluster_key = cluster_key};
  for (const std::string& digest : admitting_digests(members)) {
    if (proof.password_keys.size() == cluster::PeerProof::kPasswordKeysMax) break;
    if (digest.empty()) {
      proof.password_keys.emplace_back();
    } else if (auto key = own_key_of(digest)) {
      proof.password_keys.push_back(*std::move(key));
    } else if (const cluster::Setting* const shared = members.setting(key_setting_name(digest))) {
      if (!shared->value.empty()) proof.password_keys.push_back(shared->value);
    }
  }
  return proof;
}

std::vector<cluster::Setting> PeerCredentials::missing_settings(
    const cluster::MemberList& members) const {
  std::vector<cluster::Setting> missing;
  const bool uses_passwords = settings_.secret.empty() || settings_.alternate_secret == "";
  if (members.size() == 1 || !uses_passwords) return missing;
  const std::vector<std::string> digests = admitting_digests(members);
  const bool is_open = digests.size() == 1 && digests.front().empty();
  if (is_open) return missing;
  for (const std::string& digest : digests) {
    if (members.setting(key_setting_name(digest)) != nullptr) continue;
    if (auto key = own_key_of(digest)) {
      missing.push_back({key_setting_name(digest), 1, settings_.node, *std::move(key)});
    }
  }
  return missing;
}

}  // namespace quorate::server
