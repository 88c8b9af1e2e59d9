// Sloppy keys: while too few replicas of a slot are well, others stand in for them
// (ClusterView::stand_ins), and hand over what they took when the replicas are back.
#include <algorithm>
#include <utility>

#include "quorate/coordinator/shard_cluster.h"

namespace quorate::coordinator {

using cluster::ClusterView;
using object::NodeId;

std::optional<NodeId> ShardCluster::route(const object::Key& key, Access access,
                                          QuorumChoice own) const {
  const auto stand_ins = alone_ ? std::span<const ClusterView::Place>() : view_->stand_ins(key);
  if (stand_ins.empty()) [[likely]]
    return route(key.slot, access, own);
  if (stand_ins[0] == view_->self()) return {};
  return view_->member(stand_ins[0]).id;
}

// What this node took in for replicas that are well again.
void ShardCluster::offer_hints(const ClusterView* before) {
  std::vector<NodeId> back;
  for (const ClusterView::Node& node : view_->members()) {
    const auto was = before == nullptr ? ClusterView::kNobody : before->find(node.id);
    const bool was_well = was != ClusterView::kNobody && before->member(was).healthy();
    if (node.healthy() && !was_well && node.id != view_->self_id()) back.push_back(node.id);
  }
  if (back.empty()) return;
  const std::vector<uint64_t> kept = hints();
  for (const NodeId& node : back) {
    if (kept[view_->find(node)] != 0) replicator_.offer(node);
  }
}

bool ShardCluster::keeps_hints() const {
  return std::ranges::any_of(hints(), [](uint64_t keys) { return keys != 0; });
}

std::vector<uint64_t> ShardCluster::hints() const {
  std::vector<uint64_t> kept(view_->members().size());
  if (!view_->conflict_policies().any_sloppy()) return kept;
  const storage::ShardStore& store = coordinator_.store();
  for (unsigned number = store.shape().shard; number < object::kSlots;
       number += store.shape().shards) {
    const auto slot = static_cast<uint16_t>(number);
    const uint64_t keys = view_->holds(slot, view_->self()) ? 0 : store.count_keys(slot);
    if (keys == 0) continue;
    for (const ClusterView::Place place : view_->replicas(slot)) kept[place] += keys;
  }
  return kept;
}

}  // namespace quorate::coordinator
