// ClusterView: the cluster as this node sees it at one moment, for all that routes.
//
// Made on the control thread from the member list and from what gossip believes of each member's
// liveness; never changed afterwards, shared by pointer. The nodes that belong are in members(),
// those on the ring first and in its order, so that a Ring::Place is an index into it. Placement is
// the ring's alone; the coordinator of a slot follows from liveness. While a member comes or goes
// there are two rings, with and without it (docs/internals/cluster.md, "Joining"). It counts for
// nothing until this node has admitted it (Member::admitted, on disk before the view is published).
//
// version() grows with each view of a process. Thread: immutable, any thread.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "quorate/cluster/conflict_policies.h"
#include "quorate/cluster/database_map.h"
#include "quorate/cluster/followed_master.h"
#include "quorate/cluster/gossip.h"
#include "quorate/cluster/left_out.h"
#include "quorate/cluster/load_state.h"
#include "quorate/cluster/member_list.h"
#include "quorate/cluster/ring.h"
#include "quorate/cluster/shared_texts.h"
#include "quorate/object/key.h"
#include "quorate/object/slot_set.h"

namespace quorate::cluster {

// How many copies there are, and how many of them a read and a write need
// (docs/internals/cluster.md).
struct Quorum {
  unsigned replicas = 3;  // N
  unsigned read = 2;      // R
  unsigned write = 2;     // W

  friend bool operator==(const Quorum&, const Quorum&) = default;
};

// The cluster's, from the settings in its list; what those do not say or what makes no sense is the
// default's.
Quorum quorum_of(const MemberList& members);
// As settings of a list, written by `writer`.
std::vector<Setting> quorum_settings(const Quorum& quorum, const object::NodeId& writer);

class ClusterView {
 public:
  using Place = Ring::Place;
  static constexpr Place kNobody = UINT16_MAX;

  struct Node {
    object::NodeId id{};
    NodeAddress address;
    std::string zone, host;
    MemberStatus status = MemberStatus::normal;
    uint32_t weight = 1;
    uint32_t epoch = 1;
    Liveness liveness = Liveness::alive;
    object::NodeId conductor{};  // of its coming or going: itself, or another if it is dead
    uint16_t tls_port = 0;       // 0: none but perhaps that of `address`

    // Whether its copies count.
    bool healthy() const { return liveness <= Liveness::returning; }
    bool answers() const { return liveness <= Liveness::impaired; }
    // Whether others take it out of the cluster, as it was dead.
    bool removed() const { return status > MemberStatus::normal && conductor != id; }
    // The port for a client that speaks TLS, or does not.
    uint16_t port_for(bool tls) const { return tls && tls_port != 0 ? tls_port : address.port; }
  };
  struct Source {
    const MemberList& members;
    object::NodeId self;
    std::function<Liveness(const object::NodeId&)> liveness;
    bool yet_to_join = false;
    bool seed_conflict = false;
  };

  // `previous` is the view before this one, or null.
  static std::shared_ptr<const ClusterView> make(const Source& source, const ClusterView* previous);
  // The same members as in `previous`, with other liveness.
  static std::shared_ptr<const ClusterView> make(
      const std::function<Liveness(const object::NodeId&)>& liveness, const ClusterView& previous);

  uint64_t version() const { return version_; }
  std::span<const Node> members() const { return members_; }
  const Node& member(Place place) const { return members_[place]; }
  // kNobody if the node does not belong.
  Place find(const object::NodeId& id) const;
  // The other members that seem well, but for that one; none if it does not.
  std::vector<object::NodeId> ways_around(const object::NodeId& id) const;
  // kNobody if this node was removed from the cluster.
  Place self() const { return self_; }
  const object::NodeId& self_id() const { return self_id_; }
  bool self_is_alive() const {
    return self_ != kNobody && member(self_).liveness == Liveness::alive;
  }
  bool alone() const { return members_.size() == 1 && self_ == 0; }
  // This node was told to join others and has not done so: it serves no data.
  bool yet_to_join() const { return yet_to_join_; }
  // A seed holds the data of another cluster of the same name, which may be the right one.
  bool seed_conflict() const { return seed_conflict_; }
  size_t healthy_members() const { return healthy_; }

  // By which reads and coordination go.
  const Ring& ring() const { return *ring_; }
  // The member that comes or goes; kNobody if none does.
  Place mover() const { return mover_; }
  // The ring in use is the one that will stay, and what is read must agree in both.
  bool handing_over() const {
    if (mover_ == kNobody) return false;
    const MemberStatus status = member(mover_).status;
    return status == MemberStatus::handover || status == MemberStatus::parting;
  }
  // Of everything that decides where slots are, N and the mover's stage included: equal views of
  // placement have equal ones.
  uint64_t ring_digest() const { return ring_digest_; }
  // What the cluster is set to, and what that comes to with the members there are.
  const Quorum& configured() const { return configured_; }
  const Quorum& quorum() const { return quorum_; }
  const ConflictPolicies& conflict_policies() const { return *conflict_policies_; }
  // The same object as in the view before unless some have changed.
  const std::shared_ptr<const SharedTexts>& function_libraries() const { return libraries_; }
  const std::shared_ptr<const SharedTexts>& users() const { return users_; }

  const DatabaseMap& databases() const { return databases_; }
  // The Redis that the cluster replicates, if it does.
  const std::optional<FollowedMaster>& followed() const { return followed_; }
  Promotion promotion() const { return promotion_; }
  const LeftOut& left_out() const { return left_out_; }
  // The load that has begun to replace all keys and has not finished. No data is served meanwhile.
  const std::optional<LoadState>& load() const { return load_; }
  // Whether there is such a load, and it has failed or its node is not healthy.
  bool load_interrupted() const;

  // Places of members, in order of preference, whatever their liveness.
  std::span<const Place> preference_list(uint16_t slot) const {
    return ring_->preference_list(slot);
  }
  // The same on the other ring while a member comes, else empty: changes need W copies there, too.
  std::span<const Place> other_list(uint16_t slot) const {
    return other_ == nullptr ? std::span<const Place>() : other_->list(slot);
  }
  // Both, the preference list first, everyone once.
  std::span<const Place> replicas(uint16_t slot) const {
    return other_ == nullptr ? preference_list(slot) : other_->replicas(slot);
  }
  bool holds(uint16_t slot, Place place) const;
  // While a member comes or goes: on the ring that has fewer.
  unsigned healthy_replicas(uint16_t slot) const { return healthy_replicas_[slot]; }
  // The first member of the preference list among those of the best liveness; kNobody if no member
  // owns slots.
  Place coordinator(uint16_t slot) const { return coordinators_[slot]; }
  bool self_coordinates(uint16_t slot) const { return coordinators_[slot] == self_; }
  bool self_coordinates(const object::SlotSet& slots) const;
  // The members that take part in changing and reading a sloppy key while fewer replicas of its
  // slot are well than R or W asks for: the first N members that are, its replicas before others.
  // The first one coordinates. Empty in all other cases, and while the ring changes.
  std::span<const Place> stand_ins(const object::Key& key) const {
    if (stand_ins_.empty()) [[likely]]
      return {};
    return conflict_policies_->sloppy(key.name) ? stand_ins(key.slot) : std::span<const Place>();
  }
  std::span<const Place> stand_ins(uint16_t slot) const;

 private:
  // A ring beside the one that is in use, in places of members().
  struct OtherRing {
    std::shared_ptr<const Ring> ring;
    std::vector<Place> lists;        // ring->replicas() for each slot
    std::vector<Place> all;          // with the preference list, slot after slot
    std::vector<uint32_t> all_from;  // by slot, and the end

    std::span<const Place> list(uint16_t slot) const {
      const unsigned n = ring->replicas();
      return {lists.data() + static_cast<size_t>(slot) * n, n};
    }
    std::span<const Place> replicas(uint16_t slot) const {
      return {all.data() + all_from[slot], all.data() + all_from[slot + 1U]};
    }
  };

  ClusterView() = default;
  // Of `previous` if that is of the same members.
  void make_rings(const Source& source, const ClusterView* previous);
  void take_other(std::shared_ptr<const Ring> ring);
  void take_members(const Source& source);
  void take_liveness(const std::function<Liveness(const object::NodeId&)>& liveness);
  void choose_stand_ins();
  std::span<const Node> on_ring() const { return members().first(ring_->members().size()); }

  uint64_t version_ = 1;
  object::NodeId self_id_{};
  Place self_ = kNobody;
  bool yet_to_join_ = false;
  bool seed_conflict_ = false;
  std::vector<Node> members_;
  size_t healthy_ = 0;
  std::shared_ptr<const Ring> ring_;
  std::shared_ptr<const OtherRing> other_;  // null: no member comes
  Place mover_ = kNobody;
  uint64_t ring_digest_ = 0;
  Quorum configured_, quorum_;
  std::shared_ptr<const ConflictPolicies> conflict_policies_;
  std::shared_ptr<const SharedTexts> libraries_, users_;
  DatabaseMap databases_;
  std::optional<FollowedMaster> followed_;
  Promotion promotion_ = Promotion::none;
  LeftOut left_out_;
  std::optional<LoadState> load_;
  std::array<Place, object::kSlots> coordinators_{};
  std::array<uint8_t, object::kSlots> healthy_replicas_{};
  std::vector<Place> stand_ins_;  // N of each slot, kNobody behind the last; empty: none has any
};

}  // namespace quorate::cluster
