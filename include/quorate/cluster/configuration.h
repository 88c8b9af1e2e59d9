// A Configuration says which members store which slots, and with which quorums. The members choose
// each one by Paxos, and gossip spreads it as a cluster setting (docs/internals/membership.md,
// "Configurations").
//
// A *move* changes the placement in three configurations:
//
//   stable ──> copying ──> handover ──> stable
//      ^──────────┘ cancelled
//
// A lone node, and a cluster that has not finished its upgrade from 0.14.0, have chosen none yet.
// Their member records imply the configuration number 0. Thread: plain values.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/coordinator_choice.h"
#include "quorate/cluster/member_list.h"
#include "quorate/cluster/ring.h"
#include "quorate/object/wire.h"

namespace quorate::cluster {

inline constexpr std::string_view kConfigurationSetting = "configuration";

// Dynamo's N, R and W: the number of replicas of a key, and how many of them a read and a write
// need (docs/internals/cluster.md).
struct Quorum {
  unsigned replicas = 3;  // N
  unsigned read = 2;      // R
  unsigned write = 2;     // W

  unsigned majority() const { return replicas / 2 + 1; }
  friend bool operator==(const Quorum&, const Quorum&) = default;
  void fields(this auto& self, auto& io) {
    io(wire::up_to(self.replicas, Ring::kReplicasMax));
    io(wire::up_to(self.read, self.replicas), wire::up_to(self.write, self.replicas));
    io.require(self.read != 0 && self.write != 0);
  }
};

// Returns the settings from which the quorum of configuration 0 is read.
std::vector<Setting> quorum_settings(const Quorum& quorum, const object::NodeId& writer);

// Everything from which a ring, its quorums and its groups follow.
struct Placement {
  std::vector<RingMember> members;  // sorted by ID
  Quorum quorum;
  Coordinators coordinators = Coordinators::spread;

  // Whether `coordinators single` is in effect, which needs every member to hold all slots.
  bool has_one_leader() const {
    return coordinators == Coordinators::single && members.size() <= quorum.replicas;
  }
  // Returns null if the node is not on this ring.
  const RingMember* find(const object::NodeId& node) const;
  bool has(const object::NodeId& node) const { return find(node) != nullptr; }
  // Adds the member, or replaces the one with its ID.
  void put(RingMember member);
  // Covers the members and N. Nodes of 0.14.0 compute the same hash.
  uint64_t digest() const;

  friend bool operator==(const Placement&, const Placement&) = default;

  // The members are encoded and hashed as these records.
  std::vector<Member> records() const;
  void fields(this auto& self, auto& io) {
    std::vector<Member> records = self.records();
    io(self.quorum, wire::up_to(self.coordinators, Coordinators::single),
       wire::up_to(records, Ring::kMembersMax));
    if constexpr (wire::Reads<decltype(io)>) {
      for (const Member& record : records) {
        io.require(!record.tokens.empty() &&
                   (self.members.empty() || self.members.back().id < record.id));
        self.members.push_back(record.on_ring());
      }
    }
  }
};

// A member that is to leave the cluster. Once it is on no ring, its record becomes a tombstone.
struct Departure {
  enum class Cause : uint8_t {
    leaves,     // DYN.LEAVE
    forgotten,  // CLUSTER FORGET. It still counts in every majority until it is off the ring.
    given_up,   // Its data counts as lost, so nothing waits for it.
  };
  object::NodeId node{};
  Cause cause = Cause::leaves;
  uint64_t tombstone_version = 0;

  friend bool operator==(const Departure&, const Departure&) = default;
  void fields(this auto& self, auto& io) {
    io(self.node, wire::up_to(self.cause, Cause::given_up), self.tombstone_version);
  }
};

struct Configuration {
  enum class Stage : uint8_t {
    stable,
    copying,   // `other` is the next placement. Its new replicas copy their slots without a vote.
    handover,  // `other` is the previous placement, whose groups close.
  };

  uint64_t number = 0;
  // How often a minority has given up the other members. If those still run, their configurations
  // lose.
  uint64_t forces = 0;
  uint64_t cluster_key = 0;
  Stage stage = Stage::stable;
  Placement active = {};
  Placement other = {};  // the default while the stage is stable
  Quorum wanted = {};    // A move follows if the active placement has another quorum.
  std::vector<Departure> departures = {};
  // The number of moves that have replaced the groups. It is a part of their IDs.
  uint64_t generation = 0;

  // Returns the newest configuration in the list, unless none was chosen or it is malformed.
  static std::optional<Configuration> chosen(const MemberList& members);
  // Returns that one, or else configuration 0.
  static Configuration of(const MemberList& members);

  bool is_chosen() const { return number != 0; }
  // Orders the configurations of a cluster.
  uint64_t version() const { return forces << 32 | number; }
  bool is_on_a_ring(const object::NodeId& node) const {
    return active.has(node) || other.has(node);
  }
  // Returns null unless the node departs.
  const Departure* departure_of(const object::NodeId& node) const;
  bool has_given_up(const object::NodeId& node) const;
  // Returns the stage that the member has reached.
  MemberStatus status_of(const Member& member) const;

  // REQUIRES: is_chosen().
  Setting setting() const;
  void fields(this auto& self, auto& io) {
    io(self.number, self.forces, wire::fixed(self.cluster_key), self.stage, self.active, self.other,
       self.wanted, self.departures, self.generation);
  }
  static std::optional<Configuration> decode(std::string_view bytes);

  friend bool operator==(const Configuration&, const Configuration&) = default;
};

}  // namespace quorate::cluster
