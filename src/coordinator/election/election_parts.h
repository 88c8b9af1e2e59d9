// ElectionParts are the objects that all classes of an election use. Thread: the shard's.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/coordinator/locks/shard_coordinator.h"
#include "quorate/object/slot_set.h"
#include "quorate/repair/slot_puller.h"
#include "quorate/storage/store/election_state.h"

#include "coordinator/election/tail.h"

namespace quorate::coordinator {

// What an election needs from the rest of the shard's cluster.
class ElectionHost {
 public:
  virtual ~ElectionHost() = default;
  // Whether the leases that this node has given allow `candidate`, which may be this node, to take
  // over, and this node's own work as a coordinator has ended.
  virtual bool may_promise(const object::NodeId& candidate) = 0;
  // This node has promised a ballot of `candidate`, and must renew no lease of another node.
  virtual void on_promised(const object::NodeId& candidate) = 0;
  // This node has begun or ceased to serve as the coordinator, or elections were switched on or
  // off.
  virtual void on_role_changed() = 0;
  // A majority has promised this node's ballot of that round.
  virtual void on_elected(uint64_t round) = 0;
  // A voter has installed this node's term, and accepts its turns now.
  virtual void on_installed(const object::NodeId& voter) = 0;
  // Keys of the slot were replaced.
  virtual void on_replaced(uint16_t slot) = 0;
  // A voter waits for this node to catch up in the slot.
  virtual void hurry(uint16_t slot) = 0;
  virtual bool has_keys() const = 0;
  // Whether this node has fetched what the other members had when it started or joined.
  virtual bool has_caught_up() const = 0;
  // Whether this node has caught up with all healthy replicas in all slots.
  virtual bool is_settled() const = 0;
  // The number of the last turn that was sent to the replicas, or is about to be.
  virtual uint64_t last_turn() const = 0;
  // How many other replicas have all changes of this node up to the turn.
  virtual unsigned copies(uint64_t turn) const = 0;
};

struct ElectionParts {
  ElectionHost& host;
  const repair::RepairParts& repair;
  repair::SlotPuller& puller;
  ShardCoordinator& coordinator;
  storage::ElectionState& state;
  Tail& tail;
  object::SlotSet slots;  // those of the shard
  std::shared_ptr<const cluster::ClusterView> view = nullptr;
  // The replicas in ascending order. It is empty unless this node takes part in elections.
  std::vector<object::NodeId> voters = {};

  runtime::Loop& loop() const { return repair.loop; }
  const storage::StoreShape& shape() const { return repair.store.shape(); }
  bool is_healthy(const object::NodeId& node) const {
    const cluster::ClusterView::Place place = view->find(node);
    return place != cluster::ClusterView::kNobody && view->member(place).healthy();
  }
  bool has_healthy_majority() const {
    return !voters.empty() && size_t{2} * view->healthy_replicas(0) > voters.size();
  }
};

}  // namespace quorate::coordinator
