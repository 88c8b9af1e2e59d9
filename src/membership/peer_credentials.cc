#include "membership/peer_credentials.h"

#include <algorithm>

#include "quorate/acl/acl_text.h"
#include "quorate/cluster/shared_texts.h"
#include "quorate/object/codec.h"

#include "membership/moves.h"

namespace quorate::server {
namespace {

constexpr size_t kRememberedPasswordsMax = 1024;
constexpr std::string_view kMemberKeySetting = "member-key";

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

cluster::PeerProof PeerCredentials::proof_of_cluster_key(const cluster::MemberList& members,
                                                         uint64_t cluster_key) const {
  cluster::PeerProof of_cluster = proof(members, cluster_key);
  of_cluster.cluster_key = cluster_key;
  return of_cluster;
}

void PeerCredentials::announce(cluster::Gossip& gossip, runtime::Random& random) const {
  for (const cluster::Setting& setting : missing_settings(gossip.members()))
    gossip.announce(setting);
  if (const auto key = next_member_key(gossip.members(), random)) gossip.announce_urgently(*key);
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
  if (const cluster::Setting* const rotated = members.setting(kMemberKeySetting))
    proof.cluster_key = object::ByteReader(rotated->value).fixed64();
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
  if (members.size() == 1 || !uses_passwords()) return missing;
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

// Several members may replace the key at once, and the merge of their settings picks one. The key
// stays while no password could admit a member that misses the change.
std::optional<cluster::Setting> PeerCredentials::next_member_key(const cluster::MemberList& members,
                                                                 runtime::Random& random) const {
  const cluster::Setting* const present = members.setting(kMemberKeySetting);
  const uint64_t version = departure_clock(members);
  if (version <= (present == nullptr ? 0 : present->version)) return std::nullopt;
  if (!uses_passwords() || !members.find(settings_.node)->belongs() ||
      common_data_format(members) < cluster::kConfigurationFormat ||
      proof(members, 0).password_keys.empty()) {
    return std::nullopt;
  }
  cluster::Setting next{std::string(kMemberKeySetting), version, settings_.node, ""};
  object::ByteWriter(next.value).fixed64(random.next());
  return next;
}

}  // namespace quorate::server
