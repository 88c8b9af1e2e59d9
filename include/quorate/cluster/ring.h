// Ring assigns slots to nodes by consistent hashing with bounded loads
// (docs/internals/membership.md; Dynamo, sections 4.2 and 6.2, strategy 3).
//
// The ring is the 128-bit space of MD5, divided into 16384 equal arcs, the slots. Each token of a
// member is at MD5(node id, index). The indices are part of the member's record. They are chosen
// when it joins (cluster/token_choice.h), so that it takes over the excess load of each other node.
//
// A slot's preference list is found by walking clockwise from the start of its arc until N nodes
// are collected, spread over as many zones and hosts as possible. The walk skips a node that is
// slightly above its share of the load. This is a stable matching, in which a node first gives up
// the slots whose walks reach it latest. A final pass balances how often each node is first in a
// list.
//
// The result is a pure function of N and the set of members, regardless of their order. A lookup is
// one array access. Thread: any, since a ring is immutable.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "quorate/object/dot.h"
#include "quorate/object/key.h"

namespace quorate::cluster {

using TokenIndex = uint16_t;

struct RingMember {
  object::NodeId id{};
  uint32_t weight = 1;  // at least 1; the member's share of the data is proportional to it
  std::string zone;     // a slot's replicas are in different zones, if there are enough
  std::string host;     // likewise, they are on different hosts
  std::vector<TokenIndex> tokens;

  friend bool operator==(const RingMember&, const RingMember&) = default;
};

// A position on the ring: the upper half of an MD5 digest. Its top 14 bits are the slot.
using RingPosition = uint64_t;
RingPosition token_position(const object::NodeId& id, TokenIndex index);
constexpr uint16_t slot_of(RingPosition position) { return static_cast<uint16_t>(position >> 50); }

class Ring {
 public:
  using Place = uint16_t;  // an index into members()
  static constexpr size_t kMembersMax = 4096;
  static constexpr unsigned kReplicasMax = 15;

  // Creates an empty ring, on which no slot has an owner.
  Ring() = default;
  // `replicas` is N. Members without tokens get no slots. REQUIRES: N is between 1 and
  // kReplicasMax, the ids are distinct, and there are at most kMembersMax members.
  Ring(std::vector<RingMember> members, unsigned replicas);

  // The members, sorted by id.
  const std::vector<RingMember>& members() const { return members_; }
  // N, or the number of members with tokens if that is smaller.
  unsigned replicas() const { return replicas_; }
  // The slot's replicas() replicas, in order of preference.
  std::span<const Place> preference_list(uint16_t slot) const {
    return {places_.data() + static_cast<size_t>(slot) * replicas_, replicas_};
  }

 private:
  std::vector<RingMember> members_;
  unsigned replicas_ = 0;
  std::vector<Place> places_;
};

}  // namespace quorate::cluster
