#include "quorate/membership/own_record.h"

#include <algorithm>
#include <fmt/format.h>
#include <set>
#include <string>
#include <utility>

#include "quorate/acl/acl_user.h"
#include "quorate/cluster/colocation.h"
#include "quorate/cluster/data_format.h"
#include "quorate/cluster/imported_users.h"
#include "quorate/cluster/token_choice.h"
#include "quorate/config/config_directives.h"
#include "quorate/config/configured_directives.h"
#include "quorate/psync/master/last_restore_point.h"
#include "quorate/runtime/connector.h"
#include "quorate/runtime/log.h"
#include "quorate/runtime/words.h"

#include "membership/peer_credentials.h"
#include "membership/seed_conflict.h"

namespace quorate::server {
namespace {

using cluster::Member;
using cluster::MemberList;
using cluster::MemberStatus;

constexpr std::string_view kClusterKeySetting = "cluster-key";
constexpr int kKeyBase = 16;
// In 0.14.0, empty nodes agree on a key with a lower version.
constexpr uint64_t kFixedKeyVersion = 1 << 20;

// Applies the configuration to the record. Its tokens, stage and version stay unchanged.
Member record_of(const ClusterControlSettings& settings, const Member& before) {
  Member own = before;
  own.id = settings.node;
  own.epoch = settings.epoch;
  own.address = settings.address;
  // Without a configured ip, keep the one that an earlier incarnation has learned.
  if (own.address.ip.empty()) own.address.ip = before.address.ip;
  own.weight = settings.weight;
  own.zone = settings.zone;
  own.host = settings.machine;
  return own;
}

// A leader that has restarted has lost the receipts of its last writes, so another member should
// decide about these.
void resign(const object::NodeId& self, MemberList& list) {
  if (cluster::incumbent_of(list) != self) return;
  std::optional<object::NodeId> successor;
  uint32_t highest_priority = 0;
  for (const auto& [id, member] : list.members()) {
    const uint32_t priority = candidacy_of(list, id).value_or(cluster::Candidacy()).priority;
    if (id == self || !member.belongs() || priority <= highest_priority) continue;
    successor = id;
    highest_priority = priority;
  }
  if (successor) list.merge(cluster::incumbent_setting(list, *successor, self, 0));
}

// Adds the settings that a node announces at each start.
void announce(const ClusterControlSettings& settings, MemberList& list) {
  list.merge(cluster::data_format_setting(settings.node, settings.data_format));
  list.merge(password_keys_setting(settings.node));
  for (const auto& setting : candidacy_settings(list, settings.node, settings.candidacy)) {
    list.merge(setting);
  }
  if (settings.coordinators != cluster::kDefaultCoordinators) {
    list.merge(cluster::configured_coordinators(settings.coordinators, settings.node));
  }
  resign(settings.node, list);
}

// A lone node is its own majority, so its options decide at each start.
void keep_configuration(const ClusterControlSettings& settings, const MemberList& before,
                        MemberList& alone) {
  const auto chosen = cluster::Configuration::chosen(before);
  if (!chosen) return;
  cluster::Configuration next{
      .number = chosen->number,
      .forces = chosen->forces,
      .cluster_key = chosen->cluster_key,
      .active = {alone.on_ring(), settings.quorum, chosen->active.coordinators},
      .wanted = settings.quorum,
      .generation = chosen->generation};
  if (next != *chosen) ++next.number;
  alone.merge(next.setting());
}

// What the configuration says about a user wins, so that an edit of it can always revoke access.
void keep_imported_users(const ClusterControlSettings& settings, const MemberList& before,
                         MemberList& alone) {
  for (const auto& [name, record] : text_records(before, cluster::TextKind::user)) {
    const bool is_configured =
        settings.users.contains(name) || (name == redis::kDefaultUser && settings.has_requirepass);
    if (is_configured || record.value.empty() || !is_imported_user(before, name)) continue;
    alone.merge(record);
    alone.merge(*before.setting(cluster::import_mark_name(name)));
  }
}

// Returns the names of the settings that store a lone node's CONFIG SET of a directive in which
// nodes may differ. Such a value was not meant for a cluster that the node joins later.
std::set<std::string> lone_directive_settings(const MemberList& alone) {
  std::set<std::string> names;
  for (const auto& [name, record] : text_records(alone, cluster::TextKind::directive)) {
    const Directive* const directive = find_directive(name);
    if (directive != nullptr && !directive->has(kShared)) names.insert(record.name);
  }
  return names;
}

}  // namespace

cluster::Setting fixed_key_setting(uint64_t key, const object::NodeId& writer) {
  return {std::string(kClusterKeySetting), kFixedKeyVersion, writer, fmt::format("{:016x}", key)};
}

bool has_fixed_key(const MemberList& members) {
  const cluster::Setting* const setting = members.setting(kClusterKeySetting);
  return setting != nullptr && setting->version >= kFixedKeyVersion;
}

std::optional<uint64_t> cluster_key_of(const MemberList& members) {
  if (const auto chosen = cluster::Configuration::chosen(members)) return chosen->cluster_key;
  return runtime::number_in(members.value_of(kClusterKeySetting), kKeyBase);
}

Member configured_record(const ClusterControlSettings& settings, const MemberList& members) {
  const Member& before = *members.find(settings.node);
  Member own = record_of(settings, before);
  if (members.setting(cluster::kConfigurationSetting) == nullptr && before.has_tokens()) {
    own.weight = before.weight;
    own.zone = before.zone;
    own.host = before.host;
  } else if (!before.wants_to_leave()) {
    own.status = std::min(own.status, MemberStatus::normal);
    own.wants_new_tokens = settings.reduces_tokens;
  }
  if (own != before) ++own.version;
  return own;
}

MemberList list_alone(const ClusterControlSettings& settings, const MemberList* list_before) {
  const Member* const before = list_before == nullptr ? nullptr : list_before->find(settings.node);
  Member own = record_of(settings, before == nullptr ? Member{} : *before);
  if (before != nullptr) ++own.version;
  own.status = MemberStatus::normal;
  own.admitted = {};
  own.wants_new_tokens = false;
  own.tokens = cluster::choose_tokens({}, own.on_ring(), settings.quorum.replicas);
  MemberList list;
  list.merge(own);
  announce(settings, list);
  if (list_before != nullptr) {
    copy_texts(*list_before, list, cluster::TextKind::function_library);
    copy_texts(*list_before, list, cluster::TextKind::search_index);
    copy_texts(*list_before, list, cluster::TextKind::colocation);
    copy_seed_marks(*list_before, list);
    ConfiguredDirectives::copy_record(settings.node, *list_before, list);
    for (const auto kind : {cluster::TextKind::user, cluster::TextKind::directive}) {
      copy_texts(*list_before, list, kind, cluster::kClusterTextVersion);
    }
    keep_imported_users(settings, *list_before, list);
    const bool was_alone = before != nullptr && before->belongs() && list_before->size() == 1;
    if (was_alone) {
      cluster::copy_region_state(*list_before, list);
      keep_configuration(settings, *list_before, list);
    } else {
      cluster::detach_from_region(*list_before, list);
    }
    for (const std::string_view name :
         {cluster::kDatabasesSetting, cluster::kReplicaOfSetting, cluster::kLoadSetting,
          cluster::kLeftOutSetting, redis::LastRestorePoint::kSetting}) {
      const cluster::Setting* const kept = list_before->setting(name);
      if (kept != nullptr) list.merge(*kept);
    }
  }
  for (cluster::Setting& user : text_settings({}, cluster::TextKind::user, settings.users)) {
    user.version = 1;
    user.writer = settings.node;
    list.merge(user);
  }
  if (!settings.conflict_policies.empty()) {
    list.merge(settings.conflict_policies.setting(settings.node));
  }
  if (settings.quorum == cluster::Quorum{}) return list;
  for (const auto& setting : quorum_settings(settings.quorum, settings.node)) list.merge(setting);
  return list;
}

MemberList list_at_start(const ClusterControlSettings& settings, std::optional<MemberList> file) {
  if (!file) return list_alone(settings, nullptr);
  if (!file->belongs(settings.node)) return list_alone(settings, &*file);
  if (file->size() == 1) {
    MemberList list = list_alone(settings, &*file);
    // Keep the tombstones, so that removed members learn of their removal if they come back.
    for (const auto& [id, member] : file->members()) {
      if (!member.belongs()) list.merge(member);
    }
    return list;
  }
  const cluster::Placement active = cluster::Configuration::of(*file).active;
  const bool is_upgraded = data_format_of(*file, settings.node) < cluster::kLastReleaseFormat;
  if (is_upgraded && active.members.size() > active.quorum.replicas)
    file->merge(cluster::no_automatic_rules_setting());
  file->merge(configured_record(settings, *file));
  announce(settings, *file);
  return *std::move(file);
}

MemberList list_to_join(const MemberList& alone, const object::NodeId& self) {
  Member own = *alone.find(self);
  own.status = MemberStatus::joining;
  own.tokens.clear();
  ++own.version;
  MemberList list;
  list.merge(own);
  const std::vector<cluster::Setting> quorum = cluster::quorum_settings({}, self);
  const std::set<std::string> lone_directives = lone_directive_settings(alone);
  for (const auto& [name, setting] : alone.settings()) {
    const bool is_of_ring = name == cluster::kConfigurationSetting || name == kClusterKeySetting ||
                            std::ranges::contains(quorum, name, &cluster::Setting::name);
    if (!is_of_ring && !lone_directives.contains(name)) list.merge(setting);
  }
  return list;
}

Member left_record(Member member, uint64_t version) {
  member.version = version;
  member.status = MemberStatus::left;
  member.tokens.clear();
  member.admitted = {};
  return member;
}

bool has_data_settings(const MemberList& members) {
  return knows_texts(members, cluster::TextKind::function_library) ||
         knows_texts(members, cluster::TextKind::search_index) ||
         knows_texts(members, cluster::TextKind::colocation) ||
         members.setting(cluster::kDatabasesSetting) != nullptr ||
         members.setting(cluster::kReplicaOfSetting) != nullptr || cluster::LoadState::of(members);
}

std::vector<cluster::Setting> lasting_settings(const MemberList& members,
                                               const object::NodeId& self) {
  std::vector<cluster::Setting> lasting;
  for (const auto& [name, setting] : members.settings()) {
    if (setting.writer != self || setting.version != 1) continue;
    lasting.push_back(setting);
    ++lasting.back().version;
  }
  return lasting;
}

void warn_of_differences(const ClusterControlSettings& settings, const MemberList& members) {
  if (cluster::ConflictPolicies::of(members) != settings.conflict_policies) {
    spdlog::warn("The cluster's conflict-policy differs from the configuration and overrides it");
  }
}

std::string name_in(const MemberList& members, const object::NodeId& node) {
  const Member* const member = members.find(node);
  std::string id = object::node_id_text(node);
  return member == nullptr ? id : fmt::format("{} ({})", id, node_address_text(member->address));
}

cluster::PeerHello hello_of(const ClusterControlSettings& settings,
                            const cluster::NodeAddress& address) {
  cluster::PeerHello hello;
  hello.cluster_name = settings.cluster_name;
  hello.node = settings.node;
  hello.epoch = settings.epoch;
  hello.shards = settings.shards;
  hello.databases = settings.databases;
  hello.ip = address.ip;
  hello.client_port = address.port;
  hello.peer_port = address.peer_port;
  return hello;
}

runtime::Status check_compatible(const cluster::PeerHello& peer, const cluster::PeerHello& own,
                                 const cluster::PeerProof& proof) {
  if (peer.lane != cluster::PeerLane::gossip) return runtime::fail("this is the lane of gossip");
  if (peer.shards != own.shards) {
    return runtime::fail(fmt::format(
        "it has {} shard threads, this node {}: all nodes must have the same number (threads)",
        peer.shards, own.shards));
  }
  if (peer.databases != 0 && peer.databases != own.databases) {
    return runtime::fail(fmt::format(
        "it has {} databases, this node {}: all nodes must have the same number (databases)",
        peer.databases, own.databases));
  }
  const bool both_fixed = peer.cluster_key_digest != 0 && own.cluster_key_digest != 0;
  if (both_fixed && !proof.is_own_key(peer.cluster_key_digest)) {
    return runtime::fail(runtime::ErrorCode::foreign_cluster, cluster::kOtherClustersData);
  }
  return {};
}

std::string ip_of(std::string_view address) {
  const size_t colon = address.rfind(':');
  std::string ip(address.substr(0, std::min(colon, address.size())));
  if (ip.starts_with('[') && ip.ends_with(']')) ip = ip.substr(1, ip.size() - 2);
  return runtime::is_ip_address(ip) ? ip : std::string();
}

bool is_loopback(std::string_view ip) { return ip.starts_with("127.") || ip == "::1"; }

std::optional<Member> OwnAddress::learn(Member own, std::string_view local_address) {
  const std::string ip = ip_of(local_address);
  const std::string& known = own.address.ip;
  if (ip.empty() || (is_loopback(ip) && !known.empty())) return std::nullopt;
  // An address from before this start may belong to another node by now, so it is replaced.
  const bool stands = std::exchange(shown_, true) && !is_loopback(known);
  if (stands || ip == known) return std::nullopt;
  spdlog::info("Other nodes reach this one at {}", ip);
  ++own.version;
  own.address.ip = ip;
  return own;
}

}  // namespace quorate::server
