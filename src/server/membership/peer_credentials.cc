#include "server/membership/peer_credentials.h"

#include <fmt/format.h>
#include <string>

#include "quorate/cluster/shared_texts.h"
#include "quorate/dispatch/acl/acl_text.h"

namespace quorate::server {
namespace {

constexpr std::string_view kProofSetting = "members-prove";

}  // namespace

cluster::PeerProof proof_of(const ClusterControlSettings& settings,
                            const cluster::MemberList& members, uint64_t cluster_key,
                            std::string_view requirepass) {
  const auto users = cluster::shared_texts_of(members, cluster::TextKind::user);
  // If no user has full access by password, no node may join without a cluster-secret. So use a
  // password that outsiders cannot know.
  const std::string unknown = fmt::format("{:016x}", cluster_key);
  return {.secret = settings.secret,
          .password = redis::full_password(users, requirepass).value_or(unknown),
          .cluster_key = cluster_key};
}

std::optional<cluster::Setting> proof_setting(const cluster::MemberList& members,
                                              const object::NodeId& self,
                                              const cluster::PeerProof& proof) {
  if (members.size() == 1 || !proof.guards() || members.setting(kProofSetting) != nullptr)
    return {};
  return cluster::Setting{std::string(kProofSetting), 1, self, "yes"};
}

}  // namespace quorate::server
