// ElectionParts and ShardElectionParts bundle the objects that the election classes use, for one
// group of slots and for the whole shard. A *turn* is Raft's log entry, and a *move* is a change of
// the ring, which replaces all groups. Thread: the shard's.
#pragma once

#include <algorithm>
#include <memory>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/coordinator/election/terms.h"
#include "quorate/coordinator/locks/shard_scheduler.h"
#include "quorate/object/slot_set.h"
#include "quorate/repair/slot_puller.h"
#include "quorate/runtime/assert.h"
#include "quorate/runtime/log.h"
#include "quorate/runtime/probes.h"
#include "quorate/storage/store/consensus/election_store.h"
#include "quorate/storage/store/consensus/turn_history.h"

#include "coordinator/election/tail.h"

namespace quorate::coordinator {

// What an election needs from the rest of the shard's cluster.
class ElectionHost {
 public:
  virtual ~ElectionHost() = default;
  // Whether this node has finished its work as the slots' leader, so that it can vote for another.
  virtual bool may_hand_over(const object::SlotSet& slots) = 0;
  // This node has begun or ceased to lead the slots, or elections were switched on or off.
  virtual void on_role_changed(const object::SlotSet& slots) = 0;
  // Called when all empty log entries that Group::doubt_term() sent, to check that this node still
  // leads, have committed or failed.
  virtual void on_doubt_resolved() = 0;
  // This node has won an election: a majority has promised its ballot with this round number.
  virtual void on_elected(uint64_t round) = 0;
  // A voter has installed this node's term, and accepts its turns now.
  virtual void on_installed(const object::NodeId& voter) = 0;
  // Keys of the slot were replaced by another replica's, to discard uncommitted changes.
  virtual void on_replaced(uint16_t slot) = 0;
  // Merges keys that were fetched from another replica, atomically (ChangeIntake::apply_whole()).
  virtual void apply_whole(const object::NodeId& from, std::string_view batch,
                           std::move_only_function<bool()> accept,
                           std::move_only_function<void(repair::ReplicaAccess::Applied)> done,
                           std::move_only_function<runtime::Status()> finish) = 0;
  // The number of the last turn that was sent to the replicas, or is about to be.
  virtual uint64_t last_turn() const = 0;
  // The first turn (log entry) for the slot whose client replies still wait for the write quorum.
  virtual uint64_t first_pending_turn(uint16_t slot) const = 0;
  // Sends the present turn to the slot's replicas, even if it has no changes.
  virtual void send_turn(uint16_t slot, size_t header_bytes) = 0;
  // How many other replicas of the slot have all changes of this node up to the turn.
  virtual unsigned copies(uint16_t slot, uint64_t turn) const = 0;
};

class GroupTable;

struct ShardElectionParts {
  ElectionHost& host;
  const repair::RepairParts& repair;
  repair::SlotPuller& puller;
  ShardScheduler& scheduler;
  GroupTable& groups;
  std::shared_ptr<const cluster::ClusterView> view = nullptr;
  TermObserver* observer = nullptr;
  // No vote is granted until then, because a lease from before the restart may still be valid.
  uint64_t leases_end_us = 0;
  uint64_t promises = 0;  // how many this process has given

  runtime::Loop& loop() const { return repair.loop; }
  uint64_t now_us() const { return loop().clock().monotonic_us(); }
  storage::ElectionStore& store() const { return repair.store.elections(); }
  storage::TurnHistory& history() const { return store().history(); }
  // Whether an election is allowed to discard uncommitted writes. It is if W is a majority and N >
  // 1, either now or in the old groups that a change of the ring is replacing.
  bool may_discard_writes() const {
    if (view == nullptr) return false;
    const cluster::Quorum& before = view->source_quorum();
    return view->may_discard_writes() || (view->closing_groups() != nullptr &&
                                          before.replicas > 1 && before.write >= before.majority());
  }
  // Returns the voters of a current or closing group, in ascending order, and otherwise none.
  std::vector<object::NodeId> voters_of(uint64_t group) const;
  // Sends a request, perhaps to this node. The call fails after `timeout_us`, or as soon as the
  // node is no longer healthy.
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
  current,  // The group is part of the active ring. Only such a group serves commands.
  closing,  // A move replaces the group, and a last election decides its final state.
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
  const storage::HardState& hard_state() const { return state.hard_state(); }
  const storage::GroupHistory& history() const { return shard.history().of(id()); }
  storage::Memory memory() const { return shard.history().memory_of(slots()); }

  bool is_healthy(const object::NodeId& node) const { return view().is_healthy(node); }
  // Whether the node is still a member whose data does not count as lost.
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
  // The level at which elections are logged. It is debug in a cluster with several leaders, because
  // each node then has dozens of groups.
  spdlog::level::level_enum log_level() const {
    return view().has_one_leader() ? spdlog::level::info : spdlog::level::debug;
  }
  void call(const object::NodeId& node, auto request, uint64_t timeout_us, auto done) const {
    shard.call(node, id(), std::move(request), timeout_us, std::move(done));
  }
  // The quorum size. If the data of most voters counts as lost, all remaining voters are a quorum,
  // so that the slots can still move to new replicas.
  size_t majority() const { return std::min(voters().size() / 2 + 1, count_remaining(voters())); }
  // Whether this replica is allowed to promise ballots, install terms and accept log entries. In a
  // closed group it is not. In a group that a ring change has created, it must first know that its
  // old groups with these slots have held their last election (Phase::closed).
  bool takes_part() const;
  // The node that the view names as the group's leader, or null.
  const object::NodeId* chosen_node() const;
  bool is_chosen(const object::NodeId& node) const {
    const object::NodeId* const chosen = chosen_node();
    return chosen != nullptr && *chosen == node;
  }
};

// Warns that acknowledged writes may be lost, because a majority of the replicas has lost its data.
void report_possible_loss(uint16_t first_slot);

}  // namespace quorate::coordinator
