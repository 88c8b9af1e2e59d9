#include "server/membership/peer_credentials.h"

#include <algorithm>

#include "quorate/acl/acl_text.h"
#include "quorate/cluster/shared_texts.h"

#include "server/membership/own_record.h"

namespace quorate::server {
namespace {

// Without this setting, a member of release 0.12.1 accepts a peer that has a member's id and proves
// nothing.
constexpr std::string_view kProofSetting = "members-prove";
constexpr size_t kRememberedPasswordsMax = 1024;

std::string key_setting_name(const std::string& digest) { return "password-key " + digest; }

}  // namespace

cluster::Setting password_keys_setting(const object::NodeId& node) {
  return {"has-password-keys " + object::node_id_text(node), 2, node, ""};
}

bool has_password_keys(const cluster::MemberList& members, const object::NodeId& node) {
  return members.setting(password_keys_setting(node).name) != nullptr;
}

bool has_older_member(const cluster::MemberList& members) {
  return std::ranges::any_of(members.members(), [&](const auto& entry) {
    return entry.second.belongs() && !has_password_keys(members, entry.first);
  });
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

cluster::PeerProof PeerCredentials::proof(const cluster::MemberList& members, uint64_t cluster_key,
                                          bool is_empty) const {
  using DigestUse = cluster::PeerProof::DigestUse;
  cluster::PeerProof proof{.secret = settings_.secret,
                           .alternate_secret = settings_.alternate_secret,
                           .password_keys = {},
                           .cluster_key = cluster_key};
  const std::vector<std::string> digests = admitting_digests(members);
  if (digests.empty()) return proof;
  for (const std::string& digest : digests) {
    if (proof.password_keys.size() == cluster::PeerProof::kPasswordKeysMax) break;
    if (digest.empty()) {
      proof.password_keys.emplace_back();
    } else if (auto key = own_key_of(digest)) {
      proof.password_keys.push_back(*std::move(key));
    } else if (const cluster::Setting* const shared = members.setting(key_setting_name(digest))) {
      if (!shared->value.empty()) proof.password_keys.push_back(shared->value);
    }
  }
  proof.password_digest = digests.front();
  const bool is_joining = is_empty && !is_founded(members);
  if (has_older_member(members) || (is_joining && has_older_peer_)) {
    proof.digest_use = DigestUse::all;
  } else if (is_joining) {
    proof.digest_use = DigestUse::outgoing;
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
  if (members.setting(kProofSetting) == nullptr) {
    missing.push_back({std::string(kProofSetting), 1, settings_.node, "yes"});
  }
  for (const std::string& digest : digests) {
    if (members.setting(key_setting_name(digest)) != nullptr) continue;
    if (auto key = own_key_of(digest)) {
      missing.push_back({key_setting_name(digest), 1, settings_.node, *std::move(key)});
    }
  }
  return missing;
}

}  // namespace quorate::server
