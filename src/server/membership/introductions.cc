#include "server/membership/introductions.h"

#include <algorithm>

#include "server/membership/gossip_lane.h"
#include "server/membership/own_record.h"

namespace quorate::server {

using cluster::Liveness;
using cluster::Member;
using cluster::MemberStatus;
using object::NodeId;

namespace {

Establishment establishment_of(bool has_data, bool is_founded) {
  if (has_data) return Establishment::has_data;
  return is_founded ? Establishment::founded : Establishment::none;
}

}  // namespace

bool Introductions::belongs(const NodeId& node) const {
  const Member* const member = members().find(node);
  return member != nullptr && member->belongs();
}

std::optional<cluster::NodeAddress> Introductions::address_of(const NodeId& stranger) const {
  if (stranger_.first != stranger) return std::nullopt;
  return stranger_.second;
}

void Introductions::forget_all() {
  met_.clear();
  mutual_.clear();
  awaits_data_ = false;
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
  const bool is_silent = belongs(node) && parts_.gossip().liveness(node) >= Liveness::suspected;
  if (is_silent && !mutual_.contains(node)) introduce(node);
}

// Decides whether to merge the list of a non-member. Unless a cluster is just being founded, one
// side must first become `joining`, and then joins in stages.
bool Introductions::admits(const NodeId& stranger, std::span<const Member> theirs,
                           std::span<const cluster::Setting> their_settings) {
  const auto record = std::ranges::find(theirs, stranger, &Member::id);
  if (record == theirs.end()) return false;  // a valid list contains its sender
  stranger_ = {stranger, record->address};
  const bool we_hold_data = parts_.fix_key();
  const bool they_hold_data = std::ranges::any_of(their_settings, is_fixed_key);
  const OwnerDiff owners = compare_owners(members(), theirs);
  const auto& [only_theirs, only_ours, here] = owners;
  const Sides sides{
      parts_.self, stranger, establishment_of(we_hold_data, is_founded(members())),
      establishment_of(they_hold_data, std::ranges::any_of(their_settings, is_founded_key))};
  // If no member here owns slots, this node is already `joining` and now learns of the cluster. It
  // must not bring empty owners along into a cluster with data.
  Joiner joiner = Joiner::both_at_once;
  if (!only_theirs.empty() && here != 0) {
    joiner = who_joins(owners, sides, quorum_of(members()).replicas);
  } else if (!only_theirs.empty() && awaits_data_ && !they_hold_data) {
    joiner = Joiner::they;
  }
  if (joiner == Joiner::both_at_once) {
    // An empty node merges first. If the contact were lost before it has, it would be a dead member
    // here, and might take writes of its own, with which it could never join.
    const bool has_merged = std::ranges::contains(theirs, parts_.self, &Member::id);
    if (!we_hold_data || they_hold_data || has_merged) return true;
    introduce(stranger);
    return false;
  }
  if (joiner == Joiner::none) {
    refuse(*record,
           "both are clusters, and would have more members than there are copies of a key: only "
           "single nodes can join then");
    return false;
  }
  if (joiner == Joiner::they) {
    parts_.links.send(stranger, kJoinFirst,
                      JoinFirst{only_theirs, we_hold_data || awaits_data_}.encode());
    return false;
  }
  const auto joining = make_joining({only_ours, they_hold_data}, stranger);
  if (!joining) refuse(*record, joining.error().message);
  return joining && joiner == Joiner::this_node;  // otherwise they have to meet again
}

// Makes these members of this node's cluster `joining`, because they are to join another cluster.
// Fails if this node is one of them and has data.
runtime::Status Introductions::make_joining(const JoinFirst& request, const NodeId& stranger) {
  const bool includes_self =
      own().status != MemberStatus::joining && std::ranges::contains(request.nodes, parts_.self);
  if (includes_self && parts_.holds_data()) {
    return runtime::fail(
        "a node that holds data cannot join a cluster that has as many members as there are copies "
        "of a key");
  }
  awaits_data_ = awaits_data_ || request.for_data;
  const auto cause = belongs(stranger) ? std::nullopt : std::optional(stranger);
  for (const NodeId& node : request.nodes) {
    if (node != parts_.self && belongs(node)) {
      parts_.links.send(node, kJoinFirst, JoinFirst{{node}, request.for_data, cause}.encode());
    }
  }
  if (includes_self) parts_.gossip().announce(joining_record(own()));
  return {};
}

void Introductions::join_first(const NodeId& from, const JoinFirst& request) {
  // Once the two lists have merged, the request is obsolete, and this may be the last owner.
  if (request.stranger && belongs(*request.stranger)) return;
  const bool was_joining = own().status == MemberStatus::joining;
  const auto joining = make_joining(request, from);
  if (!was_joining && own().status == MemberStatus::joining) parts_.gossip().exchange_with(from);
  if (joining || belongs(from)) return;
  met_.erase(from);
  parts_.meetings.refused(from, joining.error().message);
  parts_.links.send(from, kRefusal, joining.error().message);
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
  } else if (type == kJoinFirst && (met_.contains(from) || belongs(from))) {
    join_first(from, JoinFirst::decode(body));
  } else if (type == kGossipMessage && (met_.contains(from) || members().find(from) != nullptr)) {
    parts_.gossip().receive(from, body);
  }
}

}  // namespace quorate::server
