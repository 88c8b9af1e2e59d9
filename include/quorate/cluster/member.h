// Member is the record of one node in the member list. Setting is a named value that all members
// share (a cluster setting).
//
// Both are versioned records. A merge keeps the one with the higher version, and breaks ties
// deterministically (cluster/member_list.h). A member's record is changed by the member itself, or
// by any node on an operator's command (CLUSTER FORGET). The record does not say whether the member
// is up: that is liveness (cluster/gossip.h), which never changes placement.
//
// Thread: plain values without shared state. See docs/internals/membership.md.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "quorate/cluster/ring.h"
#include "quorate/object/dot.h"
#include "quorate/object/wire.h"

namespace quorate::cluster {

// The stages of a member's lifecycle, in order. A view derives them from the configuration
// (cluster/configuration.h). A record says only whether its member wants to leave or has left,
// unless no configuration was chosen yet. Of two records with the same version, the one with the
// later stage wins.
enum class MemberStatus : uint8_t {
  joining = 1,   // It is on no ring yet, and may be copying its slots.
  handover = 2,  // It takes its slots over from their previous replicas.
  normal = 3,
  leaving = 4,
  parting = 5,  // It is only on the previous ring.
  // A tombstone that supersedes stale records. The node owns nothing and is not contacted.
  left = 6,
};
std::string_view member_status_text(MemberStatus status);

struct NodeAddress {
  std::string ip;          // numeric
  uint16_t port = 0;       // for clients
  uint16_t peer_port = 0;  // for other nodes, like Redis's cluster bus port

  friend bool operator==(const NodeAddress&, const NodeAddress&) = default;
};
// Returns "ip:port@peer_port", as in CLUSTER NODES.
std::string node_address_text(const NodeAddress& address);
// Returns "ip:port", or "port N" if the IP address is unknown. Operators know a node by this.
std::string client_address_text(const NodeAddress& address);

// No legitimate version gets this high. The limit leaves space to increment any accepted version.
inline constexpr uint64_t kRecordVersionMax = UINT64_MAX / 2;

struct Member {
  static constexpr size_t kNameBytesMax = 255;  // for the address, the zone and the host
  static constexpr uint32_t kWeightMax = 1000;
  static constexpr size_t kTokensMax = 8192;

  object::NodeId id{};
  uint64_t version = 1;
  MemberStatus status = MemberStatus::joining;
  uint32_t epoch = 1;  // the epoch of the actor that it writes as (docs/internals/merging.md)
  NodeAddress address;
  uint32_t weight = 1;
  std::string zone, host;
  std::vector<TokenIndex> tokens;  // They count only in configuration 0.
  // The member itself if it leaves. Only 0.14.0 names other nodes here.
  object::NodeId admitted{};
  bool wants_new_tokens = false;  // See the directive `reduce-tokens`.

  friend bool operator==(const Member&, const Member&) = default;

  bool has_tokens() const { return belongs() && !tokens.empty(); }
  // Whether the node is still a member, so that others contact it and accept its messages.
  bool belongs() const { return status != MemberStatus::left; }
  // A node of 0.14.0 also goes through these stages in order to get new tokens.
  bool wants_to_leave() const {
    return belongs() && status > MemberStatus::normal && !wants_new_tokens;
  }
  RingMember on_ring() const { return {id, weight, zone, host, tokens}; }

  void fields(this auto& self, auto& io) {
    uint8_t format = 3;
    io(wire::up_to(format, 3), self.id, wire::up_to(self.version, kRecordVersionMax),
       wire::up_to(self.status, MemberStatus::left), self.epoch,
       wire::up_to(self.address.ip, kNameBytesMax), self.address.port, self.address.peer_port,
       wire::up_to(self.weight, kWeightMax), wire::up_to(self.zone, kNameBytesMax),
       wire::up_to(self.host, kNameBytesMax), wire::up_to(self.tokens, kTokensMax));
    if (format > 1) io(self.admitted);
    if (format > 2) io(self.wants_new_tokens);
    io.require(format != 0 && self.status >= MemberStatus::joining && self.weight != 0);
  }
};

struct Setting {
  static constexpr size_t kNameBytesMax = 255;
  static constexpr size_t kValueBytesMax = 1 << 20;

  std::string name;
  uint64_t version = 1;
  object::NodeId writer{};
  std::string value;

  friend bool operator==(const Setting&, const Setting&) = default;

  void fields(this auto& self, auto& io) {
    constexpr uint8_t kFormat = 1;
    io(wire::tag(kFormat), wire::up_to(self.name, kNameBytesMax),
       wire::up_to(self.version, kRecordVersionMax), self.writer,
       wire::up_to(self.value, kValueBytesMax));
  }
};

}  // namespace quorate::cluster
