#include "membership/introductions.h"

#include <algorithm>
#include <optional>
#include <ranges>

#include "quorate/cluster/configuration.h"
#include "quorate/cluster/data_format.h"
#include "quorate/membership/own_record.h"

#include "membership/gossip_lane.h"
#include "membership/reconfiguration.h"

namespace quorate::server {

using cluster::Configuration;
using cluster::Liveness;
using cluster::Member;
using cluster::MemberList;
using object::NodeId;

namespace {

// What the nodes of a member list have to lose, in ascending order.
enum class Establishment : uint8_t {
  waiting,  // No member stores slots.
  lone,     // It is alone and empty.
  founded,  // The same, but it has chosen a configuration.
  cluster,  // It has data or several members, and joins no other.
};

Establishment establishment_of(const MemberList& list) {
  const Configuration configuration = Configuration::of(list);
  if (configuration.active.members.empty()) return Establishment::waiting;
  if (list.size() > 1 || has_fixed_key(list)) return Establishment::cluster;
  return configuration.is_chosen() ? Establishment::founded : Establishment::lone;
}

// Such a cluster must stay readable for 0.14.0, which knows no configurations.
bool awaits_upgrade(const MemberList& list) {
  const Configuration configuration = Configuration::of(list);
  const auto is_older = [&list](const cluster::RingMember& member) {
    return data_format_of(list, member.id) < cluster::kConfigurationFormat;
  };
  return !configuration.is_chosen() &&
         (configuration.active.members.size() > 1 || has_fixed_key(list)) &&
         std::ranges::any_of(configuration.active.members, is_older);
}

}  // namespace

std::optional<cluster::NodeAddress> Introductions::address_of(const NodeId& stranger) const {
  if (stranger_.first != stranger) return std::nullopt;
  return stranger_.second;
}

void Introductions::forget_all(const MemberList& former_members) {
  met_.insert_range(std::views::keys(former_members.members()));
  for (const NodeId& node : std::exchange(met_, {}))
    parts_.links.drop(node, "this node is alone now");
  mutual_.clear();
}

void Introductions::introduce(const NodeId& node) {
  met_.insert(node);
  parts_.fix_key();
  parts_.links.send(node, kMeetMessage, {});
  parts_.gossip().exchange_with(node);
}

// A member whose handshake was interrupted may not have this node in its list, and then ignores its
// probes. So the two meet again.
void Introductions::on_connected(const NodeId& node) {
  const bool is_silent =
      members().belongs(node) && parts_.gossip().liveness(node) >= Liveness::suspected;
  if (is_silent && !mutual_.contains(node)) introduce(node);
}

// One of the two lists may be outdated, or one node may have lost its list.
bool Introductions::is_of_same_cluster(const NodeId& stranger, const MemberList& theirs) const {
  const Configuration own = Configuration::of(members()), other = Configuration::of(theirs);
  if (own.is_chosen() && other.is_chosen()) return own.cluster_key == other.cluster_key;
  const auto is_ours = [&](const cluster::RingMember& member) {
    return member.id == parts_.self || own.active.has(member.id);
  };
  const std::optional<uint64_t> key = cluster_key_of(members());
  const bool are_acquainted =
      theirs.find(parts_.self) != nullptr || members().find(stranger) != nullptr;
  return std::ranges::any_of(other.active.members, is_ours) ||
         (key && key == cluster_key_of(theirs) && are_acquainted);
}

bool Introductions::admits(const NodeId& stranger, std::span<const Member> their_members,
                           std::span<const cluster::Setting> their_settings) {
  MemberList theirs;
  for (const Member& member : their_members) theirs.merge(member);
  for (const cluster::Setting& setting : their_settings) theirs.merge(setting);
  const Member* const record = theirs.find(stranger);
  if (record == nullptr) return false;  // a valid list contains its sender
  stranger_ = {stranger, record->address};
  parts_.fix_key();
  if (is_of_same_cluster(stranger, theirs)) return true;
  if (awaits_upgrade(members()) || awaits_upgrade(theirs)) {
    refuse(*record, kUpgradeUnfinished);
    return false;
  }
  const Establishment own = establishment_of(members()), other = establishment_of(theirs);
  if (own == Establishment::waiting) return true;
  if (own == Establishment::cluster && other == Establishment::cluster) {
    refuse(*record, cluster::kOtherClustersData);
  } else if (own < other || (own == other && parts_.self > stranger)) {
    must_join_ = true;
  } else {
    // The joining side merges first. If the contact were lost before it has, it would be a dead
    // member here, and might take writes of its own, with which it could never join.
    introduce(stranger);
  }
  return false;
}

void Introductions::refuse(const Member& stranger, const std::string& reason) {
  parts_.refusals.cannot_join(stranger.id, stranger.address.ip, reason);
  met_.erase(stranger.id);
  parts_.links.send(stranger.id, kRefusal, reason);
  parts_.meetings.refused(stranger.id, reason);
}

void Introductions::receive(const NodeId& from, uint8_t type, std::string_view body) {
  if (type == kMeetMessage) {
    met_.insert(from);
  } else if (type == kRefusal) {
    met_.erase(from);
    parts_.meetings.refused(from, std::string(body.substr(0, kRefusalBytesMax)));
  } else if (type == kGossipMessage && (met_.contains(from) || members().find(from) != nullptr)) {
    parts_.gossip().receive(from, body);
    if (!std::exchange(must_join_, false)) return;
    parts_.give_up_slots();
    parts_.gossip().start();
    parts_.gossip().receive(from, body);
    if (members().belongs(from)) introduce(from);
  }
}

}  // namespace quorate::server
