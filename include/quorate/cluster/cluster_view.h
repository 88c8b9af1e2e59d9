// ClusterView is an immutable snapshot of the cluster as this node sees it: members, their
// liveness, the placement of slots and the cluster settings. All routing decisions use it.
//
// The control thread builds a view from the member list and from the liveness that gossip reports,
// and shares it by pointer. members() lists the current members, beginning with those on the ring
// in the ring's order, so a Ring::Place is an index into it. The ring alone decides which nodes
// replicate a slot. Their order and their liveness decide which of them is the leader.
//
// The configuration decides about the ring. During a move there are two, the active one and the
// next or previous one (docs/internals/membership.md, "Moves").
//
// version() increases with each view that a process builds. Thread: any, since a view is immutable.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <ranges>
#include <span>
#include <string>
#include <vector>

#include "quorate/cluster/client_endpoint.h"
#include "quorate/cluster/configuration.h"
#include "quorate/cluster/conflict_policies.h"
#include "quorate/cluster/coordinator_choice.h"
#include "quorate/cluster/data_format.h"
#include "quorate/cluster/database_map.h"
#include "quorate/cluster/followed_master.h"
#include "quorate/cluster/gossip.h"
#include "quorate/cluster/left_out.h"
#include "quorate/cluster/load_state.h"
#include "quorate/cluster/member_list.h"
#include "quorate/cluster/membership_notes.h"
#include "quorate/cluster/region_state.h"
#include "quorate/cluster/ring.h"
#include "quorate/cluster/shared_texts.h"
#include "quorate/cluster/slot_groups.h"
#include "quorate/cluster/watermarks.h"
#include "quorate/object/key.h"
#include "quorate/object/slot_set.h"
#include "quorate/runtime/clock_check.h"

namespace quorate::cluster {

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
    bool is_given_up = false;  // Its data counts as lost, and it is about to be removed.
    bool has_record = true;    // If not, it counts as dead.
    // The separate TLS port, or 0 if there is none. The port in `address` may still use TLS.
    uint16_t tls_port = 0;
    std::optional<Candidacy> candidacy = {};  // It has none until it announces one.
    bool is_on_probation = false;
    std::string hostname = {};   // from `cluster-announce-hostname`
    uint64_t data_format = 0;    // as it has announced
    bool is_superseded = false;  // If so, it counts as dead (superseded_member.h).

    uint32_t priority() const { return candidacy.value_or(Candidacy()).priority; }
    // Whether the member's replicas count towards quorums.
    bool healthy() const { return liveness <= Liveness::returning; }
    bool responds() const { return liveness <= Liveness::impaired; }
    // Returns the port to give to a client, depending on whether the client uses TLS.
    uint16_t port_for(bool tls) const { return tls && tls_port != 0 ? tls_port : address.port; }
    // Returns the host to give to a client. It is empty while the node does not know its address.
    const std::string& host_for(EndpointType type) const {
      return type == EndpointType::hostname && !hostname.empty() ? hostname : address.ip;
    }
  };
  struct Source {
    const MemberList& members;
    object::NodeId self;
    std::function<Liveness(const object::NodeId&)> liveness;
    bool yet_to_join = false;
    bool seed_conflict = false;
    runtime::ClockCheck clock = {};
    MembershipNotes notes = {};
    const Configuration* configuration = nullptr;  // By default it is the newest in the list.
    std::shared_ptr<const Watermarks> watermarks = nullptr;
  };

  // Builds a view. `previous` is the preceding view, or null.
  static std::shared_ptr<const ClusterView> make(const Source& source, const ClusterView* previous);
  // Builds a view that differs from `previous` only in the members' liveness.
  static std::shared_ptr<const ClusterView> make(
      const std::function<Liveness(const object::NodeId&)>& liveness, const ClusterView& previous);

  uint64_t version() const { return version_; }
  std::span<const Node> members() const { return members_; }
  const Node& member(Place place) const { return members_[place]; }
  // Returns kNobody if the node is not a member.
  Place find(const object::NodeId& id) const;
  // Whether the node is a member, and healthy.
  bool is_healthy(const object::NodeId& id) const {
    const Place place = find(id);
    return place != kNobody && member(place).healthy();
  }
  // Returns the nodes that could relay a message to `id`: all healthy members except `id` and this
  // node. The result is empty if `id` itself is unknown, unhealthy or given up.
  std::vector<object::NodeId> relays_for(const object::NodeId& id) const;
  // Returns kNobody if this node was removed from the cluster.
  Place self() const { return self_; }
  const object::NodeId& self_id() const { return self_id_; }
  bool self_is_alive() const {
    return self_ != kNobody && member(self_).liveness == Liveness::alive;
  }
  bool alone() const { return members_.size() == 1 && self_ == 0; }
  // Whether this node is configured to join a cluster and has not yet done so. It serves no data
  // until then.
  bool yet_to_join() const { return yet_to_join_; }
  // Whether a seed has the data of another cluster with the same name, which may be the right one.
  bool seed_conflict() const { return seed_conflict_; }
  const MembershipNotes& notes() const { return notes_; }
  size_t healthy_members() const { return healthy_; }
  const runtime::ClockCheck& clock() const { return clock_; }
  // Whether this node may decide by its own wall clock which keys have expired.
  bool trusts(const runtime::Clock& clock) const { return clock_.holds_for(clock); }

  // Returns null if restored directories are not detected.
  const Watermarks* watermarks() const { return watermarks_.get(); }

  const Configuration& configuration() const { return *configuration_; }
  // The active ring, which decides where reads go and who leads a slot.
  const Ring& ring() const { return *ring_; }
  bool is_moving() const { return other_ != nullptr; }
  // Whether a move is in its second stage: the active ring is already the final one, and its groups
  // take over from those of the previous ring.
  bool handing_over() const { return handing_over_; }
  // A hash of everything that decides placement, including N and the stage of a move. Views with
  // the same placement have the same digest.
  uint64_t ring_digest() const { return ring_digest_; }
  // The configured quorum, and the effective one, which is capped by the number of members.
  const Quorum& configured() const { return configured_; }
  const Quorum& quorum() const { return quorum_; }
  // The effective quorums of the ring that a move begins with, and of the one that it ends with.
  const Quorum& source_quorum() const { return handing_over_ ? other_->quorum : quorum_; }
  const Quorum& target_quorum() const {
    return is_moving() && !handing_over_ ? other_->quorum : quorum_;
  }
  const ConflictPolicies& conflict_policies() const { return *conflict_policies_; }
  // The newest data format that all members can read (data_format.h).
  uint64_t data_format() const { return data_format_; }
  // These return the same object as in the previous view unless the texts have changed.
  const std::shared_ptr<const SharedTexts>& function_libraries() const { return libraries_; }
  const std::shared_ptr<const SharedTexts>& search_indexes() const { return indexes_; }
  const std::shared_ptr<const SharedTexts>& users() const { return users_; }
  // The settings that store these and the shared directives, with their versions.
  const MemberList& definitions() const { return *definitions_; }

  const DatabaseMap& databases() const { return databases_; }
  const RegionState& regions() const { return regions_; }
  // The Redis master that the cluster replicates, if any.
  const std::optional<ReplicatedMaster>& followed() const { return followed_; }
  Promotion promotion() const { return promotion_; }
  const LeftOut& left_out() const { return left_out_; }
  // The unfinished load of a file that replaces all keys, if any. No data is served during a load.
  const std::optional<LoadState>& load() const { return load_; }
  // Whether there is an unfinished load that has failed or whose node is unhealthy.
  bool load_interrupted() const;

  // The value of the directive `coordinators` that the active placement has.
  Coordinators coordinators() const { return configuration_->active.coordinators; }
  // Whether `coordinators single` is in effect, so that all slots have the same preference list.
  bool has_one_leader() const { return !common_list_.empty(); }

  // Whether the groups elect their leaders (docs/internals/elections.md). A lone node needs no
  // election.
  bool has_elections() const { return has_elections_; }
  // Whether a write with the cluster's W needs a term, because W is a majority.
  bool has_strict_writes() const { return has_elections_ && 2 * quorum_.write > quorum_.replicas; }
  // Whether an election may discard such a write, which it never does with a single replica.
  bool may_discard_writes() const { return has_strict_writes() && quorum_.replicas > 1; }
  // The groups of the active ring. They matter only while there are elections.
  const SlotGroups& groups() const { return *groups_; }
  // The groups of the previous ring during a handover, and otherwise null.
  const SlotGroups* closing_groups() const { return closing_groups_.get(); }
  // Returns the replica that closes the group of the previous ring that begins with this slot. That
  // is the one that would lead it, or kNobody if all are given up.
  Place closer(uint16_t first_slot) const;
  // Returns the ID of the slot's group, or 0 unless may_discard_writes().
  GroupId group_of(uint16_t slot) const { return may_discard_writes() ? groups_->of(slot).id : 0; }
  // Whether no election can adopt a change of one of the keys and discard that of another.
  bool are_in_one_group(std::span<const object::Key> keys) const;

  // The slot's replicas on the active ring, in order of preference and regardless of liveness.
  std::span<const Place> preference_list(uint16_t slot) const {
    return has_one_leader() ? std::span(common_list_) : ring_->preference_list(slot);
  }
  // The slot's previous replicas during a handover, and otherwise nothing.
  std::span<const Place> other_list(uint16_t slot) const {
    return handing_over() ? other_->list(slot) : std::span<const Place>();
  }
  // The slot's replicas at the beginning of a move, and at its end.
  std::span<const Place> source_list(uint16_t slot) const {
    return handing_over_ ? other_->list(slot) : preference_list(slot);
  }
  std::span<const Place> target_list(uint16_t slot) const {
    return is_moving() && !handing_over_ ? other_->list(slot) : preference_list(slot);
  }
  // Counts the members of the list that are not given up.
  unsigned count_remaining(std::span<const Place> list) const;
  unsigned count_healthy(std::span<const Place> list) const;
  // The union of the slot's lists on both rings, beginning with the preference list.
  std::span<const Place> replicas(uint16_t slot) const {
    return other_ == nullptr ? preference_list(slot) : other_->replicas(slot);
  }
  // The slots of which the member is one of the replicas(). kNobody has none.
  const object::SlotSet& slots_of(Place place) const {
    return layout_->held[std::min<size_t>(place, members_.size())];
  }
  bool holds(uint16_t slot, Place place) const { return slots_of(place).contains(slot); }
  // Adjacent slots with the same lists. Every node does some work for each new view, and there are
  // far fewer of these ranges than slots.
  using Range = std::ranges::iota_view<uint16_t, uint16_t>;
  std::span<const Range> ranges() const { return layout_->ranges; }
  // The number of healthy members in the slot's preference list.
  unsigned healthy_replicas(uint16_t slot) const { return healthy_replicas_[slot]; }
  // The slot's leader: the first member of the preference list that has the best liveness in that
  // list. With elections, that is the list of the group's first slot, and the learners of a
  // handover and members on probation come last. Returns kNobody if no member owns slots.
  Place leader(uint16_t slot) const { return leaders_[slot]; }
  bool self_leads(uint16_t slot) const { return leaders_[slot] == self_; }
  bool self_leads(const object::SlotSet& slots) const;
  object::SlotSet self_led_slots() const {
    return self_ < led_slots_.size() ? led_slots_[self_] : object::SlotSet();
  }
  // The slots that each member on the ring leads, by its place.
  std::span<const object::SlotSet> led_slots() const { return led_slots_; }
  // Sloppy quorum with hinted handoff: returns the members that serve reads and writes of a sloppy
  // key while its slot has fewer healthy replicas than R or W. These are up to N healthy members,
  // the slot's own replicas first and then the stand-ins. The first one leads. The result is empty
  // in all other cases, and during a handover.
  std::span<const Place> stand_ins(const object::Key& key) const {
    if (stand_ins_.empty()) [[likely]]
      return {};
    return conflict_policies_->sloppy(key.name) ? stand_ins(key.slot) : std::span<const Place>();
  }
  std::span<const Place> stand_ins(uint16_t slot) const;

 private:
  // The inactive ring during a move. Its places are indices into members().
  struct OtherRing {
    std::shared_ptr<const Ring> ring;
    Quorum quorum;
    std::vector<Place> lists;        // ring->replicas() entries per slot
    std::vector<Place> all;          // each slot's union with the preference list, concatenated
    std::vector<uint32_t> all_from;  // each slot's offset in `all`, then the end offset

    std::span<const Place> list(uint16_t slot) const {
      const unsigned n = ring->replicas();
      return {lists.data() + static_cast<size_t>(slot) * n, n};
    }
    std::span<const Place> replicas(uint16_t slot) const {
      return {all.data() + all_from[slot], all.data() + all_from[slot + 1U]};
    }
  };

  struct Layout {
    std::vector<Range> ranges;
    std::vector<object::SlotSet> held;  // by place, and then an empty set
  };

  ClusterView() = default;
  // These reuse what has not changed since `previous`.
  void make_rings(const Source& source, const ClusterView* previous);
  void set_groups(const ClusterView* previous);
  static std::shared_ptr<const Ring> ring_of(const Placement& placement,
                                             const ClusterView* previous);
  void set_layout();
  void set_other_ring(std::shared_ptr<const Ring> ring);
  void set_members(const Source& source);
  void set_common_list();
  void set_liveness(const std::function<Liveness(const object::NodeId&)>& liveness);
  void choose_stand_ins();
  std::span<const Node> on_ring() const { return members().first(ring_->members().size()); }

  uint64_t version_ = 1;
  object::NodeId self_id_{};
  Place self_ = kNobody;
  bool yet_to_join_ = false;
  bool seed_conflict_ = false;
  runtime::ClockCheck clock_;
  MembershipNotes notes_;
  std::vector<Node> members_;
  size_t healthy_ = 0;
  std::shared_ptr<const Watermarks> watermarks_;
  std::shared_ptr<const Configuration> configuration_;
  std::shared_ptr<const Ring> ring_;
  std::shared_ptr<const OtherRing> other_;  // null except during a move
  object::NodeId incumbent_{};
  std::vector<Place> common_list_;  // empty unless has_one_leader()
  std::shared_ptr<const SlotGroups> groups_, closing_groups_;
  std::shared_ptr<const Layout> layout_;
  bool has_elections_ = false;
  bool handing_over_ = false;
  uint64_t ring_digest_ = 0;
  Quorum configured_, quorum_;
  uint64_t data_format_ = 0;
  std::shared_ptr<const ConflictPolicies> conflict_policies_;
  std::shared_ptr<const SharedTexts> libraries_, users_, indexes_;
  std::shared_ptr<const MemberList> definitions_;
  DatabaseMap databases_;
  RegionState regions_;
  std::optional<ReplicatedMaster> followed_;
  Promotion promotion_ = Promotion::none;
  LeftOut left_out_;
  std::optional<LoadState> load_;
  std::array<Place, object::kSlots> leaders_{};
  std::vector<object::SlotSet> led_slots_;
  std::array<uint8_t, object::kSlots> healthy_replicas_{};
  // N entries per slot, padded with kNobody. Empty if no slot has stand-ins.
  std::vector<Place> stand_ins_;
};

}  // namespace quorate::cluster
