// ElectionParts are the objects that the classes of one group's elections use. Thread: the shard's.
#pragma once

#include <algorithm>
#include <memory>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/coordinator/election/terms.h"
#include "quorate/coordinator/locks/shard_coordinator.h"
#include "quorate/object/slot_set.h"
#include "quorate/repair/slot_puller.h"
#include "quorate/runtime/assert.h"
#include "quorate/runtime/log.h"
#include "quorate/runtime/probes.h"
#include "quorate/storage/store/election_store.h"
#include "quorate/storage/store/turn_history.h"

#include "coordinator/election/tail.h"

namespace quorate::coordinator {

// What an election needs from the rest of the shard's cluster.
class ElectionHost {
 public:
  virtual ~ElectionHost() = default;
  // Whether this node's own work as the coordinator of the slots has ended.
  virtual bool may_hand_over(const object::SlotSet& slots) = 0;
  // This node has begun or ceased to serve as the coordinator of the slots, or elections were
  // switched on or off.
  virtual void on_role_changed(const object::SlotSet& slots) = 0;
  // The turn that Group::doubt_term() has sent has committed or failed.
  virtual void on_doubt_resolved() = 0;
  // A majority has promised this node's ballot of that round.
  virtual void on_elected(uint64_t round) = 0;
  // A voter has installed this node's term, and accepts its turns now.
  virtual void on_installed(const object::NodeId& voter) = 0;
  // Keys of the slot were replaced.
  virtual void on_replaced(uint16_t slot) = 0;
  // Merges a repair in one turn, as ChangeIntake::apply_whole() does.
  virtual void apply_whole(const object::NodeId& from, std::string_view batch,
                           std::move_only_function<bool()> accept,
                           std::move_only_function<void(repair::ReplicaAccess::Applied)> done,
                           std::move_only_function<runtime::Status()> finish) = 0;
  // The number of the last turn that was sent to the replicas, or is about to be.
  virtual uint64_t last_turn() const = 0;
  // Replies about the slot wait for the turns from this one on.
  virtual uint64_t first_pending_turn(uint16_t slot) const = 0;
  // Sends the present turn to the slot's replicas, even if it has no changes.
  virtual void send_turn(uint16_t slot, size_t header_bytes) = 0;
  // How many other replicas of the slot have all changes of this node up to the turn.
  virtual unsigned copies(uint16_t slot, uint64_t turn) const = 0;
};

class GroupTable;

// What all groups of a shard share.
struct ShardElectionParts {
  ElectionHost& host;
  const repair::RepairParts& repair;
  repair::SlotPuller& puller;
  ShardCoordinator& coordinator;
  GroupTable& groups;
  std::shared_ptr<const cluster::ClusterView> view = nullptr;
  TermObserver* observer = nullptr;
  // No promise is given before this, because the previous incarnation may have granted a lease.
  uint64_t leases_end_us = 0;
  uint64_t promises = 0;  // how many this process has given

  runtime::Loop& loop() const { return repair.loop; }
  uint64_t now_us() const { return loop().clock().monotonic_us(); }
  storage::ElectionStore& store() const { return repair.store.elections(); }
  storage::TurnHistory& history() const { return store().history(); }
  // As in ClusterView, but also if that holds only for the groups that are closing.
  bool may_discard_writes() const {
    if (view == nullptr) return false;
    const cluster::Quorum& before = view->source_quorum();
    return view->may_discard_writes() || (view->closing_groups() != nullptr &&
                                          before.replicas > 1 && before.write >= before.majority());
  }
  // Returns the voters of a current or closing group, in ascending order, and otherwise none.
  std::vector<object::NodeId> voters_of(uint64_t group) const;
  // Sends a request, perhaps to this node. `timeout_us` counts while the node is healthy.
  template <class Request>
  void call(const object::NodeId& node, uint64_t group, Request request, uint64_t timeout_us,
            auto done) const {
    send(node, wire::encode(InGroup{group, std::move(request)}), timeout_us,
         cluster::decoding<typename Request::Response>(std::move(done)));
  }
  void send(const object::NodeId& node, std::string_view body, uint64_t timeout_us,
            cluster::PeerCalls::Done done) const;
};

enum class Phase : uint8_t {
  current,  // The view has the group, and elections. Only such a group serves commands.
  closing,  // It is of the previous ring of a handover, and its elections establish its last term.
  closed,
};

struct ElectionParts {
  ShardElectionParts& shard;
  storage::ElectionState& state;
  Tail& tail;
  const uint16_t first_slot = state.group().slots.first();
  Phase phase = Phase::closed;

  bool is_current() const { return phase == Phase::current; }
  ElectionHost& host() const { return shard.host; }
  const cluster::ClusterView& view() const { return *shard.view; }
  runtime::Loop& loop() const { return shard.loop(); }
  cluster::PeerCalls& calls() const { return shard.repair.calls; }
  const storage::StoreShape& shape() const { return shard.repair.store.shape(); }
  uint64_t id() const { return state.group().id; }
  const object::SlotSet& slots() const { return state.group().slots; }
  const std::vector<object::NodeId>& voters() const { return state.group().voters; }
  const storage::Standing& standing() const { return state.standing(); }
  const storage::GroupHistory& history() const { return shard.history().of(id()); }
  storage::Memory memory() const { return shard.history().memory_of(slots()); }

  bool is_healthy(const object::NodeId& node) const { return view().is_healthy(node); }
  // Whether the node may still respond, because it is not given up.
  bool remains(const object::NodeId& node) const {
    const cluster::ClusterView::Place place = view().find(node);
    return place != cluster::ClusterView::kNobody && !view().member(place).is_given_up;
  }
  bool responds(const object::NodeId& node) const {
    return remains(node) && view().member(view().find(node)).responds();
  }
  size_t count_remaining(const std::vector<object::NodeId>& nodes) const {
    return static_cast<size_t>(
        std::ranges::count_if(nodes, [this](const object::NodeId& node) { return remains(node); }));
  }
  // The level at which a group's changes are logged. A node has dozens of groups in a larger
  // cluster.
  spdlog::level::level_enum log_level() const {
    return view().has_one_coordinator() ? spdlog::level::info : spdlog::level::debug;
  }
  // Sends a request of this group.
  void call(const object::NodeId& node, auto request, uint64_t timeout_us, auto done) const {
    shard.call(node, id(), std::move(request), timeout_us, std::move(done));
  }
  // A group does not wait for voters that are given up. If they are most of its voters, the
  // others decide with what they have, so that their slots can move to new replicas.
  size_t majority() const { return std::min(voters().size() / 2 + 1, count_remaining(voters())); }
  // Whether this replica may promise ballots, install terms and accept turns. In a current group it
  // first waits until it knows that its groups before that one are closed.
  bool takes_part() const;
  // The node that the view names as the candidate, or null.
  const object::NodeId* chosen_node() const;
  bool is_chosen(const object::NodeId& node) const {
    const object::NodeId* const chosen = chosen_node();
    return chosen != nullptr && *chosen == node;
  }
};

// Reports that the slots go on without some replicas that may have had their last writes. Only the
// loss of a majority causes that.
void report_possible_loss(uint16_t first_slot);

}  // namespace quorate::coordinator
