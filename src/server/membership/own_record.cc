#include "server/membership/own_record.h"

#include <algorithm>
#include <charconv>
#include <fmt/format.h>
#include <utility>

#include "quorate/cluster/colocation.h"
#include "quorate/cluster/data_format.h"
#include "quorate/cluster/token_choice.h"
#include "quorate/runtime/connector.h"
#include "quorate/runtime/log.h"

#include "server/membership/joining.h"
#include "server/membership/peer_credentials.h"
#include "server/membership/seed_conflict.h"

namespace quorate::server {
namespace {

using cluster::Member;
using cluster::MemberList;
using cluster::MemberStatus;

constexpr int kKeyBase = 16;
// The initial settings of a lone node have version 1.
constexpr uint64_t kSharedVersion = 2, kFoundedKeyVersion = 1 << 10, kFixedKeyVersion = 1 << 20;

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

// A coordinator that has restarted has lost the receipts of its last writes, so another member
// should decide about these.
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

}  // namespace

cluster::Setting cluster_key_setting(uint64_t key, const object::NodeId& writer) {
  return {std::string(kClusterKeySetting), 1, writer, fmt::format("{:016x}", key)};
}

cluster::Setting fixed_key_setting(uint64_t key, const object::NodeId& writer) {
  cluster::Setting fixed = cluster_key_setting(key, writer);
  fixed.version = kFixedKeyVersion;
  return fixed;
}

bool is_fixed_key(const cluster::Setting& setting) {
  return setting.name == kClusterKeySetting && setting.version >= kFixedKeyVersion;
}

bool has_fixed_key(const MemberList& members) {
  const cluster::Setting* const setting = members.setting(kClusterKeySetting);
  return setting != nullptr && is_fixed_key(*setting);
}

cluster::Setting founded_key_setting(uint64_t key, const object::NodeId& writer) {
  cluster::Setting founded = cluster_key_setting(key, writer);
  founded.version = kFoundedKeyVersion;
  return founded;
}

bool is_founded_key(const cluster::Setting& setting) {
  return setting.name == kClusterKeySetting && setting.version >= kFoundedKeyVersion;
}

bool is_founded(const MemberList& members) {
  const cluster::Setting* const setting = members.setting(kClusterKeySetting);
  return setting != nullptr && is_founded_key(*setting);
}

std::optional<uint64_t> cluster_key_of(const cluster::Setting& setting) {
  const std::string& text = setting.value;
  uint64_t key = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), key, kKeyBase);
  if (error != std::errc{} || end != text.data() + text.size()) return std::nullopt;
  return key;
}

MemberList list_alone(const ClusterControlSettings& settings, const MemberList* list_before) {
  const Member* const before = list_before == nullptr ? nullptr : list_before->find(settings.node);
  Member own = record_of(settings, before == nullptr ? Member{} : *before);
  if (before != nullptr) ++own.version;
  own.status = MemberStatus::normal;
  own.admitted = {};
  own.tokens = cluster::choose_tokens({}, own.on_ring(), settings.quorum.replicas);
  MemberList list;
  list.merge(own);
  announce(settings, list);
  if (list_before != nullptr) {
    copy_texts(*list_before, list, cluster::TextKind::function_library);
    copy_texts(*list_before, list, cluster::TextKind::search_index);
    copy_texts(*list_before, list, cluster::TextKind::colocation);
    copy_seed_marks(*list_before, list);
    for (const auto kind : {cluster::TextKind::user, cluster::TextKind::directive}) {
      copy_texts(*list_before, list, kind, cluster::kClusterTextVersion);
    }
    const bool was_alone = before != nullptr && before->belongs() && list_before->size() == 1;
    if (was_alone) {
      cluster::copy_region_state(*list_before, list);
      if (is_founded(*list_before) && !has_fixed_key(*list_before)) {
        list.merge(*list_before->setting(kClusterKeySetting));
      }
    } else {
      cluster::detach_from_region(*list_before, list);
    }
    for (const std::string_view name : {cluster::kDatabasesSetting, cluster::kReplicaOfSetting,
                                        cluster::kLoadSetting, cluster::kLeftOutSetting}) {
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
  const Member* const before = file->find(settings.node);
  const bool belongs = before != nullptr && before->belongs();
  if (!belongs) return list_alone(settings, &*file);
  if (file->size() == 1) {
    MemberList list = list_alone(settings, &*file);
    // Keep the tombstones, so that removed members learn of their removal if they come back.
    for (const auto& [id, member] : file->members()) {
      if (!member.belongs()) list.merge(member);
    }
    return list;
  }
  Member own = record_of(settings, *before);
  const auto owners = std::ranges::count_if(
      file->members(), [](const auto& entry) { return entry.second.has_tokens(); });
  if (std::cmp_greater(owners, quorum_of(*file).replicas)) {
    own.weight = before->weight;
    own.zone = before->zone;
    own.host = before->host;
    const bool is_upgraded = data_format_of(*file, settings.node) < cluster::kLastReleaseFormat;
    if (is_upgraded) file->merge(cluster::no_automatic_rules_setting());
  } else if (own.has_tokens() &&
             (own.weight != before->weight || needs_ring_move(settings, *file, own))) {
    own.tokens = cluster::choose_tokens(file->on_ring(), own.on_ring(), quorum_of(*file).replicas);
  }
  if (own != *before) {
    ++own.version;
    file->merge(own);
  }
  announce(settings, *file);
  return *std::move(file);
}

bool needs_ring_move(const ClusterControlSettings& settings, const MemberList& members,
                     const Member& own) {
  return own.weight != settings.weight || own.zone != settings.zone ||
         (settings.reduces_tokens && cluster::has_surplus_tokens(members.on_ring(), own.on_ring()));
}

Member rejoining_record(const ClusterControlSettings& settings, const Member& own) {
  Member elsewhere = joining_record(own);
  elsewhere.weight = settings.weight;
  elsewhere.zone = settings.zone;
  elsewhere.host = settings.machine;
  return elsewhere;
}

bool has_data_settings(const MemberList& members) {
  return knows_texts(members, cluster::TextKind::function_library) ||
         knows_texts(members, cluster::TextKind::search_index) ||
         knows_texts(members, cluster::TextKind::colocation) ||
         members.setting(cluster::kDatabasesSetting) != nullptr ||
         members.setting(cluster::kReplicaOfSetting) != nullptr || cluster::LoadState::of(members);
}

bool has_lowest_id(const MemberList& members, const object::NodeId& self) {
  const auto first = std::ranges::find_if(members.members(),
                                          [](const auto& entry) { return entry.second.belongs(); });
  return first->first == self;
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

std::vector<cluster::Setting> lasting_quorum(const MemberList& members,
                                             const object::NodeId& self) {
  const cluster::Setting* const key = members.setting(kClusterKeySetting);
  const uint64_t version = std::max<uint64_t>(key == nullptr ? 1 : key->version,
                                              members.size() > 1 ? kSharedVersion : 1);
  std::vector<cluster::Setting> settings = quorum_settings(quorum_of(members), self);
  const cluster::Setting* const known = members.setting(settings.front().name);
  if (version <= (known == nullptr ? 1 : known->version)) return {};
  for (cluster::Setting& setting : settings) setting.version = version;
  return settings;
}

std::optional<Member> record_among_others(const MemberList& members, const object::NodeId& self) {
  Member own = *members.find(self);
  const bool both_alone = members.size() == 2;
  if (own.status != MemberStatus::normal || (both_alone && has_lowest_id(members, self))) return {};
  ++own.version;
  own.tokens =
      cluster::choose_tokens(members.on_ring(), own.on_ring(), quorum_of(members).replicas);
  return own;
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
